/// PostgreSQL servers for the tests, on free loopback ports. Most tests share one, which starts when the first of
/// them needs it. Tests that stop or break a server start their own. All end with the test program.
module Tansu.PropertyTests.Stores.PostgresServer

open System
open System.Collections.Concurrent
open System.Diagnostics
open System.IO
open System.Net
open System.Net.Sockets
open System.Threading
open System.Threading.Tasks
open Npgsql
open Tansu.PropertyTests

/// Password with characters that a URL must escape.
let private password = "p@ss:w/rd#1"

let private pathOf (script: string) =
    Path.Combine(Machine.repository, "property-tests", "servers", script)

let private runScript (name: string) (environment: (string * string) list) (command: string) =
    let info = ProcessStartInfo(pathOf name, command, RedirectStandardError = true)
    info.Environment["PGPASSWORD"] <- password

    for variable, value in environment do
        info.Environment[variable] <- value

    use running = Process.Start info
    let said = running.StandardError.ReadToEnd()
    running.WaitForExit()

    if running.ExitCode = 0 then
        Ok()
    else
        Error $"{name} {command}: {said}"

let private required outcome =
    match outcome with
    | Ok() -> ()
    | Error said -> failwith said

/// For each server of this process, the function that stops it and deletes its files when the process ends.
let private running =
    let stops = ConcurrentDictionary<string, unit -> unit>()
    AppDomain.CurrentDomain.ProcessExit.Add(fun _ -> stops.Values |> Seq.iter (fun stop -> stop ()))
    stops

