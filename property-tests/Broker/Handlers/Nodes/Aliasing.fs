/// Which producers are told aliases of the nodes, and which get advice. Time passes only by hand.
module Tansu.PropertyTests.Handlers.Aliasing

open System
open System.Threading
open Expecto
open Serilog
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.Domain.Clients
open Tansu.Engine.Nodes
open Tansu.Broker.Advice
open Tansu.Broker.Aliases
open Tansu.Broker.Network
open Tansu.Broker.Requests
open Tansu.Broker.Settings
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Host

let private nodesAt (host: string) count =
    let all: Node array = [|
        for id in 1..count -> { Id = id; Host = host; Port = 9092; LeaseUntilMs = 0L }
    |]

    LiveNodes(all, [| 1..count |], 1, [| 1..count |], IsSpread = (count > 1))

/// Load of a producer: the requests that it has under way, and their time.
type private Load = { window: int; commitMs: int; partitions: int; producerId: int64; records: int; bytes: int -> int }

let private wide = { window = 5; commitMs = 100; partitions = 64; producerId = 7L; records = 1; bytes = fun _ -> 500 }

/// Batches of one partition, each sent after the response to the one before. A commit takes 100 ms.
type private Flow = {
    count: int
    batchBytes: int
    /// The time in which a batch's records were made.
    spanMs: int64
    /// The time from a response to the next request.
    pauseMs: int
}

let private steady = { count = 13; batchBytes = 1500; spanMs = 99L; pauseMs = 0 }
let private full = { steady with batchBytes = 16_000 }

/// Watches of one broker, with its clock and its warnings.
type private Scene(topic: Topic, nodeCount: int, ?isStoreFast: bool) =
    let time = ManualTime()
    let nodes = nodesAt "10.0.0.5" nodeCount
    let warnings = ResizeArray<string>()

    let sink = {
        new Core.ILogEventSink with
            member _.Emit line = warnings.Add(line.RenderMessage())
    }

    let advice =
        ClientAdvice(LoggerConfiguration().WriteTo.Sink(sink).CreateLogger(), time)

    let watches =
        ProducerWatches(
            BrokerSettings(),
            AliasGrants time,
            advice,
            (fun _ -> nodes),
            (fun () -> isStoreFast <> Some true)
        )

    let layoutFor context =
        tryUnbox<ProducerLayout>(watches.LayoutFor(context, nodes))

    let mutable connections = 0L

    member _.Time = time
    member _.Warnings = List.ofSeq warnings
    member _.Listed = [ for client in advice.Current() -> client.ClientId ]

    member _.Connect(?software: string, ?spare: int, ?clientId: string) =
        connections <- connections + 1L

        let connection =
            ConnectionInfo(
                connections,
                "test",
                "",
                CancellationToken.None,
                TimeProvider = time,
                Software = defaultArg software "librdkafka 2.16.0",
                SpareConnectionsOf = Func<string, int>(fun _ -> defaultArg spare 1000)
            )

        RequestContext(connection, 9s, 0, defaultArg clientId "orders")

    member _.Watches(context: RequestContext) = not (isNull (watches.Of context))

    member _.Ask(context: RequestContext, asked: Topic) =
        watches.OfMetadata(context).NoteTopics [ asked ]

    member _.Pauses(context: RequestContext) =
        match watches.OfMetadata context with
        | null -> false
        | watch -> not (watch.UntilProducerKnownAsync().IsCompleted)

    member _.Connections(context: RequestContext) =
        watches.LayoutFor(context, nodes).Connections

    /// Returns the number of aliases in Metadata.
    member _.Told(context: RequestContext) =
        match layoutFor context with
        | None -> 0
        | Some layout -> layout.Aliases

    /// Returns the number of partitions that each leader has in Metadata. Empty for the usual leaders.
    member _.Shares(context: RequestContext) =
        match layoutFor context with
        | None -> []
        | Some layout ->
            [ 0 .. topic.PartitionCount - 1 ]
            |> List.countBy (fun partition -> AliasRules.leaderOf layout 1 topic.Name partition)
            |> List.map snd

    /// Sends so many batches one at a time. Returns the number of refused batches.
    member _.Stream(context: RequestContext, flow: Flow, batches: int) =
        let watch = watches.Of context
        let mutable refused = 0

        for _ in 1..batches do
            let nowMs = time.GetUtcNow().ToUnixTimeMilliseconds()

            let header =
                RecordBatchHeader(
                    ProducerId = 7L,
                    BatchLength = flow.batchBytes,
                    LastOffsetDelta = flow.count - 1,
                    BaseTimestamp = nowMs - flow.spanMs,
                    MaxTimestamp = nowMs
                )

            refused <- refused + Convert.ToInt32(watch.Redirects(context, topic, 0, &header))
            let request = watch.Enter context
            time.Advance(TimeSpan.FromMilliseconds 100.0)
            watch.Leave request |> ignore
            time.Advance(TimeSpan.FromMilliseconds(float flow.pauseMs))

        refused

    /// Sends so many windows of requests. Returns the number of refused batches.
    member _.Send(context: RequestContext, load: Load, windows: int) =
        let watch = watches.Of context
        let mutable refused = 0

        for numbers in List.chunkBySize load.window [ 1 .. windows * load.window ] do
            let entered = ResizeArray()

            for number in numbers do
                let header =
                    RecordBatchHeader(
                        ProducerId = load.producerId,
                        BatchLength = load.bytes number,
                        LastOffsetDelta = load.records - 1
                    )

                refused <-
                    refused
                    + Convert.ToInt32(watch.Redirects(context, topic, number % load.partitions, &header))

                entered.Add(watch.Enter context)

                // Nagle's algorithm lets the other requests follow the first one late.
                if entered.Count = 1 then
                    time.Advance(TimeSpan.FromMilliseconds(0.75 * float load.commitMs))

            // Later requests may be done first, on another shard.
            entered |> Seq.tail |> Seq.iter (watch.Leave >> ignore)
            time.Advance(TimeSpan.FromMilliseconds(0.25 * float load.commitMs))
            watch.Leave entered[0] |> ignore

        refused

