/// Waits for conditions that another thread or process makes true. `until` blocks, and `eventually` returns a task.
module Tansu.PropertyTests.Waiting

open System
open System.Diagnostics
open System.Threading
open System.Threading.Tasks
open Expecto

/// The pause between two questions grows, so that a short wait ends soon and a long one costs little.
let private pauseAfter (waited: TimeSpan) =
    TimeSpan.FromMilliseconds(Math.Clamp(waited.TotalMilliseconds / 5.0, 2.0, 50.0))

/// Asks until an answer is as wanted, and returns it. Only a question that began after the limit fails the test, since
/// an answer that arrives late may be old.
let askUntil (limit: TimeSpan) (ask: unit -> 'answer) (isWanted: 'answer -> bool) (complain: 'answer -> string) =
    let watch = Stopwatch.StartNew()
    let mutable askedAt = TimeSpan.Zero
    let mutable answer = ask ()

    while not (isWanted answer) do
        if askedAt > limit then
            failtest (complain answer)

        Thread.Sleep(pauseAfter watch.Elapsed)
        askedAt <- watch.Elapsed
        answer <- ask ()

    answer

/// Does the same as `askUntil` without blocking a thread.
let askUntilAsync
    (limit: TimeSpan)
    (ask: unit -> Task<'answer>)
    (isWanted: 'answer -> bool)
    (complain: 'answer -> string)
    =
    task {
        let watch = Stopwatch.StartNew()
        let! first = ask ()
        let mutable askedAt = TimeSpan.Zero
        let mutable answer = first

        while not (isWanted answer) do
            if askedAt > limit then
                failtest (complain answer)

            do! Task.Delay(pauseAfter watch.Elapsed)
            askedAt <- watch.Elapsed
            let! next = ask ()
            answer <- next

        return answer
    }

let untilWithin (limit: TimeSpan) (what: string) (isSo: unit -> bool) =
    askUntil limit isSo id (fun _ -> $"did not happen: {what}") |> ignore

let eventuallyWithin (limit: TimeSpan) (what: string) (isSo: unit -> bool) =
    task {
        let! _ =
            askUntilAsync limit (isSo >> Task.FromResult) id (fun _ -> $"did not happen: {what}")

        return ()
    }

/// Blocks for up to a minute, which is enough for a step of another process.
let until what isSo =
    untilWithin (TimeSpan.FromSeconds 60.0) what isSo

/// Waits for up to 20 seconds, which is enough for a step of this process.
let eventually what isSo =
    eventuallyWithin (TimeSpan.FromSeconds 20.0) what isSo
