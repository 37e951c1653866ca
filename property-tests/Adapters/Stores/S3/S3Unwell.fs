/// Start of a broker at an S3 server that refuses some requests, does not answer for a while, or allows one write of
/// an object per second.
module Tansu.PropertyTests.Stores.S3Unwell

open System
open System.Collections.Concurrent
open System.Diagnostics
open System.Net
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Engine
open Tansu.Log
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Host
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.S3Mock

let private place = "test/x"

let private openAt (mock: S3Mock) =
    S3Server.openFrom (mock.Endpoint 0) (S3Server.at place)

/// Opens a store that passes each failure on, as one does whose retry budget is used up.
let private openWithoutRetries (mock: S3Mock) =
    S3Server.openFrom (mock.Endpoint 0) { S3Server.at place with options = StoreOptions(MaxAttempts = 1) }

/// Patience of 60 s, far more than a start takes here.
let private patient =
    StorePatience(TimeSpan.FromSeconds 60.0, null, TimeProvider.System)

/// Gives this answer to the first `times` requests that `chosen` selects.
let private refuseFirst (times: int) (chosen: S3Request -> bool) answer =
    let mutable left = times

    fun request ->
        if chosen request && Interlocked.Decrement &left >= 0 then
            answer
        else
            Serve

let private later = [
    408, "RequestTimeout"
    400, "RequestTimeout"
    400, "IncompleteBody"
    423, "Locked"
    429, "TooManyRequests"
    460, ""
    499, "ClientDisconnected"
    500, "InternalError"
    502, "BadGateway"
    503, "SlowDown"
    504, "GatewayTimeout"
]

let private answers =
    testList "an answer that means later" [
        for status, code in later do
            testCaseTask $"{status} {code}" (fun () ->
                task {
                    use mock = new S3Mock(ordinary)
                    mock.Rule <- refuseFirst 2 (fun _ -> true) (Refuse(status, code))
                    do! failsWith<StoreUnavailableException> "without patience" (fun () -> openWithoutRetries mock)

                    use! store = patient.RunAsync((fun () -> openWithoutRetries mock), none)

                    let! log = store.OpenLogAsync("shard-0", none)
                    do! appendNext log 1L
                    mock.Rule <- refuseFirst 1 (fun request -> request.method = "PUT") (Refuse(status, code))
                    let! outcome = tryAppend log 2L (headOf 2L) (payloadOf 2L)
                    Expect.equal outcome AppendOutcome.Unknown "an append may be tried again"
                    do! appendNext log 2L
                })
        for status, code in
            [
                301, "PermanentRedirect"
                400, "AuthorizationHeaderMalformed"
                400, "InvalidRegionName"
                401, "Unauthorized"
                404, "NoSuchBucket"
                405, "MethodNotAllowed"
            ] do
            testCaseTask $"is not {status} {code}, which is final" (fun () ->
                task {
                    use mock = new S3Mock(ordinary)
                    mock.Rule <- fun _ -> Refuse(status, code)
                    do! failsWith<StoreRefusedException> "opening" (fun () -> openAt mock)
                })
        testCaseTask "499 leaves the outcome of an append unknown, since the entry may exist" (fun () ->
            task {
                use mock = new S3Mock(ordinary)
                use! store = openAt mock
                let! log = store.OpenLogAsync("shard-0", none)

                mock.Rule <-
                    refuseFirst 1 (fun request -> request.method = "PUT") (ServeAndSay(499, "ClientDisconnected"))

                let! outcome = tryAppend log 1L (headOf 1L) (payloadOf 1L)
                Expect.equal outcome AppendOutcome.Unknown "the outcome"
                do! expectEntries log 1L 1L
            })
        testCaseTask "what will not change by itself is refused at once, however patient one is" (fun () ->
            task {
                use mock = new S3Mock(ordinary)
                use! store = openAt mock
                mock.Rule <- fun _ -> Refuse(403, "AccessDenied")

                do!
                    failsWith<StoreRefusedException> "opening" (fun () ->
                        patient.RunAsync((fun () -> openAt mock), none))

                do!
                    failsWith<StoreRefusedException> "reading" (fun () ->
                        patient.RunAsync(
                            (fun () ->
                                task {
                                    let! log = store.OpenLogAsync("shard-0", none)
                                    return! readHeads log 0L 1
                                }),
                            none
                        ))

                do!
                    failsWith<StoreRefusedException> "checking" (fun () ->
                        StoreVerifier.CheckAsync(store, patient, none))
            })
    ]

