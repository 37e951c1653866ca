/// Reduces a failed run to the fewest clients, features and faults that still fail in the same way.
module Tansu.PropertyTests.Simulation.Shrinker

open System.Text.RegularExpressions

/// Removing a part changes the interleaving too, which can hide a race. So each smaller plan gets several runs.
let private schedules = 6

/// Returns the first words of a violation, without numbers and details.
let private symptomOf (violation: string) =
    Regex.Matches(violation.Split(':')[0], "[A-Za-z]{2,}")
    |> Seq.truncate 4
    |> Seq.map _.Value
    |> List.ofSeq

/// Removes one part at a time, until none can be removed or the runs have taken `maxSteps` steps.
let shrink (run: Trial -> RunOutcome) (maxSteps: int) (failed: RunOutcome) =
    let symptom, steps = symptomOf failed.Violations.Head, ref 0

    let tryFail trial =
        let outcome = run trial
        steps.Value <- steps.Value + outcome.Steps

        Some outcome
        |> Option.filter (_.Violations >> List.exists (fun found -> symptomOf found = symptom))

    let tryRemove (smallest: RunOutcome) index =
        let trial = { smallest.Trial with Without = List.sort (index :: smallest.Trial.Without) }

        Seq.init schedules (fun attempt -> { trial with Schedule = (trial.Schedule + attempt) % schedules })
        |> Seq.takeWhile (fun _ -> steps.Value < maxSteps)
        |> Seq.tryPick tryFail
        |> Option.defaultValue smallest

    let rec reduce (smallest: RunOutcome) =
        let next = Seq.fold tryRemove smallest smallest.Parts.Keys

        if next.Parts.Count < smallest.Parts.Count then
            reduce next
        else
            next

    reduce failed

/// Describes a failed run and the smallest plan that fails like it.
let explain run (failed: RunOutcome) =
    let smallest = shrink run 3_000_000 failed

    String.concat "\n" [
        Harness.describe failed
        $"shrunk from {failed.Parts.Count} to {smallest.Parts.Count} parts:"
        for part in smallest.Parts.Values do
            $"  - {part}"
        Harness.describe smallest
    ]
