/// PostgreSQL stores that share a small connection limit, or have little memory.
module Tansu.PropertyTests.Stores.PostgresLimits

open System
open System.Collections.Concurrent
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.Postgres
open Tansu.PropertyTests.Stores.PostgresServer

/// Opens a store that listens for appends, as a broker does.
let private openBroker (url: string) (notices: ConcurrentQueue<string>) =
    task {
        let options = StoreOptions(OnNotice = Action<string> notices.Enqueue)
        let! store = patiently (fun () -> PostgresStore.OpenAsync(url, options, none))
        let! log = openLogPatiently store
        store.Subscribe ignore |> ignore
        return store, log
    }

/// Waits until the number of a database's sessions that meet a condition is as expected.
let private untilSessions (server: Server) (database: string) (condition: string) (isExpected: int64 -> bool) =
    task {
        let count =
            $"SELECT count(*) FROM pg_stat_activity WHERE datname = '{database}' AND {condition}"

        use limit = new CancellationTokenSource(patience)
        let mutable isSo = false

        while not isSo do
            let! sessions = server.Scalar<int64>("postgres", count)
            isSo <- isExpected sessions
            Expect.isFalse limit.IsCancellationRequested $"{sessions} sessions with {condition}"
            do! Task.Delay 50
    }

let private listening =
    "pid IN (SELECT pid FROM pg_locks WHERE locktype = 'advisory')"

/// Starts more writes than a pool has connections. Each holds its connection for a while.
let private burst (store: IStore) =
    Task.WhenAll [|
        for _ in 1..20 -> store.Blobs.PutAsync(Guid.NewGuid().ToString "N", sequence [| 1uy |], none).AsTask()
    |]

let private slowWrites =
    """
    CREATE FUNCTION pause() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_sleep(0.02); RETURN NULL; END $$;
    CREATE TRIGGER pause AFTER INSERT ON tansu_blob EXECUTE FUNCTION pause()
    """

let private sharing (scope: string) (start: unit -> Server) (restrict: Server -> string -> Task<unit>) =
    testCaseTask $"five busy brokers share 20 connections of a {scope}, and leave some free" (fun () ->
        task {
            let server = start ()
            let! database, url = server.NewOwnedDatabase()
            do! restrict server database
            let brokers = ResizeArray<PostgresStore * Task>()
            use stopping = new CancellationTokenSource()

            let keepBusy store : Task =
                task {
                    while not stopping.IsCancellationRequested do
                        do! burst store
                }

            try
                for number in 1L .. 5L do
                    let! store, log = openBroker url (ConcurrentQueue())
                    do! appendNext log number

                    if number = 1L then
                        do! server.Execute(database, slowWrites)

                    do! burst store
                    brokers.Add((store, keepBusy store))

                do! untilSessions server database "true" (fun sessions -> sessions <= 19L)
                use! command = patiently (fun () -> openUrl url)
                let! log = openLogPatiently command
                do! expectEntries log 1L 5L
            finally
                stopping.Cancel()

            for store, work in brokers do
                do! work
                do! store.DisposeAsync()
        })

let private limitRole (server: Server) (role: string) (limit: int) =
    server.Execute("postgres", $"ALTER ROLE {role} CONNECTION LIMIT {limit}")

let private writesWithoutCopies =
    testCaseTask "large entries, objects and snapshots are sent without a copy on the heap" (fun () ->
        task {
            let! _, url = shared.Value.NewOwnedDatabase()
            let! broker, log = openBroker url (ConcurrentQueue())
            use store = broker
            let content = inPieces 100_000 (Array.zeroCreate 20_000_000)
            let before = GC.GetTotalAllocatedBytes true
            let! outcome = log.TryAppendAsync(1L, sequence (headOf 1L), content, none)
            Expect.equal outcome AppendOutcome.Appended "the entry"
            do! log.SaveSnapshotAsync(1L, content, none)
            do! (store :> IStore).Blobs.PutAsync("large", content, none)
            Expect.isLessThan (GC.GetTotalAllocatedBytes true - before) content.Length "the allocated bytes"
        })

