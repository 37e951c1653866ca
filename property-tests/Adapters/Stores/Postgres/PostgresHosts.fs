/// PostgreSQL URLs with several servers, of which one accepts writes: real standbys, a failover, and servers that
/// prove their identity.
module Tansu.PropertyTests.Stores.PostgresHosts

open System
open System.Collections.Concurrent
open System.IO
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.Postgres
open Tansu.PropertyTests.Stores.PostgresServer

/// Returns the URL of a database with one host for each port.
let private urlOf (server: Server) database (ports: int list) =
    let hosts = String.Join(",", [ for port in ports -> $"127.0.0.1:{port}" ])
    server.Url(database).Replace($"127.0.0.1:{server.Port}", hosts)

/// Opens a store. Its task ends when the store goes on with this server.
let private openUntilAt (server: Server) (onNotice: string -> unit) (url: string) =
    task {
        let moved = TaskCompletionSource TaskCreationOptions.RunContinuationsAsynchronously

        let notice (text: string) =
            if text.Contains $"now connected to 127.0.0.1:{server.Port}" then
                moved.TrySetResult() |> ignore

            onNotice text

        let! store =
            PostgresStore.OpenAsync(url, StoreOptions(OnNotice = Action<string> notice), none)

        return store, moved.Task
    }

let private failover =
    testCaseTask
        "the primary is found among a standby and one that is not there, and the new one after a failover; the old one is passed over when it comes back"
        (fun () ->
            task {
                let first = Server.Start()
                let! database = first.NewDatabase()
                let second = first.StartStandby()

                // Make commits wait until the standby has them too.
                do! first.Execute("postgres", "ALTER SYSTEM SET synchronous_standby_names = '*'")
                do! first.Execute("postgres", "SELECT pg_reload_conf()")
                let absent = Machine.freePort ()
                let url = urlOf first database [ absent; second.Port; first.Port ]

                do!
                    refuses<StoreUnavailableException> (urlOf first database [ absent; second.Port ]) [
                        "no writable server found"
                        $"127.0.0.1:{absent}: "
                        $"127.0.0.1:{second.Port} is a standby"
                    ]

                let notices = ConcurrentQueue<string>()

                use! store =
                    PostgresStore.OpenAsync(url, StoreOptions(OnNotice = Action<string> notices.Enqueue), none)

                let! reader, readerMoved = openUntilAt second ignore url
                use reader = reader
                let! log = store.OpenLogAsync("shard-0", none)
                let! _ = reader.OpenLogAsync("shard-0", none)
                use heard = new SemaphoreSlim(0)
                use _ = reader.Subscribe(fun _ -> heard.Release() |> ignore)
                do! appendRange log 1L 20L
                first.Crash()
                do! appendRangeUntilKnown log 21L 30L
                first.Stop()
                second.Promote()
                do! appendRangeUntilKnown log 31L 40L
                do! expectHeads log 1L 40L
                Expect.exists notices _.Contains($"now connected to 127.0.0.1:{second.Port}") "told"

                // The old primary does not know of the failover and accepts writes, so the store must avoid it.
                do! first.StartAgain()
                use! later = openUrl url
                let! same = later.OpenLogAsync("shard-0", none)
                do! expectHeads same 1L 40L
                // During the restart only the old primary answers, which misleads a store that never saw the new one.
                do! readerMoved.WaitAsync patience
                second.Restart()
                do! appendRangeUntilKnown log 41L 50L
                do! expectHeads same 1L 50L

                // Subscriptions must have moved to the new primary too.
                let mutable tail = 50L

                while heard.Wait 0 do
                    ()

                let mutable told = 0
                use limit = new CancellationTokenSource(patience)

                while told < 3 do
                    limit.Token.ThrowIfCancellationRequested()
                    tail <- tail + 1L
                    do! appendRangeUntilKnown log tail tail
                    let! now = heard.WaitAsync(TimeSpan.FromMilliseconds 100.0)
                    told <- told + if now then 1 else 0
            })

let private unseenFailover =
    testCaseTask
        "a failover and the old primary's return between two attempts do not leave a store at the old one"
        (fun () ->
            task {
                let first = Server.Start()
                let! database = first.NewDatabase()
                use! warming = openUrl (first.Url database)
                let! _ = warming.OpenLogAsync("shard-0", none)
                let second = first.StartStandby()
                let url = urlOf first database [ first.Port; second.Port ]
                use! writer = openUrl url
                let! log = writer.OpenLogAsync("shard-0", none)

                // The listener reports its lost connection, and stands still in that report until all is over.
                let isOver = TaskCompletionSource()

                let hold (notice: string) =
                    if notice.Contains "Listening for appends" then
                        isOver.Task.Wait patience |> ignore

                let! idle, idleMoved = openUntilAt second hold url
                use idle = idle
                let! _ = idle.OpenLogAsync("shard-0", none)

                let listens =
                    TaskCompletionSource TaskCreationOptions.RunContinuationsAsynchronously

                use _ = idle.Subscribe(fun _ -> listens.TrySetResult() |> ignore)
                do! listens.Task.WaitAsync patience
                first.Stop()

                // The first read meets a broken connection, and the second one a search that finds no primary.
                for _ in 1..2 do
                    do! failsWith<StoreUnavailableException> "no primary" (fun () -> readHeads log 0L 1)

                second.Promote()
                do! first.StartAgain()
                isOver.SetResult()
                do! appendRangeUntilKnown log 1L 3L
                use! atNew = openUrl (second.Url database)
                let! stored = atNew.OpenLogAsync("shard-0", none)
                do! expectHeads stored 1L 3L
                do! idleMoved.WaitAsync patience
            })

