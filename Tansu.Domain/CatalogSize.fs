/// Estimates the memory of the catalog's state, in bytes. Nodes are few, and topics that are being removed go soon, so
/// neither is counted.
[<RequireQualifiedAccess>]
module Tansu.Domain.CatalogSize

/// A partition in the reply to Metadata, which a broker must be able to make for all topics.
let private ofPartition (topic: Topic) =
    40L + 8L * int64 topic.ReplicationFactor

let private ofConfigs (configs: Map<string, string>) =
    configs
    |> Seq.sumBy (fun config -> HeapBytes.MapEntry + HeapBytes.ofText config.Key + HeapBytes.ofText config.Value)

let private ofTopic (topic: Topic) =
    3L * HeapBytes.MapEntry
    + 72L
    + 2L * HeapBytes.ofText topic.Name
    + ofConfigs topic.Configs
    + int64 topic.PartitionCount * ofPartition topic

let private ofOwner (state: CatalogState) (owner: ConfigOwner) =
    match ofConfigs (Catalog.ownerConfigs state owner), owner with
    | 0L, _ -> 0L
    | configs, (AllBrokers | OneBroker _) -> configs + HeapBytes.MapEntry
    | configs, (OneGroup name | OneSubject(_, name)) -> configs + HeapBytes.MapEntry + HeapBytes.ofText name

/// The size of the whole state.
let whole (state: CatalogState) =
    let owners =
        seq {
            AllBrokers
            yield! Seq.map OneBroker state.BrokerConfigs.Keys
            yield! Seq.map OneGroup state.GroupConfigs.Keys

            for struct (kind, name) in state.Facts.Keys do
                OneSubject(kind, name)
        }

    Seq.sumBy ofTopic state.TopicsById.Values + Seq.sumBy (ofOwner state) owners

/// The change of `whole` by an event.
let growth (event: CatalogEvent) (before: CatalogState) (after: CatalogState) =
    match event with
    | TopicCreated { Id = topicId }
    | TopicDeleted topicId
    | PartitionsAdded(topicId, _)
    | TopicConfigsChanged(topicId, _) ->
        HeapBytes.ofFound ofTopic (after.TopicsById.TryGetValue topicId)
        - HeapBytes.ofFound ofTopic (before.TopicsById.TryGetValue topicId)
    | OwnerConfigsChanged(owner, _) -> ofOwner after owner - ofOwner before owner
    | TopicRemovalConfirmed _
    | ProducerIdsAllocated _
    | NodeRegistered _
    | NodeLeaseCut _ -> 0L

/// The precedence of a command when memory is short.
let precedence (command: CatalogCommand) =
    match command with
    | AlterOwnerConfigs({ Owner = OneSubject(NodeListeners, _) }, _) -> Precedence.Upkeep
    | CreateTopics _
    | ChangeReplicationFactors _
    | CreatePartitions _ -> Precedence.NewWork
    | AlterTopicConfigs _
    | AlterOwnerConfigs _ -> Precedence.Settings
    | DeleteTopics _
    | ConfirmTopicRemoved _
    | StoreFirstFacts _
    | AllocateProducerIds _
    | RegisterNode _
    | DeregisterNode _ -> Precedence.Upkeep
