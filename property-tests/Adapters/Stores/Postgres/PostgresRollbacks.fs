/// A PostgreSQL database that loses commits, or shows commits that its synchronous standby lacks.
module Tansu.PropertyTests.Stores.PostgresRollbacks

open System
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.Postgres
open Tansu.PropertyTests.Stores.PostgresServer

let private openAsBroker url =
    patiently (fun () -> PostgresStore.OpenAsync(url, StoreOptions(EndsAtFailover = true), none))

let private logOperations: (string * (IStore -> IEventLog -> Task)) list = [
    "append", (fun _ log -> appendUntilKnown log (ref 0) 4L [| 4uy |])
    "read heads", (fun _ log -> readHeads log 3L 1)
    "read a payload", (fun _ log -> readPayload log 3L 0 1)
    "read payloads", (fun _ log -> log.TryReadPayloadsAsync([| PayloadRange(3L, 0, Memory [| 0uy |]) |], none).AsTask())
    "save a snapshot", (fun _ log -> log.SaveSnapshotAsync(3L, sequence [| 1uy |], none).AsTask())
    "load a snapshot", (fun _ log -> log.LoadSnapshotAsync(9L, none).AsTask())
    "trim", (fun _ log -> log.TrimAsync(3L, none).AsTask())
]

let private otherOperations: (string * (IStore -> IEventLog -> Task)) list = [
    "put an object", (fun store _ -> store.Blobs.PutAsync("a", sequence [| 1uy |], none).AsTask())
    "read an object", (fun store _ -> readBlob store.Blobs "a" 0L 1)
    "delete an object", (fun store _ -> store.Blobs.DeleteAsync([| "a" |], none).AsTask())
    "list objects", (fun store _ -> namesOf store.Blobs "")
    "append to another log",
    (fun store _ ->
        task {
            let! other = store.OpenLogAsync("catalog", none)
            do! appendRangeUntilKnown other 1L 1L
        })
]

let private expectRollback what (operation: unit -> Task) =
    failsWith<StoreRolledBackException> what (fun () -> patiently (fun () -> task { do! operation () }))

/// Gives each operation a store that has seen entry 3. `lose` removes that entry, and another broker writes a new one.
let private expectAllRejected url operations (lose: unit -> Task<unit>) =
    task {
        // The writer's clocks are frozen, so only the server can tell that its last append is old.
        use! writer =
            PostgresStore.OpenAsync(url, StoreOptions(TimeProvider = Tansu.PropertyTests.Host.ManualTime()), none)

        let! written = openLogPatiently writer
        do! appendNext written 3L
        use! linked = openUrl url
        let! pushed = openLogPatiently linked
        pushed.NoteEntry(EntryHead(3L, ReadOnlyMemory(headOf 3L), 0))
        let readers = ResizeArray<PostgresStore * IEventLog>()

        for _ in operations do
            let! store = openUrl url
            let! log = openLogPatiently store
            do! expectHeads log 4L 3L
            readers.Add((store, log))

        do! lose ()
        use! fresh = openAsBroker url
        let! current = openLogPatiently fresh
        let! _ = appendUntilKnown current (ref 0) 3L [| 99uy |]
        do! expectRollback "the writer" (fun () -> appendUntilKnown written (ref 0) 4L [| 4uy |])

        do!
            expectRollback "a broker that got the entry from it" (fun () ->
                appendUntilKnown pushed (ref 0) 4L [| 4uy |])

        for (name, operation: IStore -> IEventLog -> Task), (store, log) in Seq.zip operations readers do
            do! expectRollback name (fun () -> operation store log)
            Expect.isTrue store.Lost.IsFaulted $"the broker is told after: {name}"
            do! store.DisposeAsync()

        let! heads = readAllHeads current 0L

        Expect.equal
            [ for _, head, _ in heads -> head ]
            [ headOf 1L; headOf 2L; [| 99uy |] ]
            "the new history is intact"
    }

let private withTwoEntriesIn isGrown (server: Server) =
    task {
        let! database =
            if isGrown then
                PostgresNeighbours.newGrownDatabase server
            else
                server.NewDatabase()

        use! store = openUrl (server.Url database)
        let! log = openLogPatiently store
        do! appendRange log 1L 2L
        return database
    }

let private withTwoEntries = withTwoEntriesIn false

