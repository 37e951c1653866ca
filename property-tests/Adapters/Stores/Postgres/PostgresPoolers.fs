/// PostgreSQL store behind a real PgBouncer, where each statement may run in another session.
module Tansu.PropertyTests.Stores.PostgresPoolers

open System
open System.Collections.Concurrent
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.Postgres
open Tansu.PropertyTests.Stores.PostgresServer

let private openNoticing (url: string) =
    task {
        let notices = ConcurrentQueue<string>()

        let! store =
            PostgresStore.OpenAsync(url, StoreOptions(OnNotice = Action<string> notices.Enqueue), none)

        return store, notices
    }

/// Opens an empty store in a new database behind the pooler, for the contract.
let make () =
    task {
        let! database = newDatabase ()
        let! store = openUrl (sharedPooler.Value.Url database)
        return store :> IStore
    }

let private withPooler name (body: Server -> Pooler -> string -> Task<unit>) =
    testCaseTask name (fun () ->
        task {
            let! database = newDatabase ()
            do! body shared.Value sharedPooler.Value database
        })

let private told = "behind a pooler"

let private sessions = [
    withPooler
        "a pooler is found out, and told once; a direct connection is not taken for one"
        (fun server pooler database ->
            task {
                let! store, notices = openNoticing (pooler.Url database)
                let! log = store.OpenLogAsync("shard-0", none)

                // Ask for more connections than the pooler has sessions.
                let! _ = Task.WhenAll [| for _ in 1..16 -> readHeads log 0L 1 |]
                do! appendRange log 1L 20L
                do! expectEntries log 1L 20L
                Expect.hasLength (notices |> Seq.filter _.Contains(told)) 1 "notices"
                do! store.DisposeAsync()
                let! store, notices = openNoticing (server.Url database)
                Expect.isEmpty notices "directly"
                do! store.DisposeAsync()
            })
    withPooler "eight brokers may start at once on an empty database" (fun _ pooler database ->
        task {
            let! stores =
                Task.WhenAll [|
                    for _ in 1..8 -> Task.Run<PostgresStore>(fun () -> openUrl (pooler.Url database))
                |]

            let! logs =
                Task.WhenAll [|
                    for (store: PostgresStore) in stores -> store.OpenLogAsync("catalog", none).AsTask()
                |]

            for index, log in Array.indexed logs do
                do! appendNext log (int64 index + 1L)

            do! expectEntries logs[0] 1L 8L

            for store in stores do
                do! store.DisposeAsync()
        })
    withPooler "a broker without a pooler still hears of the appends of one behind it" (fun server pooler database ->
        task {
            use! writer = openUrl (pooler.Url database)
            use! reader = openUrl (server.Url database)
            let! log = writer.OpenLogAsync("shard-0", none)
            let! _ = reader.OpenLogAsync("shard-0", none)
            use heard = new SemaphoreSlim(0)
            use _ = writer.Subscribe ignore
            use _ = reader.Subscribe(fun _ -> heard.Release() |> ignore)
            let! first = heard.WaitAsync patience
            Expect.isTrue first "the reader listens"
            do! appendNext log 1L
            let! first = heard.WaitAsync patience
            Expect.isTrue first "of the append"
        })
    testCaseTask
        "a pooler in session mode may be said to have none: then brokers listen, and prepare statements"
        (fun () ->
            task {
                let! database = newDatabase ()
                let pooler = Pooler.Start(shared.Value, "session", [ "BOUNCER_POOL_SIZE", "40" ])
                let! store, notices = openNoticing (pooler.Url database)
                Expect.hasLength notices 1 "nobody can tell the mode"
                let! log = store.OpenLogAsync("shard-0", none)
                do! appendNext log 1L
                do! store.DisposeAsync()
                let url = pooler.Url database + "?pgbouncer=false"
                let! writer, notices = openNoticing url
                use! reader = openUrl url
                Expect.isEmpty notices "notices"
                let! log = writer.OpenLogAsync("shard-0", none)
                let! _ = reader.OpenLogAsync("shard-0", none)
                use heard = new SemaphoreSlim(0)
                use _ = reader.Subscribe(fun _ -> heard.Release() |> ignore)
                let! first = heard.WaitAsync patience
                Expect.isTrue first "the reader listens"
                do! appendRange log 2L 9L
                let! first = heard.WaitAsync patience
                Expect.isTrue first "of an append"
                do! writer.DisposeAsync()
            })
]

