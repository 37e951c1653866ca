/// A broker with tiny thresholds takes the paths that exist only for size. Clients get what a plain broker gives them.
module Tansu.PropertyTests.Handlers.Thresholds

open System
open System.Collections.Generic
open Expecto
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.Engine
open Tansu.PropertyTests
open Tansu.PropertyTests.Clocks
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.RegistryRig
open Tansu.PropertyTests.Handlers.TransactionRig

type private Threshold =
    | Pages
    | Shelves
    | Archive
    | Cache
    | Objects
    | ReadAhead

/// Each path, and whether a broker shows that it has taken it.
let private paths: (string * (Cluster -> ShardState -> bool)) list =
    let anyPartition holds _ (state: ShardState) =
        Seq.exists holds state.Partitions.Values

    let hasRun kind _ (state: ShardState) =
        (ArchiveRules.runsOf kind state).Length > 0

    [
        "index pages", anyPartition (fun partition -> partition.Pages.Count > 1)
        "branches", anyPartition (fun partition -> partition.Pages |> Seq.exists (fun page -> page.Depth > 0))
        "the ledger", (fun _ state -> state.Ledger.Parts.Length > 1)
        "archived producers", hasRun ArchiveKind.Producers
        "archived transactional ids", hasRun ArchiveKind.Transactions
        "archived groups", hasRun ArchiveKind.Groups
        "pages of aborted transactions", anyPartition (fun partition -> partition.AbortedPages.Length > 1)
        "the record cache", (fun cluster _ -> cluster.Cache.Hits > 0L)
        "retained records", (fun cluster _ -> cluster.Cache.RetainedBytes > 0L)
        "reading ahead", (fun cluster _ -> cluster.Cache.Ahead.Bytes > 0L)
    ]

type private Tiny(has: Threshold -> bool) =
    inherit Tuning()

    override _.MinSlicedChunkBytes = if has ReadAhead then 256 else base.MinSlicedChunkBytes

    override _.Archive limits =
        if has Archive then
            {
                limits with
                    IdleMs = 0L
                    EndedMs = 0L
                    MinBytes = 1L
                    MinGroupBytes = 1L
                    MinAborted = 1
                    MaxAborted = 2
            }
        else
            limits

    override _.Compactor options =
        let set (name: string) (value: obj) =
            options.GetType().GetProperty(name).SetValue(options, value)

        set (nameof options.ClaimLease) TimeSpan.Zero
        set (nameof options.MostRest) TimeSpan.Zero

        if has Pages then
            set (nameof options.Limits) {
                options.Limits with
                    LargeChunkBytes = 400
                    PagedAtChunks = 2
                    UnpagedChunks = 1
                    PageChunks = 2
            }

        if has Shelves then
            set (nameof options.Shelving) { BranchedAtPages = 3; BranchPages = 3; FiledAtObjects = 2; PartRows = 4 }

        options

/// Later than the timestamps of the transactions' records, which come from the machine's clock.
let private start = DateTimeOffset.UtcNow.AddDays 1.0

