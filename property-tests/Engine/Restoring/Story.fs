/// A random history of a cluster, with a model of its transactions.
module Tansu.PropertyTests.Restoring.Story

open System
open System.Collections.Generic
open Expecto
open Tansu.Engine.Transactions
open Tansu.Domain
open Tansu.PropertyTests.Restoring.World

/// A topic as clients see it.
type TopicView = {
    Configs: Map<string, string>
    /// The log start offset and the committed records of each partition.
    Partitions: (int64 * Found list) list
    /// The committed offsets, by group and partition.
    Offsets: Map<string * int, int64>
}

let private groups = [ "a"; "b"; "c"; "d" ]

/// Reads a topic. `commits` judges a record of a partition, and `pending` the offsets of an open transaction.
let private viewWith (commits: int -> Found -> bool) (pending: int64 -> int64 -> bool) (broker: Broker) (topic: Topic) = {
    Configs = topic.Configs
    Partitions = [
        for number in 0 .. topic.PartitionCount - 1 ->
            broker.Partition(topic, number).LogStartOffset, List.filter (commits number) (broker.Read(topic, number))
    ]
    Offsets =
        let isOfTopic (key: TopicPartition) = key.TopicId = topic.Id

        Map [
            for name in groups do
                for group in ValueOption.toList (Shard.group name (broker.Cluster.ShardOf name).Replica.Current.State) do
                    let decided = [
                        for KeyValue(producerId, one) in group.Transactions do
                            if Seq.exists isOfTopic one.Offsets.Keys && pending producerId one.Number then
                                yield! one.Offsets
                    ]

                    for KeyValue(key, one) in Seq.append group.Offsets decided |> Seq.sortBy _.Value.CommitTimeMs do
                        if isOfTopic key then
                            (name, key.Partition), one.Offset
        ]
}

/// Reads a restored topic, in which no transaction may be open.
let restoredView (broker: Broker) (name: string) =
    let topic = broker.Topic name

    for number in 0 .. topic.PartitionCount - 1 do
        Expect.isEmpty (broker.Partition(topic, number)).OpenTransactions "no transaction is open"

    viewWith (fun _ _ -> true) (fun _ _ -> failtest "offsets are pending") broker topic

/// Reads all topics of a restored cluster.
let restoredViews (broker: Broker) =
    Map [
        for name in broker.Cluster.Catalog.TopicsByName.Keys -> name, restoredView broker name
    ]

let plainCommit (offsets: OffsetToCommit[]) =
    CommitOffsets {
        MemberId = ""
        InstanceId = null
        Generation = -1
        Broker = 1L
        KnownCommitEntry = 0L
        Offsets = offsets
    }

let pendingCommit (producerId: int64) (number: int64) (group: Group) (offsets: OffsetToCommit[]) =
    CommitInTransaction {
        MemberId = ""
        InstanceId = null
        Generation = -1
        ProducerId = producerId
        ProducerEpoch = 0s
        Number = number
        Known = (Group.transactionOf producerId group).Offsets
        Offsets = offsets
    }

/// A transaction of the model.
type Modelled = { Records: List<string * int * int>; mutable IsCommitted: bool }

