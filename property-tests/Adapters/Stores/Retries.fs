/// Isolated failures reach no caller, and an outage causes few retries. Tests StoreRetries.cs and its use for S3.
module Tansu.PropertyTests.Stores.Retries

open System
open System.IO
open System.Text
open System.Text.RegularExpressions
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests
open Tansu.PropertyTests.Host
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.S3Mock
open Tansu.PropertyTests.Stores.S3Server

/// Requests to a store whose attempts fail as the test says, with a clock that runs only during backoffs.
type private Requests() =
    let time = ManualTime()
    let counts = RetryCounts()

    let retries =
        StoreRetries(StoreOptions(TimeProvider = time, Retries = counts), Random 1)

    member _.Time = time
    member _.Retries = counts.Of FailureCause.Unreachable

    /// Returns whether a request succeeds.
    member _.Send(verdict: RetryVerdict, fails: unit -> bool) =
        let attempt () =
            if fails () then
                Task.FromException<int>(IOException())
            else
                Task.FromResult 1

        let request = retries.RunAsync<int>(attempt, (fun _ -> verdict), none)

        while not request.IsCompleted do
            time.Advance(TimeSpan.FromMilliseconds 5.0)
            Thread.Yield() |> ignore

        request.IsCompletedSuccessfully

    member this.Send(fails: unit -> bool) =
        this.Send(RetryVerdict.Transient, fails)

let private always () = true

let private times (count: int) =
    let left = ref count
    fun () -> Interlocked.Decrement &left.contents >= 0

let private budget = [
    testCase "with one failure in fifty attempts, every request succeeds" (fun () ->
        let requests, random = Requests(), Random 2

        let results =
            List.init 20_000 (fun _ -> requests.Send(fun () -> random.Next 50 = 0))

        Expect.all results id "requests"
        Expect.isGreaterThan requests.Retries 300L "retries")

    testCase "an outage of any length adds ten requests, and a quiet time restores the budget" (fun () ->
        let requests = Requests()

        for _ in 1..1000 do
            Expect.isFalse (requests.Send always) "during the outage"
            requests.Time.Advance(TimeSpan.FromSeconds 11.0)

        Expect.equal requests.Retries 10L "retries"
        Expect.isTrue (requests.Send(times 0)) "after the outage"
        Expect.isTrue (requests.Send(times 2)) "the next failures")

    testCase "a store that rejects half of all attempts gets a tenth more, and its callers notice" (fun () ->
        let requests, random = Requests(), Random 3
        let results = List.init 2000 (fun _ -> requests.Send(fun () -> random.Next 2 = 0))
        Expect.isLessThan requests.Retries 200L "retries"
        Expect.isGreaterThan (results |> List.filter not).Length 800 "failures")

    testCase "a final error and a response are not retried" (fun () ->
        let requests = Requests()
        Expect.isFalse (requests.Send(RetryVerdict.Final, times 1)) "final"
        Expect.isFalse (requests.Send(RetryVerdict.Response, times 1)) "a response")

    testCase "every request on a dead pool gets one retry" (fun () ->
        let requests = Requests()
        Expect.all (List.init 100 (fun _ -> requests.Send(RetryVerdict.Dropped, times 1))) id "requests")
]

let private faults = [
    "500", Refuse(500, "InternalError")
    "503", Refuse(503, "SlowDown")
    "500 after its effect", ServeAndSay(500, "InternalError")
    "closed connection", ServeAndClose
]

/// Does one of everything. An unknown outcome of an append is resolved by reading, as a broker does.
let private everything (store: S3Store) =
    task {
        let! log = store.OpenLogAsync("shard-0", none)

        for number in 1L .. 3L do
            let! outcome = tryAppend log number (headOf number) (payloadOf number)
            Expect.notEqual outcome AppendOutcome.Conflict "no other writer exists"
            do! expectEntries log number number

        do! log.SaveSnapshotAsync(2L, sequence [| 2uy |], none)
        do! log.TrimAsync(3L, none)
        let! snapshot = log.LoadSnapshotAsync(Int64.MaxValue, none)
        Expect.equal snapshot.Number 2L "the snapshot"

        for name in [ "a"; "b"; "c" ] do
            do! store.Blobs.PutAsync(name, sequence [| 7uy |], none)

        let room = Array.zeroCreate<byte> 1
        do! store.Blobs.ReadAsync("c", 0L, Memory room, none)
        do! store.Blobs.ReadAsync("c", 0L, Memory.Empty, none)
        Expect.equal room [| 7uy |] "the object"
        do! store.Blobs.DeleteAsync([| "a"; "b" |], none)
        let! names = namesOf store.Blobs ""
        Expect.equal names [ "c" ] "the listing"
    }