let private isEntry number (request: S3Request) =
    request.method = "GET" && request.key.EndsWith $"/entries/{number:D20}"

let private countOf (mock: S3Mock) number =
    mock.Requests |> List.filter (isEntry number) |> List.length

/// Writes the first entries of `shard-0`, as another broker would.
let private writeEntries (mock: S3Mock) last =
    task {
        use! writer = openAt mock
        let! written = writer.OpenLogAsync("shard-0", none)
        do! appendRange written 1L last
    }

let private catchingUp =
    testList "entries that are read side by side" [
        testCaseTask "stay when one of them fails, which alone is asked for again" (fun () ->
            task {
                use mock = new S3Mock(ordinary)
                do! writeEntries mock 20L
                use! reader = openWithoutRetries mock
                let! log = reader.OpenLogAsync("shard-0", none)
                mock.Forget()
                mock.Rule <- refuseFirst 1 (isEntry 5) (Refuse(503, "SlowDown"))
                let! first = log.ReadHeadsAsync(0L, 16, none)
                Expect.equal first.Count 4 "the beginning"
                Expect.isTrue (first.IsCutShort && not first.IsEnd) "there is more"
                let! rest = log.ReadHeadsAsync(4L, 16, none)
                Expect.equal rest[0].Number 5L "goes on"
                Expect.equal rest.Count 16 "to the end"

                for number in 1..20 do
                    Expect.equal (countOf mock number) (if number = 5 then 2 else 1) $"GETs of entry {number}"

                do! expectEntries log 1L 20L
            })
        testCaseTask "are read to the log's end in one step, also while another broker appends" (fun () ->
            task {
                use mock = new S3Mock(ordinary)
                use! writer = openAt mock
                let! written = writer.OpenLogAsync("shard-0", none)
                use! reader = openAt mock
                let! log = reader.OpenLogAsync("shard-0", none)
                let! _ = readHeads log 0L 16

                for round in 0L .. 3L do
                    let seen = 3L * round
                    do! appendRange written (seen + 1L) (seen + 3L)
                    let! heads = log.ReadHeadsAsync(seen, 16, none)

                    if round = 0L then
                        let! _ = log.ReadHeadsAsync(seen + int64 heads.Count, 16, none)
                        ()
                    else
                        Expect.equal heads.Count 3 "all"
                        Expect.isTrue heads.IsEnd "and it knows that"
            })
        testCaseTask "are read when the first fails, too" (fun () ->
            task {
                use mock = new S3Mock(ordinary)
                do! writeEntries mock 16L
                use! reader = openWithoutRetries mock
                let! log = reader.OpenLogAsync("shard-0", none)
                mock.Forget()
                mock.Rule <- refuseFirst 1 (isEntry 1) (Refuse(503, "SlowDown"))
                do! failsWith<StoreUnavailableException> "the first" (fun () -> readHeads log 0L 16)
                let! heads = log.ReadHeadsAsync(0L, 16, none)
                Expect.equal heads.Count 16 "all"
                Expect.equal (countOf mock 2) 1 "once"
            })
        testCaseTask "the end is seen although requests for what is beyond it fail" (fun () ->
            task {
                use mock = new S3Mock(ordinary)
                do! writeEntries mock 3L
                use! reader = openAt mock
                let! log = reader.OpenLogAsync("shard-0", none)
                mock.Forget()
                mock.Rule <- refuseFirst 1 (isEntry 9) (Refuse(503, "SlowDown"))
                let! heads = log.ReadHeadsAsync(0L, 16, none)
                Expect.equal (heads.Count, heads.IsEnd) (3, true) "the end"
                Expect.equal (countOf mock 9, countOf mock 8) (2, 1) "GETs"
            })
        testCaseTask "the end is seen after a backlog, although every twentieth request fails" (fun () ->
            task {
                use mock = new S3Mock(ordinary)
                do! writeEntries mock 48L
                use! reader = openWithoutRetries mock
                let! log = reader.OpenLogAsync("shard-0", none)
                let! first = log.ReadHeadsAsync(0L, 64, none)
                let! second = log.ReadHeadsAsync(16L, 64, none)
                Expect.equal (first.Count, second.Count) (16, 32) "the reads grow"
                let sent = ref 0

                mock.Rule <-
                    fun _ ->
                        if Interlocked.Increment &sent.contents % 20 = 0 then
                            Refuse(503, "SlowDown")
                        else
                            Serve

                do! failsWith<StoreUnavailableException> "64 requests" (fun () -> readHeads log 48L 64)
                let! last = log.ReadHeadsAsync(48L, 64, none)
                Expect.equal (last.Count, last.IsEnd) (0, true) "the end"
            })
        testCaseTask "a lost entry is found although the request for the only one behind it fails" (fun () ->
            task {
                use mock = new S3Mock(ordinary)
                do! writeEntries mock 4L
                use! reader = openAt mock
                let! log = reader.OpenLogAsync("shard-0", none)

                mock.Rule <-
                    let refuse = refuseFirst 1 (isEntry 4) (Refuse(503, "SlowDown"))

                    fun request ->
                        if isEntry 3 request then
                            Refuse(404, "NoSuchKey")
                        else
                            refuse request

                do! failsWith<EntryMissingException> "entry 3" (fun () -> readHeads log 0L 16)
            })
    ]

