/// Requests that a broker on S3 sends: the promises of docs/guides/storage-s3.md, counted on a real server.
module Tansu.PropertyTests.Replica.Costs

open System
open System.Net.Http
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Engine
open Tansu.Log
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Replica.Rig
open Tansu.PropertyTests.Stores

let private openCluster (store: IStore) =
    Cluster.OpenAsync(
        store,
        ClusterOptions(
            AdvertisedHost = "localhost",
            AdvertisedPort = 9092,
            CommitInterval = TimeSpan.Zero,
            GroupInitialRebalanceDelay = TimeSpan.FromMilliseconds 200.0
        ),
        CancellationToken.None
    )

/// Appends one batch of this size to each of this many partitions, all with one command.
let private flush (cluster: Cluster) (partitions: int) (valueBytes: int) =
    task {
        let bytes = recordBatch 1 valueBytes

        let batches: BatchToAppend array = [|
            for index in 0 .. partitions - 1 do
                {
                    Partition = partition index
                    Length = bytes.Length
                    LastOffsetDelta = 0
                    MaxTimestampMs = 1L
                    ProducerId = Absent.ProducerId
                    ProducerEpoch = Absent.ProducerEpoch
                    BaseSequence = Absent.Sequence
                    Transaction = 0L
                    BumpsEpoch = false
                }
        |]

        let payload = Payload(Array.create partitions (ReadOnlyMemory bytes))

        let! _ =
            cluster.Shards[0].Replica.SubmitAsync(AppendBatches batches, payload, patience)

        return ()
    }

let private counted (store: S3Store) (work: unit -> Task<unit>) =
    task {
        let before = store.Requests.Snapshot()
        do! work ()
        return store.Requests.Snapshot().Minus before
    }

let private freshStore () =
    S3Server.openWith (S3Server.at (S3Server.freshPlace ()))

/// Counts the requests of the work in a new cluster. An earlier append is held until the work first waits, so the
/// replica finds all commands of the work together.
let private countedTogether (work: Cluster -> Task<unit>) =
    task {
        let isArmed = ref false
        let held = TaskCompletionSource TaskCreationOptions.RunContinuationsAsynchronously
        let gate = TaskCompletionSource TaskCreationOptions.RunContinuationsAsynchronously

        let holding =
            S3Server.intercept (fun request _ send ->
                task {
                    let! response = send ()

                    if isArmed.Value && request.Method = HttpMethod.Put && held.TrySetResult() then
                        do! gate.Task

                    return response
                })

        let place = S3Server.freshPlace ()
        let! store = S3Server.openWith { S3Server.at place with wrap = holding }
        use! cluster = openCluster store
        // The first entry of a log leads to a write of its mark.
        do! flush cluster 1 1
        do! cluster.MarkLogsAsync()
        isArmed.Value <- true
        let earlier = flush cluster 1 1
        do! held.Task.WaitAsync patience
        let counting = counted store (fun () -> work cluster)
        gate.SetResult()
        do! earlier
        return! counting
    }

