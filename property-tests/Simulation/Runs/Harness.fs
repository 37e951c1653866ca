// The parts that all kinds of run share: how a run is identified, supervised and reported.
namespace Tansu.PropertyTests.Simulation

open System
open System.Collections.Generic
open System.Runtime.ExceptionServices
open System.Threading.Tasks
open Tansu.Adapters.Threads

/// Identity of a run. The same trial always has the same outcome.
type Trial = {
    Seed: int
    /// Name of the control, or "Sound".
    ControlName: string
    /// Indexes of the parts that are removed from the seed's plan.
    Without: int list
    /// Selects one of the interleavings of the same plan.
    Schedule: int
}

/// Client, feature or fault of a plan: its name, and a function that removes it.
type Part<'Plan> = string * ('Plan -> 'Plan)

/// Result of a run.
type RunOutcome = {
    Trial: Trial
    /// The parts that were not removed, by index.
    Parts: Map<int, string>
    /// Violations of the first step that had any; empty if the run passed.
    Violations: string list
    /// Hash of everything that happened.
    Hash: uint64
    Steps: int
    VirtualTime: TimeSpan
    /// Numbers of things that have happened (`Findings.Count`).
    Counts: Map<string, int>
}

[<RequireQualifiedAccess>]
module Trial =
    let ofSeed (control: string) seed = { Seed = seed; ControlName = control; Without = []; Schedule = 0 }

    /// Draws a trial's plan. Also returns its remaining parts, and the random numbers for the run.
    let plan (draw: Random -> 'Plan) (partsOf: 'Plan -> Part<'Plan> list) (trial: Trial) =
        let random = Random trial.Seed
        let whole = draw random

        let removed, kept =
            List.indexed (partsOf whole)
            |> List.partition (fun (index, _) -> List.contains index trial.Without)

        for _ in 1 .. trial.Schedule do
            random.Next() |> ignore

        let plan = removed |> List.fold (fun plan (_, (_, remove)) -> remove plan) whole
        plan, Map [ for index, (name, _) in kept -> index, name ], random

    /// Returns the command that repeats a trial.
    let command (trial: Trial) =
        String.concat " " [
            $"./test simulate --tell {trial.Seed}"
            if trial.ControlName <> "Sound" then
                $"--control {trial.ControlName}"
            if not trial.Without.IsEmpty then
                "--without " + String.concat "," (List.map string trial.Without)
            if trial.Schedule > 0 then
                $"--schedule {trial.Schedule}"
        ]

[<RequireQualifiedAccess>]
module Harness =
    /// Whether an exception shows a bug. Background work would catch it, and only log it.
    let isBug (thrown: exn) =
        match thrown with
        | :? ObjectDisposedException -> false
        | :? NullReferenceException
        | :? IndexOutOfRangeException
        | :? InvalidCastException
        | :? InvalidOperationException
        | :? ArgumentException
        | :? KeyNotFoundException -> true
        | _ -> false

    let private report (findings: Findings) (fault: exn) =
        let frames =
            Environment.StackTrace.Split '\n'
            |> Seq.filter _.Contains("at Tansu.")
            |> Seq.truncate 12

        findings.Violation(String.concat "\n" [ $"{fault.GetType().Name}: {fault.Message}"; yield! frames ])

    /// Runs `live` until it ends, or until the first violation. Takes over this process' thread pool for good.
    let run
        trial
        parts
        (scheduler: Scheduler)
        (findings: Findings)
        (isBug: exn -> bool)
        afterStep
        (live: Process -> Task<unit>)
        =
        let main = scheduler.NewProcess("main", TimeSpan.Zero)
        let takePoolWork = Determinism.start scheduler.Random

        let onBroken =
            Action<InvalidOperationException>(fun broken -> report findings broken)

        let onThrown =
            EventHandler<FirstChanceExceptionEventArgs>(fun _ thrown ->
                if isBug thrown.Exception && findings.Violations.Count = 0 then
                    report findings thrown.Exception)

        scheduler.AfterStep <-
            fun owner ->
                takePoolWork owner
                afterStep owner

                if findings.Violations.Count > 0 then
                    raise (OperationCanceledException())

        Invariant.add_Broken onBroken
        AppDomain.CurrentDomain.FirstChanceException.AddHandler onThrown

        try
            scheduler.Run(main, (fun () -> live main))
        with failure ->
            if findings.Violations.Count = 0 then
                findings.Violation $"the run broke off: {failure}"

        Invariant.remove_Broken onBroken
        AppDomain.CurrentDomain.FirstChanceException.RemoveHandler onThrown

        {
            Trial = trial
            Parts = parts
            Violations = List.ofSeq findings.Violations
            Hash = findings.Hash
            Steps = scheduler.Steps
            VirtualTime = scheduler.Now
            Counts = findings.Counts
        }

    /// Describes a failed run, with the command that repeats it.
    let describe (outcome: RunOutcome) =
        let violations = String.concat "\n  " outcome.Violations
        $"seed {outcome.Trial.Seed} (again: {Trial.command outcome.Trial}), {outcome.Steps} steps:\n  {violations}"
