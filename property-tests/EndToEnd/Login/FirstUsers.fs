/// First users of new clusters, which are closed from the first moment.
module Tansu.PropertyTests.EndToEnd.FirstUsers

open System.Text.RegularExpressions
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine.Running
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores

let private listTopicsWithin (timeoutMs: int) scheme (port: int) user password =
    task {
        let! ran =
            runIn [
                "BOOTSTRAP_SERVER", $"{scheme}://127.0.0.1:{port}"
                "BOOTSTRAP_USER", user
                "BOOTSTRAP_PASSWORD", password
            ] [ "topic"; "list"; "--timeout-ms"; string timeoutMs ]

        return ran.ExitCode = 0
    }

let private listTopics scheme port user password =
    listTopicsWithin 30_000 scheme port user password

let private start (scratch: Scratch) store (port: int) user password =
    RealBroker.Begin(
        scratch.Path,
        [ "--listener-url"; $"sasl+tcp://127.0.0.1:{port}"; "--storage-engine"; store ],
        [ "ADMIN_USER", user; "ADMIN_PASSWORD", password ]
    )

let private twoBrokers =
    testCaseTask "two brokers that start at once create one first user, and serve nobody else meanwhile" (fun () ->
        task {
            use scratch = new Scratch()
            let server = PostgresServer.shared.Value
            let! database = server.NewDatabase()
            let ports = [ Machine.freePort (); Machine.freePort () ]
            use ended = new CancellationTokenSource()

            // Clients without a login and with a wrong one try all the time.
            let strangers = [
                for port in ports do
                    for scheme, user in [ "tcp", ""; "sasl+tcp", "root" ] do
                        task {
                            let mutable served = false

                            while not ended.IsCancellationRequested do
                                let! isServed = listTopicsWithin 2_000 scheme port user "guess"
                                served <- served || isServed
                                do! Task.Delay 20

                            return served
                        }
            ]

            use one = start scratch (server.Url database) ports[0] "root" "first"
            use other = start scratch (server.Url database) ports[1] "root" "second"
            let! _ = Task.WhenAll(one.Started, other.Started).WaitAsync patience
            ended.Cancel()
            let! served = Task.WhenAll strangers
            Expect.isFalse (Array.contains true served) "a stranger was served"

            let created =
                Regex.Matches(one.Log + "\n" + other.Log, "Created the first user, root").Count

            Expect.equal created 1 "users were created"

            // The password of the broker that came first is in force at both.
            let! accepted =
                Task.WhenAll [
                    for port in ports do
                        for password in [ "first"; "second" ] do
                            listTopics "sasl+tcp" port "root" password
                ]

            let isFirst = one.Log.Contains "Created the first user"
            Expect.equal accepted [| isFirst; not isFirst; isFirst; not isFirst |] "passwords at both brokers"
        })

let private afterCrash =
    testCaseTask "a cluster without users, as a crash can leave it, is closed and gets its first user" (fun () ->
        task {
            use scratch = new Scratch()
            let port = Machine.freePort ()

            do!
                task {
                    use broker = start scratch scratch.Store port "" ""
                    let! _ = broker.Started.WaitAsync patience
                    let! isOpen = listTopicsWithin 2_000 "tcp" port "" ""
                    let! isUser = listTopics "sasl+tcp" port "root" "first"
                    Expect.equal (isOpen, isUser) (false, false) "nobody gets in"
                    broker.Kill()
                }

            use broker = start scratch scratch.Store port "root" "first"
            let! _ = broker.Started.WaitAsync patience
            let! isOpen = listTopicsWithin 2_000 "tcp" port "" ""
            let! isUser = listTopics "sasl+tcp" port "root" "first"
            Expect.equal (isOpen, isUser) (false, true) "only the first user gets in"
        })

let tests = testList "first users" [ twoBrokers; afterCrash ]
