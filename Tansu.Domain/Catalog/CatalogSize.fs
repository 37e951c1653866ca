/// Estimates the memory of the catalog's state, in bytes. Nodes and their listeners are few, and topics that are being
/// removed go soon, so neither is counted. The audit trail and the deleted topics have limits of their own.
[<RequireQualifiedAccess>]
module Tansu.Domain.CatalogSize

/// A partition in the reply to Metadata, which a broker must be able to make for all topics.
let private ofPartition (topic: Topic) =
    40L + 8L * int64 topic.ReplicationFactor

let private ofConfigs (configs: Map<string, string>) =
    configs
    |> Seq.sumBy (fun config -> HeapBytes.MapEntry + HeapBytes.ofText config.Key + HeapBytes.ofText config.Value)

/// The most that the report and the backlog of a table take, so that a full state never refuses a report.
let private ofTable (topic: Topic) =
    if LakeRules.hasTable topic then
        2048L + 8L * int64 topic.PartitionCount
    else
        0L

let private ofReplicas (nodes: int[]) =
    HeapBytes.MapEntry + 24L + 4L * int64 nodes.Length

let internal ofTopic (topic: Topic) =
    3L * HeapBytes.MapEntry
    + 80L
    + 40L * int64 topic.Spreads.Length
    + 2L * HeapBytes.ofText topic.Name
    + ofConfigs topic.Configs
    + ofTable topic
    + Seq.sumBy ofReplicas topic.AssignedReplicas.Values
    + int64 topic.PartitionCount * ofPartition topic

let private ofOrigins (state: CatalogState) (topicId: TopicId) =
    LakeRules.originsOf state topicId
    |> Array.sumBy (fun origin ->
        2L * HeapBytes.MapEntry
        + HeapBytes.ofText origin.OriginName
        + 8L * int64 origin.OriginEnds.Length)

let internal ofOwner (state: CatalogState) (owner: ConfigOwner) =
    match ofConfigs (Catalog.ownerConfigs state owner), owner with
    | 0L, _ -> 0L
    | configs, (AllBrokers | OneBroker _) -> configs + HeapBytes.MapEntry
    | configs, OneGroup name -> configs + HeapBytes.MapEntry + HeapBytes.ofText name

let private ofAcls (state: SecurityState) (pattern: ResourcePattern) =
    let ofEntry (entry: AclEntry) =
        HeapBytes.MapEntry
        + HeapBytes.ofText entry.Principal
        + HeapBytes.ofText entry.Host

    state.Acls.TryGetValue pattern
    |> HeapBytes.ofFound (fun entries ->
        HeapBytes.MapEntry
        + 56L
        + HeapBytes.ofText pattern.Name
        + Seq.sumBy ofEntry entries)

let private ofUser (state: SecurityState) (name: string) =
    let ofCredential (credential: ScramCredential) =
        HeapBytes.MapEntry
        + Seq.sumBy HeapBytes.ofBytes [ credential.Salt; credential.StoredKey; credential.ServerKey ]

    state.Users.TryGetValue name
    |> HeapBytes.ofFound (fun user ->
        HeapBytes.MapEntry
        + 64L
        + HeapBytes.ofText name
        + Seq.sumBy ofCredential user.Credentials.Values)

let private ofQuotas (state: SecurityState) (entity: QuotaEntity) =
    let ofName (KeyValue(_, name)) =
        match name with
        | OneName name -> 24L + HeapBytes.ofText name
        | DefaultName -> 0L

    state.Quotas.TryGetValue entity
    |> HeapBytes.ofFound (fun quotas ->
        HeapBytes.MapEntry * int64 (2 + quotas.Count)
        + Seq.sumBy ofName (ClientQuota.partsOf entity))

/// The size of the part of a state that an event changes.
let private ofSecurity (state: SecurityState) (event: SecurityEvent) =
    match event with
    | AclsChanged(pattern, _) -> ofAcls state pattern
    | UserChanged(name, _) -> ofUser state name
    | QuotasChanged(entity, _) -> ofQuotas state entity
    | DecoySecretCreated _
    | ClosedChanged _ -> 0L