/// Takes random steps, each at a time of its own. `skewsMs` has the error of the clock of each shard's writer.
type Story(world: World, random: Random, skewsMs: int64[]) =
    let isSkewed = Array.exists ((<>) 0L) skewsMs
    let mutable broker = new Broker(world, "source")
    let transactions = Dictionary<int64 * int64, Modelled>()
    let sequences = Dictionary<int64 * TopicPartition, int>()
    let numberOf = Dictionary<TopicPartition * int64, int64>()
    let mutable serial = 0

    let pick (all: seq<'Value>) =
        let all = Array.ofSeq all
        all[random.Next all.Length]

    let topics () =
        broker.Cluster.Catalog.TopicsByName.Values |> Seq.sortBy _.Name |> List.ofSeq

    let anyPartition () =
        let topic = pick (topics ())
        let number = random.Next topic.PartitionCount
        topic, number, ({ TopicId = topic.Id; Partition = number }: TopicPartition)

    let skewed (shard: Tansu.Engine.ClusterShard) act =
        world.Clock.SkewMs <- skewsMs[shard.Index]
        act ()
        world.Clock.SkewMs <- 0L

    let submit shard command payload =
        skewed shard (fun () -> broker.Submit(shard, command, ?payload = payload) |> ignore)

    let produce (topic, number, _) transaction =
        serial <- serial + 1
        let value = $"value-{serial}".PadRight(if random.Next 12 = 0 then 2500 else 0)

        skewed (broker.Cluster.ShardOf(topic, number)) (fun () ->
            broker.Produce(topic, number, byte (random.Next 4), value, ?transaction = transaction))

    let offsetAtEnd (topic, number, key) : OffsetToCommit[] = [|
        {
            Partition = key
            Offset = broker.Partition(topic, number).HighWatermark
            LeaderEpoch = 0
            Metadata = ""
        }
    |]

    /// Takes the next step of a producer's transaction: one write to one shard.
    let transact (producerId: int64) =
        let id = $"producer-{producerId}"
        let home = broker.Cluster.ShardOf id

        let ask command payload =
            submit home (AskTransaction(id, command)) payload

        let add partitions groups =
            ask
                (AddToTransaction {
                    ProducerId = producerId
                    ProducerEpoch = 0s
                    Partitions = partitions
                    Groups = groups
                    BumpsEpoch = false
                })
                None

            let number = (Shard.transaction id home.Replica.Current.State).Value.Number

            transactions.TryAdd((producerId, number), { Records = List(); IsCommitted = false })
            |> ignore

            number

        match Shard.transaction id home.Replica.Current.State with
        | ValueNone ->
            ask
                (InitializeProducer {
                    NewProducerId = producerId
                    TimeoutMs = 900_000
                    KnownProducerId = -1L
                    KnownProducerEpoch = -1s
                })
                None
        | ValueSome one when Transaction.isPrepared one ->
            let marker =
                MarkerBatch.Of(producerId, 0s, one.State.IsPrepareCommit, world.Clock.NowMs)

            let lacksMarkers index =
                let state, markers =
                    broker.Cluster.Shards[index].Replica.Current.State, Transaction.markers index marker.Marker one

                let context = { NowMs = 0L; DataObject = null; PayloadPositions = ReadOnlyMemory [| 0 |] }

                (Shard.decide Tansu.PropertyTests.Replica.Rig.settings state (WriteMarkers markers) context)
                    .Events.Length
                    >
                    0

            match Array.tryFind lacksMarkers (Transaction.otherShards home.Index one) with
            | Some index ->
                submit
                    broker.Cluster.Shards[index]
                    (WriteMarkers(Transaction.markers index marker.Marker one))
                    (Some marker.Payload)
            | None -> ask (CompleteTransaction one.Number) None
        | ValueSome one when Transaction.isOngoing one && random.Next 3 = 0 ->
            let isCommit = random.Next 4 > 0
            let marker = MarkerBatch.Of(producerId, 0s, isCommit, world.Clock.NowMs)

            let ending: TransactionToEnd = {
                Shard = home.Index
                ProducerId = producerId
                ProducerEpoch = 0s
                Number = one.Number
                IsCommit = isCommit
                BumpsEpoch = false
                NextProducerId = -1L
                Marker = marker.Marker
            }

            ask (EndTransaction ending) (Some marker.Payload)
            transactions[(producerId, one.Number)].IsCommitted <- isCommit
        | ValueSome _ when random.Next 4 = 0 ->
            let name = pick groups
            let shard = broker.Cluster.ShardOf name
            let number = add [||] [| struct (name, shard.Index) |]

            let group =
                Shard.group name shard.Replica.Current.State
                |> ValueOption.defaultValue Group.initial

            submit shard (AskGroup(name, pendingCommit producerId number group (offsetAtEnd (anyPartition ())))) None
        | ValueSome _ ->
            let topic, partition, key as chosen = anyPartition ()

            let number =
                add [| struct (key, broker.Cluster.ShardOf(topic, partition).Index) |] [||]

            let sequence = snd (sequences.TryGetValue((producerId, key)))
            produce chosen (Some(producerId, sequence, number))
            sequences[(producerId, key)] <- sequence + 1
            numberOf[(key, broker.Partition(topic, partition).HighWatermark - 1L)] <- number
            transactions[(producerId, number)].Records.Add(topic.Name, partition, sequence)

    let commit () =
        let name = pick groups
        submit (broker.Cluster.ShardOf name) (AskGroup(name, plainCommit (offsetAtEnd (anyPartition ())))) None

    let deleteRecords () =
        let topic, number, key = anyPartition ()
        let before = random.NextInt64(broker.Partition(topic, number).HighWatermark + 1L)

        submit
            (broker.Cluster.ShardOf(topic, number))
            (DeleteRecords [| { Partition = key; BeforeOffset = before } |])
            None

    let setRetention () =
        let change = SetConfig("retention.ms", pick [ "1"; "8000"; "-1" ])

        let changes: TopicConfigChanges = {
            Topic = (pick (topics ())).Name
            ReplacesAll = false
            Changes = [| change |]
        }

        broker.Submit(AlterTopicConfigs([| changes |], false)) |> ignore

    let create () =
        serial <- serial + 1

        let policy =
            if isSkewed || random.Next 3 > 0 then
                "delete"
            else
                "compact"

        broker.Create(
            $"topic-{serial}",
            random.Next(1, 5),
            [ "cleanup.policy", policy; "retention.ms", "-1"; "segment.ms", "1" ]
        )

    member _.Broker = broker

    /// The transactions by producer id and number. Each record has its topic, partition and sequence.
    member _.Transactions = transactions

    /// Reads a topic as a restore of this moment has to show it: a decided transaction counts, and no other does.
    member _.View(topic: Topic) =
        let isCommitted producerId number =
            match transactions.TryGetValue((producerId, number)) with
            | true, one -> one.IsCommitted
            | _ -> false

        let commits number (one: Found) =
            match numberOf.TryGetValue(({ TopicId = topic.Id; Partition = number }, one.Offset)) with
            | true, within -> isCommitted one.Producer within
            | _ -> true

        viewWith commits isCommitted broker topic

    member this.Views = Map [ for topic in topics () -> topic.Name, this.View topic ]

    /// Takes one step. Returns the name and the last view of a topic that it has deleted.
    member this.Step() =
        world.Clock.Pass(random.NextInt64(1L, (if isSkewed then 20L else 400L)))

        match random.Next 100 with
        | _ when (topics ()).Length < 2 ->
            create ()
            None
        | chance when chance < 50 ->
            transact (pick [ 7L; 8L; 9L ])
            None
        | chance when chance < 74 ->
            produce (anyPartition ()) None
            None
        | chance when chance < 82 ->
            commit ()
            None
        | chance when chance < 84 ->
            create ()
            None
        | _ when isSkewed -> None
        | chance when chance < 93 ->
            broker.Pass()
            None
        | chance when chance < 95 ->
            deleteRecords ()
            None
        | chance when chance < 96 ->
            setRetention ()
            None
        | chance when chance < 98 ->
            (broker :> IDisposable).Dispose()
            broker <- new Broker(world, "source")
            None
        | chance ->
            let topic = pick (topics ())
            let last = this.View topic

            // Half of the deletions are interrupted before the shards know of them.
            if chance = 98 then
                broker.Delete topic.Name
                Some(topic.Name, world.Clock.NowMs, last)
            else
                broker.Submit(DeleteTopics [| ByName topic.Name |]) |> ignore
                None

    interface IDisposable with
        member _.Dispose() = (broker :> IDisposable).Dispose()
