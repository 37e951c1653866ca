/// Tests of `JobRunner`. All jobs run on the test's own thread, so a job that left its context would miss its runs.
module Tansu.PropertyTests.Replica.BackgroundJobs

open System
open System.Collections.Concurrent
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Engine
open Tansu.Engine.Background
open Tansu.PropertyTests.Host

let private seconds (count: float) = TimeSpan.FromSeconds count

/// A runner whose clock and whose continuations only the test moves.
type private Bench() =
    inherit SynchronizationContext()
    let posted = ConcurrentQueue<unit -> unit>()
    let time = ManualTime()
    let notices, runs = ResizeArray<string>(), ResizeArray<float>()
    let started = time.GetUtcNow()

    let runner =
        new JobRunner(CommonOptions(TimeProvider = time, OnNotice = Action<string> notices.Add))

    override _.Post(callback, state) =
        posted.Enqueue(fun () -> callback.Invoke state)

    member _.Runner = runner
    member _.Notices = List.ofSeq notices

    /// The seconds at which runs have begun.
    member _.Runs = List.ofSeq runs

    /// Makes the work of a job, which gets the number of its run.
    member _.Work(run: int -> Task<Pause>) =
        Func<CancellationToken, Task<Pause>>(fun _ ->
            runs.Add (time.GetUtcNow() - started).TotalSeconds
            run runs.Count)

    member _.Start(stage, job: Job) =
        runner.Start(stage, ReadOnlySpan [| job; null |])

    member this.Settle() =
        match posted.TryDequeue() with
        | true, next ->
            next ()
            this.Settle()
        | _ -> ()

    member this.Pass(count: int) =
        this.Settle()

        for _ in 1 .. count * 10 do
            time.Advance(seconds 0.1)
            this.Settle()

let private benchTest name (body: Bench -> unit) =
    test name {
        let bench, outer = Bench(), SynchronizationContext.Current
        SynchronizationContext.SetSynchronizationContext bench

        try
            body bench
        finally
            SynchronizationContext.SetSynchronizationContext outer
    }

let private always (pause: Pause) (_: int) = Task.FromResult pause

let private failing (text: string) : Task<Pause> =
    Task.FromException<Pause>(TimeoutException text)

