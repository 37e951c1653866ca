/// Snapshots and events keep every field, and the numbers that stand for their cases never change.
module Tansu.PropertyTests.Replica.StoredValues

open System
open Expecto
open Tansu.Log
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
        for part in shard.Ledger.Parts do
            part.ObjectName
        for partition in shard.Partitions.Values do
            for page in partition.Pages do
                page.ObjectName

            for chunk in partition.Chunks do
                if not chunk.Source.IsInlineEntry then
                    chunk.Source.ObjectName
    ]

    { shard with Objects = shard.Objects.SetItems(dict (List.countBy id names)) }

/// Spreads and assigned replicas are stored as events of their own.
let private bareTopic (topic: Topic) = { topic with Spreads = [||]; AssignedReplicas = Map.empty }

let private withIndexes (catalog: CatalogState) =
    let topics = Array.ofSeq catalog.TopicsById.Values

    {
        catalog with
            TopicsById = Collect.Dictionary [| for topic in topics -> topic.Id, topic |]
            TopicsByName = Collect.Dictionary [| for topic in topics -> topic.Name, topic |]
            NamesByCollisionKey =
                Collect.Dictionary [| for topic in topics -> TopicName.collisionKey topic.Name, topic.Name |]
            TopicsBeingRemoved =
                Collect.Dictionary [|
                    for topic in catalog.TopicsBeingRemoved.Values -> topic.Id, bareTopic topic
                |]
            Trail = Seq.fold (fun trail record -> Audit.add record trail) Map.empty (Seq.concat catalog.Trail.Values)
            Nodes = Map [ for node in catalog.Nodes.Values -> node.Id, node ]
    }

/// Makes a random value keep the rules that the codecs rely on.
let private mend (value: obj) : obj =
    match value with
    | :? ShardState as shard -> withObjects shard
    | :? CatalogState as catalog -> withIndexes catalog
    | :? Group as group ->
        let members = Map [ for one in group.Members.Values -> one.MemberId, one ]
        box { group with Members = members; Tally = MemberTally.ofMembers members }
    | :? Producer as producer -> box { producer with EarlierSequences = 0 }
    | :? ConsumerGroup as group ->
        let topics = Map [ for topic in group.Topics.Values -> topic.Name, topic ]
        box { group with Topics = topics; Owners = ConsumerState.ownersOf group.Members }
    | :? ShareGroup as share ->
        box { share with SharedTopics = Map [ for one in share.SharedTopics.Values -> one.SharedName, one ] }
    | :? Topic as topic ->
        box {
            topic with
                FirstShard = topic.FirstShard % shardCount
                ReplicationFactor = 1 + topic.ReplicationFactor % Catalog.MaxReplicationFactor
        }
    | :? QuotaEntity as entity when entity = ClientQuota.nobody -> box { entity with Ip = ValueSome DefaultName }
    | :? CatalogEvent as event when event.IsClusterLevelRaised -> ClusterLevelRaised FormatLevel.Highest
    | :? CatalogEvent as event ->
        match event with
        | TopicCreated topic -> TopicCreated(bareTopic topic)
        | _ -> value
    | :? ShardEvent as event when event.IsShardLevelRaised -> ShardLevelRaised FormatLevel.Highest
    | :? ChunksReplaced as replaced ->
        // A compactor writes only segments. A restored partition gets data objects too.
        let isStored (chunk: Chunk) =
            chunk.Source.IsSegment || chunk.Source.IsDataObject

        box { replaced with Chunks = Array.filter isStored replaced.Chunks }
    | :? GroupEvent as event ->
        // `evolve` sets these fields.
        let asStored (one: GroupMember) = {
            one with
                Assignment = [||]
                HasJoined = false
                SeenAtEntry = 0L
                CommitEntry = 0L
                CommitBroker = 0L
        }

        match event with
        | MemberJoined(protocolType, replaces, joined) -> MemberJoined(protocolType, replaces, asStored joined)
        | MemberAdmitted admitted -> MemberAdmitted(asStored admitted)
        | _ -> value
    | _ -> value