let private options (port: int) (patience: StorePatience) =
    ClusterOptions(
        AdvertisedHost = "localhost",
        AdvertisedPort = port,
        ShardCount = 3,
        CommitInterval = TimeSpan.Zero,
        Patience = patience
    )

/// Creates a cluster and appends this many entries to every shard, too few for a snapshot. Afterwards the cluster
/// still lists a broker at this port as live for a while.
let fill (mock: S3Mock) (port: int) (entries: int) =
    task {
        use! store = openAt mock
        use! cluster = Cluster.OpenAsync(store, options port StorePatience.None, none)

        let fillShard (shard: ClusterShard) =
            task {
                for index in 1..entries do
                    let topic = TopicId(Guid(index, 0s, 0s, Array.zeroCreate 8))

                    let! _ =
                        shard.Replica.SubmitAsync(RemoveTopics [| topic |], Payload.None, TimeSpan.FromSeconds 60.0)

                    ()
            }

        let! _ = Task.WhenAll [| for shard in cluster.Shards -> fillShard shard |]
        return [ for log in cluster.Logs -> log.EntryNumber ]
    }

/// Opens store and cluster as a broker does. Returns the number of the last entry read from each log.
let private start (mock: S3Mock) (storeOptions: StoreOptions) =
    task {
        let opening = { S3Server.at place with options = storeOptions }

        use! store =
            patient.RunAsync((fun () -> S3Server.openFrom (mock.Endpoint 0) opening), none)

        let checking = StoreVerifier.CheckAsync(store, patient, none)
        use! cluster = Cluster.OpenAsync(store, options 9092 patient, none)
        do! checking
        let read = [ for log in cluster.Logs -> log.EntryNumber ]
        mock.Rule <- fun _ -> Serve
        return read
    }

let private hanging =
    testCaseTask "a start goes on after a time in which nothing was answered" (fun () ->
        task {
            use mock = new S3Mock(ordinary)
            let! numbers = fill mock 9092 30
            let outage = Stopwatch()

            mock.Rule <-
                fun request ->
                    if request.key.Contains "/entries/" then
                        outage.Start()

                    if outage.IsRunning && outage.Elapsed < TimeSpan.FromSeconds 2.0 then
                        Instead LoopbackHttp.Hang
                    else
                        Serve

            let! read = start mock (StoreOptions(RequestTimeout = TimeSpan.FromSeconds 1.0))
            Expect.equal (List.tail read) (List.tail numbers) "every shard to its end"
        })

