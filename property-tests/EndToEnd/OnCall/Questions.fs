/// The questions of docs/operations/runbook.md, asked of three real brokers.
module Tansu.PropertyTests.EndToEnd.Questions

open System
open System.IO
open System.Net
open System.Text.Json
open System.Threading
open Confluent.Kafka
open Expecto
open Tansu.Codec.Messages
open Tansu.Broker.Usage
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine.Running
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.LinkedBrokers
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Waiting

let private patience = RealBroker.patience
let private words (line: string) = List.ofArray (line.Split ' ')
let private ownLinks = words "--link-url tcp://127.0.0.1:0"

let private rows path document =
    List.ofSeq ((at path document).EnumerateArray())

let private real path document = (at path document).GetDouble()

let private rowOf path field (value: string) document =
    rows path document |> List.find (fun row -> text field row = value)

/// Runs a command until all brokers have answered: links close on a machine that stands still.
let private tell (broker: FlaggedBroker) line =
    let ask () =
        (run broker.Process.Bootstrap (words line)).Result

    let ran =
        askUntil patience ask (fun ran -> not (ran.Error.Contains "not included")) _.Error

    Expect.equal ran.ExitCode 0 $"{line}: {ran.Error}"
    ran.Output

let private ask broker line = json (tell broker $"{line} --json")

let private askFor broker line (isWanted: JsonElement -> bool) =
    askUntil patience (fun () -> ask broker line) isWanted string

/// Repeats a step on another thread while the test runs.
let private during (step: unit -> unit) (test: unit -> unit) =
    use ended = new ManualResetEventSlim()
    step ()

    let repeating =
        Clients.onOwnThread (fun () ->
            while not (ended.Wait 10) do
                step ())

    try
        test ()
    finally
        ended.Set()
        repeating.Wait()

let private load (brokers: FlaggedBroker list) =
    let callers = brokers |> List.map _.Connect()
    fun () -> callers |> List.iter _.Produce(10_000)

let private connections (brokers: FlaggedBroker list) =
    let streams = [ for broker in brokers -> broker.Open "127.0.0.7" ]

    let hello =
        ApiVersionsRequest(ClientSoftwareName = "probe", ClientSoftwareVersion = "1.5")

    let greet stream () =
        Caller(stream).Ask<ApiVersionsResponse>(RawClients.frame hello 3)

    streams |> List.iter (fun stream -> greet stream () |> ignore)

    let listed =
        askFor brokers[0] "connections PROBE" (number "count" >> (=) 3L)
        |> rows "connections"

    Expect.hasLength (List.distinctBy (text "broker") listed) 3 "each broker has a name of its own"
    let address = string (streams[2] :?> Sockets.NetworkStream).Socket.LocalEndPoint
    let last = listed |> List.find (fun row -> text "address" row = address)

    Expect.equal
        [ for field in words "user clientId software lastRequest" -> text field last ]
        [ "User:ANONYMOUS"; "raw"; "probe 1.5"; "ApiVersions" ]
        "the client"

    let close = "connections close " + text "id" last
    Expect.stringContains (tell brokers[0] close) address "closed through another broker"
    Expect.equal (List.map (greet >> isServed) streams) [ true; true; false ] "only that one"
    Expect.stringContains (tell brokers[1] "audit close") address "the audit trail"
    Expect.stringContains (fail brokers[0].Process.Bootstrap (words $"{close}000")).Result "connection" "a wrong id"

let private top (brokers: FlaggedBroker list) =
    during (load brokers) (fun () ->
        let shown = askFor brokers[1] "top" (text "clients.0.name" >> (=) "raw")
        Expect.equal ((rows "brokers" shown).Length, text "topics.0.name" shown) (3, "t") "the busiest"
        let size = real "topics.0.bytesIn" shown / real "topics.0.recordsIn" shown
        Expect.isTrue (size > 5_000.0 && size < 20_000.0) $"bytes of a record: {size}")

    // Only the last broker sees this client's fault and its quota.
    tell brokers[2] "quota set --client-id raw producer_byte_rate=1000" |> ignore
    let caller, wrong = brokers[2].Connect(), RawClients.produceFrame "t" 99 100_000
    until "the quota holds" (fun () -> caller.Ask<ProduceResponse>(wrong).ThrottleTimeMs > 0)
    let shown = ask brokers[0] "top --sort throttled --count 1"

    for kind in [ "clients"; "users"; "topics" ] do
        Expect.isGreaterThan (number $"{kind}.0.throttleMs" shown) 10_000L $"throttled {kind}"
        Expect.isGreaterThan (real $"{kind}.0.errors" shown) 0.0 $"errors of {kind}"

    tell brokers[2] "quota delete --client-id raw" |> ignore
    // A list of tables makes a broker read the catalog.
    brokers |> List.iter (fun broker -> tell broker "lake status" |> ignore)

