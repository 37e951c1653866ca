/// PostgreSQL store on a real server that withholds system functions and views, as Aurora does.
module Tansu.PropertyTests.Stores.PostgresFunctions

open System
open System.Collections.Concurrent
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.Postgres
open Tansu.PropertyTests.Stores.PostgresServer

let private openBroker (url: string) (notices: ConcurrentQueue<string>) =
    PostgresStore.OpenAsync(url, StoreOptions(EndsAtFailover = true, OnNotice = Action<string> notices.Enqueue), none)

let private removing (name: string) =
    $"ALTER FUNCTION {name} RENAME TO hidden"

let private revoking (name: string) =
    $"REVOKE EXECUTE ON FUNCTION {name} FROM PUBLIC"

/// Makes `pg_current_wal_lsn` fail as on Aurora without logical replication.
let private likeAurora =
    removing "pg_current_wal_lsn"
    + """;
    CREATE FUNCTION pg_catalog.pg_current_wal_lsn() RETURNS pg_lsn LANGUAGE plpgsql AS $$ BEGIN
        RAISE 'wal_level must be set to ''logical''' USING ERRCODE = 'object_not_in_prerequisite_state';
    END $$
    """

let private optional (case: string, change: string, expected: string) =
    testCaseTask $"if {case}, a broker works, says so once, and detects lost entries" (fun () ->
        task {
            let server = shared.Value
            let! database, url = server.NewOwnedDatabase()
            do! server.Execute(database, change)
            let notices = ConcurrentQueue()
            use! store = openBroker url notices
            let! log = store.OpenLogAsync("shard-0", none)
            do! appendRange log 1L 3L
            do! expectEntries log 1L 3L
            do! log.SaveSnapshotAsync(1L, sequence [| 1uy |], none)
            do! store.Blobs.PutAsync("a", sequence [| 7uy |], none)
            let! bytes = readBlob store.Blobs "a" 0L 1
            Expect.equal bytes [| 7uy |] "the object"
            Expect.stringContains (Seq.exactlyOne notices) expected "the notice"
            do! server.Execute(database, "DELETE FROM tansu_entry WHERE number = 3; UPDATE tansu_log SET tail = 2")
            do! failsWith<StoreRolledBackException> "a read" (fun () -> readHeads log 0L 1)
        })

let private required (name: string) (way: string, change: string -> string) =
    testCaseTask $"if {name} is {way}, the start fails at once and reports the function" (fun () ->
        task {
            let! database, url = shared.Value.NewOwnedDatabase()
            do! shared.Value.Execute(database, change name)
            let! refused = failure<StoreRefusedException> "opening" (fun () -> openUrl url)
            Expect.stringContains refused.Message name "the cause"
            Expect.stringContains refused.Message "Tansu requires this feature" "the remedy"
        })

let private ways = [ "missing", removing; "denied", revoking ]

let tests =
    testList "postgres functions" [
        optional ("Aurora rejects pg_current_wal_lsn", likeAurora, "does not report its timeline")
        optional ("pg_stat_activity is denied", "REVOKE ALL ON pg_stat_activity FROM PUBLIC", "not list its sessions")

        for way, change in ways do
            for name in [ "pg_current_wal_lsn"; "pg_walfile_name" ] do
                optional ($"{name} is {way}", change name, "does not report its timeline")

            for name in [ "pg_is_in_recovery"; "pg_postmaster_start_time" ] do
                required name (way, change)

        testCaseTask "without a timeline, a broker treats every restart as a failover" (fun () ->
            task {
                let server = Server.Start()
                let! database, url = server.NewOwnedDatabase()
                do! server.Execute(database, likeAurora)
                use! broker = openBroker url (ConcurrentQueue())
                use! command = openUrl url
                let! log = openLogPatiently broker
                let! same = openLogPatiently command
                do! appendNext log 1L
                server.Restart()

                do!
                    failsWith<StoreRolledBackException> "the broker" (fun () ->
                        patiently (fun () -> readHeads log 0L 1))

                do! expectHeads same 1L 1L
            })
    ]
