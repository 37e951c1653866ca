/// Incident drills: one for each cause of a store failure, each kind of store, and each way to lose a broker.
module Tansu.PropertyTests.EndToEnd.Drills

open System
open System.IO
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine.Running
open Tansu.PropertyTests.EndToEnd.DrillRig
open Tansu.PropertyTests.EndToEnd.StoreGateway
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Stores.LoopbackHttp
open Tansu.PropertyTests.Stores.S3Mock
open Tansu.PropertyTests.Waiting

let private onS3 = [ "--storage-engine"; "s3://test/x" ]

let private variablesOf endpoint =
    Map.toList (S3Server.environment endpoint)

let private serveAll (mock: S3Mock) () = mock.Rule <- fun _ -> Serve

/// Fails the chosen requests with a message that only the broker's own log may show.
let private failing (cluster: DrillCluster) (mock: S3Mock) (isHit: S3Request -> bool) status (code: string) () =
    let body =
        $"<Error><Code>{code}</Code><Message>key AKIAPRIVATE</Message><RequestId>R42</RequestId></Error>"

    let reply =
        Reply(status, [ "x-amz-request-id", "R42" ], Text.Encoding.UTF8.GetBytes body)

    mock.Rule <- fun request -> if isHit request then Instead reply else Serve
    cluster.Produce()

let private rejectedWrites () =
    use mock = new S3Mock(ordinary)
    use cluster = new DrillCluster(onS3, variablesOf (mock.Endpoint 0))

    let total series =
        List.sum [ for index in 0..2 -> cluster[index].Metric series ]

    for kind, cause, status, code in
        [
            "writes", "throttled", 503, "SlowDown"
            "writes", "denied", 403, "AccessDenied"
            "writes", "server-error", 500, "InternalError"
            "space", "full", 507, "XMinioStorageFull"
        ] do
        let inject = failing cluster mock (fun one -> one.method = "PUT") status code
        let _, problem = cluster.Drill((kind, cause), inject, serveAll mock)

        Expect.equal
            (int (number "status" problem), text "errorCode" problem, text "requestId" problem)
            (status, code, "R42")
            "the response"

        Expect.isGreaterThan (total $"tansu_store_failures_total{{store=\"log\",cause=\"{cause}\"}}") 0.0 cause
        Expect.isGreaterThan (total "tansu_store_errors_total{operation=\"append\"}") 0.0 "failed appends"

    let bundle () =
        cluster.Tool("support-bundle --json").Output

    let warnings () = snd (cluster[0].Page "/api/warnings")

    for read in [ bundle; warnings ] do
        until "a redacted line keeps its cause" (fun () -> read().Contains ", request id R42]")
        Expect.isFalse (read().Contains "AKIAPRIVATE") "the store's own text"

let private brokenNetwork () =
    use scratch = new RealBroker.Scratch()
    use mock = new S3Mock(ordinary)
    use gateway = new StoreGateway(Uri(mock.Endpoint 0))
    let variables = variablesOf $"https://127.0.0.1:{gateway.Port}"
    use cluster = new DrillCluster(onS3, gateway.TrustIn scratch.Path @ variables)

    // No client sends anything during these two.
    for cause, behaviour in [ "tls", Untrusted; "unreachable", Closing ] do
        cluster.Drill(("store", cause), (fun () -> gateway.Switch behaviour), (fun () -> gateway.Switch Forwarding))
        |> ignore

let private hangingStore () =
    use mock = new S3Mock(ordinary)
    use cluster = new DrillCluster(onS3, variablesOf (mock.Endpoint 0))

    let hang () =
        mock.Rule <- fun _ -> Instead Hang
        cluster.Produce()

    cluster.Drill(("store", "timeout"), hang, serveAll mock) |> ignore