let private starting =
    testCaseTask "ten of ten starts over three shards read all while 20 % of all requests are refused" (fun () ->
        task {
            use mock = new S3Mock(ordinary)
            let! numbers = fill mock 9092 250
            Expect.all (List.tail numbers) (fun number -> number >= 250L) "there is something to read"

            for seed in 1..10 do
                mock.Rule <- refusing 20.0 seed (503, "SlowDown")
                let! read = start mock StoreOptions.Default
                Expect.equal (List.tail read) (List.tail numbers) $"seed {seed}: every shard to its end"
        })
    |> Tier.all

let private cancelled =
    testList "a start survives a 499 to the first request of each kind for each object" [
        for name, verdict in
            [
                "without effect", Refuse(499, "ClientDisconnected")
                "with effect", ServeAndSay(499, "ClientDisconnected")
            ] do
            for isNew in [ true; false ] do
                testCaseTask $"{name}, new cluster: {isNew}" (fun () ->
                    task {
                        use mock = new S3Mock(ordinary)

                        if not isNew then
                            let! _ = fill mock 9092 3
                            ()

                        let seen = ConcurrentDictionary<string, unit>()

                        mock.Rule <-
                            fun request ->
                                // Retries use new scratch objects, and look further past the end of a log.
                                let key = Text.RegularExpressions.Regex.Replace(request.key, @"\d+$", "")
                                let prefix = request.query.TryFind "prefix"

                                if seen.TryAdd($"{request.method} {key} {prefix}", ()) then
                                    verdict
                                else
                                    Serve

                        let! read = start mock StoreOptions.Default
                        Expect.hasLength read 4 "the metadata log and three shards"
                    })
    ]

let private isWrite (request: S3Request) = request.method = "PUT"

let private checkedStore name options (rule: int -> S3Request -> Verdict) (expected: string option) =
    testCaseTask name (fun () ->
        task {
            for seed in 1..3 do
                use mock = new S3Mock(options)
                use! store = openAt mock
                mock.Rule <- rule seed

                for check in
                    [
                        fun () -> StoreVerifier.CheckAsync(store, patient, none)
                        fun () -> StoreVerifier.VerifyAsync(store, 2, patient, none)
                    ] do
                    match expected with
                    | None -> do! check ()
                    | Some promise ->
                        let! error = failure<StoreRefusedException> name check
                        Expect.stringContains error.Message promise $"seed {seed}"
        })

let private refuseSome seed =
    refusing 20.0 seed (500, "InternalError")

/// Answers some writes with an error although they succeeded.
let private deny seed =
    let random = Random seed

    fun request ->
        if isWrite request && lock random random.NextDouble < 0.2 then
            ServeAndSay(500, "InternalError")
        else
            Serve

/// Opens a store with this host in its settings, while the mock answers all requests. Records the status of every
/// answer.
let private openBelieving (mock: S3Mock) (host: string) (answers: ConcurrentQueue<HttpStatusCode>) =
    let listening =
        S3Server.intercept (fun _ _ send ->
            task {
                let! response = send ()
                answers.Enqueue response.StatusCode
                return response
            })

    S3Server.openFrom host { S3Server.at place with wrap = mock.InPlaceOfAllHosts 0 >> listening }