let private flushes =
    testList "a flush" [
        for partitions, valueBytes, puts in
            [
                1, 100, 1L
                1000, 100, 1L
                3, 1_000_000, 2L
                7, 1_000_000, 2L
                20, 1_000_000, 4L
            ] do
            testCaseTask $"of {partitions} x {valueBytes} bytes is {puts} PUT(s) and nothing else" (fun () ->
                task {
                    // Large batches come as several commands, as from several connections.
                    let! cost =
                        countedTogether (fun cluster ->
                            task {
                                if valueBytes < 1_000_000 then
                                    do! flush cluster partitions valueBytes
                                else
                                    let bytes = recordBatch 1 valueBytes

                                    let append index =
                                        cluster.Shards[0]
                                            .Replica.SubmitAsync(
                                                appendCommand (partition index) 1 bytes,
                                                Payload [| ReadOnlyMemory bytes |],
                                                patience
                                            )

                                    let all = [| for index in 0 .. partitions - 1 -> append index |]
                                    let! _ = Task.WhenAll all
                                    ()
                            })

                    if valueBytes < 1_000_000 then
                        Expect.equal cost.Put puts "PUTs"
                    else
                        // During an append, uploads begin with half a data object. That can take one more data object,
                        // and one more entry.
                        Expect.isLessThanOrEqual cost.Put (puts + 2L) "PUTs"

                    Expect.equal (cost.Get + cost.List + cost.Head + cost.Delete) 0L "other requests"
                })

        testCaseTask "fetched from the broker that wrote it costs nothing" (fun () ->
            task {
                let place = S3Server.freshPlace ()
                let! store = S3Server.openWith (S3Server.at place)
                use! cluster = openCluster store
                do! flush cluster 10 100
                do! cluster.MarkLogsAsync()

                let read (cluster: Cluster) =
                    task {
                        let shard = cluster.Shards[0]
                        let state = shard.Partition(partition 3)

                        let! records =
                            shard.Reader.ReadAsync(state, 0L, 100_000, true, CancellationToken.None)

                        Expect.isGreaterThan records.Length 0 "records"
                    }

                let! own = counted store (fun () -> read cluster)
                Expect.equal (own.Get + own.Head + own.List + own.Put) 0L "nothing"
            })

        testCaseTask
            "read by another broker costs at most one GET for each run of batches, and nothing when read again"
            (fun () ->
                task {
                    let place = S3Server.freshPlace ()
                    let! store = S3Server.openWith (S3Server.at place)
                    use! cluster = openCluster store
                    let entries = 20

                    for _ in 1..entries do
                        do! flush cluster 3 100_000

                    let! otherStore = S3Server.openWith (S3Server.at place)
                    use! other = openCluster otherStore
                    let shard = other.Shards[0]

                    let readAll () =
                        task {
                            let mutable bytes = 0

                            for offset in 0 .. entries - 1 do
                                let state = shard.Partition(partition 1)

                                let! records =
                                    shard.Reader.ReadAsync(state, int64 offset, 1, true, CancellationToken.None)

                                bytes <- bytes + records.Length

                            Expect.equal bytes (entries * (recordBatch 1 100_000).Length) "every batch"
                        }

                    let! first = counted otherStore readAll
                    Expect.isLessThanOrEqual first.Get (int64 entries) "each run once, although it reads ahead"
                    let! again = counted otherStore readAll
                    Expect.equal again.Get 0L "from memory"
                })

        testCaseTask "that never comes: an idle broker sends no PUT, also while consumers wait" (fun () ->
            task {
                let! store = freshStore ()
                use! cluster = openCluster store
                do! flush cluster 1 1

                // Housekeeping moves the records into a segment. Two snapshots later their entry is trimmed.
                for _ in 1..3 do
                    do! cluster.HousekeepAsync()

                let! idle =
                    counted store (fun () ->
                        task {
                            use _ = cluster.Shards[0].Replica.Follow()
                            do! cluster.HousekeepAsync()
                            do! cluster.LookAtNodesAsync()
                            do! cluster.Shards[0].Replica.CatchUpAsync patience
                        })

                Expect.equal (idle.Put + idle.Delete) 0L "no write"
            })
    ]

/// Counts round trips that depend on each other: holds all requests until no more arrive, then lets that wave go.
/// The next wave waits for all answers, so that a slow answer does not split it.
type private Waves() =
    let mutable waves = 0
    let mutable unanswered = 0
    let held = System.Collections.Concurrent.ConcurrentQueue<TaskCompletionSource>()
    let said = System.Collections.Concurrent.ConcurrentQueue<string>()

    let release (count: int) =
        waves <- waves + 1
        Interlocked.Add(&unanswered, count) |> ignore

        for _ in 1..count do
            match held.TryDequeue() with
            | true, gate -> gate.SetResult()
            | false, _ -> ()

    /// Lists every request with the number of waves before it.
    member _.Log = String.Join("\n", said)

    member _.Count = waves

    member _.Handler(inner: HttpMessageHandler) : HttpMessageHandler =
        S3Server.intercept
            (fun request _ send ->
                task {
                    said.Enqueue $"{waves}: {request.Method} {request.RequestUri}"
                    let gate = TaskCompletionSource TaskCreationOptions.RunContinuationsAsynchronously
                    held.Enqueue gate
                    do! gate.Task

                    try
                        return! send ()
                    finally
                        Interlocked.Decrement &unanswered |> ignore
                })
            inner

    /// Releases wave after wave until the work is done.
    member _.Run(work: Task) =
        task {
            // Count looks instead of time: a machine that stands still sends no requests either.
            let mutable quietLooks = 0

            while not work.IsCompleted do
                let before = held.Count
                let! _ = Task.WhenAny(work, Task.Delay 20)
                let isQuiet = before > 0 && held.Count = before && unanswered = 0
                quietLooks <- if isQuiet then quietLooks + 1 else 0

                if quietLooks = 15 then
                    quietLooks <- 0
                    release before

            do! work
        }

