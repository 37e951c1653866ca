/// A database that logical replication has moved, or whose tables it publishes.
module Tansu.PropertyTests.Stores.PostgresReplication

open System
open System.Collections.Concurrent
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.PostgresServer

let private moved =
    testCaseTask "a database whose sequence was not copied gets new logs" (fun () ->
        task {
            let server = shared.Value
            let! database = server.NewDatabase()
            use! store = Postgres.openUrl (server.Url database)

            for name in [ "shard-0"; "shard-1"; "shard-2" ] do
                let! log = store.OpenLogAsync(name, none)
                do! appendRange log 1L 2L

            for name in [ "shard-3"; "schemas" ] do
                do! server.Execute(database, "ALTER SEQUENCE tansu_log_id_seq RESTART")
                let! log = store.OpenLogAsync(name, none)
                do! appendRange log 1L 1L
                do! expectEntries log 1L 1L
        })

/// Opens a store in the schema `own`, beside the tables of another cluster. Returns its warnings about publications.
let private openBeside (before: string) =
    task {
        let server = shared.Value
        let! database = server.NewDatabase()
        use! _other = Postgres.openUrl (server.Url database)
        do! server.Execute(database, $"CREATE SCHEMA own; CREATE TABLE orders (id int PRIMARY KEY); {before}")
        let notices = ConcurrentQueue<string>()
        let options = StoreOptions(OnNotice = Action<string> notices.Enqueue)

        let! store =
            PostgresStore.OpenAsync(server.Url database + "?schema=own", options, none)

        return database, store, fun () -> notices |> Seq.filter _.Contains("publication shop ") |> Seq.length
    }

let private atStart =
    testList "warnings at the start" [
        for tables, expected in [ "ALL TABLES", 1; "TABLE orders", 0; "TABLE public.tansu_entry", 0 ] do
            testCaseTask $"{expected} for a publication for {tables}" (fun () ->
                task {
                    let! _, opened, warnings = openBeside $"CREATE PUBLICATION shop FOR {tables}"
                    use _ = opened
                    Expect.equal (warnings ()) expected "warnings"
                })
    ]

let private later =
    testCaseTask "a publication that a connector creates later is reported" (fun () ->
        task {
            let! database, opened, warnings = openBeside ""
            use store = opened
            let! _ = store.OpenLogAsync("shard-0", none)
            do! shared.Value.Execute(database, "CREATE PUBLICATION shop FOR ALL TABLES")
            use limit = new CancellationTokenSource(TimeSpan.FromMinutes 2.0)

            while warnings () = 0 do
                do! Task.Delay(200, limit.Token)

            Expect.equal (warnings ()) 1 "warnings"
        })

let tests = testList "postgres replication" [ moved; atStart; Tier.all later ]