let private metrics (brokers: FlaggedBroker list) =
    let stored = (Clients.readAll brokers[0].Process.Bootstrap "t" 0).Length

    let total series =
        brokers |> List.sumBy (fun broker -> int (broker.Metric series))

    Expect.equal (total "tansu_topic_in_records_total{topic=\"t\"}") stored "records of the topic"
    Expect.equal (total "tansu_user_in_records_total{user=\"User:ANONYMOUS\"}") stored "records of the user"

    let pages =
        String.concat "" [ for broker in brokers -> snd (broker.Page "/metrics") ]

    Expect.stringContains pages "tansu_topic_out_records_total{topic=\"t\"} " "the consumer's records"

let private lag (brokers: FlaggedBroker list) =
    tell brokers[0] "topic create orders --partitions 3" |> ignore

    let producerOf config =
        Clients.producer (Clients.configure config brokers[0].Process.Bootstrap)

    use producer = producerOf (ProducerConfig())

    let write (through: IProducer<byte array, byte array>) (partition: int) (hoursAgo: float) =
        let record =
            Message(Value = "a-private-value"B, Timestamp = Timestamp(DateTime.UtcNow.AddHours -hoursAgo))

        through.ProduceAsync(TopicPartition("orders", Partition partition), record).Wait()

    List.iter (write producer 0) [ 5.0; 1.0; 0.0 ]
    List.iter (write producer 1) [ 2.0; 0.0 ]
    use transactional = producerOf (ProducerConfig(TransactionalId = "once"))
    transactional.InitTransactions patience
    transactional.BeginTransaction()
    write transactional 2 9.0
    transactional.CommitTransaction()
    let before = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()

    tell brokers[1] "group reset-offsets late --topic orders:0,2 --to-offset 1 --execute"
    |> ignore

    let offsets =
        askFor brokers[2] "group describe late" (fun shown ->
            number "groups.0.totalLag" shown = 3L
            && not (string(at "groups.0.offsets" shown).Contains "\"lagMs\": null"))
        |> (fun shown -> rows "groups.0.offsets" shown @ rows "groups.0.otherPartitions" shown)
        |> List.sortBy (number "partition")

    let lagMs = number "lagMs" offsets[0]
    Expect.isTrue (lagMs > 0L && lagMs < 600_000L) $"{lagMs} ms in the broker, whatever the timestamp"
    Expect.equal (number "recordsWithoutCommit" offsets[1]) 2L "the partition without a commit"
    Expect.all [ "lag"; "lagMs" ] (fun name -> (at name offsets[1]).ValueKind = JsonValueKind.Null) "it has no lag"
    Expect.equal (number "lagMs" offsets[2]) 0L "a transaction's marker has no age"
    Expect.isGreaterThanOrEqual (number "commitTimeMs" offsets[0]) before "the last commit"
    Expect.equal (number "groups.0.totalLag" (ask brokers[2] "group list --lag")) 3L "the list"

    for metric, value in [ "tansu_group_lag", 3; "tansu_group_records_without_commit", 2 ] do
        let line = metric + "{group=\"late\",topic=\"orders\"} " + $"{value}\n"
        until line (fun () -> brokers |> List.exists (fun one -> (snd (one.Page "/metrics")).Contains line))

    let trendIs trend () =
        askFor brokers[1] "group describe late --duration 1s" (text "groups.0.trend" >> (=) trend)
        |> ignore

    trendIs "stands still" ()

    let flood () =
        for _ in 1..100 do
            producer.Produce(TopicPartition("orders", Partition 0), Message(Value = "x"B))

        write producer 0 0.0

    during flood (trendIs "falls back")

    let read () =
        tell brokers[1] "group reset-offsets late --topic orders:0 --shift-by 1 --execute"
        |> ignore

    during read (trendIs "gains")