let private checking =
    testList "the check of a store" [
        checkedStore "is right when requests fail" ordinary refuseSome None
        checkedStore "is right when writes are done and said to have failed" ordinary deny None
        checkedStore
            "finds a server that ignores conditions when requests fail"
            { ordinary with honoursConditions = false }
            refuseSome
            (Some "does not honour If-")
        checkedStore
            "finds a server that ignores conditions when writes are done and said to have failed"
            { ordinary with honoursConditions = false }
            deny
            (Some "does not")
        checkedStore
            "finds a server that ignores conditions and cannot return the contested entry"
            { ordinary with honoursConditions = false }
            (fun _ request ->
                if request.method = "GET" && request.key.Contains "/entries/" then
                    ServeAndClose
                else
                    Serve)
            (Some "does not honour If-None-Match")
        testCaseTask "passes where an object may be written once a second, known or not" (fun () ->
            task {
                use mock = new S3Mock({ ordinary with limitsWritesOfOneKey = true })
                use! store = openAt mock
                do! StoreVerifier.CheckAsync(store, patient, none)
                do! StoreVerifier.VerifyAsync(store, 2, patient, none)
            })
        testCaseTask "finds a server that ignores conditions where an object may be written once a second" (fun () ->
            task {
                use mock =
                    new S3Mock({ ordinary with limitsWritesOfOneKey = true; honoursConditions = false })

                use! store = openAt mock

                do!
                    failsWith<StoreRefusedException> "the check" (fun () ->
                        StoreVerifier.CheckAsync(store, patient, none))
            })
        testCaseTask "asks for no more than is documented at a provider that limits writes" (fun () ->
            task {
                let host = "https://account.r2.cloudflarestorage.com"
                use mock = new S3Mock({ ordinary with limitsWritesOfOneKey = true })
                let answers = ConcurrentQueue()
                use! store = openBelieving mock host answers
                do! StoreVerifier.CheckAsync(store, StorePatience.None, none)
                Expect.isFalse (Seq.contains HttpStatusCode.TooManyRequests answers) "no write came too soon"

                use careless =
                    new S3Mock({ ordinary with limitsWritesOfOneKey = true; honoursConditions = false })

                use! store = openBelieving careless host answers

                do!
                    failsWith<StoreRefusedException> "conditions are tried all the same" (fun () ->
                        StoreVerifier.CheckAsync(store, StorePatience.None, none))
            })
        testCaseTask "a snapshot and a trim write the hint where that may be done once a second" (fun () ->
            task {
                use mock = new S3Mock({ ordinary with limitsWritesOfOneKey = true })
                use! store = openAt mock
                let! log = store.OpenLogAsync("shard-0", none)
                do! appendRange log 1L 3L
                do! log.SaveSnapshotAsync(2L, sequence [| 1uy |], none)
                do! log.TrimAsync(2L, none)
                do! log.SaveSnapshotAsync(3L, sequence [| 1uy |], none)
                let! found = log.LoadSnapshotAsync(Int64.MaxValue, none)
                Expect.equal found.Number 3L "the snapshot"
            })
    ]

let private patience =
    testList "patience" [
        testCaseTask "ends when a step has failed for too long, and says so" (fun () ->
            task {
                let clock = ManualTime()
                let told = ConcurrentQueue<string>()
                let limit = TimeSpan.FromMinutes 5.0
                let patience = StorePatience(limit, Action<string> told.Enqueue, clock)

                let running =
                    patience.RunAsync(
                        (fun () -> Task.FromException<int>(StoreUnavailableException "the store is away.")),
                        none
                    )

                while not running.IsCompleted do
                    clock.Advance(TimeSpan.FromSeconds 1.0)
                    do! Task.Yield()

                let! error = failure<StoreUnavailableException> "away" (fun () -> running)
                Expect.stringStarts error.Message "the store is away. Still failing after 5 min" "the message"
                Expect.stringContains (Seq.head told) "retrying for up to 5 min" "what was told"
            })
        testCaseTask "ends at once when it is told to" (fun () ->
            task {
                use stopping = new CancellationTokenSource()
                let patience = StorePatience(TimeSpan.FromMinutes 5.0, null, ManualTime())

                let running =
                    patience.RunAsync(
                        (fun () -> Task.FromException<int>(StoreUnavailableException "away")),
                        stopping.Token
                    )

                stopping.Cancel()
                do! failsWith<OperationCanceledException> "told" (fun () -> running)
            })
        testCase "failures are told of once, and then once a minute"
        <| fun () ->
            let clock = ManualTime()
            let told = ConcurrentQueue<string>()
            let trouble = TroubleNotice(Action<string> told.Enqueue, clock)

            for number in 1..90 do
                trouble.Tell $"failure {number}"
                clock.Advance(TimeSpan.FromSeconds 1.0)

            Expect.sequenceEqual
                told
                [ "failure 1"; "failure 61 (59 more failures since this was last logged)" ]
                "lines"
    ]

let tests =
    testList "unwell" [ answers; catchingUp; starting; hanging; cancelled; checking; patience ]