let private starting =
    testCaseTask "a start after a graceful shutdown takes at most four round trips one after another" (fun () ->
        task {
            let place = S3Server.freshPlace ()

            do!
                task {
                    let! store = S3Server.openWith (S3Server.at place)
                    use! cluster = openCluster store
                    do! flush cluster 10 100
                    do! cluster.StopAsync patience
                }

            let waves = Waves()

            let opening =
                task {
                    let! store = S3Server.openWith { S3Server.at place with wrap = waves.Handler }

                    let verifying =
                        StoreVerifier.CheckAsync(store, StorePatience.None, CancellationToken.None)

                    let! cluster = openCluster store
                    do! verifying
                    return cluster
                }

            do! waves.Run opening
            Expect.isLessThanOrEqual waves.Count 4 $"round trips:\n{waves.Log}"
            Expect.isGreaterThan waves.Count 0 "it was counted"
            // Closing the store may send background requests, which have to be released too.
            do! waves.Run((opening.Result :> IAsyncDisposable).DisposeAsync().AsTask())
        })

/// Holds the matching requests until the awaited one is sent. So they complete only if all share a round trip.
let private holdUntil (isHeld: string -> bool) (awaited: string) =
    let gate = TaskCompletionSource TaskCreationOptions.RunContinuationsAsynchronously

    S3Server.intercept (fun request _ send ->
        task {
            let line = $"{request.Method} {request.RequestUri.PathAndQuery}"

            if line = awaited then
                gate.TrySetResult() |> ignore

            if isHeld line then
                do! gate.Task.WaitAsync patience

            return! send ()
        })

let private creating =
    testCaseTask "a start on an empty bucket searches for no lost logs, and overlaps its writes" (fun () ->
        task {
            use mock = new S3Mock.S3Mock(S3Mock.ordinary)

            let holding =
                holdUntil (fun line -> line.Contains "prefix=clusters") "PUT /test/x/cluster"
                >> holdUntil ((=) "PUT /test/x/marks/shard-0") $"PUT /test/x/catalog/entries/{1:D20}"

            use! store =
                S3Server.openFrom (mock.Endpoint 0) { S3Server.at "test/x" with wrap = holding }

            use! _cluster = openCluster store

            let listed =
                mock.Requests |> List.choose (fun request -> request.query.TryFind "prefix")

            Expect.equal (set listed) (set [ "x/"; "clusters/" ]) "listings"
            Expect.containsAll mock.Keys [ "x/marks/cluster"; "x/marks/catalog"; "x/marks/shard-0" ] "marks"
        })

/// Writes and maintains a topic for a week that ends now. Returns the shard's last entry, 250 after a snapshot.
let private writeWeek (mock: S3Mock.S3Mock) =
    task {
        let time = Clocks.ShiftedTime(TimeSpan.FromDays -7.0)
        use! store = S3Server.openFrom (mock.Endpoint 0) (S3Server.at "test/x")

        let options =
            ClusterOptions(
                AdvertisedHost = "localhost",
                AdvertisedPort = 9092,
                CommitInterval = TimeSpan.Zero,
                TimeProvider = time
            )

        use! cluster = Cluster.OpenAsync(store, options, CancellationToken.None)
        let replica = cluster.Shards[0].Replica

        let wanted = {
            Name = "t"
            Id = topic
            PartitionCount = 10
            ReplicationFactor = 1
            Configs = Map.ofList [ "retention.ms", "-1" ]
        }

        let! _ = cluster.SubmitAsync(CreateTopics([| wanted |], false), patience)

        for _ in 1 .. 7 * 2 do
            for _ in 1..24 do
                do! flush cluster 10 100

            time.Ahead <- time.Ahead + TimeSpan.FromHours 12.0
            do! cluster.HousekeepAsync()

        do! replica.LastSave
        replica.WantSnapshot()

        for _ in 0..250 do
            do! flush cluster 10 100

        do! replica.LastSave
        return replica.Current.EntryNumber
    }

