/// A team fills each shared budget, while another team and the operator go on working.
module Tansu.PropertyTests.EndToEnd.SharedBudgets

open System
open System.Diagnostics
open System.IO
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.TeamRig
open Tansu.PropertyTests.Waiting

/// The goal of 2 s, and the second for which any test may stall.
let private maxWait = TimeSpan.FromSeconds 3.0

/// A mistake of the team `ads`.
[<NoComparison; NoEquality>]
type private Mistake = {
    budget: string
    /// Returns once the budget is full. Load that goes on ends with the token.
    fill: SharedCluster -> CancellationToken -> unit
    /// The command that names the cause, and a pattern for its output.
    namedBy: (string * string) option
}

let private mistake budget namedBy fill = { budget = budget; fill = fill; namedBy = namedBy }

/// Repeats a step with rising numbers until it is rejected.
let private untilRejected (isAccepted: int -> bool) =
    Expect.isSome (seq { 1..100_000 } |> Seq.tryFind (isAccepted >> not)) "the limit is reached"

/// Repeats a step on this many threads, and returns once they have made as many steps.
let private inLoops threads (stopping: CancellationToken) (step: unit -> unit) =
    let steps = ref 0

    let loop () =
        while not stopping.IsCancellationRequested do
            Interlocked.Increment steps |> ignore

            try
                step ()
            with _ ->
                Thread.Sleep 50

    for _ in 1..threads do
        Thread(loop, IsBackground = true).Start()

    until "the load runs" (fun () -> steps.Value >= 2 * threads)

/// Whether a new connection gets a response after its login.
let private leakOne (cluster: SharedCluster) =
    isServed (fun () -> ask<_, MetadataResponse> (cluster.LogIn "ads") 9 (MetadataRequest(Topics = [||])))

let private leakConnections (cluster: SharedCluster) =
    untilRejected (fun _ -> leakOne cluster)

let private createJobTopics (ads: Caller) =
    for size in [ 100; 1 ] do
        untilRejected (fun round ->
            let names = [ for number in 1..size -> $"ads.job-{size}-{round}-{number}" ]
            (createTopics ads names 50 []).ErrorCode = ErrorCode.None)

let private fetchAll (topic: string) partitions =
    let wanted = [|
        for index in 0 .. partitions - 1 ->
            FetchRequest.FetchPartition(Partition = index, PartitionMaxBytes = 1_000_000)
    |]

    FetchRequest(SessionEpoch = 0, Topics = [| FetchRequest.FetchTopic(Topic = topic, Partitions = wanted) |])

let private ofConnections =
    Some("cluster", @"largest holders of the \d+ connections: User:ads")

let private ofTopics =
    Some("cluster", @"topics named ads\.job-.*created by User:ads")

let private mistakes = [
    mistake "connections" ofConnections (fun cluster _ -> leakConnections cluster)

    mistake "connections, with clients that reconnect" ofConnections (fun cluster stopping ->
        leakConnections cluster

        inLoops 100 stopping (fun () ->
            leakOne cluster |> ignore
            Thread.Sleep 200))

    mistake "the state, with topics" ofTopics (fun cluster _ -> createJobTopics (cluster.LogIn "ads"))

    mistake "the state, with topics and their first records" ofTopics (fun cluster _ ->
        let ads = cluster.LogIn "ads"
        createJobTopics ads

        untilRejected (fun number ->
            produce ads $"ads.job-100-{1 + number / 100}-{1 + number % 100}" 50 -1L 1 = set [ ErrorCode.None ]))

    mistake "the state, with groups" (Some("cluster", @"groups named ads\.run-")) (fun cluster _ ->
        let ads, metadata = cluster.LogIn "ads", String('m', 4000)

        for partitions in [ 50; 1 ] do
            untilRejected (fun number ->
                commit ads $"ads.run-{partitions}-{number}" "ads.events" partitions metadata = ErrorCode.None)

        untilRejected (fun number -> commit ads $"ads.run-50-{number}" "ads.events" 100 metadata = ErrorCode.None))

    mistake "fetch sessions" None (fun cluster _ ->
        let ads = cluster.LogIn "ads"

        for partitions in [ 100; 1 ] do
            untilRejected (fun _ -> (ask<_, FetchResponse> ads 12 (fetchAll "ads.events" partitions)).SessionId <> 0))

    mistake "share sessions" None (fun cluster _ ->
        let ads = cluster.LogIn "ads"
        let topicId = (createTopics ads [ "ads.queue" ] 100 []).TopicId

        for partitions in [ 100; 1 ] do
            untilRejected (fun _ -> openShareSession ads "ads.workers" "ads.queue" topicId partitions = ErrorCode.None))

    mistake "request memory, with requests that stall" None (fun cluster _ ->
        let start = (RawClients.produceFrame "ads.events" 0 1_000_000)[..100_000]

        for _ in 1..60 do
            cluster.LogIn("ads").Send start)

    mistake "request memory, with a backfill" (Some("top", "User:ads")) (fun cluster stopping ->
        let frame = RawClients.produceFrame "ads.events" 0 1_000_000

        inLoops 40 stopping (fun () ->
            cluster.LogIn("ads").Ask<ProduceResponse> frame |> ignore
            Thread.Sleep 500))

    mistake "fetch memory, with consumers that do not read" None (fun cluster _ ->
        produce (cluster.LogIn "ads") "ads.events" 20 -1L 900_000 |> ignore

        for _ in 1..20 do
            cluster.LogIn("ads").Send(RawClients.frame (fetchAll "ads.events" 20) 12))

    mistake "the registry, with an old password" (Some("cluster", "ads")) (fun cluster stopping ->
        inLoops 100 stopping (fun () ->
            cluster.Register("ads", "ads.events-value", 1, "old").WaitAsync(TimeSpan.FromSeconds 5.0).Wait()
            Thread.Sleep 1000))

    mistake "the registry, with a large schema for each record" (Some("top", "User:ads")) (fun cluster stopping ->
        inLoops 16 stopping (fun () -> cluster.Register("ads", "ads.events-value", 3000).Wait()))

    mistake "the lake, with many tables" None (fun cluster _ ->
        let ads = cluster.LogIn "ads"
        let names = [ for number in 1..100 -> $"ads.table-{number}" ]
        createTopics ads names 1 [ "tansu.lake", "iceberg" ] |> ignore

        for name in names do
            produce ads name 1 -1L 500_000 |> ignore)
]