/// Runs `everything` with a fault in the request of this number. Returns the number of requests.
let private runWith (attempts: int) (fault: Verdict) (failing: int) =
    task {
        use mock = new S3Mock(ordinary)
        let count = ref 0

        mock.Rule <-
            fun _ ->
                if Interlocked.Increment &count.contents = failing then
                    fault
                else
                    Serve

        let options = StoreOptions(S3TrimGrace = TimeSpan.Zero, MaxAttempts = attempts)
        use! store = openFrom (mock.Endpoint 0) { at "test" with options = options }
        do! everything store
        return count.Value
    }

let private withEntryPuts name (verdicts: Verdict list) (expected: AppendOutcome) =
    testCaseTask $"an append is {name}" (fun () ->
        task {
            use mock = new S3Mock(ordinary)
            use! store = openFrom (mock.Endpoint 0) (at "test")
            let! log = store.OpenLogAsync("shard-0", none)
            let left = Collections.Generic.Queue verdicts

            mock.Rule <-
                fun request ->
                    if request.method = "PUT" && left.Count > 0 then
                        left.Dequeue()
                    else
                        Serve

            let! outcome = tryAppend log 1L [| 1uy |] [||]
            Expect.equal outcome expected "the outcome"
        })

/// Deletes keys named 0 and up. The server leaves those with a code, given the key and the number of its attempt.
/// Returns the failure if any, and the number of keys that were sent.
let private delete (count: int) (codeOf: int -> int -> string option) =
    task {
        use mock = new S3Mock(ordinary)
        use! store = openFrom (mock.Endpoint 0) (at "test")
        let attempts = Array.zeroCreate<int> count

        let errorOf (key: int) =
            codeOf key (Interlocked.Increment &attempts[key])
            |> Option.map (fun code -> $"<Error><Key>blobs/{key}</Key><Code>{code}</Code></Error>")

        mock.Rule <-
            fun request ->
                let keys =
                    Regex.Matches(request.key + Encoding.UTF8.GetString request.body, @"blobs/(\d+)")

                let errors = [ for key in keys -> int key.Groups[1].Value ] |> List.choose errorOf

                let body =
                    Encoding.UTF8.GetBytes $"<DeleteResult>{String.Concat errors}</DeleteResult>"

                if request.method = "POST" then
                    Instead(LoopbackHttp.Reply(200, [ "Content-Type", "application/xml" ], body))
                else
                    Serve

        let deleting = store.Blobs.DeleteAsync(Array.init count string, none).AsTask()
        let! _ = Task.WhenAny deleting

        return
            (if deleting.IsFaulted then
                 Failures.Describe deleting.Exception.InnerException
             else
                 ""),
            Array.sum attempts
    }

let private deletions = [
    testCaseTask "a deletion resends only the throttled keys, in more requests than the retry budget has" (fun () ->
        task {
            let! result =
                delete 5000 (fun key attempt ->
                    if key % 50 = 0 && attempt = 1 then
                        Some "SlowDown"
                    else
                        None)

            Expect.equal result ("", 5100) "the failure and the keys"
        })

    for code, expected, keys in
        [
            "SlowDown", "[cause: throttled, HTTP 503 SlowDown", 13
            "InternalError", "[cause: server-error, HTTP 500 InternalError", 13
            "AccessDenied", "[cause: denied, HTTP 403 AccessDenied", 3
            "NoSuchKey", "", 3
        ] do
        testCaseTask $"a deletion that always leaves two keys with {code} sends {keys} keys" (fun () ->
            task {
                let! failure, sent = delete 3 (fun key _ -> if key > 0 then Some code else None)
                Expect.stringContains failure expected "the cause"
                Expect.equal (failure = "", sent) (expected = "", keys) "the success and the keys"
            })
]

let private onS3 = [
    for name, fault in faults do
        testCaseTask $"a {name} in any one request reaches no caller" (fun () ->
            task {
                let! requests = runWith 5 Serve 0

                for failing in 1..requests do
                    let! _ = runWith 5 fault failing
                    ()
            })
        |> if name.EndsWith "effect" then Tier.ci else Tier.all

    testCaseTask "without retries, such a failure reaches the caller" (fun () ->
        failsWith<StoreUnavailableException> "the control" (fun () -> runWith 1 (snd faults[0]) 1))

    withEntryPuts "confirmed by its retry" [ Refuse(503, "SlowDown") ] AppendOutcome.Appended
    withEntryPuts "unknown if its retry meets its own entry" [ ServeAndClose ] AppendOutcome.Unknown

    withEntryPuts
        "unknown if its retry is denied"
        [ ServeAndSay(500, "InternalError"); Refuse(403, "AccessDenied") ]
        AppendOutcome.Unknown

    withEntryPuts
        "unknown if its retry collides with the first attempt"
        [ ServeAndSay(500, "InternalError"); Refuse(409, "ConditionalRequestConflict") ]
        AppendOutcome.Unknown
]

let tests = testList "retries" (budget @ onS3 @ deletions)
