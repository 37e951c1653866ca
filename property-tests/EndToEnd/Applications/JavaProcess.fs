/// Runs the Java programs of `Jars`.
module Tansu.PropertyTests.EndToEnd.JavaProcess

open System
open System.Collections.Concurrent
open System.Diagnostics
open System.IO
open Expecto
open Tansu.PropertyTests

/// Longest wait for a step of a Java application, whose own retries and timeouts take up to a minute.
let javaPatience = TimeSpan.FromMinutes 4.0

/// Writes a new properties file, and returns its path. A later setting overrides an earlier one.
let propertiesIn (directory: string) (settings: (string * string) list) =
    let path = Path.Combine(directory, $"{Guid.NewGuid()}.properties")
    File.WriteAllLines(path, [ for name, value in settings -> $"{name}={value}" ])
    path

/// JVM that can be killed and started again. Its temporary files go into `directory`.
type JavaProcess(directory: string, classPath: string, arguments: string list) =
    let lines = ConcurrentQueue<string>()

    let options = [
        "-Xmx768m"
        "-XX:TieredStopAtLevel=1"
        "-XX:+UseSerialGC"
        "-XX:-UsePerfData"
        $"-Djava.io.tmpdir={directory}"
        "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"
        "-cp"
        classPath
    ]

    let keep (line: DataReceivedEventArgs) =
        if not (isNull line.Data || line.Data.StartsWith "\tat ") then
            lines.Enqueue line.Data

    let start () =
        let started =
            ProcessStartInfo("java", options @ arguments, RedirectStandardOutput = true, RedirectStandardError = true)
            |> Process.Start

        started.OutputDataReceived.Add keep
        started.ErrorDataReceived.Add keep
        started.BeginOutputReadLine()
        started.BeginErrorReadLine()
        started

    let mutable running = start ()

    let kill () =
        running.Kill()
        running.WaitForExit()
        running.Dispose()

    /// Output of all runs so far, without stack traces.
    member _.Log = String.Join('\n', lines)

    member _.HasExited = running.HasExited

    /// Kills the JVM with SIGKILL, and starts another one.
    member _.Restart() =
        kill ()
        lines.Enqueue "-- restarted"
        running <- start ()

    /// Waits for a successful exit.
    member this.Finish() =
        Expect.isTrue (running.WaitForExit javaPatience && running.ExitCode = 0) this.Log
        // Only a wait without a limit also waits for the last lines.
        running.WaitForExit()

    interface IDisposable with
        member _.Dispose() = kill ()
