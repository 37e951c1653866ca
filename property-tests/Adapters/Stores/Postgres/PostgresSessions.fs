/// Sessions that the server ends, or that outlive their connections, and servers that fall silent.
module Tansu.PropertyTests.Stores.PostgresSessions

open System
open System.Collections.Concurrent
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.Postgres
open Tansu.PropertyTests.Stores.PostgresRetries
open Tansu.PropertyTests.Stores.PostgresServer
open Tansu.PropertyTests.Stores.Relay

/// Without detection, a statement would wait for these timeouts.
let private patient = StoreOptions(RequestTimeout = TimeSpan.FromMinutes 2.0)
let private limit = TimeSpan.FromSeconds 40.0

let private direct (database: string) = shared.Value.Url database
let private pooled (database: string) = sharedPooler.Value.Url database

let private keepalives (case: string) (urlOf: string -> string) (change: string) (expected: string) =
    testCaseTask $"{case}, the server's keepalives are {expected}" (fun () ->
        task {
            let! database = shared.Value.NewDatabase()
            do! shared.Value.Execute(database, change.Replace("DB", database))
            use! store = openUrl (urlOf database)
            let! log = store.OpenLogAsync("shard-0", none)

            let note =
                """
                ALTER TABLE tansu_entry ADD keepalives text DEFAULT concat_ws(' ',
                    current_setting('tcp_keepalives_idle'), current_setting('tcp_keepalives_interval'),
                    current_setting('tcp_keepalives_count'), current_setting('tcp_user_timeout'))
                """

            do! shared.Value.Execute(database, note)
            do! appendNext log 1L

            let! found =
                shared.Value.Scalar<string>(database, "SELECT keepalives FROM tansu_entry")

            Expect.equal found expected "idle, interval, count and user timeout"
        })

/// The settings of Amazon RDS.
let private presets =
    """
    ALTER DATABASE DB SET tcp_keepalives_idle = 300;
    ALTER DATABASE DB SET tcp_keepalives_interval = 30;
    ALTER DATABASE DB SET tcp_keepalives_count = 2
    """

let private withoutSettings =
    testCaseTask "a server that rejects the settings is used without keepalives" (fun () ->
        task {
            let! database, url = shared.Value.NewOwnedDatabase()

            let withhold =
                $"""
                CREATE FUNCTION public.set_config(name text, value text, is_local boolean) RETURNS text
                LANGUAGE sql AS $$ SELECT pg_catalog.set_config(replace(name, 'tcp', 'unknown'), value, is_local) $$;
                ALTER DATABASE {database} SET search_path = public, pg_catalog
                """

            do! shared.Value.Execute(database, withhold)
            use! store = PostgresStore.OpenAsync(url, StoreOptions.Default, none)
            let! log = store.OpenLogAsync("shard-0", none)
            let listening = TaskCompletionSource()
            use _ = store.Subscribe(fun _ -> listening.TrySetResult() |> ignore)
            do! listening.Task.WaitAsync limit
            do! appendNext log 1L
        })

let private idleTimeout =
    testCaseTask "idle_session_timeout fails no read or append, and causes no notice" (fun () ->
        task {
            let! database = shared.Value.NewDatabase()
            do! shared.Value.Execute(database, $"ALTER DATABASE {database} SET idle_session_timeout = '1500ms'")
            let notices = ConcurrentQueue<string>()
            let options = StoreOptions(OnNotice = Action<string> notices.Enqueue)
            use! store = PostgresStore.OpenAsync(direct database, options, none)
            use _ = store.Subscribe ignore
            let! log = store.OpenLogAsync("shard-0", none)
            do! Task.Delay 2500
            do! appendNext log 1L
            do! Task.Delay 3000
            do! expectEntries log 1L 1L
            Expect.isEmpty (notices |> Seq.filter (fun text -> text.Contains "retrying")) "notices"
        })

