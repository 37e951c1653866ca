/// Real program in a process of its own, and temporary directories for its store.
module Tansu.PropertyTests.EndToEnd.RealBroker

open System
open System.Collections.Concurrent
open System.Diagnostics
open System.IO
open System.Net
open System.Net.Sockets
open System.Text.RegularExpressions
open System.Threading
open System.Threading.Tasks
open Tansu.PropertyTests
open Tansu.PropertyTests.Waiting

/// Longest wait of a test for one step; far more than any step takes.
let patience = TimeSpan.FromSeconds 60.0

/// Temporary directory that is deleted at the end of the test.
type Scratch() =
    let path = Directory.CreateTempSubdirectory("tansu-").FullName

    member _.Path = path
    member _.Store = $"file://{path}/store"

    interface IDisposable with
        member _.Dispose() = Directory.Delete(path, true)

/// Command that runs the built program. It lies beside the tests because they reference it.
let private builtTansu = [ "dotnet"; Path.Combine(AppContext.BaseDirectory, "tansu.dll") ]

/// Command that runs the program: the native one if ./test has published it, otherwise the built one.
let tansu =
    match Environment.GetEnvironmentVariable "TANSU_PROGRAM" with
    | null
    | "" -> builtTansu
    | native -> [ native ]

let private startInfo
    (command: string list)
    (directory: string)
    (environment: (string * string) list)
    (arguments: string list)
    =
    let info =
        ProcessStartInfo(
            List.head command,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
            WorkingDirectory = directory
        )

    // The default port for metrics is the same for all brokers, which run side by side here.
    info.Environment["METRICS_LISTENER_URL"] <- "none"
    // A profile of the developer must not send a test to a real cluster.
    info.Environment["TANSU_CONFIG_DIR"] <- Path.Combine(directory, "tansu-config")

    for name, value in environment do
        info.Environment[name] <- value

    for argument in List.tail command @ arguments do
        info.ArgumentList.Add argument

    info

/// Outcome of a program that has ended.
type Finished = { exitCode: int; output: string; error: string }

/// Runs the program with `command` to its end, which must come within `limit`.
let runWithin (limit: TimeSpan) command (directory: string) environment arguments =
    task {
        use ended = Process.Start(startInfo command directory environment arguments)
        let output = ended.StandardOutput.ReadToEndAsync()
        let error = ended.StandardError.ReadToEndAsync()
        do! ended.WaitForExitAsync().WaitAsync limit
        let! output = output
        let! error = error

        return { exitCode = ended.ExitCode; output = output; error = error }
    }

/// Runs the program with `command` to its end.
let runBy command directory environment arguments =
    runWithin (3.0 * patience) command directory environment arguments

/// Runs the program to its end.
let run (directory: string) environment arguments =
    runBy tansu directory environment arguments

/// Runs the built program to its end, never the native one.
let runBuilt (directory: string) environment arguments =
    runBy builtTansu directory environment arguments

