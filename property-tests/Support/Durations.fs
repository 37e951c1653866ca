/// The recorded durations of tests, which order the queue and split a run into parts.
module Tansu.PropertyTests.Durations

open System
open System.IO

let private path =
    Path.Combine(Machine.repository, "property-tests", "durations.tsv")

/// Returns the seconds by test name. The file omits tests below one second.
let load () =
    Map [
        for line in File.ReadLines path do
            let cells = line.Split '\t'
            cells[1], float cells[0]
    ]

let secondsOf (recorded: Map<string, float>) (job: Job) =
    recorded.TryFind job.Name |> Option.defaultValue 0.1

/// Replaces the recorded durations by the measured ones, and drops those of tests that no longer exist.
let save (measured: Map<string, float>) (jobs: Job list) =
    let known = Map.foldBack Map.add measured (load ())

    File.WriteAllLines(
        path,
        [
            for job in List.sortBy _.Name jobs do
                if secondsOf known job >= 1.0 then
                    $"{secondsOf known job:F0}\t{job.Name}"
        ]
    )

/// Parses `K/N`, the argument of `--part`.
let parsePart (text: string) =
    match text.Split '/' |> Array.map (fun number -> snd (Int32.TryParse number)) with
    | [| part; count |] when 1 <= part && part <= count && count <= 1000 -> Ok(part, count)
    | _ -> Error $"--part {text}: expected K/N with 1 <= K <= N <= 1000, such as 2/6"

/// Returns one of `count` parts, counted from 1. Each test, longest first, goes to the part that is shortest so far.
let part (secondsOf: Job -> float) (part: int, count: int) (jobs: Job list) =
    let totals = Array.create count 0.0

    [
        for job in jobs |> List.sortBy (fun job -> -secondsOf job, job.Name) do
            let shortest = Array.IndexOf(totals, Array.min totals)
            totals[shortest] <- totals[shortest] + secondsOf job

            if shortest = part - 1 then
                job
    ]
