/// A process of the rewritten copy, which runs one test at a time with one mutant.
module Tansu.Tests.Mutants.Worker

open System
open System.Diagnostics
open System.IO
open System.Threading
open Tansu.PropertyTests

let command = "mutant-worker"

/// Precedes a reply, since tests may print too.
let private mark = "mutant-worker: "

type Trial = {
    HasPassed: bool
    Duration: TimeSpan
    /// The mutants that would have changed a value.
    Reached: int list
}

/// Serves lines with the numbers of a mutant and of a test, until the input ends.
let serve (jobs: Job list) =
    ThreadPool.SetMinThreads(16, 16) |> ignore
    Console.Out.WriteLine mark

    for line in
        Seq.initInfinite (fun _ -> Console.In.ReadLine())
        |> Seq.takeWhile (isNull >> not) do
        let numbers = line.Split ' ' |> Array.map int
        Switch.Begin numbers[0]
        let result = Job.run jobs[numbers[1]]
        let reached = Switch.Reached()
        Switch.Begin 0

        Console.Out.WriteLine(
            "\n"
            + mark
            + String.Join(' ', (if result.Outcome.IsFailed then 0 else 1) :: reached)
        )

    0

/// Starts its process when needed, and again after a mutant has made it crash or hang.
type Worker(folder: string, number: int) =
    let mutable running: Process option = None

    let rec reply (child: Process) (token: CancellationToken) =
        match child.StandardOutput.ReadLineAsync(token).AsTask().GetAwaiter().GetResult() with
        | null -> None
        | line when line.StartsWith mark -> Some line[mark.Length ..]
        | _ -> reply child token

    let start () =
        let program = Path.Combine(folder, Path.GetFileName Machine.runner)
        // The simulation runs at idle priority, and would time out beside workers with a higher one.
        let info =
            ProcessStartInfo("chrt", [ "--idle"; "0"; "dotnet"; program; command; "--seed"; string Check.seed ])

        info.RedirectStandardInput <- true
        info.RedirectStandardOutput <- true
        info.RedirectStandardError <- true
        info.Environment[Switch.Variable] <- Path.Combine(folder, $"switch-{number}")
        File.Delete info.Environment[Switch.Variable]
        // A mutant may allocate without end. The limit is 4 GiB, in hexadecimal.
        info.Environment["DOTNET_GCHeapHardLimit"] <- "100000000"
        let child = Process.Start info
        child.BeginErrorReadLine()

        if (reply child CancellationToken.None).IsNone then
            failwith $"the rewritten program does not start; run `dotnet {program} {command}` to see why"

        running <- Some child
        child

    member _.Stop() =
        for child in Option.toList running do
            child.Kill true
            child.WaitForExit()
            child.Dispose()

        running <- None

    /// Runs a test with a mutant, or with none for 0. A crash or a timeout is a failure.
    member this.Run(mutant: int, test: int, timeout: TimeSpan) =
        let child = Option.defaultWith start running
        let watch = Stopwatch.StartNew()
        use deadline = new CancellationTokenSource(timeout)

        let numbers =
            try
                child.StandardInput.WriteLine $"{mutant} {test}"

                reply child deadline.Token
                |> Option.map (fun line -> line.Split ' ' |> Seq.map int |> List.ofSeq)
            with
            | :? OperationCanceledException
            | :? IOException -> None

        match numbers with
        | Some(passed :: reached) -> { HasPassed = passed = 1; Duration = watch.Elapsed; Reached = reached }
        | _ ->
            this.Stop()
            { HasPassed = false; Duration = watch.Elapsed; Reached = [] }