/// The brokers get their own hosts file, and no DNS server.
let private unknownHost () =
    use scratch = new RealBroker.Scratch()
    use mock = new S3Mock(ordinary)
    use gateway = new StoreGateway(Uri(mock.Endpoint 0))

    let resolve (name: string) () =
        File.WriteAllText($"{scratch.Path}/hosts", $"127.0.0.1 localhost {name}\n")
        gateway.Switch Forwarding

    resolve hostName ()
    // The name must be unknown. If a DNS server were only unreachable, brokers would use the last address.
    File.WriteAllText($"{scratch.Path}/nsswitch.conf", "hosts: files\n")

    let script =
        "for file in hosts nsswitch.conf; do mount --bind \"$0/$file\" /etc/$file || exit; done; exec \"$@\""

    let command = [ "unshare"; "--map-root-user"; "--mount"; "sh"; "-c"; script; scratch.Path ]

    let variables = [
        yield! gateway.TrustIn scratch.Path
        "no_proxy", hostName
        yield! variablesOf $"https://{hostName}:{gateway.Port}"
    ]

    use cluster = new DrillCluster(onS3, variables, command @ RealBroker.tansu)
    cluster.Drill(("store", "dns"), resolve "", resolve hostName) |> ignore

let private otherStores () =
    use mock = new S3Mock(ordinary)
    let server = PostgresServer.shared.Value
    let database = server.NewDatabase().Result

    let flags =
        $"--storage-engine {server.Url database} --data-store s3://test/data --standby-store s3://test/standby"

    let variables = ("COMPACTION_INTERVAL", "500") :: variablesOf (mock.Endpoint 0)
    use cluster = new DrillCluster(List.ofArray (flags.Split ' '), variables)

    let deny =
        failing cluster mock (fun one -> one.key.StartsWith "standby/") 403 "AccessDenied"

    cluster.Drill(("standby", "denied"), deny, serveAll mock) |> ignore
    Expect.all [ 0..2 ] (fun index -> not (cluster[index].Process.Log.Contains "missing replicated")) "no data is lost"

    for kind, prefix in [ "standby", "standby/"; "data-store", "data/" ] do
        let inject =
            failing cluster mock (fun one -> one.key.StartsWith prefix) 503 "SlowDown"

        cluster.Drill((kind, "throttled"), inject, serveAll mock) |> ignore

    let allow (isAllowed: bool) () =
        server.Execute("postgres", $"ALTER DATABASE {database} ALLOW_CONNECTIONS {isAllowed}").Wait()
        server.EndSessions(database).Wait()

    let _, problem = cluster.Drill(("store", "server-error"), allow false, allow true)
    Expect.equal (text "errorCode" problem) "55000" "the SQLSTATE"

let private lostBrokers () =
    use mock = new S3Mock(ordinary)
    use cluster = new DrillCluster(onS3, variablesOf (mock.Endpoint 0))
    let signal name () = cluster[2].Process.Signal name
    cluster.IgnoreThird()

    for state, inject, recover in
        [
            "unresponsive", signal "STOP", signal "CONT"
            "crashed", signal "KILL", cluster.RestartThird
        ] do
        let shown, _ = cluster.Drill(("broker", ""), inject, recover)
        let lost = [ for one in rows "lostBrokers" shown -> text "broker" one, text "state" one ]
        Expect.contains lost ("3", state) "the lost brokers"

    until "the console shows the warnings of another broker" (fun () ->
        rows "warnings" (json (snd (cluster[2].Page "/api/warnings")))
        |> List.exists (fun line -> text "broker" line <> "3" && (text "text" line).Contains "Broker 3 has crashed"))

    cluster.AwaitHealthy()
    cluster[2].Process.Terminate() |> ignore
    until "a graceful shutdown is no problem" (fun () -> cluster.Tool("cluster --check").ExitCode = 0)

let tests =
    testCase "incident drills: each cause shows everywhere within 10 s, and clears within 10 s"
    <| fun () ->
        concurrently [
            rejectedWrites
            brokenNetwork >> unknownHost
            lostBrokers >> hangingStore
            otherStores
        ]