let private cost (linked: LinkedBrokers) (brokers: FlaggedBroker list) =
    during (load brokers) (fun () ->
        askFor brokers[0] "cost put=1 --force" (fun bill -> string(at "saving" bill).Contains "--commit-interval 250")
        |> ignore)

    // Each broker has measured at least as long as the youngest, and the mock has seen their starts too.
    let bill = ask brokers[1] "cost put=2 zone=0 --force"
    let puts = rowOf "items" "priceName" "put" bill

    let billed =
        1000.0 * real "quantity" puts * real "measuredMs" bill
        / TimeSpan.FromDays(30.0).TotalMilliseconds

    let seen =
        linked.Mock.Requests
        |> List.filter (fun one -> one.method = "PUT" || one.query.ContainsKey "list-type")

    Expect.isTrue (billed > float seen.Length / 20.0 && billed <= float seen.Length) $"{billed} of {seen.Length}"
    Expect.equal (real "dollars" puts) (2.0 * real "quantity" puts) "the given price"

    let quantity item =
        real "quantity" (rowOf "items" "item" item bill)

    Expect.equal (quantity "stored records" * 2.0 ** 30.0) (real "bytes" (ask brokers[2] "cluster")) "stored bytes"
    Expect.isGreaterThan (quantity "traffic of brokers between zones") 0.0 "links"
    Expect.isGreaterThan (quantity "traffic of clients without a zone, estimated") 0.0 "clients"

let private problems (mock: S3Mock.S3Mock) (brokers: FlaggedBroker list) =
    askFor brokers[0] "cluster" (rows "problems" >> List.isEmpty) |> ignore
    Expect.equal (brokers[1].Metric "tansu_problems{kind=\"tables\"}") 0.0 "the metric before"

    // The lake refuses, and the last broker gets too many connections from one address.
    mock.Rule <-
        fun one ->
            if one.key.StartsWith "lake/" then
                S3Mock.Refuse(403, "AccessDenied")
            else
                S3Mock.Serve

    tell brokers[0] "config set --topic t tansu.lake=iceberg tansu.lake.commit.ms=100"
    |> ignore

    for _ in 0..50 do
        brokers[2].Open "127.0.0.8" |> ignore

    let kinds = rows "problems" >> List.map (text "kind") >> List.sort
    let shown = askFor brokers[1] "cluster" (kinds >> (=) [ "connections"; "tables" ])
    Expect.equal (rows "brokers" (rowOf "problems" "kind" "connections" shown) |> List.map string) [ "3" ] "the place"
    Expect.stringContains (tell brokers[1] "cluster") "`tansu lake status` to see the cause" "the cure"
    Expect.equal (brokers[1].Metric "tansu_problems{kind=\"tables\"}") 1.0 "the metric"

let private bundle (brokers: FlaggedBroker list) =
    use scratch = new RealBroker.Scratch()
    let written = tell brokers[0] "support-bundle --json"
    let last = rowOf "brokers" "broker" "3" (json written)
    Expect.equal (text "settings.--rack" last, text "settings.--storage-engine" last) ("c", "(set)") "settings"
    Expect.isGreaterThan (int64 (text "facts.stateLastingBytes" last)) 0L "the state"
    Expect.stringContains (string (at "warnings" last)) "127.0.0.8" "warnings"
    Expect.stringContains (string (at "metrics" last)) "tansu_connections_refused_total 1" "metrics"
    Expect.isFalse (written.Contains "a-private-value") "no record"
    let version = (RealBroker.run scratch.Path [] [ "version" ]).Result.output
    Expect.stringContains version ("\ncommit " + text "facts.commit" last) "the commit"

    if Path.Exists $"{Machine.repository}/.git" then
        Expect.isMatch version "commit [0-9a-f]{40}" "a clone has one"

    let toFile () =
        (run brokers[0].Process.Bootstrap [ "support-bundle"; $"{scratch.Path}/b" ]).Result.ExitCode

    Expect.equal (toFile (), toFile ()) (0, 1) "a file is never replaced"
    Expect.isNonEmpty (rows "brokers" (json (File.ReadAllText $"{scratch.Path}/b"))) "the file"

let private writesNothing (mock: S3Mock.S3Mock) (broker: FlaggedBroker) =
    until "a round of all questions writes nothing" (fun () ->
        let earlier = mock.Requests.Length

        words "cluster top connections cost support-bundle"
        |> List.iter (ask broker >> ignore)

        mock.Requests
        |> List.skip earlier
        |> List.forall (fun one -> one.method = "GET" || one.method = "HEAD"))