/// Trigger that records for each entry, at the end of its transaction, whether the commit waits for the disk.
let private noteDurability =
    """
    CREATE TABLE durability (number bigint, setting text);
    CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
    $$ BEGIN INSERT INTO durability VALUES (NEW.number, current_setting('synchronous_commit')); RETURN NULL; END $$;
    CREATE CONSTRAINT TRIGGER note AFTER INSERT ON tansu_entry DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION note()
    """

let private guards = [
    testCaseTask "an append is durable in whatever state another client has left the session" (fun () ->
        task {
            let! database = newDatabase ()
            let pooler = Pooler.Start(shared.Value, "transaction", [ "BOUNCER_POOL_SIZE", "1" ])
            use! store = openUrl (pooler.Url database)
            let! log = store.OpenLogAsync("shard-0", none)
            do! shared.Value.Execute(database, noteDurability)
            do! appendNext log 1L

            // The pooler has a single session, so this client shares it with the store.
            use other = new Npgsql.NpgsqlConnection(pooler.ConnectionString database)
            do! other.OpenAsync()
            use command = new Npgsql.NpgsqlCommand("SET synchronous_commit = off", other)
            let! _ = command.ExecuteNonQueryAsync()
            do! appendNext log 2L

            let! settings =
                shared.Value.Scalar<string>(
                    database,
                    "SELECT string_agg(setting, ' ' ORDER BY number) FROM durability"
                )

            Expect.equal settings "on on" "synchronous_commit at the end of each append"
            use show = new Npgsql.NpgsqlCommand("SHOW synchronous_commit", other)
            let! left = show.ExecuteScalarAsync()
            Expect.equal (string left) "off" "the session was the same, and is as it was left"
        })
    withPooler
        "an append that waits too long is unknown, and can be settled by appending again"
        (fun server pooler database -> settlesLateAppend server database (pooler.Url database))
    withPooler "an append whose session the server ends is unknown" (fun server pooler database ->
        task {
            use! store = openUrl (pooler.Url database)
            let! log = store.OpenLogAsync("shard-0", none)

            do!
                server.Holding(
                    database,
                    "SELECT tail FROM tansu_log FOR UPDATE",
                    fun () ->
                        task {
                            let append = tryAppend log 1L [| 1uy |] [||]
                            do! server.UntilAny(database, "wait_event_type = 'Lock'")

                            do!
                                server.Execute(
                                    "postgres",
                                    $"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '{database}' AND wait_event_type = 'Lock'"
                                )

                            let! outcome = append
                            Expect.equal outcome AppendOutcome.Unknown "the outcome"
                        }
                )

            let! isMine = appendUntilKnown log (ref 0) 1L [| 1uy |]
            Expect.isTrue isMine "the next try"
        })
    withPooler "what the pooler does not pass on is refused" (fun server pooler database ->
        task {
            let inSchema = "?options=-c%20search_path%3Dmine"
            do! refuses<StoreRefusedException> (pooler.Url database + inSchema) [ "options"; "ALTER ROLE" ]
            do! refuses<StoreRefusedException> (pooler.Url database + "?schema=mine") [ "search_path"; "ALTER ROLE" ]
            do! refuses<StoreRefusedException> (pooler.Url "nowhere") [ "nowhere" ]

            // Otherwise the tables would be created in another schema than requested, perhaps in that of another
            // cluster.
            let careless = Pooler.Start(server, "transaction", [ "BOUNCER_IGNORES", "options" ])

            do! refuses<StoreRefusedException> (careless.Url database + inSchema) [ "ignores the search_path" ]
        })
]

let tests =
    testList "postgres poolers" [ testList "sessions" sessions; testList "guards" guards ]
