/// Snapshots and events keep every field, and the numbers that stand for their cases never change.
module Tansu.PropertyTests.Replica.StoredValues

open System
open Expecto
open Tansu.Adapters.Log
open Tansu.Codec
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Replica.AnyValues

let private shardCount = 7
let private shardCodec: ILogCodec<ShardState, ShardEvent> = ShardCodec()

let private catalogCodec: ILogCodec<CatalogState, CatalogEvent> =
    CatalogCodec { ShardCount = shardCount; MaxPartitionsPerTopic = Int32.MaxValue }

/// Counts the objects that chunks and pages are in.
let private withObjects (shard: ShardState) =
    let names = [
        for page in shard.DeadPages do
            page.ObjectName
        for partition in shard.Partitions.Values do
            for page in partition.Pages do
                page.ObjectName

            for chunk in partition.Chunks do
                if not chunk.Source.IsInlineEntry then
                    chunk.Source.ObjectName
    ]

    { shard with Objects = shard.Objects.SetItems(dict (List.countBy id names)) }

let private withIndexes (catalog: CatalogState) =
    let topics = Array.ofSeq catalog.TopicsById.Values

    {
        catalog with
            TopicsById = Collect.Dictionary [| for topic in topics -> topic.Id, topic |]
            TopicsByName = Collect.Dictionary [| for topic in topics -> topic.Name, topic |]
            NamesByCollisionKey =
                Collect.Dictionary [| for topic in topics -> TopicName.collisionKey topic.Name, topic.Name |]
            TopicsBeingRemoved =
                Collect.Dictionary [| for topic in catalog.TopicsBeingRemoved.Values -> topic.Id, topic |]
            Nodes = Map [ for node in catalog.Nodes.Values -> node.Id, node ]
    }

/// Makes a random value keep the rules that the codecs rely on.
let private mend (value: obj) : obj =
    match value with
    | :? ShardState as shard -> withObjects shard
    | :? CatalogState as catalog -> withIndexes catalog
    | :? Group as group -> box { group with Members = Map [ for one in group.Members.Values -> one.MemberId, one ] }
    | :? Topic as topic ->
        box {
            topic with
                FirstShard = topic.FirstShard % shardCount
                ReplicationFactor = 1 + topic.ReplicationFactor % Catalog.MaxReplicationFactor
        }
    | :? ChunksReplaced as replaced ->
        // A compactor writes only segments.
        box { replaced with Chunks = replaced.Chunks |> Array.filter _.Source.IsSegment }
    | :? GroupEvent as event ->
        match event with
        | MemberJoined(protocolType, replaces, joined) ->
            // `evolve` sets these fields.
            let joined = {
                joined with
                    Assignment = [||]
                    HasJoined = false
                    SeenAtEntry = 0L
                    CommitEntry = 0L
                    CommitBroker = 0L
            }

            MemberJoined(protocolType, replaces, joined)
        | _ -> value
    | _ -> value

