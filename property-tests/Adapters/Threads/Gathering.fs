/// When commands wake a replica's loop, and on which thread.
module Tansu.PropertyTests.Replica.Gathering

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Log
open Tansu.Adapters.Stores
open Tansu.Adapters.Threads
open Tansu.PropertyTests.Host
open Tansu.PropertyTests.Replica.Rig

let private options = ReplicaOptions(IsShared = false)

/// The queues of a replica, with a loop that has nothing to do.
type private Queue() =
    let signal = WakeSignal options.TimeProvider

    let uploader =
        DataObjectUploader(
            (new MemoryStore() :> IStore).Blobs,
            "log",
            Guid.Empty,
            (fun () -> 0L),
            CommitMeasures(),
            options,
            CancellationToken.None
        )

    let commands = CommandQueue<int, int>(options, uploader, signal)
    let catchUps = CatchUpRequests(options.TimeProvider, signal)
    member _.Add command = commands.Add command
    member _.Take() = commands.Take()
    member _.CatchUp(timeout: TimeSpan) = catchUps.Add(timeout, TimeSpan.Zero)
    member _.Count = commands.Count + catchUps.Count
    member _.IsOnLentThread = signal.IsOnLentThread

    /// Waits as the loop does. The task completes when the loop is woken.
    member _.Wait() =
        signal.Reset()
        signal.WaitAsync(Timeout.InfiniteTimeSpan).AsTask()

let private command isBrief =
    PendingCommand<int, int>(1, Payload.None, CommandChain(), isBrief, 0L)

let tests =
    testList "gathering" [
        testCase "a command of its own wakes the loop, on the thread of its submitter"
        <| fun () ->
            let queue = Queue()
            let woken = queue.Wait()
            queue.Add(command true)
            Expect.isTrue woken.IsCompletedSuccessfully "woken"
            Expect.isTrue queue.IsOnLentThread "thread"

        testCase "commands that come together wake it once, at the end"
        <| fun () ->
            let queue = Queue()
            let woken = queue.Wait()
            let postponement = ThisThread.PostponeLoops()
            Expect.isFalse ThisThread.HasPostponedLoops "nothing yet"

            for _ in 1..3 do
                queue.Add(command true)

            Expect.isTrue ThisThread.HasPostponedLoops "something"
            Expect.isFalse woken.IsCompleted "woken before the end"
            postponement.Dispose()
            Expect.isTrue woken.IsCompletedSuccessfully "woken"
            Expect.isTrue queue.IsOnLentThread "thread"
            Expect.hasLength (queue.Take()) 3 "commands"
            Expect.isFalse ThisThread.HasPostponedLoops "nothing left"

        testCase "all loops that got some are woken, and only they"
        <| fun () ->
            let queues = [ Queue(); Queue(); Queue() ]
            let woken = queues |> List.map _.Wait()
            let postponement = ThisThread.PostponeLoops()
            queues[0].Add(command true)
            queues[2].Add(command true)
            postponement.Dispose()
            Expect.isTrue (woken[2].IsCompleted && queues[2].IsOnLentThread) "the last, here"
            Expect.isTrue (woken[0].Wait patience) "the first, beside it"
            Expect.isFalse (woken[1].IsCompleted || queues[0].IsOnLentThread) "the others"

        testCase "afterwards a command wakes it at once again"
        <| fun () ->
            let queue = Queue()
            ThisThread.PostponeLoops().Dispose()
            let woken = queue.Wait()
            queue.Add(command true)
            Expect.isTrue woken.IsCompleted "woken"

        testCase "within another one the outer one decides"
        <| fun () ->
            let queue = Queue()
            let woken = queue.Wait()
            let outer = ThisThread.PostponeLoops()
            let inner = ThisThread.PostponeLoops()
            queue.Add(command true)
            inner.Dispose()
            Expect.isFalse woken.IsCompleted "woken by the inner one"
            outer.Dispose()
            Expect.isTrue woken.IsCompleted "woken"

        testCase "a loop that is woken gathers in its turn"
        <| fun () ->
            let queue = Queue()
            let other = Queue()
            let wokenOther = other.Wait()

            let woken =
                task {
                    do! queue.Wait()
                    let postponement = ThisThread.PostponeLoops()
                    other.Add(command true)
                    let isEarly = wokenOther.IsCompleted
                    postponement.Dispose()
                    return isEarly
                }

            let postponement = ThisThread.PostponeLoops()
            queue.Add(command true)
            postponement.Dispose()
            Expect.isTrue (woken.IsCompletedSuccessfully && not woken.Result) "not before its end"
            Expect.isTrue wokenOther.IsCompletedSuccessfully "the other"
            Expect.isFalse ThisThread.HasPostponedLoops "nothing left"

        testCase "what has waited for long is woken elsewhere, although it goes on gathering"
        <| fun () ->
            let queue = Queue()
            let woken = queue.Wait()
            let postponement = ThisThread.PostponeLoops()
            queue.Add(command true)
            // Ask until the loop is late: it is then woken on another thread.
            let isWoken =
                SpinWait.SpinUntil(
                    (fun () ->
                        ThisThread.WakeLateLoops()
                        woken.IsCompleted),
                    patience
                )

            let hasAny = ThisThread.HasPostponedLoops
            let isHere = queue.IsOnLentThread
            postponement.Dispose()
            Expect.isTrue isWoken "woken"
            Expect.isFalse (hasAny || isHere) "elsewhere"

        testCase "another thread's command, or one that is not brief, waits for nothing"
        <| fun () ->
            let postponement = ThisThread.PostponeLoops()
            let queue = Queue()
            let woken = queue.Wait()
            queue.Add(command false)
            let isWoken = woken.Wait patience
            let other = Queue()
            let wokenOther = other.Wait()
            let thread = Thread(fun () -> other.Add(command true))
            thread.Start()
            let isOtherWoken = wokenOther.Wait patience
            postponement.Dispose()
            thread.Join()
            Expect.isTrue isWoken "one that is not brief"
            Expect.isTrue isOtherWoken "another thread's"

        testCaseTask "those that were given up do not fill the queue while nobody takes them" (fun () ->
            task {
                let queue = Queue()
                let kept = command false
                queue.Add kept
                let time = ManualTime()
                let soon = TimeSpan.FromMilliseconds 1.0

                for _ in 1..40 do
                    let givenUp = [
                        for _ in 1..25 do
                            let one = command false
                            queue.Add one
                            one.SetDeadline(soon, time)
                            one.Task :> Task
                            queue.CatchUp soon
                    ]

                    // A deadline ends the task before it tells the queue. Advance returns only after both.
                    time.Advance soon

                    for one in givenUp do
                        do! one.ContinueWith(ignore<Task>).WaitAsync patience

                let last = command false
                queue.Add last
                Expect.isLessThan queue.Count 400 "of two thousand"
                let taken = queue.Take()
                Expect.sequenceEqual taken [ kept; last ] "those that wait"
                Expect.equal (queue.Take().Count) 0 "nothing else"
            })
    ]
