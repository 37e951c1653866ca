/// The queue from which all tests start. Tests run in parallel, unless one of these marks says otherwise:
/// `testSequenced` runs a test alone, and `testSequencedGroup NAME` holds a lock of that name.
module Tansu.PropertyTests.JobQueue

open System.Collections.Generic
open System.Threading
open Expecto

[<Literal>]
let private Background = "background"

/// Marks tests that only wait for child processes at idle priority. They use the CPU time that other tests leave, even
/// while one of those runs alone.
let background test = testSequencedGroup Background test

/// Marks tests that keep the CPUs busy for long, such as several JVMs. Two of them at once would cause timeouts.
let heavy test = testSequencedGroup "heavy" test

let private isBackground (job: Job) =
    job.Test.sequenced = SynchronousGroup Background

let private isAlone (job: Job) = job.Test.sequenced = Synchronous

/// Orders the queue. Earlier tiers report first, and the longest tests start first so that none is left at the end.
/// A test that runs alone gets its turn when no other runs, which is at the start or the end.
let order (secondsOf: Job -> float) (jobs: Job list) =
    jobs |> List.sortBy (fun job -> job.Tier, not (isAlone job), -secondsOf job)

/// Whether a test may start beside the running ones. Each CPU gets two tests, since most spend half their time waiting.
let canStart (cpuCount: int) (running: Job list) =
    let inBackground, others = List.partition isBackground running
    let hasSlot = others.Length < 2 * cpuCount && not (List.exists isAlone others)

    fun (job: Job) ->
        match job.Test.sequenced with
        | SynchronousGroup Background -> inBackground.Length < cpuCount
        | Synchronous -> others.IsEmpty
        | SynchronousGroup _ as name -> hasSlot && others |> List.forall (fun other -> other.Test.sequenced <> name)
        | InParallel -> hasSlot

/// Runs each test on a thread of its own, and yields the results as they arrive. Calls `onWait` with the running tests.
let run (cpuCount: int) (onWait: Job list -> unit) (jobs: Job list) =
    seq {
        let waiting = List jobs
        let running = List<Job>()
        let results = new System.Collections.Concurrent.BlockingCollection<JobResult>()

        while waiting.Count + running.Count > 0 do
            match Seq.tryFindIndex (canStart cpuCount (List.ofSeq running)) waiting with
            | Some index ->
                let job = waiting[index]
                waiting.RemoveAt index
                running.Add job
                Thread((fun () -> results.Add(Job.run job)), IsBackground = true).Start()
            | None ->
                onWait (List.ofSeq running)
                let result = results.Take()
                running.Remove result.Job |> ignore
                yield result
    }
