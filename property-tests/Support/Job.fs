namespace Tansu.PropertyTests

open System
open System.Threading
open Expecto

/// A test as the runner schedules it.
[<ReferenceEquality>]
type Job = {
    /// The names of the test's lists and its own, joined by dots.
    Name: string
    Tier: Tier
    Test: FlatTest
}

[<RequireQualifiedAccess>]
type JobOutcome =
    | Passed
    | Skipped of reason: string
    | Failed of reason: string

[<NoComparison>]
type JobResult = { Job: Job; Outcome: JobOutcome; Duration: TimeSpan }

[<RequireQualifiedAccess>]
module Job =
    /// The running test, and the CPU time that it has reported, in ticks. Its tasks and threads inherit both.
    let private current = AsyncLocal<(Job * int64 ref) option>()

    let ofTests (tests: Test list) = [
        for test in List.collect Test.toTestCodeList tests do
            let tier, parts = Tier.split test.name

            // Names are stored in files with one line for each test.
            let name =
                String.concat "." parts
                |> String.map (fun c -> if Char.IsControl c then ' ' else c)

            { Name = name; Tier = tier; Test = test }
    ]

    /// Fails the running test if its tier is before the one that provides `what`.
    let requireTier (tier: Tier) (what: string) =
        match current.Value with
        | Some(job, _) when job.Tier < tier ->
            // Tests that expect a client to fail catch the exception of `failwith`.
            raise (NotSupportedException $"'{job.Name}' needs {what}, so mark it with Tier.{Tier.nameOf tier}")
        | _ -> ()

    /// Reports CPU time of a child process at idle priority. The sum is recorded as the running test's duration, since
    /// its elapsed time depends on the other tests.
    let addCpuTime (time: TimeSpan) =
        current.Value
        |> Option.iter (fun (_, ticks) -> Interlocked.Add(&ticks.contents, time.Ticks) |> ignore)

    let private faults = Collections.Concurrent.ConcurrentQueue<string>()

    /// Fails the run for a fault that no test has noticed. The running tests fail too, so that `./test all` does not
    /// remember the cause as passed. Any thread may call this.
    let failRun (reason: string) = faults.Enqueue reason

    /// Returns the faults after the first `count`.
    let faultsSince (count: int) = faults |> Seq.skip count |> List.ofSeq

    /// Expecto colours the differences between two values, even if the output is a file.
    let private withoutColours (text: string) =
        Text.RegularExpressions.Regex.Replace(text, @"\e\[[\d;]*m", "")

    /// Runs a test, starting on this thread.
    let run (job: Job) =
        let cpuTicks = ref 0L
        let faultCount = faults.Count
        current.Value <- Some(job, cpuTicks)

        let summary =
            Impl.execTestAsync CancellationToken.None Impl.ExpectoConfig.defaultConfig job.Test
            |> Async.StartImmediateAsTask
            |> _.Result

        {
            Job = job
            Duration =
                if cpuTicks.Value > 0L then
                    TimeSpan cpuTicks.Value
                else
                    summary.duration
            Outcome =
                match summary.result with
                | Impl.Passed when faults.Count > faultCount ->
                    JobOutcome.Failed $"a fault occurred in this test or beside it: {(faultsSince faultCount).Head}"
                | Impl.Passed -> JobOutcome.Passed
                | Impl.Ignored reason -> JobOutcome.Skipped reason
                | Impl.Failed message -> JobOutcome.Failed(withoutColours (message.Trim()))
                | Impl.Error error -> JobOutcome.Failed(withoutColours (string error))
        }
