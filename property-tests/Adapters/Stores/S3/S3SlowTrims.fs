/// Trims of a bucket that deletes slowly, or lists slowly past delete markers. Tests S3Trimmer.cs and S3FirstEntry.cs.
module Tansu.PropertyTests.Stores.S3SlowTrims

open System
open System.Collections.Concurrent
open System.Net.Http
open System.Text
open System.Text.RegularExpressions
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests
open Tansu.PropertyTests.Waiting
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.S3Mock
open Tansu.PropertyTests.Stores.S3Server

let private entriesIn (mock: S3Mock) =
    mock.Keys |> List.filter _.Contains("/entries/") |> List.map S3Keys.NumberOf

let private opened (mock: S3Mock) (options: StoreOptions) (decide: Decide) =
    openFrom (mock.Endpoint 0) { at "test/blobs/x" with options = options; wrap = intercept decide }

let private atOnce = StoreOptions(S3TrimGrace = TimeSpan.Zero)
let private plainly: Decide = fun _ _ send -> send ()

/// Writes entries up to a number.
let private filled (last: int64) =
    task {
        let mock = new S3Mock(ordinary)
        use! store = opened mock atOnce plainly
        let! log = store.OpenLogAsync("shard-0", none)
        do! appendRange log 1L last
        return mock
    }

/// Delays the chosen requests until a task has ended.
let private holding (chosen: HttpRequestMessage -> bool) (until: Task) : Decide =
    fun request token send ->
        task {
            if chosen request then
                do! until.WaitAsync token

            return! send ()
        }

let private isListing (request: HttpRequestMessage) =
    request.RequestUri.Query.Contains "list-type="

let private never = TaskCompletionSource().Task

let tests =
    testList "slow trims" [
        testCaseTask "a broker's trim continues alone, once, and in deletions of at most 250 keys" (fun () ->
            task {
                use! mock = filled 300L
                let released = TaskCompletionSource()

                let options =
                    StoreOptions(S3TrimGrace = TimeSpan.Zero, S3TrimWait = TimeSpan.FromMilliseconds 50.0)

                use! store =
                    opened mock options (holding (fun request -> request.Method = HttpMethod.Post) released.Task)

                let! log = store.OpenLogAsync("shard-0", none)

                for _ in 1..3 do
                    do! log.TrimAsync(291L, none)

                let! isErased = log.EraseAsync(291L, false, none)
                Expect.isFalse isErased "an erasure while the entries exist"
                released.SetResult()
                let! isErased = log.EraseAsync(291L, true, none)
                Expect.isTrue isErased "an urgent erasure waits"
                Expect.equal (entriesIn mock) [ 291L .. 300L ] "entries"

                let deletions = [
                    for request in mock.Requests do
                        if request.method = "POST" then
                            Regex.Count(Encoding.UTF8.GetString request.body, "<Key>")
                ]

                Expect.equal deletions [ 250; 40 ] "keys in each deletion"
            })

        testCaseTask "a trim that fails after its caller has left is reported, and the next one succeeds" (fun () ->
            task {
                use! mock = filled 10L
                let released, notices = TaskCompletionSource(), ConcurrentQueue<string>()

                let options =
                    StoreOptions(
                        S3TrimGrace = TimeSpan.Zero,
                        S3TrimWait = TimeSpan.FromMilliseconds 50.0,
                        OnNotice = Action<string>(fun line -> notices.Enqueue line)
                    )

                use! store = opened mock options (holding isListing released.Task)
                let! log = store.OpenLogAsync("shard-0", none)
                do! log.TrimAsync(5L, none)

                mock.Rule <-
                    fun request ->
                        if request.method = "POST" then
                            Refuse(403, "AccessDenied")
                        else
                            Serve

                released.SetResult()
                do! eventually "the failure is reported" (fun () -> not notices.IsEmpty)
                Expect.stringContains (Seq.head notices) "Cannot delete old entries" "the notice"
                mock.Rule <- fun _ -> Serve
                let! isErased = log.EraseAsync(5L, true, none)
                Expect.equal (isErased, entriesIn mock) (true, [ 5L .. 10L ]) "afterwards"
            })

        testCaseTask "a new broker trims and erases although no listing from the first key ends" (fun () ->
            task {
                use! mock = filled 200L
                use! earlier = opened mock atOnce plainly
                let! log = earlier.OpenLogAsync("shard-0", none)
                do! log.TrimAsync(120L, none)

                // A deletion that was interrupted has left a gap.
                use! outer = openFrom (mock.Endpoint 0) (at "test")
                do! outer.Blobs.DeleteAsync([| for number in 121..134 -> $"x/shard-0/entries/{number:D20}" |], none)

                let passesMarkers request =
                    isListing request && not (request.RequestUri.Query.Contains "start-after=")

                use! store = opened mock atOnce (holding passesMarkers never)
                let! log = store.OpenLogAsync("shard-0", none)
                do! log.TrimAsync(150L, none)
                Expect.equal (entriesIn mock) [ 150L .. 200L ] "after the trim"
                let! isErased = log.EraseAsync(190L, true, none)
                Expect.equal (isErased, entriesIn mock) (true, [ 190L .. 200L ]) "after the erasure"
            })
        |> Tier.ci

        testCaseTask "a listing may exceed the timeout only while the server responds to other requests" (fun () ->
            task {
                use! mock = filled 1L
                let listings, isDown = ref 0, ref false

                let decide: Decide =
                    fun request token send ->
                        task {
                            if isListing request then
                                Interlocked.Increment &listings.contents |> ignore

                            if isDown.Value || isListing request then
                                do! Task.Delay(TimeSpan.FromSeconds(if isDown.Value then 600.0 else 3.0), token)

                            return! send ()
                        }

                use! store =
                    opened mock (StoreOptions(RequestTimeout = TimeSpan.FromSeconds 2.0)) decide

                let! names = namesOf store.Blobs ""
                Expect.equal (names, listings.Value) ([], 2) "a slow listing"
                isDown.Value <- true
                do! failsWith<StoreUnavailableException> "an outage" (fun () -> namesOf store.Blobs "")
                Expect.equal listings.Value 3 "one listing during the outage"
            })
        |> Tier.ci
    ]
