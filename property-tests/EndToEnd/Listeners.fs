/// Real brokers with two listeners each, and real clients that come by either.
module Tansu.PropertyTests.EndToEnd.Listeners

open System.Text.RegularExpressions
open System.Threading.Tasks
open Confluent.Kafka
open Confluent.Kafka.Admin
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Waiting

/// Starts a broker with the listeners `inside` and `outside` at these ports. Clients of `outside` are told `localhost`
/// instead of `127.0.0.1`.
let private start (scratch: Scratch) storageEngine (inside, outside) =
    RealBroker.Start(
        scratch.Path,
        [ "--storage-engine"; storageEngine; "--node-lease-ms"; "1000" ],
        [
            "LISTENER_URL", $"inside=tcp://127.0.0.1:{inside},outside=tcp://127.0.0.1:{outside}"
            "ADVERTISED_LISTENER_URL", $"inside=tcp://127.0.0.1:{inside},outside=tcp://localhost:{outside}"
        ]
    )

/// Returns the brokers that kcat is told of.
let private toldToKcat (port: int) =
    task {
        let! listed = shell "kcat" [ "-b"; $"127.0.0.1:{port}"; "-L" ] ""

        return [
            for found in Regex.Matches(listed, @"broker \d+ at (\S+)") -> found.Groups[1].Value
        ]
    }

let private oneBroker =
    testCaseTask
        "two clients that come by two listeners are told different addresses, and share their records"
        (fun () ->
            task {
                use scratch = new Scratch()
                let inside, outside = Machine.freePort (), Machine.freePort ()
                use broker = start scratch scratch.Store (inside, outside)
                let! told = toldToKcat outside
                Expect.equal told [ $"localhost:{outside}" ] "kcat's broker"

                let! _ =
                    shell "kcat" [ "-b"; $"127.0.0.1:{outside}"; "-t"; "shared"; "-P" ] "by the other\n"

                let config = Clients.configure (AdminClientConfig()) $"127.0.0.1:{inside}"
                use admin = AdminClientBuilder(config).SetLogHandler(fun _ _ -> ()).Build()
                let! cluster = admin.DescribeClusterAsync()
                Expect.equal [ for node in cluster.Nodes -> node.Host, node.Port ] [ "127.0.0.1", inside ] "the broker"
                let records = Clients.readAll $"127.0.0.1:{inside}" "shared" 0
                Expect.hasLength records 1 "records"

                let resource = ConfigResource(Type = ResourceType.Broker, Name = "1")
                let! described = admin.DescribeConfigsAsync [ resource ]
                let value name = described[0].Entries[name].Value

                Expect.equal
                    (value "listeners")
                    $"inside://127.0.0.1:{inside},outside://127.0.0.1:{outside}"
                    "configuration of the listeners"

                Expect.equal
                    (value "advertised.listeners")
                    $"inside://127.0.0.1:{inside},outside://localhost:{outside}"
                    "configuration of the advertised addresses"

                Expect.equal (value "listener.security.protocol.map") "inside:PLAINTEXT,outside:PLAINTEXT" "protocols"
                let exitCode, _ = broker.Terminate()
                Expect.equal exitCode 0 "exit code"
            })

let private twoBrokers =
    testCaseTask "a client is told the addresses of its listener at two brokers" (fun () ->
        task {
            use scratch = new Scratch()
            let server = PostgresServer.shared.Value
            let! database = server.NewDatabase()
            let ports = [ for _ in 1..2 -> Machine.freePort (), Machine.freePort () ]
            use _ = start scratch (server.Url database) ports[0]
            use _ = start scratch (server.Url database) ports[1]

            let untilTold port expected =
                askUntilAsync patience (fun () -> toldToKcat port) ((=) expected) (fun told ->
                    $"port {port} names %A{told}, not %A{expected}")
                :> Task

            for inside, outside in ports do
                do! untilTold inside [ for inside, _ in ports -> $"127.0.0.1:{inside}" ]
                do! untilTold outside [ for _, outside in ports -> $"localhost:{outside}" ]
        })

let tests = testList "listeners" [ oneBroker; twoBrokers ]