let private replaced isGrown (isPromoted: bool) (name: string) =
    testCaseTask $"behind a pooler, no statement runs on {name} that has replaced an entry" (fun () ->
        task {
            let server = Server.Start()
            let! database = withTwoEntriesIn isGrown server
            let url = Pooler.Start(server, "transaction", []).Url database
            let standby = server.StartStandby()
            standby.Stop()
            use! unaware = openAsBroker url
            let! log = openLogPatiently unaware
            do! expectHeads log 1L 2L
            use! uploader = openAsBroker url
            do! uploader.Blobs.PutAsync(DataObjectName.Make("shard-0", 1L, Guid.Empty, 1L), sequence [| 1uy |], none)

            do!
                expectAllRejected url (logOperations @ otherOperations) (fun () ->
                    server.ReplaceBy(standby, isPromoted))

            do! expectRollback "a broker that has lost only an upload" (fun () -> namesOf uploader.Blobs "")

            if isPromoted then
                do! expectRollback "a broker that has lost nothing" (fun () -> readHeads log 2L 1)
            else
                let! heads = patiently (fun () -> readHeads log 2L 1)
                Expect.hasLength heads 1 "a broker that has lost nothing continues after a restart"
        })

let private restoredInPlace isGrown =
    testCaseTask "no statement runs on a log that was restored on the running server" (fun () ->
        task {
            let server = shared.Value
            let! database = withTwoEntriesIn isGrown server

            do!
                expectAllRejected (server.Url database) logOperations (fun () ->
                    server.Execute(
                        database,
                        "DELETE FROM tansu_entry WHERE number = 3; UPDATE tansu_log SET tail = 2; SELECT pg_sleep(0.25)"
                    ))
        })

let private unconfirmed =
    testCaseTask "an entry that the synchronous standby lacks is neither acknowledged nor read" (fun () ->
        task {
            let server = Server.Start()
            let! database = withTwoEntries server
            let standby = server.StartStandby()
            standby.Stop()
            do! server.Execute("postgres", "ALTER SYSTEM SET client_min_messages = error")
            do! server.Execute("postgres", "ALTER SYSTEM SET synchronous_standby_names = '*'")
            server.Restart()
            let patient = StoreOptions(RequestTimeout = TimeSpan.FromMinutes 1.0)
            use! writer = PostgresStore.OpenAsync(server.Url database, patient, none)
            let! log = openLogPatiently writer

            use! other =
                patiently (fun () -> PostgresStore.OpenAsync(server.Url database, hastyOptions, none))

            let! ofOther = openLogPatiently other

            let cancelled (pending: Task<'result>) =
                task {
                    do! server.UntilAny(database, "wait_event = 'SyncRep'").WaitAsync patience

                    do!
                        server.Execute(
                            "postgres",
                            "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
                        )

                    return! pending
                }

            let! outcome = cancelled (tryAppend log 3L (headOf 3L) [||])
            Expect.equal outcome AppendOutcome.Unknown "PostgreSQL reports a cancelled wait as a success"
            let! tail = server.Scalar<int64>(database, "SELECT tail FROM tansu_log")
            Expect.equal tail 3L "the commit is visible"

            let! error =
                failure<StoreUnavailableException> "the writer" (fun () -> cancelled (readHeads log 2L 1))

            Expect.stringContains error.Message "synchronous standby" "the cause"
            do! failsWith<StoreUnavailableException> "another broker" (fun () -> readHeads ofOther 2L 1)
            do! standby.StartAgain()
            do! expectHeads log 1L 3L
            do! expectHeads ofOther 1L 3L
        })

let private reportsTime =
    testCaseTask "appends and reads reveal the time that a broker's clock has missed" (fun () ->
        task {
            let! database = withTwoEntries shared.Value

            for request in [ (fun log -> appendNext log 3L); (fun log -> expectHeads log 4L 3L) ] do
                let clock = StoreClock TimeProvider.System

                clock.Report(clock.GetTimestamp(), DateTimeOffset.UtcNow.AddHours -2.0)
                |> ignore

                let before = clock.GetTimestamp()

                use! store =
                    PostgresStore.OpenAsync(shared.Value.Url database, StoreOptions(Clock = clock), none)

                let! log = openLogPatiently store
                do! request log
                Expect.isGreaterThan (clock.GetElapsedTime before).TotalHours 1.9 "elapsed hours"
        })

let tests =
    testList "postgres rollbacks" [
        replaced false true "a promoted replica"
        replaced false false "a restored disk"
        restoredInPlace false
        Tier.all (testList "with a grown table" [ replaced true true "a promoted replica"; restoredInPlace true ])
        unconfirmed
        reportsTime
    ]