/// Takes random steps on a broker, and returns what clients see at each. The plain broker has no thresholds, and never
/// runs maintenance. The seed alone decides the steps, as long as the responses are the same.
let private play (seed: int) (steps: int) (thresholds: Threshold list) (taken: HashSet<string>) =
    let random, space, clock = Random seed, MemorySpace(), Calendar start
    let has threshold = List.contains threshold thresholds

    let openBroker () =
        let limits =
            StoreLimits(
                (if has Objects then 200 else 1_000_000),
                TimeSpan.Zero,
                IsShared = false,
                ReadAheadBytes = (if has ReadAhead then 1000 else 0)
            )

        let options =
            ClusterOptions(
                AdvertisedHost = "localhost",
                AdvertisedPort = 9092,
                CacheBytes = (if has Cache then 4000L else 0L),
                UnmergedBytes = (if has Cache then 1_000_000L else 0L),
                GarbageGrace = TimeSpan.Zero,
                TimeProvider = clock,
                Tuning = Tiny has
            )

        wait (
            Desk.Open(
                time = clock,
                store = new MemoryStore(space, StoreOptions.Default, Limits = limits),
                options = options
            )
        )

    let desk = ref (openBroker ())
    wait (desk.Value.Create("t", 2, [ "retention.ms", "-1" ])) |> ignore
    let transactors = [ for index in 0..2 -> Transactor($"job-{index}", (index = 0)) ]
    transactors |> List.iter (fun producer -> wait (producer.Initialize desk.Value))
    let opened, sequences = HashSet<Transactor>(), Dictionary<int64 * int, int>()
    let group () = $"group-{random.Next 4}"

    let anyOffset partition =
        let state = desk.Value.Partition("t", partition)
        random.NextInt64(state.LogStartOffset, state.HighWatermark + 1L)

    /// Sends the next batch of an idempotent producer, or now and then an earlier or a later one.
    let produce (step: int) (partition: int) =
        let producerId = 100_000L + random.NextInt64 4L
        let next = sequences.GetValueOrDefault((producerId, partition))

        let sequence =
            if next = 0 then
                0
            else
                max 0 (next + 2 * [| 0; 0; 0; -1; -7; 1 |].[random.Next 6])

        let builder =
            RecordBatchBuilder(ProducerId = producerId, ProducerEpoch = 0s, BaseSequence = sequence)

        for _ in 1..2 do
            let value = Text.Encoding.ASCII.GetBytes($"{step}".PadRight(random.Next 300))
            builder.Append(clock.NowMs - random.NextInt64 5000L, Nullable(), ReadOnlyMemory value, ReadOnlySpan.Empty)

        let answer = (wait (desk.Value.Produce("t", [ partition, builder.Build() ]))).Head

        if sequence = next && answer.ErrorCode = ErrorCode.None then
            sequences[(producerId, partition)] <- next + 2

        $"produced: {answer.ErrorCode} at {answer.BaseOffset}"

    let transact (step: int) (partition: int) =
        let producer = List.randomChoiceWith random transactors

        if opened.Remove producer then
            wait (producer.End(desk.Value, random.Next 3 = 0))
            $"ended in epoch {producer.Epoch}"
        else
            opened.Add producer |> ignore

            let offsets =
                wait (producer.Produce(desk.Value, "t", [ 0, $"{step}"; 1, $"{step}" ]))

            wait (producer.CommitOffset(desk.Value, group (), "t", partition, int64 step))
            $"in a transaction: {offsets}"

    /// Reads to the end as a consumer does. The paths may end their responses at different batches.
    let consume (partition: int) (first: int64) (isolation: sbyte) (maxBytes: int) =
        let rec from (offset: int64) =
            let request = fetch "t" [ wanted partition offset maxBytes ]
            request.IsolationLevel <- isolation

            let data =
                (wait (desk.Value.Ask<_, FetchResponse>(request, 12))).Responses[0].Partitions[0]

            if data.Records.Length = 0 then
                let bounds = data.LogStartOffset, data.LastStableOffset, data.HighWatermark
                [ $"{data.ErrorCode} at {offset} of {bounds}" ]
            else
                let mutable next = offset
                let mutable batches = (RecordBatches(data.Records.Joined())).GetEnumerator()

                while batches.MoveNext() do
                    next <- batches.Current.Header.LastOffset + 1L

                [
                    for at, value in recordsOf data do
                        if at >= offset then
                            $"{at}={value.Trim()}"
                ]
                @ from next

        $"consumed from {first}: " + String.concat " " (from first)

    let lookUp (partition: int) =
        let timestamp = random.NextInt64(start.ToUnixTimeMilliseconds(), clock.NowMs + 1L)

        let asked =
            ListOffsetsRequest.ListOffsetsPartition(PartitionIndex = partition, Timestamp = timestamp)

        let request =
            ListOffsetsRequest(Topics = [| ListOffsetsRequest.ListOffsetsTopic(Name = "t", Partitions = [| asked |]) |])

        let answer =
            (wait (desk.Value.Ask<_, ListOffsetsResponse>(request, 7))).Topics[0].Partitions[0]

        $"looked up: {answer.ErrorCode}, {answer.Offset}, {answer.Timestamp}"

    let listClients () =
        let groups = wait (desk.Value.Ask<_, ListGroupsResponse>(ListGroupsRequest(), 4))

        let transactions =
            wait (desk.Value.Ask<_, ListTransactionsResponse>(ListTransactionsRequest(), 0))

        [
            for listed in groups.Groups do
                for partition in 0..1 do
                    let offset = wait (committedOffset desk.Value false listed.GroupId "t" partition)
                    $"{listed.GroupId} {partition} {offset}"

            for listed in transactions.TransactionStates do
                $"{listed.TransactionalId} {listed.TransactionState}"
        ]
        |> List.sort
        |> String.concat ", "

    let deleteRecords (partition: int) =
        let key: TopicPartition = { TopicId = (desk.Value.Broker.Topics.Find "t").Id; Partition = partition }

        let command =
            DeleteRecords [| { Partition = key; BeforeOffset = anyOffset partition / 2L } |]

        wait (desk.Value.Broker.Cluster.Shards[0].Replica.SubmitAsync(command, Tansu.Log.Payload.None, patience))
        |> ignore

        "deleted records"

    let step (number: int) =
        clock.Pass 1000L
        let partition = random.Next 2

        match random.Next 100 with
        | chance when chance < 25 -> produce number partition
        | chance when chance < 55 -> transact number partition
        | chance when chance < 60 ->
            let request = GroupRequests.commitRequest (group ()) "t" [ partition, int64 number ]
            let response = wait (desk.Value.Ask<_, OffsetCommitResponse>(request, 8))
            $"committed: {response.Topics[0].Partitions[0].ErrorCode}"
        | chance when chance < 62 ->
            let request = DeleteGroupsRequest(GroupsNames = [| group () |])
            $"deleted a group: {(wait (desk.Value.Ask<_, DeleteGroupsResponse>(request, 2))).Results[0].ErrorCode}"
        | chance when chance < 75 -> consume partition (anyOffset partition) (sbyte (random.Next 2)) (random.Next 3000)
        | chance when chance < 80 -> lookUp partition
        | chance when chance < 85 -> listClients ()
        | chance when chance < 86 -> deleteRecords partition
        | chance when chance < 98 ->
            if not thresholds.IsEmpty then
                desk.Value.Broker.Cluster.HousekeepAsync().Wait()

            "maintenance"
        | _ ->
            (close desk.Value).AsTask().Wait()
            desk.Value <- openBroker ()
            "a restart"

    try
        [
            for number in 1..steps do
                step number
                let cluster = desk.Value.Broker.Cluster

                for name, isTaken in paths do
                    if isTaken cluster cluster.Shards[0].Replica.Current.State then
                        taken.Add name |> ignore

            for partition in 0..1 do
                consume partition (desk.Value.Partition("t", partition).LogStartOffset) 1y 500
        ]
    finally
        (close desk.Value).AsTask().Wait()