let private layoutTest (partitions: int, nodeCount) name (body: Scene -> unit) =
    deskTest name (fun desk ->
        task {
            let! _ = desk.Create("t", partitions, [])
            body (Scene(desk.Broker.Topics.Find("t"), nodeCount))
        })

let private sceneTest = layoutTest (64, 1)

let private java = "apache-kafka-java 4.4.0"

let private granting = [
    sceneTest "a producer that is held up gets one refusal, and then aliases on all its connections" (fun scene ->
        let first, second = scene.Connect(), scene.Connect()
        Expect.equal (scene.Send(first, wide, 8), scene.Told first) (1, 9) "the first connection"
        Expect.equal (scene.Told second) 0 "a connection without batches"
        Expect.equal (scene.Send(second, { wide with partitions = 1 }, 20), scene.Told second) (0, 9) "an alias")

    for name, software, load in
        [
            "Java's producer", Some java, wide
            "a producer without idempotence", None, { wide with producerId = -1L }
            "a producer with room in its window", None, { wide with window = 4 }
            "a producer with a larger window", None, { wide with window = 40 }
            "a producer of five partitions", None, { wide with partitions = 5 }
            "a producer with twelve busy partitions of a large topic", None, { wide with partitions = 12; records = 30 }
            "a producer with quick commits", None, { wide with commitMs = 2 }
        ] do
        sceneTest $"{name} is left alone" (fun scene ->
            let context = scene.Connect(?software = software)
            let refused = scene.Send(context, load, 1000)
            Expect.equal (refused, scene.Told context, scene.Warnings) (0, 0, []) "refusals, aliases and warnings")

    deskTest "on a fast log store, only a producer that bypasses it gets aliases" (fun desk ->
        task {
            let! _ = desk.Create("t", 64, [])
            let scene = Scene(desk.Broker.Topics.Find "t", 1, isStoreFast = true)
            let usual, bypassing = scene.Connect(), scene.Connect()
            bypassing.Connection.WaitsForDataStore <- true
            Expect.isFalse (scene.Watches usual) "the usual producer"
            Expect.equal (scene.Send(bypassing, wide, 8), scene.Told bypassing) (1, 9) "refusals and aliases"
            Expect.isTrue (scene.Pauses(scene.Connect())) "a connection to an alias waits for its first batch"
        })

    sceneTest "another library with rdkafka in its client id gets no aliases" (fun scene ->
        let context = scene.Connect("kgo 1.18.0", clientId = "was-rdkafka")
        Expect.equal (scene.Send(context, wide, 8), scene.Told context) (0, 0) "refusals and aliases")

    sceneTest "an old librdkafka gets aliases of an IP address" (fun scene ->
        let context = scene.Connect "librdkafka 2.0.2"
        Expect.equal (scene.Send(context, wide, 8), scene.Told context) (1, 9) "refusals and aliases")

    sceneTest "the first Metadata of a connection waits only while a producer is connecting to aliases" (fun scene ->
        Expect.isFalse (scene.Pauses(scene.Connect())) "before any alias"
        let first = scene.Connect()
        scene.Send(first, wide, 8) |> ignore

        Expect.equal
            (List.map scene.Pauses [ scene.Connect(); first; scene.Connect java ])
            [ true; false; false ]
            "then"

        scene.Time.Advance(TimeSpan.FromSeconds 3.0)
        Expect.isFalse (scene.Pauses(scene.Connect())) "later")

    deskTest "topics that a producer asks for are laid out before their batches, under the same aliases" (fun desk ->
        task {
            for name in [ "a"; "b"; "t" ] do
                let! _ = desk.Create(name, 18, [])
                ()

            let find (name: string) = desk.Broker.Topics.Find name
            let scene = Scene(find "t", 1)
            let context = scene.Connect()
            scene.Ask(context, find "a")
            scene.Send(context, { wide with partitions = 18 }, 8) |> ignore
            Expect.equal (scene.Connections context, scene.Told context) (6, 32) "a topic from before the first batch"
            scene.Ask(context, find "b")
            Expect.equal (scene.Connections context, scene.Told context) (9, 32) "a later topic"
        })

    sceneTest "twelve quiet partitions get aliases" (fun scene ->
        let context = scene.Connect()
        Expect.equal (scene.Send(context, { wide with partitions = 12 }, 8), scene.Told context) (1, 9) "aliases")

    for partitions, shares in [ 12, [ 6; 6 ]; 20, [ 7; 7; 6 ]; 32, [ 7; 7; 6; 6; 6 ]; 11, [] ] do
        layoutTest (partitions, 1) $"{partitions} busy partitions get the shares %A{shares}" (fun scene ->
            let context = scene.Connect()

            scene.Send(context, { wide with partitions = partitions; records = 30 }, 8)
            |> ignore

            Expect.equal (scene.Shares context) shares "partitions of each connection")

    layoutTest (12, 3) "a producer that would spin on three nodes is shown two at its first batch" (fun scene ->
        let context = scene.Connect()
        Expect.equal (scene.Stream(context, steady, 1)) 1 "refusals"
        Expect.equal (scene.Shares context, scene.Told context) ([ 6; 6 ], 0) "shares and aliases")

    for partitions, nodes, count in [ 12, 3, 4; 18, 3, 13; 1, 3, 13; 3, 1, 13 ] do
        layoutTest
            (partitions, nodes)
            $"first batches of {count} records for {partitions} partitions on {nodes} nodes are left alone"
            (fun scene ->
                let context = scene.Connect()

                Expect.equal
                    (scene.Stream(context, { steady with count = count }, 5), scene.Shares context)
                    (0, [])
                    "refusals and shares")

    sceneTest "producers share the connections that are left" (fun scene ->
        let producers = [
            for id in 1L .. 2L -> scene.Connect(spare = 10), { wide with producerId = id }
        ]

        for windows in [ 1; 8 ] do
            for context, load in producers do
                scene.Send(context, load, windows) |> ignore

        Expect.equal [ for context, _ in producers -> scene.Told context ] [ 5; 5 ] "aliases")

    sceneTest "one late commit grants nothing" (fun scene ->
        let context = scene.Connect()
        scene.Send(context, { wide with commitMs = 5000 }, 1) |> ignore
        Expect.equal (scene.Send(context, { wide with window = 2 }, 20), scene.Told context) (0, 0) "refusals, aliases")

    sceneTest
        "connections side by side keep the aliases of another broker, and a new connection grants none"
        (fun scene ->
            let first, second = scene.Connect(), scene.Connect()

            let told = [
                for context in [ first; second; first ] do
                    scene.Send(context, { wide with window = 1 }, 1) |> ignore
                    scene.Told context
            ]

            Expect.equal told [ 0; 0; 9 ] "aliases")

    sceneTest "connections that are still to come count against the limit" (fun scene ->
        let first, second = scene.Connect(spare = 10), scene.Connect(spare = 10)
        scene.Send(first, wide, 8) |> ignore
        Expect.equal (scene.Send(second, { wide with producerId = 8L }, 80)) 0 "refusals"
        Expect.equal (scene.Told first, scene.Told second) (9, 0) "aliases"
        Expect.stringContains (List.exactlyOne scene.Warnings) "--max-connections" "the cure")

    sceneTest "a producer that cannot reach its aliases gets the real nodes back" (fun scene ->
        let context = scene.Connect()
        scene.Send(context, wide, 8) |> ignore

        let told = [
            for seconds in [ 300; 300; 300; 300; 1; 1; 1; 1 ] do
                scene.Time.Advance(TimeSpan.FromSeconds(float seconds))
                scene.Told context
        ]

        Expect.equal told [ 9; 9; 9; 9; 9; 9; 0; 0 ] "aliases"
        Expect.equal (scene.Send(context, wide, 80)) 0 "later refusals")

    testCase "the batches behind a refused one are refused too, until the producer begins again" (fun () ->
        let redirection, topic = Redirection(topicCount = 1), TopicId(Guid.NewGuid())

        let refuses (partition, sequence) =
            let header = RecordBatchHeader(BaseSequence = sequence, LastOffsetDelta = 1)
            redirection.Refuses(topic, partition, &header)

        let last = Int32.MaxValue - 1
        Expect.isTrue (refuses (0, last)) "the first"
        Expect.isTrue (redirection.TryContinue()) "a second period"
        Expect.equal (List.map refuses [ 1, 0; 0, 0; 0, 2 ]) [ false; true; true ] "those under way"
        Expect.equal (List.filter refuses [ 0, last; 0, 0; 0, 2; 0, 4 ]) [] "the second try")

    testCase "each partition gets one refusal until all topics have had one, or 50 topics would stall" (fun () ->
        let redirection, topic = Redirection(topicCount = 2), TopicId(Guid.NewGuid())

        let refuses (partition, sequence) =
            let header = RecordBatchHeader(BaseSequence = sequence)
            redirection.Refuses(topic, partition, &header)

        Expect.all [ 0, 0; 1, 0; 0, 1; 1, 1 ] refuses "the first batches, and those behind them"
        Expect.isEmpty (List.filter refuses [ 0, 0; 1, 0; 0, 1; 1, 1; 0, 2 ]) "the second try"
        let header = RecordBatchHeader()
        Expect.isTrue (redirection.Refuses(TopicId(Guid.NewGuid()), 0, &header)) "the last topic"
        Expect.isFalse (refuses (2, 0)) "a further partition")

    testCase "a redirection lasts while it finds further partitions" (fun () ->
        let redirection, topic = Redirection(topicCount = 2), TopicId(Guid.NewGuid())

        let refuses partition =
            let header = RecordBatchHeader()
            redirection.Refuses(topic, partition, &header)

        let periods = [
            for partitions in [ [ 0; 1 ]; [ 2; 3 ]; [ 4; 5 ]; [ 0; 1 ]; [ 6; 7 ] ] ->
                List.forall refuses partitions, redirection.TryContinue()
        ]

        Expect.equal periods [ true, true; true, true; true, true; false, true; false, false ] "refuses, continues")

    sceneTest "full batches get one warning, and batches of any size get none" (fun scene ->
        scene.Send(scene.Connect java, { wide with bytes = fun number -> 8000 <<< number % 5 }, 80)
        |> ignore

        Expect.isEmpty scene.Warnings "batches that grow"

        for _ in 1..2 do
            scene.Send(scene.Connect java, { wide with bytes = fun _ -> 16_000 }, 80)
            |> ignore

        Expect.isMatch (List.exactlyOne scene.Warnings) $"orders.*{java}.*batch.size" "the warning")
]

