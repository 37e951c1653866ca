/// Start of the real program while its store refuses requests, loses connections or does not answer.
module Tansu.PropertyTests.EndToEnd.Starts

open System
open System.Diagnostics
open System.Net.Http
open System.Threading.Tasks
open Confluent.Kafka
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Stores.Relay
open Tansu.PropertyTests.Stores.S3Mock

let private environmentOf (mock: S3Mock) =
    Map.toList (S3Server.environment (mock.Endpoint 0))

let private onS3 = [ "--storage-engine"; "s3://test/x"; "--shards"; "3" ]

let private produceOne (bootstrap: string) =
    task {
        use producer = Clients.producer (Clients.configure (ProducerConfig()) bootstrap)

        let! _ =
            producer.ProduceAsync("topic", Message<byte array, byte array>(Value = [| 1uy |])).WaitAsync patience

        return ()
    }

/// Returns the warnings in the log. Leaves out those about the two connections for PostgreSQL's notifications, which
/// count separately, as problems do.
let private warnings (broker: RealBroker) =
    broker.Log.Split '\n'
    |> Array.filter (fun line ->
        line.Contains " WRN "
        && not (line.Contains "Problem detected")
        && not (line.Contains "Notifying other brokers")
        && not (line.Contains "Listening for appends"))

/// Checks that the broker does not warn of every failed request. It may warn once at first, once a minute after that,
/// and once after each recovery of the store.
let private expectFewLines (clock: Stopwatch) (broker: RealBroker) =
    // Count the warnings first: the log grows, and a recovery is logged before the warning that it allows.
    let warned = (warnings broker).Length

    let returns =
        broker.Log.Split '\n'
        |> Array.filter (fun line -> line.Contains "The store is available again")

    Expect.isLessThanOrEqual
        warned
        (1 + returns.Length + int clock.Elapsed.TotalMinutes)
        $"lines that tell of it:\n{broker.Log}"

let private refusedRequests =
    testCaseTask "ten of ten starts succeed, and serve, while 5 % of all requests to S3 are refused" (fun () ->
        task {
            use scratch = new Scratch()
            use mock = new S3Mock(ordinary)
            // Use one port for all starts. Otherwise clients would be sent to killed brokers until their leases are
            // over.
            let port = Machine.freePort ()
            let listener = [ "--listener-url"; $"tcp://127.0.0.1:{port}" ]
            let! _ = S3Unwell.fill mock port 200

            for seed in 1..10 do
                let clock = Stopwatch.StartNew()
                mock.Rule <- refusing 5.0 seed (503, "SlowDown")

                use broker = RealBroker.Start(scratch.Path, onS3 @ listener, environmentOf mock)

                do! produceOne broker.Bootstrap
                expectFewLines clock broker
                broker.Kill()
        })

/// Starts a broker whose store is not ready. Returns it with the port for health checks.
let private waiting (scratch: Scratch) port arguments environment =
    let metricsPort = Machine.freePort ()

    let arguments =
        arguments
        @ [
            "--listener-url"
            $"tcp://127.0.0.1:{port}"
            "--metrics-listener-url"
            $"tcp://127.0.0.1:{metricsPort}"
        ]

    RealBroker.Begin(scratch.Path, arguments, environment), metricsPort

let private untilItWarns (broker: RealBroker) =
    broker.Until("a warning", (fun () -> (warnings broker).Length > 0 || broker.Started.IsCompleted))
    Expect.isNonEmpty (warnings broker) $"it waits for its store:\n{broker.Log}"

let private health (port: int) (path: string) =
    task {
        use http = new HttpClient(Timeout = patience)
        use! answer = http.GetAsync $"http://127.0.0.1:{port}{path}"
        let! text = answer.Content.ReadAsStringAsync()
        return int answer.StatusCode, text
    }

let private outage =
    testCaseTask
        "a broker whose S3 goes away in the middle of a start waits, answers for its health, and then serves the client that has waited"
        (fun () ->
            task {
                let clock = Stopwatch.StartNew()
                use scratch = new Scratch()
                use mock = new S3Mock(ordinary)
                let port = Machine.freePort ()
                let! _ = S3Unwell.fill mock port 20
                let mutable isAway = false

                mock.Rule <-
                    fun request ->
                        isAway <- isAway || request.key.Contains "/entries/"

                        if isAway then Refuse(503, "ServiceUnavailable") else Serve

                let broker, metricsPort = waiting scratch port onS3 (environmentOf mock)

                use broker = broker
                untilItWarns broker
                let client = produceOne $"127.0.0.1:{port}"
                let! live = health metricsPort "/health/live"
                Expect.equal live (200, "ok\n") "live"
                let! ready = health metricsPort "/health/ready"
                Expect.equal ready (503, "not ready: starting\n") "ready"
                do! Task.Delay 2000
                Expect.isFalse client.IsCompleted "the client waits"
                mock.Rule <- fun _ -> Serve
                let! _ = broker.Started.WaitAsync patience
                do! client
                let! ready = health metricsPort "/health/ready"
                Expect.equal ready (200, "ok\n") "ready"
                expectFewLines clock broker
            })

let private stopped =
    testList "SIGTERM ends a start that waits for its store" [
        for name, answer in
            [
                "which refuses", Refuse(503, "SlowDown")
                "which says nothing", Instead LoopbackHttp.Hang
            ] do
            testCaseTask name (fun () ->
                task {
                    use scratch = new Scratch()
                    use mock = new S3Mock(ordinary)

                    // Refuse the first request, so that the broker logs that it waits.
                    mock.Rule <-
                        fun _ ->
                            if mock.Requests.Length = 1 then
                                Refuse(503, "SlowDown")
                            else
                                answer

                    let broker, _ = waiting scratch (Machine.freePort ()) onS3 (environmentOf mock)

                    use broker = broker
                    untilItWarns broker

                    while mock.Requests.Length < 2 do
                        do! Task.Delay 20

                    let exitCode, elapsed = broker.Terminate()
                    Expect.equal exitCode 0 $"exit code; it said:\n{broker.Log}"
                    Expect.isLessThan elapsed (TimeSpan.FromSeconds 3.0) "time to stop"
                })
    ]

let private postgres =
    testCaseTask
        "a broker waits for a PostgreSQL that comes up after it, and starts although connections are lost now and then"
        (fun () ->
            task {
                let clock = Stopwatch.StartNew()
                use scratch = new Scratch()
                let server = PostgresServer.shared.Value
                let! database = server.NewDatabase()
                use relay = new Relay(server.Port)

                let url = server.Url(database).Replace($":{server.Port}/", $":{relay.Port}/")

                let port = Machine.freePort ()

                let broker, _ = waiting scratch port [ "--storage-engine"; url; "--shards"; "3" ] []

                use broker = broker
                untilItWarns broker
                // Lose every third connection, beginning with the first.
                let mutable connections = -1

                relay.Open(fun () ->
                    connections <- connections + 1
                    connections % 3 = 0)

                let! _ = broker.Started.WaitAsync patience
                do! produceOne $"127.0.0.1:{port}"
                expectFewLines clock broker
            })

let tests = testList "starts" [ refusedRequests; outage; stopped; postgres ]
