/// Late requests that are sent again: when, how many, and what their answers mean.
module Tansu.PropertyTests.Stores.S3Twins

open System
open System.Collections.Concurrent
open System.IO
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests.Host
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Waiting

let private ms (count: int) = TimeSpan.FromMilliseconds(float count)

/// Requests that end when the test says so.
type private Requests(isWrite: bool) =
    let time, sent = ManualTime(), ConcurrentQueue<TaskCompletionSource<Stream>>()
    let counts = S3Requests()
    let retries = StoreRetries(StoreOptions(), Random 1)
    let hedger = Hedger(time, counts, retries)

    /// Spends a part of the retry budget, as failures in quick succession do.
    member _.Strain() : Task =
        retries
            .RunAsync<int>((fun () -> raise (IOException())), (fun _ -> RetryVerdict.Transient), none)
            .ContinueWith(fun (failed: Task) -> Expect.isTrue failed.IsFaulted "all attempts fail")

    member _.Twins = counts.Twins
    member _.First = Seq.head sent
    member _.Twin = Seq.item 1 sent
    member _.Last = Seq.last sent
    member val CanCancel = true with get, set

    /// Begins a request, and lets this time pass.
    member this.Begin(passedMs: int) =
        let send (token: CancellationToken) =
            let answer = TaskCompletionSource<Stream>()

            if this.CanCancel then
                token.Register(fun () -> answer.TrySetCanceled() |> ignore) |> ignore

            sent.Enqueue answer
            answer.Task

        sent.Clear()

        let request =
            if isWrite then
                hedger.WriteAsync<Stream>(100L, send, none)
            else
                hedger.ReadAsync<Stream>(100L, send, none)

        time.Advance(ms passedMs)
        request

    member this.Answer(count: int, afterMs: int) : Task =
        task {
            for _ in 1..count do
                let request = this.Begin afterMs
                this.First.SetResult Stream.Null
                do! (request :> Task)
        }

    /// Lets time pass until this many requests were sent since the last one began.
    member _.PassUntil(count: int) =
        eventually "the twin is sent" (fun () ->
            time.Advance(ms 50)
            sent.Count >= count)

    /// Begins a request that is late after some usual ones, and waits for its twin.
    member this.BeginLate() =
        task {
            do! this.Answer(16, 50)
            let request = this.Begin 70
            do! eventually "the twin is sent" (fun () -> sent.Count = 2)
            return request
        }

let private fail (request: TaskCompletionSource<Stream>) (fault: S3Fault) =
    request.TrySetException(ObjectServerException(0, fault, "the test's", null))
    |> ignore

let private outcome (isWrite, ofTwin: S3Fault, ofFirst: S3Fault option, expected: S3Fault option) =
    testCaseTask $"""a {if isWrite then "write" else "read"} whose twin gets {ofTwin} gives {expected}""" (fun () ->
        task {
            let requests = Requests isWrite
            let! request = requests.BeginLate()
            fail requests.Twin ofTwin

            match ofFirst, expected with
            | Some fault, _ -> fail requests.First fault
            | None, None -> requests.First.SetResult Stream.Null
            | None, Some _ -> ()

            do! eventually "the request ends" (fun () -> request.IsCompleted)

            let fault =
                Option.ofObj request.Exception
                |> Option.map (fun error -> S3Errors.Classify error.InnerException)

            Expect.equal fault expected "the fault"
        })