/// Gives a producer aliases. Returns the connection to one of them.
let private aliasOf (scene: Scene) =
    scene.Send(scene.Connect(), wide, 8) |> ignore
    scene.Connect()

let private takingBack = [
    sceneTest "a producer that spins moves to fewer aliases, and the spare ones are dropped later" (fun scene ->
        let alias = aliasOf scene
        Expect.equal (scene.Stream(alias, steady, 70)) 1 "refusals"
        Expect.equal (scene.Told alias, scene.Shares(alias).Length) (9, 5) "half the connections lead"
        scene.Time.Advance(TimeSpan.FromSeconds 10.0)
        Expect.equal (scene.Told alias, scene.Warnings) (4, []) "after the move")

    sceneTest "a producer that keeps spinning loses all aliases, and is advised to linger" (fun scene ->
        let alias = aliasOf scene
        Expect.equal (scene.Stream(alias, steady, 1000), scene.Told alias) (3, 0) "moves to 5, 2 and 1 connections"
        Expect.isMatch (List.exactlyOne scene.Warnings) "wasting CPU.*linger.ms=200" "the warning")

    sceneTest "aliases come back after five minutes, if a few partitions fill the window" (fun scene ->
        let alias, few = aliasOf scene, { wide with partitions = 12 }
        scene.Stream(alias, steady, 70) |> ignore
        Expect.equal (scene.Send(alias, few, 200), scene.Told alias) (0, 4) "at first"
        scene.Time.Advance(TimeSpan.FromMinutes 5.0)
        Expect.isGreaterThan (scene.Send(alias, few, 40)) 0 "refusals"
        Expect.equal (scene.Told alias) 9 "later")

    sceneTest "aliases come back at once if many partitions queue, and then stay for ten minutes" (fun scene ->
        let alias = aliasOf scene
        scene.Stream(alias, steady, 1000) |> ignore
        Expect.equal (scene.Connections alias) 1 "after spinning"
        Expect.isGreaterThan (scene.Send(alias, wide, 16)) 0 "refusals"
        Expect.equal (scene.Connections alias) 10 "with a wider load"
        scene.Stream(alias, steady, 5900) |> ignore
        Expect.equal (scene.Connections alias) 10 "after spinning for 590 s"
        scene.Stream(alias, steady, 200) |> ignore
        Expect.isLessThan (scene.Connections alias) 10 "later")

    for name, flow in
        [
            "fewer than five records in flight", { steady with count = 4 }
            "a flush after each burst", { steady with spanMs = 0L }
            "a linger above the commit latency", { steady with spanMs = 199L; pauseMs = 100 }
        ] do
        sceneTest $"a producer with {name} keeps its aliases" (fun scene ->
            let alias = aliasOf scene
            let refused = scene.Stream(alias, flow, 300)
            Expect.equal (refused, scene.Told alias, scene.Warnings) (0, 9, []) "refusals, aliases and warnings")

    sceneTest "a single busy partition gets a warning and no refusal" (fun scene ->
        Expect.equal (scene.Stream(scene.Connect(), steady, 100)) 0 "refusals"
        Expect.stringContains (List.exactlyOne scene.Warnings) "linger.ms=200" "the cure")
]