let tests =
    testList "postgres connection limits" [
        testSequenced writesWithoutCopies
        sharing "role" shared.Force (fun server name -> limitRole server name 20)
        sharing "database" shared.Force (fun server name ->
            server.Execute("postgres", $"ALTER DATABASE {name} CONNECTION LIMIT 20"))
        sharing "server" Server.Start (fun server _ ->
            task {
                // Three are reserved for superusers.
                do! server.Execute("postgres", "ALTER SYSTEM SET max_connections = 23")
                server.Restart()
            })

        testCaseTask "a broker continues on a single connection, and uses all again when the limit is lifted" (fun () ->
            task {
                let server = shared.Value
                let! database, url = server.NewOwnedDatabase()
                let notices = ConcurrentQueue()
                let! broker, log = openBroker url notices
                use store = broker
                do! untilSessions server database listening ((=) 1L)
                do! server.Execute(database, slowWrites)
                do! limitRole server database 1
                do! burst store
                do! appendRange log 1L 3L
                do! untilSessions server database "true" ((=) 1L)
                Expect.stringContains (Seq.exactlyOne notices) "continuing with fewer connections" "the notice"

                let! rejected =
                    failure<StoreUnavailableException> "a second broker" (fun () -> openUrl url)

                Expect.stringContains rejected.Message "too many connections for role" "the cause"
                Expect.stringContains rejected.Message "raise the CONNECTION LIMIT" "the remedy"

                do! limitRole server database -1
                do! untilSessions server database listening ((=) 1L)

                let! writes =
                    server.Holding(
                        database,
                        "LOCK TABLE tansu_blob",
                        fun () ->
                            task {
                                let writes = burst store
                                do! untilSessions server database "wait_event_type = 'Lock'" ((=) 16L)
                                return writes
                            }
                    )

                do! writes
            })

        testCaseTask "idle brokers give up their listeners and spare connections for another broker" (fun () ->
            task {
                let server = shared.Value
                let! database, url = server.NewOwnedDatabase()
                do! limitRole server database 4
                let stores = ResizeArray<PostgresStore>()

                for number in 1L .. 4L do
                    let! store, log = openBroker url (ConcurrentQueue())
                    stores.Add store
                    do! burst store
                    do! appendNext log number

                for store in stores do
                    do! store.DisposeAsync()
            })

        testCaseTask "a busy broker leaves a command some of a pooler's clients" (fun () ->
            task {
                let! database = newDatabase ()

                let pooler =
                    Pooler.Start(shared.Value, "transaction", [ "BOUNCER_MAX_CLIENTS", "6" ])

                let! broker, log = openBroker (pooler.Url database) (ConcurrentQueue())
                use store = broker
                do! appendNext log 1L
                do! shared.Value.Execute(database, slowWrites)
                // Outlast several counts, each of which could restore the pool's size.
                let clock = Diagnostics.Stopwatch.StartNew()

                while clock.Elapsed < PostgresQuota.Tick * 2.5 do
                    do! burst store

                let writes = burst store
                use! command = openUrl (pooler.Url database)
                let! same = command.OpenLogAsync("shard-0", none)
                do! expectEntries same 1L 1L
                do! writes
            })

        testCaseTask "waiting for the only connection starts no search among several servers" (fun () ->
            task {
                let server = shared.Value
                let! database, url = server.NewOwnedDatabase()

                let both =
                    url.Replace($":{server.Port}/", $":{server.Port},127.0.0.1:1/")
                    + "?connect_timeout=1"

                let! broker, log = openBroker both (ConcurrentQueue())
                use store = broker
                do! untilSessions server database listening ((=) 1L)
                do! limitRole server database 1
                do! burst store
                do! untilSessions server database "true" ((=) 1L)

                let! writes =
                    server.Holding(
                        database,
                        "LOCK TABLE tansu_blob",
                        fun () ->
                            task {
                                let writes: Task = burst store
                                do! Task.Delay 1500
                                return writes
                            }
                    )

                do! writes.ContinueWith ignore

                let rejections () =
                    IO.File.ReadLines $"{server.Directory}/log"
                    |> Seq.filter _.Contains($"too many connections for role \"{database}\"")
                    |> Seq.length

                let before = rejections ()
                do! appendRange log 1L 20L
                Expect.isLessThan (rejections () - before) 10 "rejected logins during 20 appends"
            })

        testCaseTask "a broker continues when a pooler accepts no more clients" (fun () ->
            task {
                let! database = newDatabase ()

                let pooler =
                    Pooler.Start(shared.Value, "transaction", [ "BOUNCER_MAX_CLIENTS", "2" ])

                let! broker, log = openBroker (pooler.Url database) (ConcurrentQueue())
                use store = broker
                do! shared.Value.Execute(database, slowWrites)
                do! burst store
                do! appendRange log 1L 3L
                let! names = namesOf store.Blobs ""
                Expect.hasLength names 20 "objects"
            })
    ]
