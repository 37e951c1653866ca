/// PostgreSQL store on a real server with the settings of Aiven, Neon and Supabase.
module Tansu.PropertyTests.Stores.PostgresProviders

open System
open System.Collections.Concurrent
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.PostgresServer

/// Opens a store and closes it again. Returns its notices.
let private noticesOf (url: string) =
    task {
        let notices = ConcurrentQueue<string>()

        use! _ =
            PostgresStore.OpenAsync(url, StoreOptions(OnNotice = Action<string> notices.Enqueue), none)

        return List.ofSeq notices
    }

/// Triggers that record `synchronous_commit` at the end of each transaction that changes a table. They are created
/// together with the store's tables.
let private noteWrites =
    """
    CREATE TABLE noted (change text, setting text);
    CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        INSERT INTO noted VALUES (TG_OP || ' ' || TG_TABLE_NAME, current_setting('synchronous_commit'));
        RETURN NULL;
    END $$;
    CREATE FUNCTION watch() RETURNS event_trigger LANGUAGE plpgsql AS $$ DECLARE made text; BEGIN
        FOR made IN SELECT object_identity FROM pg_event_trigger_ddl_commands() WHERE command_tag = 'CREATE TABLE' LOOP
            EXECUTE 'CREATE CONSTRAINT TRIGGER note AFTER INSERT OR UPDATE OR DELETE ON ' || made
                || ' DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION note()';
        END LOOP;
    END $$;
    CREATE EVENT TRIGGER watch ON ddl_command_end WHEN TAG IN ('CREATE TABLE') EXECUTE FUNCTION watch()
    """

let private commitsWith (given: string) (expected: string) (way: string) (urlOf: string -> string) =
    testCaseTask $"with synchronous_commit={given} {way}, every write commits with {expected}" (fun () ->
        task {
            let server = shared.Value
            let! database = server.NewDatabase()
            do! server.Execute(database, noteWrites)
            do! server.Execute("postgres", $"ALTER DATABASE {database} SET synchronous_commit = {given}")
            use! store = PostgresStore.OpenAsync(urlOf database, StoreOptions.Default, none)
            let! _ = store.GetOrCreateClusterAsync(ReadOnlyMemory [| 1uy |], none)
            let! log = store.OpenLogAsync("shard-0", none)
            do! appendRange log 1L 3L

            for number in [ 1L; 2L; 3L; 3L ] do
                do! log.SaveSnapshotAsync(number, sequence [| 1uy |], none)

            do! log.TrimAsync(2L, none)
            do! store.Blobs.PutAsync("a", sequence [| 1uy |], none)
            do! store.Blobs.PutAsync("a", sequence [| 2uy |], none)
            do! store.Blobs.DeleteAsync([| "a" |], none)

            let! others =
                server.Scalar<string>(
                    database,
                    $"SELECT coalesce(string_agg(change, ', '), '') FROM noted WHERE setting <> '{expected}'"
                )

            Expect.equal others "" "changes with another setting"

            let! kinds =
                server.Scalar<int64>(database, "SELECT count(DISTINCT change) FROM noted")

            Expect.equal kinds 12L "the first row of tansu_schema, and each right to write"
        })

/// Changes a setting of the whole server, and waits until new sessions have it.
let private alter (server: Server) (name: string) (value: string) =
    task {
        do! server.Execute("postgres", $"ALTER SYSTEM SET {name} = '{value}'")
        do! server.Execute("postgres", "SELECT pg_reload_conf()")
        let mutable isSet = false

        while not isSet do
            let! now = server.Scalar<string>("postgres", $"SHOW {name}")
            isSet <- now = value
    }

let private neon =
    testCaseTask "fsync=off is no alarm with Neon's standby, and a commit waits for it in spite of local" (fun () ->
        task {
            let server = Server.Start()
            let! database = server.NewDatabase()
            do! alter server "fsync" "off"
            do! alter server "synchronous_commit" "local"
            let! notices = noticesOf (server.Url database)
            Expect.stringContains (List.exactlyOne notices) "fsync=off" "without the standby"
            let patient = StoreOptions(RequestTimeout = TimeSpan.FromMinutes 1.0)
            use! store = PostgresStore.OpenAsync(server.Url database, patient, none)
            let! log = store.OpenLogAsync("shard-0", none)

            // The standby does not exist, so a commit that waits for it stays. Only a restart makes sure of that.
            do! alter server "synchronous_standby_names" "walproposer"
            server.Restart()
            let! notices = noticesOf (server.Url database)
            Expect.isEmpty notices "with the standby"
            use! later = PostgresStore.OpenAsync(server.Url database, patient, none)
            let! log = later.OpenLogAsync(log.Name, none)
            let append = tryAppend log 1L [| 1uy |] [||]

            let! _ =
                Task.WhenAny(append :> Task, server.UntilAny(database, "wait_event = 'SyncRep'") :> Task)

            Expect.isFalse append.IsCompleted "the append waits"
            do! alter server "synchronous_standby_names" ""
            let! outcome = append
            Expect.equal outcome AppendOutcome.Appended "without a standby to wait for"
        })

let private supabase =
    testCaseTask "the roles of Supabase's web API lose their rights on the store's tables, and on no others" (fun () ->
        task {
            let server = shared.Value
            let! database = server.NewDatabase()
            let role = $"role_{database}"

            do!
                server.Execute(
                    database,
                    $"""
                    CREATE ROLE anon; CREATE ROLE authenticated; CREATE ROLE {role} LOGIN PASSWORD 'its';
                    ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO anon, authenticated, {role};
                    ALTER DEFAULT PRIVILEGES GRANT ALL ON SEQUENCES TO anon, authenticated;
                    CREATE TABLE tansu_users (name text)
                    """
                )

            let granted () =
                server.Scalar<string>(
                    database,
                    """
                    SELECT string_agg(DISTINCT relname::text, ' ') FROM pg_class, aclexplode(relacl)
                    WHERE grantee IN ('anon'::regrole, 'authenticated'::regrole)
                    """
                )

            let! notices = noticesOf (server.Url database)
            let! tables = granted ()
            Expect.equal (notices, tables) ([], "tansu_users") "new tables"

            do! server.Execute(database, "GRANT SELECT ON tansu_entry TO anon")
            let! notices = noticesOf (server.UrlAs(role, "its", database))

            Expect.stringEnds
                (List.exactlyOne notices)
                "as their owner: REVOKE ALL ON tansu_entry FROM anon"
                "not the owner"

            let! notices = noticesOf (server.Url database)
            Expect.stringContains (List.exactlyOne notices) "has been revoked" "the owner"
            let! tables = granted ()
            Expect.equal tables "tansu_users" "old tables"
        })

let tests =
    testList "postgres providers" [
        commitsWith "off" "on" "as at Aiven" (fun database -> shared.Value.Url database)
        commitsWith "off" "on" "behind a pooler" (fun database -> sharedPooler.Value.Url database)
        commitsWith "local" "local" "and fsync" (fun database -> shared.Value.Url database)
        neon
        supabase
    ]