let private lostCommits =
    testCaseTask "a broker that has seen what the new primary does not have says so, and stops using the log" (fun () ->
        task {
            let first = Server.Start()
            let! database = first.NewDatabase()
            use! warming = openUrl (first.Url database)
            let! log = warming.OpenLogAsync("shard-0", none)
            do! appendRange log 1L 3L
            let second = first.StartStandby()
            second.Stop()
            use! store = openUrl (urlOf first database [ first.Port; second.Port ])
            let! log = store.OpenLogAsync("shard-0", none)
            do! appendRange log 4L 9L
            first.Stop()
            do! second.StartAgain()
            second.Promote()

            let! refused =
                failure<StoreRefusedException> "read" (fun () -> retrying (fun () -> readHeads log 9L 1))

            Expect.stringContains refused.Message "ends with entry 3, but this broker has seen entry 9" "why"
        })

let private frozen =
    testCaseTask "a primary that no longer answers is left for the new one, also when it answers again" (fun () ->
        task {
            let first = Server.Start()
            let! database = first.NewDatabase()
            let second = first.StartStandby()
            do! first.Execute("postgres", "ALTER SYSTEM SET synchronous_standby_names = '*'")
            do! first.Execute("postgres", "SELECT pg_reload_conf()")
            use! warming = openUrl (first.Url database)
            let! log = warming.OpenLogAsync("shard-0", none)
            do! appendRange log 1L 4L
            let url = urlOf first database [ first.Port; second.Port ] + "?connect_timeout=2"
            let options = StoreOptions(RequestTimeout = TimeSpan.FromSeconds 2.0)
            use! store = patiently (fun () -> PostgresStore.OpenAsync(url, options, none))
            let! log = openLogPatiently store
            do! appendRangeUntilKnown log 5L 5L
            first.Freeze()
            second.Promote()
            do! appendRangeUntilKnown log 6L 10L

            // The old primary does not know of the failover and accepts writes, so the store must avoid it.
            first.Thaw()
            do! appendRangeUntilKnown log 11L 20L
            do! expectHeads log 1L 20L
        })

let private proofs =
    testCaseTask "a server proves who it is: channel_binding=require, sslmode=verify-full, hostaddr" (fun () ->
        task {
            let server = Server.StartWith [ "PG_TLS", "1" ]
            let! database = server.NewDatabase()
            let authority = Uri.EscapeDataString(Path.Combine(server.Directory, "ca.crt"))
            let byAddress = server.Url database
            let byName = byAddress.Replace("127.0.0.1", "localhost")

            let works url =
                task {
                    use! store = openUrl url
                    let! _ = store.OpenLogAsync("shard-0", none)
                    ()
                }

            do! works (byAddress + "?sslmode=require&channel_binding=require")
            do! works (byAddress + "?channel_binding=require")

            do!
                works (
                    byName
                    + $"?sslmode=verify-full&sslrootcert={authority}&channel_binding=require&ssl_min_protocol_version=TLSv1.3"
                )

            do! works (byName + $"?hostaddr=127.0.0.1&sslmode=verify-full&sslrootcert={authority}")
            do! works (byAddress + $"?sslmode=require&sslrootcert={authority}")
            do! works (byAddress + $"?sslmode=no-verify&sslrootcert=/nowhere")
            do! refuses<StoreRefusedException> (byAddress + $"?sslmode=verify-full&sslrootcert={authority}") [ "ssl" ]

            // With this method the client sends its password to the server, which proves nothing about the server.
            do! server.LetInBy "password"
            do! refuses<StoreRefusedException> (byAddress + "?channel_binding=require") [ "not allowed" ]
            do! works byAddress
            do! server.LetInBy "trust"
            do! refuses<StoreRefusedException> (byAddress + "?channel_binding=require") [ "not allowed" ]

            let! other = newDatabase ()

            do!
                refuses<StoreRefusedException> (shared.Value.Url other + "?channel_binding=require") [
                    "ChannelBinding"
                ]
        })

let tests =
    testList "postgres hosts" [ failover; unseenFailover; lostCommits; frozen; proofs ]
