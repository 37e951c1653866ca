/// A PostgreSQL database in which another session keeps a snapshot open, so that dead rows pile up.
module Tansu.PropertyTests.Stores.PostgresNeighbours

open System
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.Postgres
open Tansu.PropertyTests.Stores.PostgresServer

/// Creates a database whose logs begin so far into their table that appends find their rows by address.
let newGrownDatabase (server: Server) =
    task {
        let! database = server.NewDatabase()
        use! _store = openUrl (server.Url database)
        do! server.Execute(database, "INSERT INTO tansu_log (name) SELECT 'unused-' || generate_series(1, 300)")
        return database
    }

/// Opens an empty store in such a database, for the contract.
let make () =
    task {
        let! database = newGrownDatabase shared.Value
        let! store = openUrl (shared.Value.Url database)
        return store :> IStore
    }

let private withLog url (body: IEventLog -> Task<unit>) =
    task {
        use! store = openUrl url
        let! log = openLogPatiently store
        do! body log
    }

let private grown name (body: Server -> string -> Task<unit>) =
    testCaseTask name (fun () ->
        task {
            let! database = newGrownDatabase shared.Value
            do! body shared.Value database
        })

let private underSnapshot name (body: Server -> string -> Task<unit>) =
    grown name (fun server database ->
        let snapshot = "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT 1"
        server.Holding(database, snapshot, fun () -> body server database))

/// Returns by how much a broker's work raises a counter. Sessions report their counts when they end.
let private costOf (server: Server) database (counter: string) (work: IEventLog -> Task<unit>) =
    let read () =
        task {
            let sessions =
                $"SELECT FROM pg_stat_activity WHERE datname = '{database}' AND state <> 'idle in transaction'"

            do! server.UntilAny(database, $"NOT EXISTS ({sessions})").WaitAsync patience
            return! server.Scalar<int64>(database, counter)
        }

    task {
        let! before = read ()
        do! withLog (server.Url database) work
        let! after = read ()
        return after - before
    }

/// Leaves 190 pages of dead versions of the log's row.
let private pileUp =
    """
    ALTER TABLE tansu_log SET (autovacuum_enabled = off);
    DO $$ DECLARE address tid := (SELECT ctid FROM tansu_log WHERE name = 'shard-0');
    BEGIN FOR i IN 1..30000 LOOP
        UPDATE tansu_log SET tail = tail WHERE ctid = address RETURNING ctid INTO address;
    END LOOP; END $$
    """

let private costs = [
    underSnapshot "commits, polls and snapshots do not visit the dead versions of a log's row" (fun server database ->
        task {
            do! withLog (server.Url database) (fun log -> appendNext log 1L)
            do! server.Execute(database, pileUp)

            let counter =
                "SELECT heap_blks_hit + heap_blks_read FROM pg_statio_user_tables WHERE relname = 'tansu_log'"

            let! pages =
                costOf server database counter (fun log ->
                    task {
                        for number in 2L .. 101L do
                            do! appendNext log number
                            do! expectHeads log number number
                            do! log.SaveSnapshotAsync(number, sequence [| 1uy |], none)
                    })

            Expect.isGreaterThan pages 190L "the first commit visits them"
            Expect.isLessThan pages 2500L "pages for 100 of each"
        })
    underSnapshot "a trim does not visit the entries that earlier trims deleted" (fun server database ->
        task {
            do! withLog (server.Url database) (fun log -> appendNext log 1L)

            do!
                server.Execute(
                    database,
                    "INSERT INTO tansu_entry SELECT log, generate_series(2, 10000), 'h', '' FROM tansu_entry;"
                    + "UPDATE tansu_log SET tail = 10000 WHERE name = 'shard-0'"
                )

            let counter =
                "SELECT idx_tup_read FROM pg_stat_user_indexes WHERE relname = 'tansu_entry'"

            let! rows =
                costOf server database counter (fun log -> task { do! log.TrimAsync(9991L, none) })

            Expect.isGreaterThanOrEqual rows 9990L "the deleted rows"
            Expect.isLessThan rows 20_000L "visited rows"
        })
    testCase "a long snapshot is reported, and a row that stays on its page is not" (fun () ->
        for versionsPerPage, expected in [ 150L, [ 200_000L ]; 5000L, [] ] do
            let reports = ResizeArray<int64>()
            let row = PostgresLogRow(fun commits -> reports.Add commits)

            for number in 0L..50L..300_000L do
                row.Note(number, $"({number / versionsPerPage},1)")

            Expect.equal (List.ofSeq reports) expected "reports")
]

let private race (url: string) =
    withLog url (fun one ->
        withLog url (fun other ->
            task {
                for number in 1L .. 200L do
                    let trimming = other.TrimAsync(number, none).AsTask()

                    let! won =
                        Task.WhenAll [|
                            for log, name in [ one, 0uy; other, 1uy; one, 2uy ] ->
                                Task.Run<bool>(fun () -> appendUntilKnown log (ref 0) number [| name |])
                        |]

                    do! trimming
                    Expect.hasLength (Array.filter id won) 1 $"winners of entry {number}"
                    let! heads = readHeads other (number - 1L) 5
                    Expect.equal heads [ number, [| byte (Array.findIndex id won) |], 1 ] "the winner's entry"
            }))

let private expectConflict log number =
    task {
        let! outcome = tryAppend log number [| 9uy |] [||]
        Expect.equal outcome AppendOutcome.Conflict $"entry {number}"
    }