let private unnamed = ConnectionInfo.UnknownSoftware

let private advising = [
    for software, clientId, setting in
        [
            java, "orders", "set batch.size=1000000 and linger.ms=50"
            java, "app-1-StreamThread-1-producer", "set producer.batch.size=1000000"
            java, "connector-producer-inventory-0", "producer.override.batch.size=1000000"
            java, "connector-producer-MirrorSourceConnector-0", "TARGET.producer.batch.size=1000000"
            unnamed, "kafka-python-producer-1", "pass batch_size=1000000 and linger_ms=50"
            unnamed, "aiokafka-producer-1", "pass max_batch_size=1000000 and linger_ms=50"
            unnamed, "kafkajs", "send()"
            unnamed, "orders", "raise its batch size"
        ] do
        sceneTest $"{clientId} of {software} with a window of one is told its own setting within 10 s" (fun scene ->
            scene.Stream(scene.Connect(software, clientId = clientId), full, 100) |> ignore
            let warning = List.exactlyOne scene.Warnings
            Expect.stringContains warning "is limited by max.in.flight (1 request)." "the cause"
            Expect.stringContains warning setting "the cure")

    for name, software, flow in
        [
            "small batches", java, steady
            "large batches", java, { full with batchBytes = 900_000 }
            "pauses between its requests", java, { full with pauseMs = 100 }
            "no such setting", "tansu 0.4.0", full
        ] do
        sceneTest $"a window of one with {name} gets no warning" (fun scene ->
            scene.Stream(scene.Connect software, flow, 300) |> ignore
            Expect.isEmpty scene.Warnings "warnings")

    sceneTest "a producer that waits for each record is told so, and not to enlarge its batches" (fun scene ->
        scene.Stream(scene.Connect java, { full with count = 1 }, 100) |> ignore
        Expect.isMatch (List.exactlyOne scene.Warnings) "waits for each record.*Celery" "the warning")

    for name, nodes, firstCount, pauses, warnings in
        [
            "waits at three nodes in turn", 3, 1, [ 0; 200; 400 ], 1
            "pauses between records for one node", 1, 1, [ 0; 200; 400 ], 0
            "sends to three nodes by a timer", 3, 1, [ 50; 200; 350 ], 0
            "has once sent two records together", 3, 2, [ 0; 200; 400 ], 0
        ] do
        layoutTest (64, nodes) $"a producer that {name} gets {warnings} warnings about waiting" (fun scene ->
            let context = scene.Connect java
            scene.Stream(context, { steady with count = firstCount }, 1) |> ignore

            for pauseMs in List.concat (List.replicate 20 pauses) do
                scene.Stream(context, { steady with count = 1; pauseMs = pauseMs }, 1) |> ignore

            Expect.hasLength scene.Warnings warnings "warnings")

    sceneTest "kafka-python gets a warning even if it is slow to send its full batches" (fun scene ->
        for clientId in [ "orders"; "kafka-python-producer-1" ] do
            scene.Stream(scene.Connect(unnamed, clientId = clientId), { full with pauseMs = 28 }, 100)
            |> ignore

        Expect.equal scene.Listed [ "kafka-python-producer-1" ] "clients")

    sceneTest "a client is listed for five minutes, and quiet ones make room in a full list" (fun scene ->
        let send clientId =
            scene.Stream(scene.Connect(java, clientId = clientId), full, 100) |> ignore

        send "first"
        Expect.equal scene.Listed [ "first" ] "at once"
        scene.Time.Advance(TimeSpan.FromMinutes 5.0)
        Expect.isEmpty scene.Listed "later"

        for number in 1..60 do
            send $"client-{number}"

        Expect.equal scene.Warnings.Length 50 "the limit"
        scene.Time.Advance(TimeSpan.FromHours 1.0)
        send "last"
        Expect.equal scene.Listed [ "last" ] "after an hour")
]