/// Broker in a process of its own.
type RealBroker private (broker: Process, lines: ConcurrentQueue<string>, started: Task<string>) =
    let mutable isDisposed = false

    /// Starts a broker, with `command` if it is given, and does not wait for its start line.
    static member Begin
        (directory: string, arguments: string list, ?environment: (string * string) list, ?command: string list)
        =
        let command = defaultArg command tansu
        let environment = defaultArg environment []

        let broker =
            Process.Start(startInfo command directory environment ("broker" :: arguments))

        let lines = ConcurrentQueue<string>()

        let started =
            TaskCompletionSource<string> TaskCreationOptions.RunContinuationsAsynchronously

        let keep (line: string) =
            lines.Enqueue line

            if line.Contains "An invariant is broken" then
                Job.failRun $"a broker says: {line}"

        let onLine (line: string | null) =
            match line with
            | null ->
                started.TrySetException(Exception("the broker ended:\n" + String.Join("\n", lines)))
                |> ignore
            | line ->
                keep line

                if line.Contains "listens on" then
                    started.TrySetResult line |> ignore

        broker.OutputDataReceived.Add(fun event -> onLine event.Data)

        broker.ErrorDataReceived.Add(fun event ->
            match event.Data with
            | null -> ()
            | line -> keep line)

        broker.BeginOutputReadLine()
        broker.BeginErrorReadLine()
        new RealBroker(broker, lines, started.Task)

    /// Starts a broker, with `command` if it is given, and waits for its start line. Fails if none comes.
    static member Start
        (directory: string, arguments: string list, ?environment: (string * string) list, ?command: string list)
        =
        let broker: RealBroker =
            RealBroker.Begin(directory, arguments, ?environment = environment, ?command = command)

        try
            if not (broker.Started.Wait patience) then
                failwith $"the broker has not started within {patience}; it said:\n{broker.Log}"

            broker
        with _ ->
            (broker :> IDisposable).Dispose()
            reraise ()

    /// Returns the start line. The task fails if the broker ends without one.
    member _.Started: Task<string> = started

    /// Address of the first listener for clients: `host:port`.
    member _.Bootstrap =
        let port =
            Regex.Match(started.WaitAsync(patience).Result, @"listens on [^:]*://[^,\s]*:(\d+)").Groups[1].Value

        $"127.0.0.1:{port}"

    /// Output of the broker so far.
    member _.Log: string = String.Join("\n", lines)

    /// Waits for a condition. A failure shows the broker's output.
    member this.Until(what: string, isSo: unit -> bool) : unit =
        askUntil patience isSo id (fun _ -> $"did not happen: {what}; the broker said:\n{this.Log}")
        |> ignore

    /// URL of the schema registry.
    member this.Registry: string =
        let find () =
            Regex.Match(this.Log, @"Schema registry on .* at (\S+)")

        this.Until("the registry listens", (fun () -> find().Success))
        find().Groups[1].Value

    member _.ProcessId = broker.Id
    member _.HasExited = broker.HasExited

    /// Kills the broker with SIGKILL.
    member _.Kill() =
        broker.Kill()
        broker.WaitForExit()

    /// Sends the broker the signal with this name.
    member _.Signal(name: string) = Machine.signal name broker.Id

    /// Waits until the broker has ended and all its output is in `Log`. Returns the exit code.
    member _.WaitForExit() =
        if not (broker.WaitForExit patience) then
            failwith "the broker did not stop"

        // Only a wait without a limit also waits for the last lines.
        broker.WaitForExit()
        broker.ExitCode

    /// Returns a value of /proc/PID/status in KiB, such as `VmRSS` (now) or `VmHWM` (largest so far).
    member _.StatusKiB(name: string) =
        let line =
            File.ReadAllLines $"/proc/{broker.Id}/status"
            |> Array.find (fun line -> line.StartsWith(name + ":", StringComparison.Ordinal))

        int (Regex.Match(line, @"\d+").Value)

    /// Stops the broker with SIGTERM. Returns the exit code and the time it took.
    member this.Terminate() =
        let clock = Stopwatch.StartNew()
        this.Signal "TERM"
        this.WaitForExit(), clock.Elapsed

    interface IDisposable with
        member _.Dispose() =
            if not isDisposed then
                isDisposed <- true

                if not broker.HasExited then
                    broker.Kill()
                    broker.WaitForExit()

                broker.Dispose()

/// Starts a broker on a free loopback port that stores in `scratch`.
let start (scratch: Scratch) =
    RealBroker.Start(scratch.Path, [ "--listener-url"; "tcp://127.0.0.1:0"; "--storage-engine"; scratch.Store ])

/// Runs another program with a text as its input. Returns its output.
let shellWithin (limit: TimeSpan) (fileName: string) (arguments: string list) (input: string) =
    task {
        Machine.needClient fileName

        let info =
            ProcessStartInfo(
                fileName,
                RedirectStandardOutput = true,
                RedirectStandardError = true,
                RedirectStandardInput = true
            )

        for argument in arguments do
            info.ArgumentList.Add argument

        use ended = Process.Start info
        let output = ended.StandardOutput.ReadToEndAsync()
        let error = ended.StandardError.ReadToEndAsync()
        do! ended.StandardInput.WriteAsync input
        ended.StandardInput.Close()
        do! ended.WaitForExitAsync().WaitAsync limit
        let! output = output
        let! error = error

        if ended.ExitCode <> 0 then
            failwith $"{fileName} ended with {ended.ExitCode}: {error}"

        return output
    }

/// Runs a program that ends quickly.
let shell fileName arguments input =
    shellWithin patience fileName arguments input
