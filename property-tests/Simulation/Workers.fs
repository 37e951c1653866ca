/// Runs seeds in child processes, one for each processor. A run takes over the thread pool of its whole process.
module Tansu.PropertyTests.Simulation.Workers

open System
open System.Collections.Concurrent
open System.Diagnostics
open System.Text.Json
open System.Threading
open Tansu.PropertyTests

/// Name of the command that a child process runs.
let command = "simulation-worker"

/// Answers each line with a trial by a line with the outcome, until the parent ends.
let serve (_: string list) =
    for line in
        Seq.initInfinite (fun _ -> Console.In.ReadLine())
        |> Seq.takeWhile (isNull >> not) do
        Console.Out.WriteLine(JsonSerializer.Serialize(Run.run false (JsonSerializer.Deserialize<Trial> line)))

    0

/// Child process, which lasts as long as this one. It has clocks of its own, so it can wait for idle CPUs.
type Worker() =
    let child =
        lazy
            (let start =
                ProcessStartInfo("chrt", [ "--idle"; "0"; "dotnet"; Machine.runner; command ])

             start.RedirectStandardInput <- true
             start.RedirectStandardOutput <- true
             // A youngest generation of 64 MiB makes runs a third faster.
             start.Environment["DOTNET_GCgen0size"] <- "4000000"
             Diagnostics.Process.Start start)

    member _.Run(trial: Trial) =
        let before = child.Value.TotalProcessorTime
        child.Value.StandardInput.WriteLine(JsonSerializer.Serialize trial)

        match child.Value.StandardOutput.ReadLine() with
        | null -> failwith $"the process has died: {Trial.command trial}"
        | line ->
            Job.addCpuTime (child.Value.TotalProcessorTime - before)
            JsonSerializer.Deserialize<RunOutcome> line

let private idle =
    let all = List.init Environment.ProcessorCount (fun _ -> Worker())
    new BlockingCollection<Worker>(ConcurrentQueue all)

/// Runs a trial in the next idle process.
let runTrial (trial: Trial) =
    let worker = idle.Take()

    try
        worker.Run trial
    finally
        idle.Add worker

let run (control: Control) seed =
    runTrial (Trial.ofSeed $"{control}" seed)

/// Runs seeds on all processors, until `goesOn` returns false. Returns the outcomes by seed. Waits on threads of its
/// own, because other tests would wait for those of the thread pool.
let runSeeds (goesOn: RunOutcome -> bool) (control: string) (all: int seq) =
    let seeds, isOver = all.GetEnumerator(), ref false
    let outcomes = ConcurrentBag<RunOutcome>()

    let next () =
        if not isOver.Value && seeds.MoveNext() then
            Some seeds.Current
        else
            None

    let rec work () =
        match lock seeds next with
        | Some seed ->
            let outcome = runTrial (Trial.ofSeed control seed)
            outcomes.Add outcome

            if not (lock outcomes (fun () -> goesOn outcome)) then
                isOver.Value <- true

            work ()
        | None -> ()

    Tasks.Task.WaitAll [|
        for _ in 1 .. Environment.ProcessorCount ->
            Tasks.Task.Factory.StartNew(Action work, Tasks.TaskCreationOptions.LongRunning)
    |]

    outcomes |> Seq.sortBy _.Trial.Seed |> Seq.toList

let runWhile goesOn (control: Control) (first: int) (count: int) =
    runSeeds goesOn $"{control}" [ first .. first + count - 1 ]