let private sameAsPlain (histories: int) () =
    let taken = HashSet()

    for index in 0 .. histories - 1 do
        let seed, takenByPlain = int Check.seed + index, HashSet()
        let random = Random ~~~seed

        let thresholds =
            [ Pages; Shelves; Archive; Cache; Objects; ReadAhead ]
            |> List.filter (fun _ -> index % 3 = 0 || random.Next 3 > 0)

        for step, (plain, tiny) in
            List.indexed (List.zip (play seed 250 [] takenByPlain) (play seed 250 thresholds taken)) do
            Expect.equal tiny plain $"step {step + 1} of history {index}, with %A{thresholds}"

        Expect.isEmpty takenByPlain "paths of the plain broker"

    Expect.isEmpty (set (List.map fst paths) - set taken) "paths that no history has taken"

/// A request with more batches than fit into a command gives what many narrow requests give.
let private splitProduce (desk: Desk) =
    task {
        let random, partitions = Random(int Check.seed), 2500
        let! _ = desk.Create("wide", partitions, [])
        let! _ = desk.Create("narrow", partitions, [])

        let batchOf (sequence: int) =
            let builder =
                RecordBatchBuilder(ProducerId = 7L, ProducerEpoch = 0s, BaseSequence = sequence)

            builder.Append(
                DateTimeOffset.UtcNow.ToUnixTimeMilliseconds(),
                Nullable(),
                ReadOnlyMemory(Array.zeroCreate<byte>(random.Next 50)),
                ReadOnlySpan.Empty
            )

            builder.Build()

        let outcomes (topic: string) (batches: (int * byte[]) list) = [
            for answer in wait (desk.Produce(topic, batches)) -> answer.Index, answer.ErrorCode, answer.BaseOffset
        ]

        for round in 0..2 do
            let batches =
                List.randomSampleWith random (random.Next(1100, partitions)) [ 0 .. partitions - 1 ]
                |> List.map (fun partition -> partition, batchOf (random.Next(round * 2)))

            let before = entries desk
            let wide = outcomes "wide" batches
            Expect.isGreaterThan (entries desk - before) 1L "the request is split"
            Expect.equal wide (List.chunkBySize 100 batches |> List.collect (outcomes "narrow")) "the responses"

        let stored (topic: string) = [
            let request =
                fetch topic [ for partition in 0 .. partitions - 1 -> wanted partition 0L 1000 ]

            for data in (wait (desk.Ask<_, FetchResponse>(request, 12))).Responses[0].Partitions do
                data.HighWatermark, data.Records.Joined().ToArray()
        ]

        Expect.isTrue (stored "wide" = stored "narrow") "the records"
    }

let tests =
    testList "paths for size" [
        Tier.ci (testCase "clients cannot tell tiny thresholds from none" (sameAsPlain 9))
        Tier.all (testCase "nor can they in many more histories" (sameAsPlain 300))

        testCaseTask "a split Produce gives what narrow ones give" (fun () ->
            task {
                let options =
                    ClusterOptions(AdvertisedHost = "localhost", AdvertisedPort = 9092, MaxBatchesPerEntry = 1024)

                use! desk = Desk.Open(options = options)
                do! splitProduce desk
            })
        |> Tier.ci
    ]