let private safety = [
    underSnapshot "racing writers and trims leave one winner, with the documented privileges" (fun server database ->
        task {
            let role = $"role_{database}"

            do!
                server.Execute(
                    database,
                    $"""
                    CREATE ROLE {role} LOGIN PASSWORD 's3cret';
                    GRANT SELECT ON tansu_schema TO {role};
                    GRANT SELECT, INSERT ON tansu_cluster TO {role};
                    GRANT SELECT, INSERT, UPDATE ON tansu_log TO {role};
                    GRANT SELECT, INSERT, DELETE ON tansu_entry TO {role};
                    GRANT SELECT, INSERT, UPDATE, DELETE ON tansu_snapshot, tansu_blob TO {role}
                    """
                )

            do! race (server.UrlAs(role, "s3cret", database))
        })
    |> Tier.all
    underSnapshot "so they do behind a pooler" (fun _ database -> race (sharedPooler.Value.Url database))
    |> Tier.all
    underSnapshot "a stale writer cannot reuse a trimmed number" (fun server database ->
        withLog (server.Url database) (fun stale ->
            withLog (server.Url database) (fun current ->
                task {
                    do! appendNext stale 1L
                    do! appendRange current 2L 3L
                    do! current.TrimAsync(Int64.MaxValue, none)
                    do! expectConflict stale 2L
                    do! failsWith<EntryMissingException> "its read" (fun () -> readHeads stale 1L 1)
                    do! expectConflict current 5L
                    do! appendNext current 4L
                })))
    grown "an append that has waited for the row sees the other writer's tail" (fun server database ->
        withLog (server.Url database) (fun log ->
            task {
                do! appendNext log 1L

                let advance =
                    """
                    UPDATE tansu_log SET tail = 2 WHERE name = 'shard-0';
                    DO $$ BEGIN
                        WHILE NOT EXISTS (SELECT FROM pg_locks WHERE pg_backend_pid() = ANY (pg_blocking_pids(pid)))
                        LOOP PERFORM pg_sleep(0.05); END LOOP;
                    END $$
                    """

                let other = server.Execute(database, advance)
                do! server.UntilAny(database, "wait_event = 'PgSleep'").WaitAsync patience
                do! expectConflict log 2L
                do! other
                do! failsWith<EntryMissingException> "the tail has no entry" (fun () -> readHeads log 1L 1)
            }))
    grown "an append whose reply is lost is stored once" (fun server database ->
        task {
            use! store =
                patiently (fun () -> PostgresStore.OpenAsync(server.Url database, hastyOptions, none))

            let! log = openLogPatiently store
            do! appendRangeUntilKnown log 1L 2L

            let append () =
                patiently (fun () -> tryAppend log 3L (headOf 3L) [||])

            let! outcome = server.Holding(database, "SELECT FROM tansu_log FOR UPDATE", append)
            Expect.equal outcome AppendOutcome.Unknown "while the row is locked"
            do! appendRangeUntilKnown log 3L 4L
            do! expectHeads log 1L 4L
        })
    |> Tier.all
    grown "a row that has moved causes no conflict" (fun server database ->
        withLog (server.Url database) (fun log ->
            task {
                do! appendRange log 1L 2L
                do! server.Execute(database, "DELETE FROM tansu_log WHERE name <> 'shard-0'")
                do! server.Execute(database, "VACUUM FULL tansu_log")
                do! appendRange log 3L 4L
                do! expectEntries log 1L 4L
                do! server.Execute(database, "DELETE FROM tansu_log")
                do! expectConflict log 5L
                do! failsWith<StoreRefusedException> "a lost row is reported" (fun () -> readHeads log 4L 1)
            }))
    grown "entries that a restore has brought back are trimmed again" (fun server database ->
        withLog (server.Url database) (fun log ->
            task {
                do! appendRange log 1L 6L
                do! server.Execute(database, "CREATE TABLE saved AS SELECT * FROM tansu_entry WHERE number < 4")
                do! log.TrimAsync(4L, none)
                do! server.Execute(database, "INSERT INTO tansu_entry TABLE saved")
                do! log.TrimAsync(5L, none)
                let! lowest = server.Scalar<int64>(database, "SELECT min(number) FROM tansu_entry")
                Expect.equal lowest 5L "the lowest entry"
            }))
]

let private ranges =
    grown "one statement reads ranges of many entries, compressed or not" (fun server database ->
        withLog (server.Url database) (fun log ->
            task {
                let payload (number: int64) =
                    Array.init 20_000 (fun index -> byte (index * int number))

                let! _ = tryAppend log 1L [| 1uy |] (payload 1L)

                let compress =
                    "ALTER TABLE tansu_entry ALTER payload SET STORAGE EXTENDED, ALTER payload SET COMPRESSION lz4"

                do! server.Execute(database, compress)
                let! _ = tryAppend log 2L [| 2uy |] (payload 2L)

                let range number position =
                    PayloadRange(number, position, Memory(Array.zeroCreate<byte> 100))

                let wanted = [| range 2L 19_900; range 1L 0; range 2L 7 |]
                let! isFilled = log.TryReadPayloadsAsync(wanted, none)
                Expect.isTrue isFilled "all ranges"

                for one in wanted do
                    Expect.equal (one.Destination.ToArray()) (Array.sub (payload one.Number) one.Position 100) "bytes"

                for lacking in [ range 3L 0; range 1L 19_901 ] do
                    let! isFilled = log.TryReadPayloadsAsync([| lacking; range 1L 0 |], none)
                    Expect.isFalse isFilled "a missing or short entry"
            }))

let tests = testList "postgres neighbours" (ranges :: costs @ safety)