let tests =
    testList "twins" [
        testCaseTask "a late request gets a twin, whose answer counts and cancels the first" (fun () ->
            task {
                let requests = Requests true
                let! request = requests.BeginLate()
                requests.Twin.SetResult Stream.Null
                do! (request :> Task)
                Expect.equal (requests.Twins, requests.First.Task.IsCanceled) (1L, true) "twins, and the first"
            })

        testCaseTask "a late twin gets a twin" (fun () ->
            task {
                let requests = Requests true
                let! request = requests.BeginLate()
                do! requests.PassUntil 3
                requests.Last.SetResult Stream.Null
                do! (request :> Task)
                Expect.all [ requests.First; requests.Twin ] _.Task.IsCanceled "the late ones are cancelled"
            })

        testCaseTask "a late request gets its twin once other answers have paid for it" (fun () ->
            task {
                let requests = Requests false
                do! requests.Answer(16, 50)
                do! requests.Strain()
                let refused = requests.Begin 1
                fail requests.First S3Fault.TooMany
                do! eventually "refused" (fun () -> refused.IsFaulted)
                let request = requests.Begin 70
                do! requests.Answer(20, 0)
                do! requests.PassUntil 2
                requests.Last.SetResult Stream.Null
                do! (request :> Task)
                Expect.equal requests.Twins 1L "twins"
            })

        testCase "a burst of late requests leaves three twins for those that stay late" (fun () ->
            let budget = HedgeBudget()

            let paid mayTakeReserve =
                List.init 40 (fun _ -> budget.TrySpend mayTakeReserve)
                |> List.filter id
                |> List.length

            Expect.equal [ paid false; paid true ] [ 2; 3 ] "twins")

        testCaseTask "the first request of a start gets a twin too" (fun () ->
            task {
                let requests = Requests false
                requests.Begin 450 |> ignore
                do! eventually "the twin is sent" (fun () -> requests.Twins = 1L)
            })

        testCaseTask "of two replies, the one that is not taken gives its connection back" (fun () ->
            task {
                let requests = Requests(false, CanCancel = false)
                let! request = requests.BeginLate()
                let replies: Stream list = [ new MemoryStream(); new MemoryStream() ]
                requests.Twin.SetResult replies[0]
                requests.First.SetResult replies[1]
                let! taken = request
                Expect.equal (replies |> List.filter _.CanRead) [ taken ] "the open replies"
            })

        outcome (true, S3Fault.ConditionFailed, None, Some S3Fault.Unsure)
        outcome (true, S3Fault.AskAgain, Some S3Fault.ConditionFailed, Some S3Fault.Unsure)
        outcome (true, S3Fault.AskAgain, None, None)
        outcome (true, S3Fault.NotSent, Some S3Fault.Unsure, Some S3Fault.Unsure)
        outcome (true, S3Fault.Denied, Some S3Fault.Denied, Some S3Fault.Denied)
        outcome (true, S3Fault.NoKey, None, Some S3Fault.Unsure)
        outcome (false, S3Fault.NoKey, None, Some S3Fault.NoKey)
        outcome (false, S3Fault.Unsure, None, None)

        testCaseTask "a store that asks for fewer requests gets no twin" (fun () ->
            task {
                let requests = Requests true
                do! requests.Answer(16, 50)
                do! requests.Strain()
                let refused = requests.Begin 1
                fail requests.First S3Fault.TooMany
                do! eventually "refused" (fun () -> refused.IsFaulted)
                do! requests.Answer(7, 5000)
                Expect.equal requests.Twins 0L "twins"
            })

        testCaseTask "an isolated error does not stop hedging" (fun () ->
            task {
                let requests = Requests true
                do! requests.Answer(16, 50)
                let refused = requests.Begin 1
                fail requests.First S3Fault.TooMany
                do! eventually "refused" (fun () -> refused.IsFaulted)
                let request = requests.Begin 70
                do! eventually "the twin is sent" (fun () -> requests.Twins = 1L)
                requests.First.SetResult Stream.Null
                do! (request :> Task)
            })

        testCase "twins add a twentieth at most, and the patience follows the store"
        <| fun () ->
            let budget = HedgeBudget()

            let note count took =
                for _ in 1..count do
                    budget.Note(ms took)

            note 63 40
            note 1 2000
            Expect.equal budget.Patience (Nullable(ms 50)) "with a tail"
            note 8 400
            Expect.equal budget.Patience (Nullable(ms 500)) "on a store that has become slow"
            budget.Clear()
            let mutable twins = 0

            for _ in 1..1000 do
                note 1 400
                twins <- twins + (if budget.TrySpend true then 1 else 0)

            Expect.equal twins 50 "twins of 1,000 late requests"
    ]
