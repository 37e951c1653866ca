/// Puts the catalog's events into words for the audit trail and the log.
[<RequireQualifiedAccess>]
module internal Tansu.Domain.CatalogAudit

open System.Globalization

let private change area action subject details : AuditedChange = {
    Area = area
    Action = action
    Subject = subject
    Details = details
}

/// Lists the values that differ, each with the one before.
let differences (before: Map<string, string>) (after: Map<string, string>) =
    Seq.append before.Keys after.Keys
    |> Set.ofSeq
    |> Seq.choose (fun name ->
        match before.TryFind name, after.TryFind name with
        | None, Some value -> Some $"{name}={value}"
        | Some old, None -> Some $"{name} deleted (was {old})"
        | Some old, Some value when old <> value -> Some $"{name}={value} (was {old})"
        | _ -> None)
    |> String.concat ", "

/// The change of an ACL.
let ofAcl action (pattern: ResourcePattern) (entry: AclEntry) =
    let prefixed =
        if pattern.Pattern = PatternType.Prefixed then
            " (prefix)"
        else
            ""

    change
        AuditArea.Security
        action
        $"{pattern.Type} {pattern.Name}{prefixed}"
        $"{entry.Permission} {entry.Operation} for {entry.Principal} from {entry.Host}"

let private ofUser name (before: ScramUser) (after: ScramUser) =
    let action =
        if before.Credentials.IsEmpty then
            "create user"
        elif after.Credentials.IsEmpty then
            "delete user"
        elif after.Credentials.Count < before.Credentials.Count then
            "delete password"
        else
            "set password"

    [ ScramVariant.Sha256, "SCRAM-SHA-256"; ScramVariant.Sha512, "SCRAM-SHA-512" ]
    |> List.filter (fun (variant, _) -> before.Credentials.TryFind variant <> after.Credentials.TryFind variant)
    |> List.map snd
    |> String.concat ", "
    |> change AuditArea.Security action name

/// Whether a change is about a user's credentials.
let isOfUser (change: AuditedChange) =
    List.contains change.Action [ "create user"; "delete user"; "delete password"; "set password" ]

/// Whether a change creates or deletes an Allow ACL.
let isOfAllowAcl (change: AuditedChange) =
    (change.Action = "create ACL" || change.Action = "delete ACL")
    && change.Details.StartsWith("Allow ", System.StringComparison.Ordinal)

/// Whether a change creates a topic.
let createsTopic (change: AuditedChange) = change.Action = "create topic"

/// Whether a change deletes the topic with this name.
let deletesTopic (name: string) (change: AuditedChange) =
    change.Action = "delete topic" && change.Subject = name

/// The clients of a quota, in words.
let describeEntity (entity: QuotaEntity) =
    let part (KeyValue(entityType: string, name)) =
        match name with
        | OneName name -> $"{entityType} {name}"
        | DefaultName -> $"default {entityType}"

    ClientQuota.partsOf entity |> Array.map part |> String.concat ", "

let private ofQuotas (entity: QuotaEntity) before after =
    let texts quotas =
        ClientQuota.named quotas
        |> Array.map (fun quota -> quota.Key, quota.Value.ToString("R", CultureInfo.InvariantCulture))
        |> Map.ofArray

    change AuditArea.Security "change quotas" (describeEntity entity) (differences (texts before) (texts after))

let private ofSecurity (before: SecurityState) (event: SecurityEvent) =
    match event with
    | AclsChanged(pattern, entries) ->
        let old = Security.entriesOf pattern before

        [
            for entry in entries - old -> ofAcl "create ACL" pattern entry
            for entry in old - entries -> ofAcl "delete ACL" pattern entry

            if entries.IsEmpty && before.Acls.Count = 1 && not (Security.isClosed before) then
                yield change AuditArea.Security "open" "cluster" "its last ACL was deleted"
        ]
    | UserChanged(name, user) -> [ ofUser name (Security.user name before) user ]
    | QuotasChanged(entity, quotas) -> [ ofQuotas entity (Security.quotasOf entity before) quotas ]
    | ClosedChanged isClosed -> [
        change AuditArea.Security (if isClosed then "close" else "open") "cluster" ""
      ]
    | DecoySecretCreated _ -> []