let private restarting =
    testCaseTask "a start after a week of writes and a crash reads only the 250 entries after the snapshot" (fun () ->
        task {
            use mock = new S3Mock.S3Mock(S3Mock.ordinary)
            let! last = writeWeek mock
            use! store = S3Server.openFrom (mock.Endpoint 0) (S3Server.at "test/x")
            use! cluster = openCluster store
            Expect.equal cluster.Shards[0].Replica.Current.EntryNumber last "all entries are read"
            Expect.isLessThanOrEqual (store.Requests.Snapshot().Get) 275L "GETs"
        })

/// Adds a member to a new group with its first generation. Returns the member id.
let private joinAlone (cluster: Cluster) (group: string) =
    task {
        let groups = cluster.Shards[0].Groups

        let join: GroupJoin = {
            MemberId = ""
            NewMemberId = $"{group}-member"
            InstanceId = null
            ClientId = "client"
            ClientHost = "/127.0.0.1"
            SessionTimeoutMs = 1_800_000
            RebalanceTimeoutMs = 1_800_000
            ProtocolType = "consumer"
            Protocols = [| { Name = "range"; Metadata = [||] } |]
            RequiresKnownMemberId = false
            CanSkipAssignment = false
        }

        match! groups.JoinAsync(group, join, patience, CancellationToken.None).Unwrap() with
        | JoinAccepted joined ->
            let sync: GroupSync = {
                MemberId = joined.MemberId
                InstanceId = null
                Generation = joined.Generation
                ProtocolType = null
                ProtocolName = null
                Assignments = [||]
            }

            let! _ = groups.SyncAsync(group, sync, patience, CancellationToken.None).Unwrap()
            return joined.MemberId
        | _ -> return failtest "it was not let in"
    }

let private groups =
    testList "consumer groups" [
        testCaseTask "heartbeats send no PUT, and read at most once a second" (fun () ->
            task {
                let! store = freshStore ()
                use! cluster = openCluster store
                let! memberId = joinAlone cluster "group"
                let groups = cluster.Shards[0].Groups
                let begun = Environment.TickCount64

                let! cost =
                    counted store (fun () ->
                        task {
                            for _ in 1..300 do
                                let! refusal = groups.HeartbeatAsync("group", memberId, null, 1, patience)
                                Expect.isNull (box refusal) "all is well"
                        })

                let elapsedSeconds = (Environment.TickCount64 - begun) / 1000L
                Expect.equal (cost.Put + cost.Delete) 0L "no write"
                Expect.isLessThanOrEqual cost.Get (elapsedSeconds + 2L) "GETs"
            })

        testCaseTask "offset commits of many groups that gather share one PUT" (fun () ->
            task {
                let commit: GroupCommit = {
                    MemberId = ""
                    InstanceId = null
                    Generation = -1
                    Broker = 1L
                    KnownCommitEntry = 0L
                    Offsets = [| { Partition = partition 0; Offset = 1L; LeaderEpoch = -1; Metadata = "" } |]
                }

                let! cost =
                    countedTogether (fun cluster ->
                        task {
                            let groups = cluster.Shards[0].Groups

                            let! replies =
                                Task.WhenAll [|
                                    for number in 1..100 ->
                                        groups.AskAsync($"group-{number}", CommitOffsets commit, patience)
                                |]

                            for reply in replies do
                                match reply with
                                | OffsetsJudged refusals -> Expect.equal refusals [| ValueNone |] "committed"
                                | _ -> failtest "it was refused"
                        })

                Expect.equal cost.Put 1L "PUTs"
                Expect.equal (cost.Get + cost.List + cost.Head + cost.Delete) 0L "other requests"
            })
    ]

let tests =
    testList "costs on s3" [ flushes; groups; starting; creating; Tier.all restarting ]
    |> testSequenced
    |> Tier.ci