/// Starts a server in a new directory on a free port. Tries five times, because another process may take the port
/// first.
let private startOn
    (script: string)
    (environmentOf: string -> int -> (string * string) list)
    (make: string -> int -> 'server)
    =
    Machine.need (Path.GetFileNameWithoutExtension script)

    let rec start attempts =
        let directory =
            Path.Combine(Path.GetTempPath(), "tansu-test-postgres-" + Guid.NewGuid().ToString("N").Substring(0, 8))

        let port = Machine.freePort ()
        let environment = environmentOf directory port
        running[directory] <- fun () -> runScript script environment "wipe" |> ignore

        // Stop the server also if this process is killed.
        runScript "when-ended.sh" environment $"{Environment.ProcessId} \"{pathOf script}\" wipe"
        |> required

        match runScript script environment "start" with
        | Ok() -> make directory port
        | Error said when attempts = 1 -> failwith said
        | Error _ ->
            runScript script environment "wipe" |> ignore
            running.TryRemove directory |> ignore
            start (attempts - 1)

    start 5

type Server private (directory: string, port: int, environment: (string * string) list) =
    let mutable databases = 0

    /// Starts a server with these environment variables for `postgres.sh`.
    static member StartWith(variables: (string * string) list) =
        let environmentOf directory (port: int) =
            [ "PG_DIR", directory; "PG_PORT", string port ] @ variables

        startOn "postgres.sh" environmentOf (fun directory port ->
            Server(directory, port, environmentOf directory port))

    static member Start() = Server.StartWith []

    /// Starts a standby that follows this server.
    member _.StartStandby() =
        Server.StartWith [ "PG_PRIMARY", string port ]

    /// Directory of the server's files, including the certificates for `PG_TLS`.
    member _.Directory = directory

    member _.Port = port

    /// Returns the URL of a database, as for --storage-engine.
    member _.UrlAs(user: string, secret: string, database: string) =
        $"postgres://{user}:{Uri.EscapeDataString secret}@127.0.0.1:{port}/{database}"

    member this.Url(database: string) =
        this.UrlAs("postgres", password, database)

    /// Runs a function on a new connection of the superuser.
    member _.With(database: string, run: NpgsqlConnection -> Task<'result>) =
        task {
            let settings =
                NpgsqlConnectionStringBuilder(
                    Host = "127.0.0.1",
                    Port = port,
                    Username = "postgres",
                    Password = password,
                    Database = database,
                    Pooling = false
                )

            use connection = new NpgsqlConnection(settings.ConnectionString)
            do! connection.OpenAsync()
            return! run connection
        }

    member this.Execute(database: string, statement: string) =
        this.With(
            database,
            fun connection ->
                task {
                    use command = new NpgsqlCommand(statement, connection)
                    let! _ = command.ExecuteNonQueryAsync()
                    return ()
                }
        )

    member this.Scalar<'value>(database: string, statement: string) =
        this.With(
            database,
            fun connection ->
                task {
                    use command = new NpgsqlCommand(statement, connection)
                    let! value = command.ExecuteScalarAsync()
                    return unbox<'value> value
                }
        )

    /// Waits until any session meets this condition on `pg_stat_activity`.
    member this.UntilAny(database: string, condition: string) =
        task {
            let mutable count = 0L

            while count = 0L do
                let! now =
                    this.Scalar<int64>(
                        "postgres",
                        $"SELECT count(*) FROM pg_stat_activity WHERE datname = '{database}' AND {condition}"
                    )

                count <- now
        }

    /// Runs `body` while a transaction holds the locks of `statement`.
    member this.Holding(database: string, statement: string, body: unit -> Task<'result>) =
        this.With(
            database,
            fun connection ->
                task {
                    use! transaction = connection.BeginTransactionAsync()
                    use hold = new NpgsqlCommand(statement, connection)
                    let! _ = hold.ExecuteNonQueryAsync()
                    return! body ()
                }
        )

    /// Creates an empty database.
    member this.NewDatabase() =
        task {
            let name = $"test{Interlocked.Increment &databases}"
            do! this.Execute("postgres", $"CREATE DATABASE {name}")
            return name
        }

    /// Creates an empty database, and an ordinary role of the same name that owns it. Returns the name and the URL.
    member this.NewOwnedDatabase() =
        task {
            let! name = this.NewDatabase()

            do!
                this.Execute(
                    "postgres",
                    $"CREATE ROLE {name} LOGIN PASSWORD 'its'; ALTER DATABASE {name} OWNER TO {name}"
                )

            return name, this.UrlAs(name, "its", name)
        }

    /// Ends all other sessions of a database, as a restart of the server or an administrator does.
    member this.EndSessions(database: string) =
        this.Execute(
            "postgres",
            $"SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE datname = '{database}'"
        )

    /// Sets how clients must authenticate from now on, for the databases made by `NewDatabase`.
    member this.LetInBy(way: string) =
        task {
            let! rulesFile = this.Scalar<string>("postgres", "SHOW hba_file")
            let mark = " # for a test"

            let others =
                File.ReadAllLines rulesFile
                |> Array.filter (fun rule -> not (rule.EndsWith mark))

            let names = String.Join(",", [ for number in 1..databases -> $"test{number}" ])
            File.WriteAllLines(rulesFile, Array.append [| $"host {names} all 127.0.0.1/32 {way}{mark}" |] others)
            let loaded = "SELECT pg_conf_load_time()"
            let! before = this.Scalar<DateTime>("postgres", loaded)
            do! this.Execute("postgres", "SELECT pg_reload_conf()")
            let! now = this.Scalar<DateTime>("postgres", loaded)
            let mutable now = now

            while now = before do
                let! later = this.Scalar<DateTime>("postgres", loaded)
                now <- later
        }

    member private _.Run(command: string) =
        runScript "postgres.sh" environment command |> required

    member this.Restart() = this.Run "restart"

    /// Restarts the server without a shutdown, so that it has to recover from its write-ahead log.
    member this.Crash() = this.Run "crash"

    member this.Stop() = this.Run "stop"

    /// Stops all processes of the server, as if its machine hung, until `Thaw`.
    member this.Freeze() = this.Run "freeze"

    member this.Thaw() = this.Run "thaw"

    /// Starts the server after `Stop`. Its commits no longer wait for standbys.
    member _.StartAgain() =
        task {
            File.AppendAllText(
                Path.Combine(directory, "data", "postgresql.auto.conf"),
                "synchronous_standby_names = ''\n"
            )

            runScript "postgres.sh" environment "start" |> required
        }

    /// Makes this standby the primary.
    member this.Promote() = this.Run "promote"

    /// Stops this server, and starts the files of a stopped standby at its address, as a managed database does. Without
    /// a promotion the timeline stays, as after the restore of a disk snapshot.
    member this.ReplaceBy(standby: Server, isPromoted: bool) =
        task {
            this.Stop()
            let data = Path.Combine(directory, "data")
            Directory.Delete(data, true)
            Directory.Move(Path.Combine(standby.Directory, "data"), data)

            File.Move(
                Path.Combine(data, "standby.signal"),
                Path.Combine(data, if isPromoted then "recovery.signal" else "unused")
            )

            File.WriteAllText(
                Path.Combine(data, "postgresql.auto.conf"),
                "restore_command = 'false'\nhot_standby = off\n"
            )

            do! this.StartAgain()
        }

/// Server that most tests share, each with a database of its own.
let shared = lazy Server.Start()

/// PgBouncer in front of a server.
type Pooler private (server: Server, port: int) =
    /// Starts PgBouncer with these environment variables for `pgbouncer.sh`.
    static member Start(server: Server, mode: string, variables: (string * string) list) =
        let environmentOf directory (port: int) =
            [
                "BOUNCER_DIR", directory
                "BOUNCER_PORT", string port
                "PG_PORT", string server.Port
                "POOL_MODE", mode
            ]
            @ variables

        startOn "pgbouncer.sh" environmentOf (fun _ port -> Pooler(server, port))

    member _.Port = port

    /// Connection string for Npgsql.
    member _.ConnectionString(database: string) =
        $"Host=127.0.0.1;Port={port};Username=postgres;Password={password};Database={database};Pooling=false;No Reset On Close=true"

    /// Returns the URL of a database behind the pooler, as for --storage-engine.
    member _.Url(database: string) =
        server.Url(database).Replace($":{server.Port}/", $":{port}/")

/// Pooler in front of the shared server, in transaction mode.
let sharedPooler = lazy Pooler.Start(shared.Value, "transaction", [])