let private ofOwner (before: CatalogState) (owner: ConfigOwner) configs =
    let subject, old =
        match owner with
        | AllBrokers -> "all brokers", Some before.DefaultConfigs
        | OneBroker nodeId -> $"broker {nodeId}", before.BrokerConfigs.TryFind nodeId
        | OneGroup groupId -> $"group {groupId}", before.GroupConfigs.TryFind groupId

    change AuditArea.Topics "change configs" subject (differences (Option.defaultValue Map.empty old) configs)

/// The changes that an event makes to a state; none for the cluster's own upkeep.
let describe (before: CatalogState) (event: CatalogEvent) : AuditedChange list =
    let ofTopic topicId action (details: Topic -> string) =
        match before.TopicsById.TryGetValue topicId with
        | true, topic -> [ change AuditArea.Topics action topic.Name (details topic) ]
        | _ -> []

    let ofFactor topicId (factor: int) =
        ofTopic topicId "change replication factor" (fun topic -> $"{factor} (was {topic.ReplicationFactor})")

    match event with
    | TopicCreated topic when before.TopicsById.ContainsKey topic.Id -> ofFactor topic.Id topic.ReplicationFactor
    | TopicCreated topic when before.History.PendingRestores.ContainsKey topic.Id.Value -> [
        change AuditArea.Topics "restore topic" topic.Name before.History.PendingRestores[topic.Id.Value].RestoreSource
      ]
    | TopicCreated topic ->
        let details =
            $"partitions={topic.PartitionCount}, {differences Map.empty topic.Configs}"

        [
            change AuditArea.Topics "create topic" topic.Name (details.TrimEnd(',', ' '))
        ]
    | ReplicationFactorChanged(topicId, factor) -> ofFactor topicId factor
    | ReplicasAssigned(topicId, replicas) -> ofTopic topicId "assign replicas" (fun _ -> $"partitions={replicas.Count}")
    | TopicDeleted topicId -> ofTopic topicId "delete topic" (fun _ -> "")
    | PartitionsAdded(topicId, count) ->
        ofTopic topicId "add partitions" (fun topic -> $"{count} (was {topic.PartitionCount})")
    | TopicConfigsChanged(topicId, configs) ->
        ofTopic topicId "change topic configs" (fun topic -> differences topic.Configs configs)
    | OwnerConfigsChanged(owner, configs) -> [ ofOwner before owner configs ]
    | SecurityChanged event -> ofSecurity before.Security event
    | ShardsAdded count -> [ change AuditArea.Security "add shards" "cluster" $"{count} more" ]
    | DataStoreAttached dataStore -> [
        change AuditArea.Security "attach data store" "cluster" dataStore.DataStorePlace
      ]
    | HistoryChanged(HistorySet keptMs) ->
        let text (timeMs: int64 voption) =
            timeMs
            |> ValueOption.map (fun ms -> $"{ms} ms")
            |> ValueOption.defaultValue "default"

        [
            change AuditArea.Security "set history" "cluster" $"{text keptMs} (was {text before.History.KeptMs})"
        ]
    | HistoryChanged(DeletionNoted _ | RestoreBegun _ | RestoreFinished _ | RestoreAbandoned _)
    | ClusterLevelRaised _
    | PartitionsSpread _
    | RetentionEpochRaised _
    | SchemaLogAdded
    | EpochStarted _
    | StoreTimelineNoted _
    | LakeChanged _
    | TopicRemovalConfirmed _
    | ProducerIdsAllocated _
    | NodeRegistered _
    | NodeLeaseCut _
    | ListenersChanged _
    | ChangeRecorded _ -> []