let private retried =
    test "errors that end a session or a transaction are retried, and lasting ones are not" {
        let isRetried (state: string) =
            let error = Npgsql.PostgresException("text", "FATAL", "FATAL", state)

            PostgresErrors.Judge(PostgresErrors.WhileRunning("Reading", error), true)
            <> RetryVerdict.Final

        let transient =
            "08006 08P01 25P03 25P04 40001 40P01 53000 53200 55P03 57014 57P01 57P02 57P05"

        let lasting = "25006 28P01 42501 53100 53300 58030 XX001"
        let states = $"{transient} {lasting}".Split ' '
        Expect.equal (String.Join(' ', Array.filter isRetried states)) transient "retried"
    }

let private abandoned (way: string) (urlOf: string -> string) =
    testCaseTask $"an abandoned statement stops waiting for its lock, {way}" (fun () ->
        task {
            let server = shared.Value
            let! database = server.NewDatabase()
            use! store = openUrl (urlOf database)
            let! log = store.OpenLogAsync("shard-0", none)
            use abandon = new CancellationTokenSource()
            let waiting = "wait_event_type = 'Lock'"

            let isOver =
                $"NOT EXISTS (SELECT FROM pg_stat_activity WHERE datname = '{database}' AND {waiting})"

            let appendAndAbandon () =
                task {
                    let append =
                        log.TryAppendAsync(1L, sequence [| 1uy |], sequence [||], abandon.Token)

                    do! server.UntilAny(database, waiting)
                    abandon.Cancel()
                    let! outcome = append
                    Expect.equal outcome AppendOutcome.Unknown "the outcome"
                    do! server.UntilAny(database, isOver).WaitAsync limit
                }

            do! server.Holding(database, "SELECT tail FROM tansu_log FOR UPDATE", appendAndAbandon)
        })

let private frozen =
    testCaseTask "cancelling neither waits for a silent server nor blocks its thread" (fun () ->
        task {
            let server = Server.Start()
            let! database = server.NewDatabase()

            use! store =
                PostgresStore.OpenAsync(server.Url database + "?connect_timeout=120", patient, none)

            let! log = store.OpenLogAsync("shard-0", none)
            use abandon = new CancellationTokenSource()
            server.Freeze()

            try
                let append =
                    log.TryAppendAsync(1L, sequence [| 1uy |], sequence [||], abandon.Token)

                do! Task.Delay 500
                do! Task.Run(fun () -> abandon.Cancel()).WaitAsync limit
                let! _ = Task.WhenAny(append.AsTask()).WaitAsync limit
                ()
            finally
                server.Thaw()
        })

let private gone =
    testCaseTask "a statement whose session the server does not know is repeated within seconds" (fun () ->
        relayedWith patient (fun () -> false) (fun one ->
            task {
                one.relay.HideConnections()
                do! shared.Value.EndSessions one.database
                do! (expectEntries one.log 1L 3L).WaitAsync limit
            }))

let private replaced =
    testCaseTask "a statement for a silent server is repeated on another one within seconds" (fun () ->
        task {
            let server = shared.Value
            let! database = server.NewDatabase()
            use first = new Relay(server.Port)
            use second = new Relay(server.Port)
            let isSilent = ref false
            first.Open(fun () -> isSilent.Value)

            let url =
                server.Url(database).Replace($":{server.Port}", $":{first.Port},127.0.0.1:{second.Port}")

            use! store = PostgresStore.OpenAsync(url, patient, none)
            let! log = store.OpenLogAsync("shard-0", none)
            do! appendNext log 1L
            second.Open(fun () -> false)
            isSilent.Value <- true
            first.DropConnections()
            do! (expectEntries log 1L 1L).WaitAsync limit
        })

let tests =
    testList "postgres sessions" [
        keepalives "by default" direct "SELECT" "20 5 3 35000"
        keepalives "behind a pooler" pooled presets "300 30 2 0"
        keepalives "despite presets" direct presets "20 5 3 35000"
        keepalives
            "with the URL's keepalives"
            (fun name -> direct name + "?options=-c%20tcp_keepalives_idle=99%20--tcp-keepalives-count=4")
            "SELECT"
            "99 5 4 0"
        keepalives
            "with the URL's setting"
            (fun name -> direct name + "?options=-ctcp_user_timeout=7000")
            "SELECT"
            "20 5 3 7000"
        withoutSettings
        idleTimeout
        retried
        abandoned "directly" direct
        abandoned "behind a pooler" pooled
        frozen
        gone
        replaced
    ]