let tests =
    testList "background jobs" [
        benchTest "a job runs after its first pause, and then after each pause that it returns" (fun bench ->
            let work = bench.Work(fun run -> Task.FromResult(Pause.Of(seconds (float run))))
            bench.Start(Stage.Housekeeping, Job("job", work, FirstPause = Pause.Of(seconds 5.0)))
            bench.Pass 12
            Expect.equal bench.Runs [ 5.0; 6.0; 8.0; 11.0 ] "runs")

        benchTest "an idle job runs once for any number of wakes, and never on the stack of its starter" (fun bench ->
            let job = Job("job", bench.Work(always Pause.UntilWoken))
            bench.Start(Stage.Housekeeping, job)
            Expect.isEmpty bench.Runs "no run yet"
            bench.Pass 100
            Expect.isFalse job.WasWoken "the first run was due"
            job.Wake()
            job.Wake()
            bench.Pass 100
            Expect.equal (bench.Runs, job.WasWoken) ([ 0.0; 100.0 ], true) "runs")

        benchTest "a wake during a run or a rest leads to a run when the rest is over" (fun bench ->
            let pause, first = Pause(seconds 3.0, seconds 10.0), TaskCompletionSource<Pause>()

            let job =
                Job("job", bench.Work(fun run -> if run = 1 then first.Task else always pause run))

            bench.Start(Stage.Housekeeping, job)
            bench.Pass 1
            job.Wake()
            first.SetResult pause
            bench.Pass 4
            job.Wake()
            bench.Pass 16
            Expect.equal bench.Runs [ 0.0; 4.0; 7.0; 20.0 ] "runs")

        benchTest "pauses after failures double up to the longest, and begin anew after a success" (fun bench ->
            let work =
                bench.Work(fun run -> if run = 6 then always Pause.None run else failing "late")

            bench.Start(Stage.Housekeeping, Job("job", work, Backoff = struct (seconds 2.0, seconds 8.0)))
            bench.Pass 40
            let pauses = bench.Runs |> List.pairwise |> List.map (fun (one, next) -> next - one)

            for pause, most in List.zip (List.take 7 pauses) [ 2.0; 4.0; 8.0; 8.0; 8.0; 0.0; 2.0 ] do
                Expect.isTrue (pause > most / 2.0 - 0.01 && pause < most + 0.11) $"{pause} s, of at most {most}"

            let failures = bench.Runs.Length - 1

            Expect.equal
                bench.Notices
                (List.replicate failures "background job 'job' failed and will be retried: late")
                "notices"

            let counts = Seq.exactlyOne bench.Runner.Counts
            Expect.equal counts (JobCounts("job", int64 bench.Runs.Length, int64 failures)) "counts")

        benchTest "a handler of failures chooses the pause, and learns which failures are repeated" (fun bench ->
            let heard = ResizeArray()
            let texts = [ "a"; "a"; "b"; ""; "b" ]

            let run number =
                if texts[number - 1] = "" then
                    always (Pause.Of(seconds 1.0)) number
                else
                    failing texts[number - 1]

            let hear (failure: exn) isRepeated =
                heard.Add((failure.Message, isRepeated))
                Pause.Of(seconds 2.0)

            bench.Start(Stage.Housekeeping, Job("job", bench.Work run, OnFailure = Func<_, _, _> hear))
            bench.Pass 8
            Expect.equal (List.ofSeq heard) [ "a", false; "a", true; "b", false; "b", false ] "failures"
            Expect.equal (bench.Runs, bench.Notices) ([ 0.0; 2.0; 4.0; 6.0; 7.0 ], []) "runs and notices")

        benchTest "a quiet failure is a problem only if it lasts, and then its cause is logged once" (fun bench ->
            let work =
                bench.Work(fun run ->
                    if run = 5 then
                        always (Pause.Of(seconds 2.0)) run
                    else
                        failing "lost a race")

            let wait = Func<exn, bool, Pause>(fun _ _ -> Pause.Of(seconds 2.0))
            bench.Start(Stage.Housekeeping, Job("job", work, OnFailure = wait, IsQuiet = (fun _ -> true)))
            bench.Pass 1

            let seen = [
                for _ in 1..7 do
                    yield bench.Runner.Failing().Length, bench.Notices.Length
                    bench.Pass 2
            ]

            Expect.equal seen [ 0, 0; 1, 1; 1, 1; 1, 1; 0, 1; 0, 1; 1, 2 ] "failing jobs and notices"
            Expect.stringContains bench.Notices.Head "lost a race" "the cause")

        benchTest "a fatal failure ends the broker, and later failures are not reported" (fun bench ->
            let fatal =
                Job("fatal", bench.Work(fun _ -> failing "first"), IsFatal = (fun _ -> true))

            bench.Start(Stage.Coordination, fatal)
            bench.Start(Stage.Lease, Job("other", bench.Work(fun _ -> failing "second")))
            bench.Pass 10
            Expect.equal bench.Runner.Completion.Exception.InnerException.Message "first" "the reason"
            Expect.equal (bench.Runs, bench.Notices) ([ 0.0; 0.0 ], []) "runs and notices")

        benchTest "the failure of a watched task ends the broker" (fun bench ->
            let log = TaskCompletionSource()
            bench.Runner.Watch log.Task
            bench.Settle()
            Expect.isFalse bench.Runner.Completion.IsCompleted "while the task runs"
            log.SetException(TimeoutException "lost")
            bench.Settle()
            Expect.equal bench.Runner.Completion.Exception.InnerException.Message "lost" "the reason")

        benchTest "stopping a stage ends its pauses, waits for its runs, and leaves other stages running" (fun bench ->
            let slow = TaskCompletionSource<Pause>()

            let quiet pause =
                Job("quiet", bench.Work(always pause), FirstPause = pause)

            bench.Start(Stage.Housekeeping, Job("slow", (fun _ -> slow.Task)))
            bench.Start(Stage.Housekeeping, quiet Pause.UntilWoken)
            bench.Start(Stage.Housekeeping, quiet (Pause.Of(seconds 3.0)))
            bench.Start(Stage.Lease, quiet (Pause.Of(seconds 2.0)))
            bench.Settle()
            let stopping = bench.Runner.StopAsync Stage.Housekeeping
            bench.Start(Stage.Housekeeping, quiet Pause.None)
            bench.Settle()
            Expect.isFalse stopping.IsCompleted "a run is under way"
            slow.SetException(OperationCanceledException())
            bench.Settle()
            Expect.isTrue stopping.IsCompletedSuccessfully "stopped"
            bench.Pass 5
            let disposing = bench.Runner.DisposeAsync().AsTask()
            bench.Pass 5
            Expect.isTrue disposing.IsCompletedSuccessfully "disposed"
            Expect.equal (bench.Runs, bench.Notices) ([ 2.0; 4.0 ], []) "only the lease has run")
    ]
