/// Clients that return after their state has moved to the archive notice no difference.
module Tansu.PropertyTests.Handlers.IdleClients

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Engine
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.PropertyTests.Clocks
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.TransactionRig

let private hourMs, dayMs = 3_600_000L, 86_400_000L
let private wait (pending: Task<'Value>) = pending.GetAwaiter().GetResult()

type private Eager() =
    inherit Tuning()
    override _.Archive limits = { limits with MinBytes = 1L; MinGroupBytes = 1L; MinAborted = 1 }

/// A broker with 1 MiB for its state, and the topic "t".
type private Site() =
    let space, clock = MemorySpace(), Calendar DateTimeOffset.UtcNow

    let start () =
        let options =
            ClusterOptions(
                AdvertisedHost = "localhost",
                AdvertisedPort = 9092,
                ShardCount = 2,
                StateBytes = (1L <<< 20),
                TimeProvider = clock,
                Tuning = Eager()
            )

        wait (Desk.Open(store = new MemoryStore(space, StoreOptions.Default), options = options))

    let mutable desk = start ()
    do wait (desk.Create("t", 64, [ "retention.ms", "-1" ])) |> ignore

    member _.Desk = desk.Connect()
    member _.Cluster = desk.Broker.Cluster
    member _.Blobs = (new MemoryStore(space, StoreOptions.Default)).Blobs
    member this.States = [ for shard in this.Cluster.Shards -> shard.Replica.Current.State ]
    member this.Runs = this.States |> Seq.collect _.Archive |> List.ofSeq

    /// Lets time pass, runs maintenance, and restarts the broker, so that no cache helps.
    member this.Pass(ms: int64) =
        clock.Pass ms

        for shard in this.Cluster.Shards do
            wait (
                shard.Replica.SubmitAsync(RemoveTopics [| TopicId(Guid.NewGuid()) |], Tansu.Log.Payload.None, patience)
            )
            |> ignore

        this.Cluster.HousekeepAsync().Wait()
        (close desk).AsTask().Wait()
        desk <- start ()

    /// Like `Pass`, and checks that no client is left in memory.
    member this.Idle(ms: int64) =
        this.Pass ms

        for state in this.States do
            Expect.equal (state.Transactions.Count, state.Groups.Count) (0, 0) "transactional ids and groups"

            Expect.all
                state.Partitions.Values
                (fun one -> one.Producers.IsEmpty && one.AbortedTransactions.IsEmpty)
                "partitions"

    interface IDisposable with
        member _.Dispose() = (close desk).AsTask().Wait()

let private siteTest name (body: Site -> unit) =
    testCase name (fun () -> using (new Site()) body)

let private sendTo partitions (site: Site) (producerId: int64) epoch sequence =
    let builder =
        RecordBatchBuilder(ProducerId = producerId, ProducerEpoch = epoch, BaseSequence = sequence)

    builder.Append(DateTimeOffset.UtcNow.ToUnixTimeMilliseconds(), Nullable(), Nullable())
    let bytes = builder.Build()

    let answers =
        wait (site.Desk.Produce("t", [ for partition in partitions -> partition, bytes ]))

    answers
    |> List.map (fun answer -> answer.ErrorCode, answer.BaseOffset)
    |> List.max

let private send site producerId epoch sequence =
    sendTo [ 0 ] site producerId epoch sequence

let private at (offset: int) = ErrorCode.None, int64 offset

let private transactor (site: Site) isV2 =
    let producer = Transactor("job", isV2)
    wait (producer.Initialize site.Desk)
    producer

let private transact (site: Site) (producer: Transactor) value isCommit =
    wait (producer.Produce(site.Desk, "t", [ 0, value; 1, value ])) |> ignore
    wait (producer.End(site.Desk, isCommit))

let private abortAfterArchiving (site: Site) =
    let producer = transactor site false
    transact site producer "a" true
    site.Idle hourMs
    let client = wait (TransactionAborts.connectAs "librdkafka" site.Desk)
    Expect.equal (wait (producer.AddPartitions(client, "t", [ 99 ]))) [ ErrorCode.UnknownTopicOrPartition ] "added"
    wait (producer.End(client, false))
    Expect.equal (wait (readCommitted site.Desk "t" 0)) [ "a" ] "committed records"

let private commit (site: Site) partition offset =
    let one =
        OffsetCommitRequest.OffsetCommitRequestPartition(PartitionIndex = partition, CommittedOffset = offset)

    let topic =
        OffsetCommitRequest.OffsetCommitRequestTopic(Name = "t", Partitions = [| one |])

    let response =
        wait (site.Desk.Ask<_, OffsetCommitResponse>(OffsetCommitRequest(GroupId = "g", Topics = [| topic |]), 8))

    Expect.equal response.Topics[0].Partitions[0].ErrorCode ErrorCode.None "committed"

let private offsets (site: Site) = [
    for partition in 0..1 -> fst (wait (committedOffset site.Desk false "g" "t" partition))
]

let private groups (site: Site) = [
    for group in (wait (site.Desk.Ask<_, ListGroupsResponse>(ListGroupsRequest(), 4))).Groups ->
        group.GroupId, group.GroupState
]

let private producers = [
    siteTest "an archived producer is deduplicated, ordered and fenced until it expires" (fun site ->
        Expect.equal (send site 7L 1s 0) (at 0) "the first batch"
        site.Idle(23L * hourMs)
        Expect.equal (send site 7L 1s 0) (at 0) "a retry"
        Expect.equal (fst (send site 7L 1s 2)) ErrorCode.OutOfOrderSequenceNumber "a gap"
        Expect.equal (fst (send site 7L 0s 1)) ErrorCode.InvalidProducerEpoch "a zombie"
        Expect.equal (send site 7L 1s 1) (at 1) "the next batch"
        site.Idle hourMs
        Expect.equal (send site 7L 1s 1) (at 1) "a retry of that"
        site.Idle dayMs
        Expect.isEmpty site.Runs "runs"
        Expect.equal (send site 7L 1s 1) (at 2) "an expired producer")

    siteTest "merged runs keep the newest row of each producer" (fun site ->
        for round in 0..11 do
            Expect.equal (sendTo [ 0..63 ] site 1L 0s round) (at (11 * round)) "the returning producer"

            for number in 1..10 do
                sendTo [ 0..63 ] site (int64 (11 * round + number + 1)) 0s 0 |> ignore

            site.Idle 400_000L

        Expect.isLessThan site.Runs.Length 12 "runs of both shards"

        for offset in List.filter (fun offset -> offset % 11 > 0) [ 1..131 ] do
            Expect.equal (sendTo [ 0..63 ] site (int64 offset + 1L) 0s 0) (at offset) "a retry")

    siteTest "an unreadable run causes a retriable error, and no duplicate" (fun site ->
        send site 7L 0s 0 |> ignore
        site.Idle hourMs
        site.Blobs.DeleteAsync([| site.Runs.Head.Index.ObjectName |], CancellationToken.None).AsTask().Wait()
        Expect.equal (fst (send site 7L 0s 0)) ErrorCode.KafkaStorageError "a retry"
        Expect.equal (send site 8L 0s 0) (at 1) "a new producer")
]

let private transactions isV2 = [
    if not isV2 then
        siteTest "librdkafka may abort after failing to add to an archived transactional id" abortAfterArchiving

    siteTest "a savepoint of six days ago commits again, and its id expires after seven" (fun site ->
        let producer = transactor site isV2
        wait (producer.Produce(site.Desk, "t", [ 0, "a" ])) |> ignore

        let commitAgain () =
            (wait (producer.TryEnd(site.Desk, true))).ErrorCode

        Expect.equal (commitAgain ()) ErrorCode.None "the commit"
        site.Idle(6L * dayMs)
        Expect.equal (commitAgain ()) ErrorCode.None "the restore"

        let listed =
            wait (
                site.Desk.Ask<_, ListTransactionsResponse>(ListTransactionsRequest(TransactionalIdPattern = "j.*"), 2)
            )

        Expect.equal [ for one in listed.TransactionStates -> one.TransactionState ] [ "CompleteCommit" ] "listed"

        let described =
            wait (
                site.Desk.Ask<_, DescribeTransactionsResponse>(
                    DescribeTransactionsRequest(TransactionalIds = [| "job" |]),
                    0
                )
            )

        Expect.equal described.TransactionStates[0].ProducerId producer.Id "described"
        site.Idle dayMs
        Expect.equal (commitAgain ()) ErrorCode.InvalidProducerIdMapping "expired")

    siteTest "a zombie of an archived transactional id is fenced" (fun site ->
        let zombie = transactor site isV2
        transact site zombie "a" true
        site.Idle hourMs
        let successor = transactor site isV2
        Expect.equal (successor.Id, successor.Epoch) (zombie.Id, zombie.Epoch + 1s) "the next epoch"
        site.Idle hourMs

        Expect.equal
            (wait (zombie.Send(site.Desk, "t", [ 0, "z" ]))).Head.ErrorCode
            ErrorCode.InvalidProducerEpoch
            "Produce"

        Expect.equal (wait (zombie.TryEnd(site.Desk, true))).ErrorCode ErrorCode.ProducerFenced "EndTxn")

    siteTest "archived aborted transactions stay hidden, also through compaction" (fun site ->
        let producer = transactor site isV2

        for value in [ "a"; "b"; "c" ] do
            transact site producer value true
            transact site producer "aborted" false
            site.Idle hourMs

        Expect.equal (site.Desk.Partition("t", 0).AbortedPages |> Array.map _.Count) [| 3 |] "one page"
        Expect.equal (wait (readCommitted site.Desk "t" 0)) [ "a"; "b"; "c" ] "from the start"
        Expect.equal (recordsOf (wait (fetchFrom site.Desk 1y "t" 0 6L))) [ 8L, "c" ] "from the middle"

        let change: TopicConfigChanges = {
            Topic = "t"
            ReplacesAll = false
            Changes = [|
                SetConfig("cleanup.policy", "compact")
                SetConfig("max.compaction.lag.ms", "1")
            |]
        }

        wait (site.Cluster.SubmitAsync(AlterTopicConfigs([| change |], false), patience))
        |> ignore

        site.Idle hourMs
        Expect.equal (wait (readUncommitted site.Desk "t" 0)) [ "c" ] "the compacted records"
        Expect.equal (wait (readCommitted site.Desk "t" 0)) [ "c" ] "the committed ones")

    siteTest "a transaction adds to the offsets of an archived group" (fun site ->
        commit site 0 5L
        site.Idle hourMs
        let producer = transactor site isV2
        wait (producer.CommitOffset(site.Desk, "g", "t", 1, 6L))
        wait (producer.End(site.Desk, true))
        Expect.equal (offsets site) [ 5L; 6L ] "offsets"
        site.Idle hourMs
        Expect.equal (offsets site) [ 5L; 6L ] "archived with its producer"
        let archived = wait (site.Cluster.FindGroupAsync("g").AsTask())
        Expect.equal archived.Transactions[producer.Id].Ended 1L "the ended transaction, which rejects a late commit"
        wait (producer.CommitOffset(site.Desk, "g", "t", 1, 7L))
        wait (producer.End(site.Desk, false))
        site.Idle hourMs
        Expect.equal (offsets site) [ 5L; 6L ] "after an abort")
]

let private emptyGroups = [
    siteTest "an archived group is listed and described, and keeps its offsets until they expire" (fun site ->
        commit site 0 5L
        site.Idle(6L * dayMs)
        Expect.equal (offsets site, groups site) ([ 5L; -1L ], [ "g", "Empty" ]) "archived"

        let described =
            wait (site.Desk.Ask<_, DescribeGroupsResponse>(DescribeGroupsRequest(Groups = [| "g" |]), 5))

        Expect.equal described.Groups[0].GroupState "Empty" "described"
        commit site 1 6L
        Expect.equal (offsets site, groups site) ([ 5L; 6L ], [ "g", "Empty" ]) "recalled"
        site.Idle hourMs
        site.Idle dayMs
        Expect.equal (offsets site) [ -1L; 6L ] "the first offset has expired"
        site.Idle(7L * dayMs)
        Expect.equal (groups site, site.Runs) ([], []) "all has expired")

    siteTest "a deleted group does not come back from the archive" (fun site ->
        commit site 0 5L
        site.Idle hourMs

        for expected in [ ErrorCode.None; ErrorCode.GroupIdNotFound ] do
            let deleted =
                wait (site.Desk.Ask<_, DeleteGroupsResponse>(DeleteGroupsRequest(GroupsNames = [| "g" |]), 2))

            Expect.equal
                (deleted.Results[0].ErrorCode, offsets site, groups site)
                (expected, [ -1L; -1L ], [])
                "deleted"

            site.Idle hourMs)

    siteTest "a group that changes while its run is written keeps the change" (fun site ->
        commit site 0 5L
        commit site 1 6L
        site.Pass 1000L
        let known = (site.Cluster.ShardOf "g").Replica.Current
        let index: ArchiveExtent = { ObjectName = "run"; Position = 0; Length = 1; Checksum = 0 }
        let rows = [| ArchiveRow.OfGroup("g", known.State.Groups["g"]) |]

        let proposal =
            ArchivePlan.adding ArchiveKind.Groups rows index 1 known.TimeMs known.State

        let key = Seq.head known.State.Groups["g"].Offsets.Keys

        let settings = {
            ProducerIdExpirationMs = dayMs
            Groups = GroupSettings.Default
            Transactions = TransactionSettings.Default
        }

        let evictedAfter (event: GroupEvent) =
            let state =
                Shard.evolve known.State (GroupChanged("g", event)) { EntryNumber = 0L; TimeMs = known.TimeMs }

            let context = { NowMs = known.TimeMs; DataObject = null; PayloadPositions = ReadOnlyMemory.Empty }

            match (Shard.decide settings state (ChangeArchive(proposal, known.TimeMs)) context).Events with
            | [| ArchiveChanged change |] -> Some change.Names.Length
            | _ -> None

        let offset: OffsetToCommit = { Partition = key; Offset = 9L; LeaderEpoch = -1; Metadata = "" }
        Expect.equal (evictedAfter (OffsetsDeleted [||])) (Some 1) "no change"
        Expect.equal (evictedAfter (OffsetsCommitted("", 0L, [| offset |]))) (Some 0) "a commit"
        Expect.equal (evictedAfter (OffsetsDeleted [| key |])) (Some 0) "a deleted offset"
        Expect.equal (evictedAfter GroupDeleted) None "a deleted group")
]

let tests =
    testList "idle clients" [
        yield! producers @ emptyGroups
        testList "with transactions v1" (transactions false)
        testList "with transactions v2" (transactions true)
    ]