let private samples<'Value> count =
    let random = Random(int Check.seed)
    List.init count (fun _ -> any<'Value> mend random)

let private expectStatesKept (codec: ILogCodec<'State, 'Event>) (initial: 'State) =
    for state in initial :: samples<'State> 100 do
        use writer = new KafkaWriter()
        codec.WriteState(writer, state)
        let mutable reader = KafkaReader(ReadOnlyMemory(writer.ToArray()))
        let read = codec.ReadState &reader
        reader.RequireEnd()
        expectSame read state

let private encode (codec: ILogCodec<'State, 'Event>) (event: 'Event) =
    use writer = new KafkaWriter()
    codec.WriteEvent(writer, event)
    writer.ToArray()

/// Checks that events keep their fields, and that exactly the listed cases occur, each with its first byte.
let private expectEventsKept (codec: ILogCodec<'State, 'Event>) (released: (int * string) list) =
    let numbered (event: 'Event) =
        let bytes = encode codec event
        let mutable reader = KafkaReader(ReadOnlyMemory bytes)
        let read = codec.ReadEvent &reader
        reader.RequireEnd()
        expectSame read event

        let _, case =
            leaves "" event |> List.findBack (fun (path, _) -> path = "" || path = ".event")

        int bytes[0], case

    // The rarest case is one in 156 events, so all of them occur.
    let found = samples<'Event> 4_000 |> List.map numbered
    Expect.sequenceEqual (List.sort (List.distinct found)) released "the numbers that stores hold"

let private catalogEvents = [
    1, "TopicCreated"
    2, "TopicDeleted"
    3, "TopicRemovalConfirmed"
    4, "PartitionsAdded"
    5, "TopicConfigsChanged"
    6, "ProducerIdsAllocated"
    7, "NodeRegistered"
    8, "NodeLeaseCut"
    9, "OwnerConfigsChanged"
]

let private shardEvents = [
    1, "BatchAppended"
    2, "LogStartOffsetAdvanced"
    3, "TopicRemoved"
    4, "ProducersExpired"
    5, "RemovedTopicForgotten"
    6, "ObjectsCollected"
    7, "ChunksReplaced"
    8, "PageFreed"
    9, "GarbageForgotten"
    10, "CompactionClaimed"
    16, "MemberJoined"
    17, "RebalanceStarted"
    18, "GenerationStarted"
    19, "MembersAssigned"
    20, "MembersRemoved"
    21, "MembersSeen"
    22, "OffsetsCommitted"
    23, "OffsetsDeleted"
    24, "GroupDeleted"
    32, "ProducerInitialized"
    33, "TransactionGrew"
    34, "TransactionPrepared"
    35, "TransactionCompleted"
    36, "TransactionalIdExpired"
    37, "MarkerAppended"
    38, "PendingOffsetsCommitted"
    39, "PendingOffsetsEnded"
    40, "GroupProducersForgotten"
]

let private storedPhase (phase: GroupPhase) =
    let groups = Shard.initial.Groups.Add("group", { Group.initial with Phase = phase })
    (Seq.exactlyOne (GroupStateCodec.ToStored groups)).Phase

let private storedState (state: TransactionState) =
    let transactions =
        Shard.initial.Transactions.Add("id", { Transaction.initial with State = state })

    (Seq.exactlyOne (TransactionStateCodec.ToStored transactions)).State

let private storedOwner (owner: ConfigOwner) =
    let bytes = encode catalogCodec (OwnerConfigsChanged(owner, Map.empty))
    let mutable reader = KafkaReader(ReadOnlyMemory bytes[1..])
    let stored = EventFrame.Read<Tansu.Codec.Storage.OwnerConfigsChangedEvent> &reader
    stored.OwnerType, stored.OwnerName

let tests =
    testList "stored values" [
        testCase "a shard's snapshot keeps every field" (fun () -> expectStatesKept shardCodec Shard.initial)
        testCase "the catalog's snapshot keeps every field" (fun () -> expectStatesKept catalogCodec Catalog.initial)
        testCase "a shard's events keep their numbers and fields" (fun () -> expectEventsKept shardCodec shardEvents)
        testCase "the catalog's events keep their numbers and fields" (fun () ->
            expectEventsKept catalogCodec catalogEvents)

        testCase "phases of groups and states of transactions keep their numbers"
        <| fun () ->
            let phases = [
                GroupPhase.Empty
                PreparingRebalance true
                PreparingRebalance false
                CompletingRebalance
                Stable
            ]

            let states = [
                TransactionState.Empty
                TransactionState.Ongoing
                TransactionState.PrepareCommit
                TransactionState.PrepareAbort
                TransactionState.CompleteCommit
                TransactionState.CompleteAbort
            ]

            Expect.equal (List.map storedPhase phases) [ 0y .. 4y ] "phases"
            Expect.equal (List.map storedState states) [ 0y .. 5y ] "states"

        testCase "owners of configurations keep their stored names"
        <| fun () ->
            let owners = [
                AllBrokers, (4y, "")
                OneGroup "a", (32y, "a")
                OneBroker 1, (32y, "\000broker 1")
                OneSubject(FactKind.Permissions, "a"), (32y, "\000acl a")
                OneSubject(FactKind.Credentials, "a"), (32y, "\000user a")
                OneSubject(FactKind.ClientQuotas, "a"), (32y, "\000quota a")
                OneSubject(FactKind.NodeListeners, "a"), (32y, "\000listeners a")
            ]

            for owner, expected in owners do
                Expect.equal (storedOwner owner) expected "type and name"
    ]