let private acls (broker: FlaggedBroker) =
    let expect code user password line =
        let login = [ "BOOTSTRAP_USER", user; "BOOTSTRAP_PASSWORD", password ]

        let ran =
            (runIn login (words $"{line} -b sasl+tcp://{broker.Process.Bootstrap}")).Result

        Expect.equal ran.ExitCode code $"{user}: {line}: {ran.Error}"
        ran.Output + ran.Error

    let asRoot, asAnna =
        expect 0 "root" "sécret", (fun code -> expect code "anna" "hers")

    let api = ConsoleRig.Api(broker, [])

    for line in [ "top"; "connections"; "connections close x"; "cost"; "support-bundle --json" ] do
        Expect.stringContains (asAnna 1 line) "needs an ACL" line

    for path in [ "top"; "connections"; "cost" ] do
        Expect.stringContains (string (snd (api.As("anna", "hers").Send("GET", path)))) "needs an ACL" path

    Expect.isFalse ((asAnna 0 "cluster").Contains "problem") "no list without Describe"
    asRoot "acl create anna --cluster --operation DescribeConfigs" |> ignore
    asRoot "topic create shown hidden" |> ignore
    let writer = api.As("root", "sécret").WithToken()

    let write () =
        for topic in [ "shown"; "hidden" ] do
            writer.Must("POST", $"records?topic={topic}", """{"value":"v"}""") |> ignore

    during write (fun () ->
        let topics = json >> rows "topics" >> List.map (text "name") >> List.sort
        Expect.equal (topics (asRoot "top --json")) [ "hidden"; "shown" ] "all topics"
        Expect.equal (topics (asAnna 0 "top --json")) [ "shown" ] "her topics")

    Expect.stringContains (asAnna 1 "connections close x") "Alter" "looking is not closing"
    let written = asRoot "support-bundle --json"
    Expect.isFalse (written.Contains "sécret" || written.Contains "a-private-text") "no secret"

let tests =
    testList "on call" [
        testCase "three brokers answer each question, also in a browser"
        <| fun () ->
            let flags = words "--max-connections-per-ip 50 --lake-url s3://test/lake"
            use linked = new LinkedBrokers([ "a"; "b"; "c" ], ownLinks @ flags)
            let brokers = [ linked[0]; linked[1]; linked[2] ]
            writesNothing linked.Mock linked[0]

            for question in [ connections; top; metrics; lag; cost linked; problems linked.Mock; bundle ] do
                question brokers

            ConsolePages.play "surveys" ignore linked[0]

        testCase "three brokers behind one address answer together, also while their store is away"
        <| fun () ->
            use mock = new S3Mock.S3Mock(S3Mock.ordinary)
            let address = $"tcp://127.0.0.1:{Machine.freePort ()}"

            let start own =
                let flags =
                    words $"--storage-engine s3://test/x --advertised-listener-url {address}"

                new FlaggedBroker(own @ ownLinks @ flags, Map.toList (S3Server.environment (mock.Endpoint 0)))

            use first = start [ "--listener-url"; address ]
            use second = start []
            use third = start []
            connections [ first; second; third ]
            top [ first; second; third ]
            mock.Rule <- fun _ -> S3Mock.Refuse(503, "SlowDown")
            askFor first "support-bundle" (rows "brokers" >> List.length >> (=) 3) |> ignore

            until "the overview lists the store" (fun () ->
                (snd (first.Page "/api/overview")).Contains "\"kind\":\"store\"")

        testCase "each question needs its ACL, and shows neither hidden topics nor secrets"
        <| fun () -> ConsoleRig.withLoginAnd [ "--super-users"; "User:root;User:a-private-text" ] acls

        testCase "a flood of client ids takes bounded room, still counts for its user, and gives the room back"
        <| fun () ->
            let usage = BrokerUsage TimeProvider.System

            let send (id: string) =
                usage.SenderOf("User:a", id, IPAddress.Loopback, null).AddRequest(1, 1, 0)

            for index in 1..3000 do
                send (string(index).PadRight 30_000)

            let requests (table: TallyTable) =
                Map [ for one in table.All -> one.Name, one[Counted.Requests] ]

            let clients = requests usage.Clients
            Expect.equal (clients.Count, clients[TallyTable.Others]) (1001, 2000L) "the table and the rest"
            Expect.all clients.Keys (fun name -> name.Length <= 200) "names are cut"
            Expect.equal (requests usage.Users) (Map [ "User:a", 3000L ]) "the user"

            for _ in 1..3 do
                usage.Roll()

            send "new"
            Expect.equal [ for row in usage.Rates() -> row.Name ] [ "new"; "User:a" ] "only recent requests"

        testCase "promtool finds that each alert fires for its fault, and none for a sound cluster"
        <| fun () ->
            let promtool = Machine.promtool ()
            let folder = $"{Machine.repository}/property-tests/EndToEnd/OnCall"

            let ran =
                (RealBroker.runBy [ promtool ] folder [] (words "test rules alerts-test.yml incidents-test.yml")).Result

            Expect.equal ran.exitCode 0 (ran.output + ran.error)
    ]