let private samples<'Value> count =
    let random = Random(int Check.seed)
    List.init count (fun _ -> any<'Value> mend random)

/// Checks that states keep their fields. `fitted` makes a random state one that a log can have.
let private expectStatesKept (codec: ILogCodec<'State, 'Event>) (initial: 'State) (fitted: 'State -> 'State) =
    for state in initial :: samples<'State> 100 |> List.map fitted do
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

/// Checks that events keep their fields, and that there are exactly the listed cases, each with its first byte.
let private expectEventsKept (codec: ILogCodec<'State, 'Event>) (listed: (int * string) list) =
    let numbered (event: 'Event) (bytes: byte[]) =
        let mutable reader = KafkaReader(ReadOnlyMemory bytes)
        let read = codec.ReadEvent &reader
        reader.RequireEnd()
        expectSame read event

        let _, case =
            leaves "" event |> List.findBack (fun (path, _) -> path = "" || path = ".event")

        int bytes[0], case

    // The rarest case is about one in 200 events, so all of them occur. Those of the newer groups are rarer, and added.
    let found =
        [
            for change in samples<ShareEvent> 200 -> box (GroupChanged("group", ShareChanged change))
            for change in samples<ConsumerEvent> 100 -> box (GroupChanged("group", ConsumersChanged change))
            for change in samples<StreamsEvent> 50 -> box (GroupChanged("group", StreamsChanged change))
        ]
        |> List.choose tryUnbox<'Event>
        |> List.append (samples<'Event> 5_000)
        |> List.map (fun event -> numbered event (encode codec event))

    Expect.sequenceEqual (List.sort (List.distinct found)) (List.sort listed) "the numbers that stores hold"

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

let private catalogEventsOfLevel2 = [
    10, "ClusterLevelRaised"
    11, "ReplicationFactorChanged"
    12, "OwnerConfigsChanged"
    13, "ListenersChanged"
    14, "ChangeRecorded"
    15, "SchemaLogAdded"
    16, "HistorySet"
    17, "DeletionNoted"
    18, "RestoreBegun"
    19, "RestoreFinished"
    20, "RestoreAbandoned"
    32, "AclsChanged"
    33, "UserChanged"
    34, "DecoySecretCreated"
    35, "QuotasChanged"
    36, "ClosedChanged"
    90, "ShardsAdded"
    91, "PartitionsSpread"
    92, "DataStoreAttached"
    93, "NodeLakeChanged"
    94, "TableReported"
    95, "BacklogNoted"
]

let private catalogEventsOfLevel3 = [ 100, "RetentionEpochRaised"; 108, "EpochStarted"; 112, "OriginsNoted" ]

let private shardEventsOfLevel4 = [ 80, "ArchiveChanged"; 81, "Recalled"; 82, "AbortedArchived" ]

let private shardEventsOfLevel3 = [ 25, "OffsetRetentionSet"; 107, "ShardEpochRaised" ]

let private shardEventsOfLevel2 = [ 11, "ShardLevelRaised"; 75, "LedgerChanged"; 76, "PartitionRestored" ]

let private groupEventsOfLevel2 = [
    100, "MemberAdmitted"
    101, "EpochRaised"
    102, "MembersDeparted"
    for number in 103..106 do
        number, "ConsumersChanged"
    for number in 110..113 do
        number, "StreamsChanged"
]

let private shareEventsOfLevel2 = [ for number in 120..125 -> number, "ShareChanged" ]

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
    let groups =
        Shard.initial.Groups.Add(
            "group",
            { Group.initial with Kind = Classic { ClassicGroup.Initial with Phase = phase } }
        )

    (Seq.exactlyOne (GroupStateCodec.ToStored groups)).Phase

let private storedState (state: TransactionState) =
    let transactions =
        Shard.initial.Transactions.Add("id", { Transaction.initial with State = state })

    (Seq.exactlyOne (TransactionStateCodec.ToStored transactions)).State

/// Events with the owners and texts that Tansu 0.1.0 has stored for them.
let private formsOfLevel1 = [
    let pattern = { Type = ResourceType.Topic; Name = "two words"; Pattern = PatternType.Prefixed }

    let entry = {
        Principal = "User:a b"
        Host = "% h"
        Operation = Operation.Write
        Permission = PermissionType.Allow
    }

    let keys = { Salt = [| 1uy |]; StoredKey = [| 2uy |]; ServerKey = [| 3uy |]; Iterations = 4096 }
    let user = { Credentials = Map [ ScramVariant.Sha512, keys ]; NewestVariant = ValueSome ScramVariant.Sha512 }
    let entity = { ClientQuota.nobody with User = ValueSome(OneName "<a/b>"); ClientId = ValueSome DefaultName }
    let keyText = "salt=AQ==,stored_key=Ag==,server_key=Aw==,iterations=4096"
    OwnerConfigsChanged(AllBrokers, Map [ "k", "v" ]), (4y, "", [ "k", "v" ])
    OwnerConfigsChanged(OneGroup "a", Map.empty), (32y, "a", [])
    OwnerConfigsChanged(OneBroker 1, Map.empty), (32y, "\000broker 1", [])
    ListenersChanged(1, Map [ "outside", struct ("::1", 9) ]), (32y, "\000listeners 1", [ "outside", "::1:9" ])
    SecurityChanged(AclsChanged(pattern, set [ entry ])), (32y, "\000acl 2 4 two words", [ "3 4 %25%20h User:a b", "" ])

    SecurityChanged(UserChanged("a", user)),
    (32y, "\000user a", [ "SCRAM-SHA-512", keyText; "newest", "SCRAM-SHA-512" ])

    SecurityChanged(DecoySecretCreated [| 1uy |]), (32y, "\000user ", [ "secret", "AQ==" ])

    SecurityChanged(QuotasChanged(entity, Map [ QuotaKind.RequestPercentage, 0.5 ])),
    (32y, "\000quota users/%3Ca%2Fb%3E/clients/<default>", [ "request_percentage", "0.5" ])
]

let tests =
    testList "stored values" [
        for level in FormatLevel.Lowest .. FormatLevel.Highest do
            // A log keeps its level until its first change, and may get a snapshot before.
            testCase $"a shard's snapshot keeps every field at level {level}"
            <| fun () ->
                expectStatesKept shardCodec Shard.initial (fun state -> {
                    state with
                        Level = level
                        RetentionEpoch = max 0L state.RetentionEpoch
                })

            testCase $"the catalog's snapshot keeps every field at level {level}"
            <| fun () ->
                expectStatesKept catalogCodec Catalog.initial (fun state -> {
                    state with
                        Level = level
                        RetentionEpoch = max 0L state.RetentionEpoch
                })

        testCase "a shard's events keep their numbers and fields"
        <| fun () ->
            let ofLevel2 = shardEventsOfLevel2 @ groupEventsOfLevel2 @ shareEventsOfLevel2
            expectEventsKept shardCodec (shardEvents @ ofLevel2 @ shardEventsOfLevel3 @ shardEventsOfLevel4)

        testCase "the catalog's events keep their numbers and fields"
        <| fun () ->
            let ofLevel3 = catalogEvents @ catalogEventsOfLevel2 @ catalogEventsOfLevel3
            expectEventsKept catalogCodec (ofLevel3 @ [ 113, "StoreTimelineNoted"; 114, "ReplicasAssigned" ])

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

        testCase "the names and texts of owners at level 1 are read"
        <| fun () ->
            for event, (kind, name, texts) in formsOfLevel1 do
                expectSame (LevelOneCodec.FromOwner(kind, name, [ for key, text in texts -> struct (key, text) ])) event

        testCase "texts of level 1 in an unknown form are refused, and not quoted"
        <| fun () ->
            for name, key, text in
                [
                    "\000user a", "SCRAM-SHA-256", "salt=AA=="
                    "\000user a", "SCRAM-SHA-256", "salt=!,stored_key=AA==,server_key=AA==,iterations=4096"
                    "\000user a", "SCRAM-SHA-256", "salt=AA==,stored_key=AA==,server_key=AA==,iterations=AA=="
                    "\000quota teams/red", "producer_byte_rate", "5"
                    "\000quota users", "producer_byte_rate", "5"
                    "\000quota users/bob", "producer_byte_rate", "fast"
                    "\000acl 2 3 t", "3 4", ""
                    "\000listeners 1", "outside", "host"
                ] do
                try
                    LevelOneCodec.FromOwner(32y, name, [ struct (key, text) ]) |> ignore
                    failtest $"{key} = {text} is read"
                with :? KafkaFormatException as refusal ->
                    Expect.isFalse (refusal.ToString().Contains "AA==") "no key"

        testCase "an entry of a higher level is refused with the version that reads it"
        <| fun () ->
            use writer = new KafkaWriter()
            writer.WriteInt16(int16 FormatLevel.Highest + 1s)
            writer.WriteString("7.1.0", true)
            let codec = EntryCodec(shardCodec, "shard-0")

            try
                codec.DecodeEntry(Tansu.Adapters.Stores.EntryHead(5L, writer.ToArray(), 0))
                |> ignore

                failtest "read"
            with :? Tansu.Adapters.Stores.StoreRefusedException as refusal ->
                Expect.isMatch refusal.Message "^entry 5 of log shard-0 .* needs Tansu 7.1.0 or later" "the version"
    ]
