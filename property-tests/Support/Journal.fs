/// The results of earlier runs, from which `./test all` continues. The file has one line for each finished test.
module Tansu.PropertyTests.Journal

open System.IO

/// A test's latest result, if it passed. `Sources` identifies the sources and the seed that it ran with.
type Pass = { Sources: string; Seconds: float }

let append (path: string) (sources: string) (result: JobResult) =
    let outcome =
        match result.Outcome with
        | JobOutcome.Passed -> "passed"
        | JobOutcome.Skipped _ -> "skipped"
        | JobOutcome.Failed _ -> "failed"

    // The outcome comes last and the line break first, so a line that was cut off neither passes nor spoils the next.
    File.AppendAllText(path, $"\n{result.Duration.TotalSeconds:F2}\t{result.Job.Name}\t{sources}\t{outcome}")

let passes (path: string) =
    let add (found: Map<string, Pass>) (line: string) =
        match line.Split '\t' with
        | [| seconds; name; sources; "passed" |] -> found.Add(name, { Sources = sources; Seconds = float seconds })
        | [| _; name; _; _ |] -> found.Remove name
        | _ -> found

    if File.Exists path then
        Seq.fold add Map.empty (File.ReadLines path)
    else
        Map.empty
