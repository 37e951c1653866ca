/// Source databases, and a Connect worker that runs Debezium with the settings of docs/guides/debezium.md.
module Tansu.PropertyTests.EndToEnd.DebeziumRig

open System
open System.IO
open System.Net.Http
open System.Text
open System.Text.Json
open System.Text.RegularExpressions
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.JavaProcess
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Waiting

/// Returns the text of the guide's code block that begins like this.
let guideBlock (language: string) (start: string) =
    let page = File.ReadAllText $"{Machine.repository}/docs/guides/debezium.md"
    let block = Regex.Match(page, $"(?s)```{language}\n({Regex.Escape start}.+?)```")
    Expect.isTrue block.Success $"the guide has a block of {language} that begins with '{start}'"
    block.Groups[1].Value

/// Running database server.
type Database = {
    execute: string -> unit
    /// Runs a query whose result is one text.
    ask: string -> string
    /// The connector's settings that differ from the guide's.
    settings: (string * string) list
    stop: unit -> unit
} with

    interface IDisposable with
        member this.Dispose() = this.stop ()

let startPostgres () =
    let server = PostgresServer.Server.Start()
    let run database sql = server.Execute(database, sql).Wait()
    run "postgres" (guideBlock "sql" "ALTER SYSTEM")
    run "postgres" "ALTER SYSTEM SET timezone = 'UTC'"
    run "postgres" "CREATE DATABASE shop"
    server.Restart()
    run "shop" (guideBlock "sql" "CREATE TABLE")

    // The tests create further tables, and Tansu has none in this database.
    run "shop" "DROP PUBLICATION dbz_publication; CREATE PUBLICATION dbz_publication FOR ALL TABLES"

    {
        // A rollback would also undo the earlier statements of the same command.
        execute = fun sql -> run "shop" (sql.Replace("begin;", "commit; begin;"))
        ask = fun sql -> server.Scalar<string>("shop", sql).Result
        settings = [ "database.port", string server.Port ]
        stop = server.Stop
    }

let startMySql (bootstrap: string) =
    Machine.need "mysql"

    let scripts, port =
        $"{Machine.repository}/property-tests/servers", string (Machine.freePort ())

    let server = [
        $"{scripts}/mysql.sh"
        Directory.CreateTempSubdirectory("tansu-mysql-").FullName
        port
    ]

    let run command input =
        (shell "bash" (server @ [ command ]) input).Result

    (shell $"{scripts}/when-ended.sh" (string Environment.ProcessId :: server @ [ "wipe" ]) "").Wait()
    run "start" "" |> ignore

    {
        execute = run "sql" >> ignore
        ask = run "sql"
        settings = [
            "connector.class", "io.debezium.connector.mysql.MySqlConnector"
            "database.port", port
            "database.dbname", "public"
            "database.user", "root"
            "database.password", ""
            "database.server.id", "2"
            "schema.history.internal.kafka.bootstrap.servers", bootstrap
            "schema.history.internal.kafka.topic", "schema-history"
        ]
        stop = fun () -> run "wipe" "" |> ignore
    }

/// Returns the class path of a worker, or skips the test.
let workerClassPath () =
    Jars.connect () + ":" + Jars.classPath "connect/plugins/debezium"

/// Worker with Connect's default of at-least-once delivery, so that it repeats events after a kill.
type Worker(directory: string, classPath: string, bootstrap: string) =
    let url = $"http://127.0.0.1:{Machine.freePort ()}"
    let http = new HttpClient(new SocketsHttpHandler(UseProxy = false))

    let settings = [
        yield! ConnectWorkers.workerSettings bootstrap url
        "exactly.once.source.support", "disabled"
        "offset.flush.interval.ms", "3000"
    ]

    let java =
        new JavaProcess(
            directory,
            classPath,
            [
                "-Duser.timezone=UTC"
                "org.apache.kafka.connect.cli.ConnectDistributed"
                propertiesIn directory settings
            ]
        )

    let send (method: HttpMethod) (path: string) (json: string) =
        use request = new HttpRequestMessage(method, $"{url}/connectors/shop/{path}")
        request.Content <- new StringContent(json, Encoding.UTF8, "application/json")

        try
            use response = http.SendAsync(request).Result
            response.Content.ReadAsStringAsync().Result
        with :? AggregateException as error ->
            error.Message

    /// Asks until a reply matches a pattern. Fails at once if the connector does.
    member _.Await(pattern: string, ask: unit -> string) =
        let attempt () =
            Threading.Thread.Sleep 500
            let status = send HttpMethod.Get "status" ""

            if java.HasExited || status.Contains "FAILED" then
                failtest $"the connector has failed: {status}\n{java.Log}"

            ask ()

        askUntil javaPatience attempt (Regex pattern).IsMatch (fun last -> $"{last} lacks {pattern}\n{java.Log}")
        |> ignore

    /// Creates the guide's connector, and waits until its snapshot is complete.
    member this.Connect(changed: (string * string) list) =
        let config = JsonSerializer.Deserialize<Map<string, string>>(guideBlock "json" "{")
        let json = JsonSerializer.Serialize(Map(Map.toList config @ changed))
        this.Await("\"tasks\":", fun () -> send HttpMethod.Put "config" json)
        this.Await("\"snapshot_completed\":true|\"offset\":(?!.*snapshot)", fun () -> send HttpMethod.Get "offsets" "")

    /// Waits until a table has this many rows.
    member this.AwaitRows(topic: string, count: int) =
        this.Await(
            $"\"rows\": ?{count},",
            fun () -> string (CommandLine.Running.succeedJson bootstrap [ "lake"; "status"; topic ]).Result
        )

    member _.KillAndRestart() = java.Restart()

    interface IDisposable with
        member _.Dispose() =
            (java :> IDisposable).Dispose()
            http.Dispose()