let private naming = [
    testCase "librdkafka and its version are found inside bindings" (fun () ->
        for software, needsOwnHosts in
            [
                "librdkafka 2.0.2", Some true
                "librdkafka 2.10.0", Some false
                "confluent-kafka-dotnet 2.16.0", Some false
                "confluent-kafka-go 2.8.0", Some true
                "confluent-kafka-python 2.14.0-rdkafka-2.0.2", Some true
                "confluent-kafka-javascript 1.4.0-librdkafka-2.11.0", Some false
                "karafka v2.5.0-rdkafka-ruby-v0.21.0-librdkafka-v2.11.0", Some false
                "librdkafka 99999999999.1", Some true
                "kgo 1.18.0", None
            ] do
            let quirks = ClientTraits(software).Quirks()
            let aliased = Some quirks |> Option.filter _.HasFlag(Quirk.NeedsAliases)
            Expect.equal (aliased |> Option.map _.HasFlag(Quirk.MergesEqualAddresses)) needsOwnHosts software)

    testCase "an old librdkafka gets a spelling for each alias, as far as there are any" (fun () ->
        for host, hasTls, count, first in
            [
                "b-1.example.com", true, 32, Some "B-1.example.com"
                "Kafka", true, 31, Some "kafka"
                "10.0.0.5", false, 32, Some "[10.0.0.5]1"
                "fdaa::abcd", false, 32, Some "[fdaa::abcd]1"
                "10.0.0.5", true, 0, None
            ] do
            let hosts = [
                for number in 1 .. min 32 (HostSpellings.CountOf(host, hasTls)) -> HostSpellings.Spell(host, number)
            ]

            Expect.equal ((List.except [ host ] hosts).Length, List.tryHead hosts) (count, first) host)
]

let tests = testList "aliases of nodes" (granting @ takingBack @ advising @ naming)