/// Deploys a new application of the team `shop`. Returns the slowest step.
let private deploy (cluster: SharedCluster) (name: string) =
    let times = ResizeArray<TimeSpan * string>()

    let timed (step: string) (action: unit -> 'Result) : 'Result =
        let clock = Stopwatch.StartNew()
        let result = action ()
        times.Add((clock.Elapsed, step))
        result

    let succeeds step (action: unit -> ErrorCode) =
        Expect.equal (timed step action) ErrorCode.None step

    let shop = timed "login" (fun () -> cluster.LogIn "shop")

    let topic =
        timed "topic" (fun () -> createTopics shop [ name ] 12 [ "tansu.lake", "iceberg" ])

    Expect.equal topic.ErrorCode ErrorCode.None "topic"

    let init (id: string) =
        ask<_, InitProducerIdResponse> shop 4 (InitProducerIdRequest(TransactionalId = id, TransactionTimeoutMs = 9000))

    succeeds "transactional id" (fun () -> (init name).ErrorCode)
    succeeds "produce" (fun () -> produce shop name 12 (init null).ProducerId 20_000 |> Seq.exactlyOne)

    let fetched =
        timed "fetch" (fun () -> ask<_, FetchResponse> shop 12 (fetchAll name 12))

    Expect.isGreaterThan (fetched.Responses[0].Partitions[0].Records.Joined().Length) 20_000 "fetched bytes"
    succeeds "group" (fun () -> commit shop name name 12 "")
    succeeds "share session" (fun () -> openShareSession shop $"{name}-queue" name topic.TopicId 12)
    Expect.equal (timed "schema" (fun () -> cluster.Register("shop", $"{name}-value", 3).Result)) 200 "schema"
    let listed = timed "operator" (fun () -> cluster.Operate $"topic describe {name}")
    Expect.equal listed.ExitCode 0 listed.Error
    Seq.max times

let private survive (mistake: Mistake) =
    use cluster = new SharedCluster()
    use stopping = new CancellationTokenSource()

    // The first run compiles the code.
    deploy cluster "shop.first" |> ignore

    try
        mistake.fill cluster stopping.Token
        let time, step = deploy cluster "shop.second"
        Expect.isLessThan time maxWait step

        until "the other team has its table" (fun () ->
            File.Exists(cluster.TableOf "shop.second" + "/metadata/version-hint.text"))

        for command, pattern in Option.toList mistake.namedBy do
            until $"`tansu {command}` names the cause" (fun () ->
                Text.RegularExpressions.Regex.IsMatch((cluster.Operate command).Output, pattern))

        Expect.isFalse cluster.Broker.Process.HasExited "the broker has exited"
    finally
        stopping.Cancel()

let tests =
    testList "one team fills" [
        for mistake in mistakes -> testCase mistake.budget (fun () -> survive mistake)
    ]
    |> testSequenced
