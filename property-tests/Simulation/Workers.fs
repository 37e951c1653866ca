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

/// Answers each line with a control and a seed by a line with the outcome, until the parent ends.
let serve (_: string list) =
    for line in
        Seq.initInfinite (fun _ -> Console.In.ReadLine())
        |> Seq.takeWhile (isNull >> not) do
        let words = line.Split ' '
        Console.Out.WriteLine(JsonSerializer.Serialize(Run.run (Controls.named words[0]) false (int words[1])))

    0

/// Child process, which lasts as long as this one.
type Worker() =
    let child =
        lazy
            (let start = ProcessStartInfo("dotnet", [ Machine.runner; command ])
             start.RedirectStandardInput <- true
             start.RedirectStandardOutput <- true
             // A youngest generation of 64 MiB makes runs a third faster.
             start.Environment["DOTNET_GCgen0size"] <- "4000000"
             Diagnostics.Process.Start start)

    member _.Run(control: Control, seed: int) =
        child.Value.StandardInput.WriteLine $"{control} {seed}"

        match child.Value.StandardOutput.ReadLine() with
        | null -> failwith $"the process of seed {seed} has died, with control {control}"
        | line -> JsonSerializer.Deserialize<Run.Outcome> line

let private idle =
    let all = List.init Environment.ProcessorCount (fun _ -> Worker())
    new BlockingCollection<Worker>(ConcurrentQueue all)

/// Runs a seed in the next idle process.
let run (control: Control) (seed: int) =
    let worker = idle.Take()

    try
        worker.Run(control, seed)
    finally
        idle.Add worker

/// Runs seeds on all processors, until `goesOn` returns false. Returns the outcomes by seed. Waits on threads of its
/// own, because other tests would wait for those of the thread pool.
let runWhile (goesOn: Run.Outcome -> bool) (control: Control) (first: int) (count: int) =
    let seeds = ConcurrentQueue [ first .. first + count - 1 ]
    let outcomes = ConcurrentBag<Run.Outcome>()

    let rec work () =
        match seeds.TryDequeue() with
        | true, seed ->
            let outcome = run control seed
            outcomes.Add outcome

            if not (lock outcomes (fun () -> goesOn outcome)) then
                seeds.Clear()

            work ()
        | _ -> ()

    Tasks.Task.WaitAll [|
        for _ in 1 .. Environment.ProcessorCount ->
            Tasks.Task.Factory.StartNew(Action work, Tasks.TaskCreationOptions.LongRunning)
    |]

    outcomes |> Seq.sortBy _.Seed |> Seq.toList