let private ofEpochStart (start: EpochStart) =
    start.EndsAtStart.Values
    |> Seq.sumBy (fun ends -> HeapBytes.MapEntry + 24L + 8L * int64 ends.Length)

/// The size of the whole state.
let whole (state: CatalogState) =
    let owners =
        seq {
            AllBrokers
            yield! Seq.map OneBroker state.BrokerConfigs.Keys
            yield! Seq.map OneGroup state.GroupConfigs.Keys
        }

    Seq.sumBy ofTopic state.TopicsById.Values
    + Seq.sumBy (TopicId >> ofOrigins state) state.Lake.RecordOrigins.Keys
    + Seq.sumBy (ofOwner state) owners
    + Array.sumBy ofEpochStart state.EpochStarts
    + Seq.sumBy (ofSecurity state.Security) (Security.events state.Security)

/// The change of `whole` by an event.
let growth (event: CatalogEvent) (before: CatalogState) (after: CatalogState) =
    match event with
    | TopicCreated { Id = topicId }
    | TopicDeleted topicId
    | PartitionsAdded(topicId, _)
    | PartitionsSpread(topicId, _)
    | ReplicationFactorChanged(topicId, _)
    | ReplicasAssigned(topicId, _)
    | LakeChanged(OriginsNoted(topicId, _))
    | TopicConfigsChanged(topicId, _) ->
        HeapBytes.ofFound ofTopic (after.TopicsById.TryGetValue topicId)
        - HeapBytes.ofFound ofTopic (before.TopicsById.TryGetValue topicId)
        + ofOrigins after topicId
        - ofOrigins before topicId
    | OwnerConfigsChanged(owner, _) -> ofOwner after owner - ofOwner before owner
    | SecurityChanged event -> ofSecurity after.Security event - ofSecurity before.Security event
    | EpochStarted start -> ofEpochStart start
    | ListenersChanged _
    | ChangeRecorded _
    | ClusterLevelRaised _
    | RetentionEpochRaised _
    | ShardsAdded _
    | DataStoreAttached _
    | SchemaLogAdded
    | StoreTimelineNoted _
    | LakeChanged _
    | HistoryChanged _
    | TopicRemovalConfirmed _
    | ProducerIdsAllocated _
    | NodeRegistered _
    | NodeLeaseCut _ -> 0L

/// The precedence of a command when memory is short.
let rec precedence (command: CatalogCommand) =
    match command with
    | WithReplicas(_, command)
    | ReplacingTopic(_, command)
    | Audited(_, command) -> precedence command
    | CreateTopics _
    | BeginRestore _
    | FinishRestore _
    | ChangeReplicationFactors _
    | CreatePartitions _ -> Precedence.NewWork
    | AlterTopicConfigs _
    | AlterOwnerConfigs _
    | AlterSecurity((AddAcls _ | RemoveAcls _ | AlterCredential _ | AlterQuotas _), _) -> Precedence.Settings
    | DeleteTopics _
    | ConfirmTopicRemoved _
    | AlterSecurity((CreateFirstUser _ | CreateDecoySecret _ | SetClosed _), _)
    | RecordChanges _
    | SetListeners _
    | RaiseClusterLevel _
    | RaiseShardCount _
    | AttachDataStore _
    | AddSchemaLog
    | AlterLake _
    | SetHistory _
    | AbandonRestore _
    | AllocateProducerIds _
    | NoteStoreTimeline _
    | NoteRollback _
    | RegisterNode _
    | DeregisterNode _ -> Precedence.Upkeep

/// The parts that a command may enlarge.
let rec partsOf (command: CatalogCommand) =
    match command with
    | WithReplicas(_, command)
    | Audited(_, command) -> partsOf command
    | CreateTopics(topics, _) -> topics |> Array.map (_.Name >> StatePart.Topic)
    | CreatePartitions(requests, _) -> requests |> Array.map (_.Topic >> StatePart.Topic)
    | _ -> [||]
