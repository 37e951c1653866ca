/// Effects of the flags for addresses, connections and the log.
module Tansu.PropertyTests.EndToEnd.NetworkFlags

open System.Net
open System.Text.RegularExpressions
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores

/// Connects from each of these addresses in turn. Returns which connections are served.
let private served (broker: FlaggedBroker) (sources: string list) = [
    for source in sources -> isServed (fun () -> Caller(broker.Open source).Metadata())
]

/// The variables of a broker on a store that several brokers can share.
let private onS3 (mock: S3Mock.S3Mock) = [
    "STORAGE_ENGINE", "s3://test"
    "AWS_ENDPOINT_URL", mock.Endpoint 0
    "AWS_ACCESS_KEY_ID", "id"
    "AWS_SECRET_ACCESS_KEY", "secret"
]

let private linkLine = "Inter-broker listener advertised as"

let rows = [
    row "--balance-connections" "closes some connections when a broker joins the address"
    <| fun given ->
        use mock = new S3Mock.S3Mock(S3Mock.ordinary)
        let flags = [ "--advertised-listener-url"; "tcp://127.0.0.1:1" ] @ given "true"
        use first = new FlaggedBroker(flags, onS3 mock)
        let callers = List.init 8 (fun _ -> first.Connect())

        let hello =
            ApiVersionsRequest(ClientSoftwareName = "librdkafka", ClientSoftwareVersion = "2.16.0")

        for caller in callers do
            caller.Ask<ApiVersionsResponse>(RawClients.frame hello 3) |> ignore

        let isOpen (caller: Caller) = isServed (fun () -> caller.Produce 10)
        Expect.all callers isOpen "with one broker"
        use _second = new FlaggedBroker(flags, onS3 mock)
        soon "a closed connection" (fun () -> List.contains false (List.map isOpen callers))

    row "--link-url" "is where other brokers link; a directory and the value none have no port"
    <| fun given ->
        use mock = new S3Mock.S3Mock(S3Mock.ordinary)
        let url = $"tcp://127.0.0.1:{Machine.freePort ()}"
        use first = new FlaggedBroker(given url, onS3 mock)
        Expect.stringContains first.Process.Log $"{linkLine} {url}" "the address"
        use _second = new FlaggedBroker([], onS3 mock)
        soon "linked" (fun () -> first.Metric "tansu_link_peers" = 1.0)
        use scratch = new Scratch()

        for flags, variables in
            [
                given "none", onS3 mock
                given "tcp://127.0.0.1:0", [ "STORAGE_ENGINE", scratch.Store ]
            ] do
            use without = new FlaggedBroker(flags, variables)
            Expect.isFalse (without.Process.Log.Contains linkLine) "no port"

    row "--advertised-link-url" "is what other brokers dial"
    <| fun given ->
        use mock = new S3Mock.S3Mock(S3Mock.ordinary)
        use mapped = new Sockets.TcpListener(IPAddress.Loopback, 0)
        mapped.Start()
        use _first = new FlaggedBroker(given $"tcp://{mapped.LocalEndpoint}", onS3 mock)
        use _second = new FlaggedBroker([], onS3 mock)
        soon "dialled" mapped.Pending

    row "--listener-url" "is where clients are served"
    <| fun given ->
        let address = $"127.0.0.1:{Machine.freePort ()}"
        use broker = new FlaggedBroker(given $"tcp://{address}")
        Expect.equal broker.Process.Bootstrap address "the address"
        Expect.isTrue (isServed (broker.Connect().Metadata)) "served"

    row "--listen-on-all-addresses" "moves both default ports from loopback to all addresses"
    <| fun given ->
        for flags, host in [ [], "localhost"; given "true", "[::]" ] do
            let script = "ip link set lo up && exec \"$@\""
            let alone = [ "unshare"; "--map-root-user"; "--net"; "sh"; "-c"; script; "sh" ]
            Machine.need "iproute2"

            use broker =
                new FlaggedBroker(flags, [ "LISTENER_URL", ""; "METRICS_LISTENER_URL", "" ], alone @ tansu)

            let sockets = System.IO.File.ReadAllText $"/proc/{broker.Process.ProcessId}/net/tcp"
            Expect.equal (Regex.Count(sockets, " 0100007F:(2384|238C) ")) (if flags.IsEmpty then 2 else 0) sockets

            for port in [ 9092; 9100 ] do
                Expect.stringContains broker.Process.Log $"tcp://{host}:{port}" "the address"

    brokerRow "--advertised-listener-url" "tcp://told.invalid:1234" [] "is told to clients"
    <| fun broker ->
        let told = Array.exactlyOne (broker.Connect().Metadata().Brokers)
        Expect.equal (told.Host, told.Port) ("told.invalid", 1234) "the address"

    brokerRow "--rack" "eu-1a" [] "is told to clients"
    <| fun broker -> Expect.equal (broker.Connect().Metadata().Brokers[0].Rack) "eu-1a" "the rack"

    row "--rack-cidrs" "sends a client to the zone of its subnet"
    <| fun given ->
        use brokers =
            new LinkedBrokers.LinkedBrokers([ "a"; "b" ], given "a=127.0.1.0/24,b=127.0.2.0/24")

        let leaderFor source =
            Caller(brokers[0].Open source).Metadata().Topics[0].Partitions[0].LeaderId

        Expect.equal (leaderFor "127.0.1.1", leaderFor "127.0.2.1") (1, 2) "leaders"

    row "--metrics-listener-url" "is where health is served"
    <| fun given ->
        let port = Machine.freePort ()
        use broker = new FlaggedBroker(given $"tcp://127.0.0.1:{port}")
        Expect.equal broker.MetricsPort port "the port"
        Expect.equal (broker.Page "/health/ready") (HttpStatusCode.OK, "ok\n") "the page"

    brokerRow "--schema-registry-listener-url" "tcp://127.0.0.1:0" [] "is where schemas are served"
    <| fun broker ->
        let url = broker.Process.Registry
        use client = new System.Net.Http.HttpClient()
        Expect.equal (client.GetStringAsync($"{url}/subjects").Result) "[]" "the subjects"

    brokerRow "--http-listener-url" "tcp://127.0.0.1:0" [] "is where records are posted"
    <| fun broker -> Expect.equal (PostRig.post broker.Process "/topics/t/webhook" [] "").status 200 "the post"

    brokerRow "--http-allow-anonymous" "true" [ "HTTP_LISTENER_URL", "tcp://127.0.0.1:0" ] "accepts forwarded posts"
    <| fun broker ->
        let posted =
            PostRig.post broker.Process "/topics/t/webhook" [ "X-Forwarded-For", "192.0.2.1" ] ""

        Expect.equal posted.status 200 posted.text

    brokerRow "--metrics-auth" "metrics" [] "asks for a password"
    <| fun broker ->
        Expect.equal (fst (broker.Page "/metrics")) HttpStatusCode.Unauthorized "metrics"
        Expect.equal (fst (broker.Page "/health/ready")) HttpStatusCode.OK "health"

    brokerRow "--web-console" "false" [] "leaves only metrics and health on their port"
    <| fun broker ->
        for path in [ "/"; "/api/session"; "/api/topics" ] do
            Expect.equal (fst (broker.Page path)) HttpStatusCode.NotFound path

        Expect.equal (fst (broker.Page "/metrics")) HttpStatusCode.OK "metrics"
        Expect.isFalse (broker.Process.Log.Contains "console") "the log names no console"

    brokerRow "--web-console-token" "random" [] "shows a token once, which the console then needs"
    <| fun broker ->
        let shown () =
            Regex.Match(broker.Process.Log, "until this broker stops: ([0-9a-f]{32})").Groups[1].Value

        soon "the token" (fun () -> shown () <> "")
        Expect.equal (fst (broker.Page "/api/topics")) HttpStatusCode.Unauthorized "without it"
        use http = new Http.HttpClient()
        http.DefaultRequestHeaders.Add("Authorization", $"Bearer {shown ()}")

        use answer =
            http.GetAsync($"http://127.0.0.1:{broker.MetricsPort}/api/topics").Result

        Expect.equal answer.StatusCode HttpStatusCode.OK "with it"
        Expect.equal (Regex.Count(broker.Process.Log, shown ())) 1 "times shown"

    brokerRow "--max-request-bytes" "4KiB" [] "refuses a larger request"
    <| fun broker ->
        let caller = broker.Connect()
        caller.Produce 3_900
        let response = caller.Ask<ProduceResponse>(RawClients.produceFrame "t" 0 4_100)
        Expect.equal response.Responses[0].PartitionResponses[0].ErrorCode ErrorCode.MessageTooLarge "larger records"

        let other =
            RawClients.frame (DeleteGroupsRequest(GroupsNames = [| String.replicate 4_100 "g" |])) 2

        Expect.isFalse (isServed (fun () -> caller.Ask<DeleteGroupsResponse> other)) "another larger request"

    brokerRow "--max-connections" "2" [] "closes further connections of any address"
    <| fun broker ->
        Expect.equal (served broker [ "127.0.0.1"; "127.0.0.2"; "127.0.0.3" ]) [ true; true; false ] "served"

    brokerRow "--max-connections-per-user" "2" [] "closes further connections of the same user"
    <| fun broker ->
        Expect.equal (served broker [ "127.0.0.1"; "127.0.0.2"; "127.0.0.3" ]) [ true; true; false ] "served"

    brokerRow "--max-connections-per-ip" "1" [] "closes further connections of the same address"
    <| fun broker ->
        Expect.equal (served broker [ "127.0.0.1"; "127.0.0.1"; "127.0.0.2" ]) [ true; false; true ] "served"

    brokerRow "--connection-idle-ms" "1000" [] "closes a silent connection"
    <| fun broker ->
        takesAtLeast 1000 (fun () ->
            let reading = (broker.Open "127.0.0.1").ReadAsync([| 0uy |], 0, 1)
            soon "the connection is closed" (fun () -> reading.IsCompleted))

    brokerRow "--slow-client-ms" "1000" [] "closes a connection that takes no replies"
    <| fun broker ->
        let caller = broker.Connect()

        // The reply must be larger than the buffers of both sockets.
        for _ in 1..20 do
            caller.Produce 1_000_000

        takesAtLeast 1000 (fun () ->
            caller.Send(RawClients.fetchFrame "t" 0 0L 30_000_000 0)
            soon "the client counts as slow" (fun () -> broker.Metric "tansu_slow_clients_total" = 1.0))

        soon "the connection is closed" (fun () -> broker.Metric "tansu_connections" = 0.0)

    brokerRow "--log-level" "debug" [] "adds lines to the log"
    <| fun broker -> soon "a line for debugging" (fun () -> broker.Process.Log.Contains "The heap may grow")

    brokerRow "--log-format" "json" [] "writes named events with fields"
    <| fun broker ->
        Expect.isMatch broker.Process.Started.Result """^\{.*"event":"broker.started".*"elapsedMs":\d+""" "the line"

    brokerRow "--slow-request-ms" "50" [ "COMMIT_INTERVAL", "200" ] "logs a request that waits"
    <| fun broker ->
        let caller = broker.Connect()

        soon "the line" (fun () ->
            caller.Produce 1
            broker.Process.Log.Contains "Slow request: ")
]
