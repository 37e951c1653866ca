namespace Tansu.Domain

/// A topic as a file declares it, or as a cluster reports it.
type TopicSpec = {
    /// The topic's name.
    SpecName: string
    /// The number of partitions; -1 for the broker's default.
    SpecPartitions: int
    /// The replication factor; -1 for the broker's default.
    SpecReplicas: int
    /// Configs by name, in their stored form.
    SpecConfigs: Map<string, string>
}

/// The quotas of one entity.
type QuotaSpec = {
    /// The clients to which the quotas apply.
    SpecEntity: QuotaEntity
    /// The limits by Kafka's names.
    SpecLimits: Map<string, float>
}

/// The contents of a file for `tansu apply`, or the same facts about a cluster.
type ClusterSpec = {
    TopicSpecs: TopicSpec[]
    AclSpecs: Acl[]
    QuotaSpecs: QuotaSpec[]
    PrefixLimitSpecs: PrefixLimit[]
}

/// Compares a file with a cluster. No result deletes anything. Decision 0083 has the reasons.
[<RequireQualifiedAccess>]
module Provisioning =
    /// The difference between an existing topic and its declaration.
    type TopicDrift = {
        /// The topic in the cluster, with all configs that are in force.
        Actual: TopicSpec
        /// The topic in the file, with only the configs that differ.
        Wanted: TopicSpec
    } with

        /// Whether the file asks for more partitions.
        member drift.Grows = drift.Wanted.SpecPartitions > drift.Actual.SpecPartitions

        /// Whether the file asks for fewer partitions, which is impossible.
        member drift.Shrinks =
            drift.Wanted.SpecPartitions > 0
            && drift.Wanted.SpecPartitions < drift.Actual.SpecPartitions

        /// Whether the file asks for another replication factor, which would need a reassignment.
        member drift.ChangesReplicas =
            drift.Wanted.SpecReplicas > 0
            && drift.Wanted.SpecReplicas <> drift.Actual.SpecReplicas

    /// The differences between a file and a cluster.
    type Plan = {
        /// The topics, ACLs, quota entities and limits that do not exist. A starting broker applies only these.
        Missing: ClusterSpec
        /// The existing topics that differ.
        DriftedTopics: TopicDrift[]
        /// The limits that differ, of entities that already have quotas.
        DriftedQuotas: QuotaSpec[]
        /// The limits by prefix that the cluster has with another value.
        DriftedLimits: PrefixLimit[]
    } with

        /// The limits by prefix that are missing or differ.
        member plan.ChangedLimits =
            Array.append plan.Missing.PrefixLimitSpecs plan.DriftedLimits

    let private driftOf (actual: TopicSpec) (wanted: TopicSpec) =
        let differs name value =
            match TopicConfig.tryFind name with
            | Some definition ->
                TopicConfig.written definition (TopicConfig.effective name actual.SpecConfigs)
                <> value
            | None -> true

        let configs = Map.filter differs wanted.SpecConfigs
        let drift = { Actual = actual; Wanted = { wanted with SpecConfigs = configs } }

        if drift.Grows || drift.Shrinks || drift.ChangesReplicas || not configs.IsEmpty then
            Some drift
        else
            None

    let private quotaDriftOf (actual: QuotaSpec) (wanted: QuotaSpec) =
        let limits =
            wanted.SpecLimits
            |> Map.filter (fun name limit -> actual.SpecLimits.TryFind name <> Some limit)

        if limits.IsEmpty then
            None
        else
            Some { wanted with SpecLimits = limits }

    /// Finds the differences, in the order of the file.
    let plan (actual: ClusterSpec) (wanted: ClusterSpec) : Plan =
        let topics = Map [ for topic in actual.TopicSpecs -> topic.SpecName, topic ]
        let quotas = Map [ for quota in actual.QuotaSpecs -> quota.SpecEntity, quota ]

        let oldTopics, newTopics =
            wanted.TopicSpecs |> Array.partition (_.SpecName >> topics.ContainsKey)

        let oldQuotas, newQuotas =
            wanted.QuotaSpecs |> Array.partition (_.SpecEntity >> quotas.ContainsKey)

        let isSet (limit: PrefixLimit) =
            actual.PrefixLimitSpecs
            |> Array.exists (fun other -> other = { limit with LimitValue = other.LimitValue })

        let oldLimits, newLimits = Array.partition isSet wanted.PrefixLimitSpecs

        {
            Missing = {
                TopicSpecs = newTopics
                AclSpecs = Array.except actual.AclSpecs wanted.AclSpecs
                QuotaSpecs = newQuotas
                PrefixLimitSpecs = newLimits
            }
            DriftedLimits = Array.except actual.PrefixLimitSpecs oldLimits
            DriftedTopics = oldTopics |> Array.choose (fun topic -> driftOf topics[topic.SpecName] topic)
            DriftedQuotas =
                oldQuotas
                |> Array.choose (fun quota -> quotaDriftOf quotas[quota.SpecEntity] quota)
        }

    /// Describes the cluster of a catalog.
    let ofCatalog (state: CatalogState) : ClusterSpec = {
        TopicSpecs = [|
            for topic in state.TopicsByName.Values ->
                {
                    SpecName = topic.Name
                    SpecPartitions = topic.PartitionCount
                    SpecReplicas = topic.ReplicationFactor
                    SpecConfigs = Map.foldBack Map.add topic.Configs state.DefaultConfigs
                }
        |]
        AclSpecs = Security.acls state.Security
        PrefixLimitSpecs = PrefixLimits.ofConfigs state.DefaultConfigs
        QuotaSpecs = [|
            for KeyValue(entity, quotas) in state.Security.Quotas ->
                {
                    SpecEntity = entity
                    SpecLimits = Map [ for quota in ClientQuota.named quotas -> quota.Key, quota.Value ]
                }
        |]
    }

    /// Whether a file's limits are set before its topics, which may need higher ones. A cluster's first limits come
    /// last, because an export may have topics that are older than their limits.
    let setsLimitsFirst (actual: PrefixLimit[]) = actual.Length > 0

    /// Returns the commands that create ACLs.
    let aclCommands (acls: Acl[]) : SecurityCommand[] = [|
        for resource, some in Array.groupBy (fun (acl: Acl) -> acl.Resource) acls ->
            AddAcls(resource, some |> Array.map _.Entry)
    |]

    /// Returns the command that sets quotas.
    let quotaCommand (quota: QuotaSpec) : SecurityCommand =
        AlterQuotas(quota.SpecEntity, [| for limit in quota.SpecLimits -> struct (limit.Key, ValueSome limit.Value) |])

    /// Whether a new value of a topic config may delete data that the present value keeps. Both values are valid.
    let deletesMore (name: string) (present: string) (wanted: string) =
        let limit (text: string) =
            if int64 text < 0L then
                System.Int64.MaxValue
            else
                int64 text

        match name with
        | "cleanup.policy" -> (Array.except (TopicConfig.elements present) (TopicConfig.elements wanted)).Length > 0
        | "retention.ms"
        | "retention.bytes"
        | "delete.retention.ms"
        | "min.compaction.lag.ms"
        | "tansu.lake.retention.ms" -> limit wanted < limit present
        | _ -> false
