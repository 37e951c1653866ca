/// Tests of S3Mock.fs, the S3 server in this process: it keeps the contract and does what its options say.
module Tansu.PropertyTests.Stores.S3MockTests

open System
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.S3Mock

/// Opens a store without retries, so that any repeated request comes from the HTTP client.
let private openAt (mock: S3Mock) region =
    S3Server.openFrom (mock.Endpoint region) { S3Server.at "test/x" with options = StoreOptions(MaxAttempts = 1) }

/// Runs a test on one log opened in two regions, each an hour behind the other.
let private atTwoRegions name body =
    testCaseTask name (fun () ->
        task {
            use mock = new S3Mock({ ordinary with regions = 2; lag = TimeSpan.FromHours 1.0 })
            use! near = openAt mock 0
            use! far = openAt mock 1
            let! here = near.OpenLogAsync("shard-0", none)
            let! there = far.OpenLogAsync("shard-0", none)
            do! body here there
        })

let private forContract = lazy (new S3Mock(ordinary))

/// ETags that are no MD5, each made from the number of its version.
let private opaqueTags: (string * (int64 -> string)) list = [
    "32 hexadecimal digits", fun number -> $"\"{number:D32}\""
    "a short number", fun number -> $"\"{number}\""
    "letters", fun number -> $"\"zZ+/{number}==\""
    "no quotes", fun number -> $"0x8D{number}"
    "a leading dash", fun number -> $"\"-{number}\""
]

let private withOpaqueTags (name: string, tagOf) =
    testCaseTask $"a log with ETags of {name} is opened again, and its snapshots are read" (fun () ->
        task {
            use mock = new S3Mock({ ordinary with tagOf = Some tagOf })
            use! store = openAt mock 0
            do! StoreVerifier.VerifyAsync(store, 1, StorePatience.None, none)
            do! StoreVerifier.VerifyRestartAsync(store, StorePatience.None, none)
            Expect.exists mock.Requests (fun one -> one.method = "GET" && one.key.Contains "/snapshots/") "a read"
            Expect.isEmpty mock.Keys "what the checks leave"
        })

let tests =
    testList "mock" [
        yield! List.map withOpaqueTags opaqueTags

        testCaseTask "verifying finds a server that does not return snapshots" (fun () ->
            task {
                use mock = new S3Mock(ordinary)
                use! store = openAt mock 0

                mock.Rule <-
                    fun request ->
                        if request.method = "GET" && request.key.Contains "/snapshots/" then
                            Refuse(404, "NoSuchKey")
                        else
                            Serve

                do!
                    failsWith<StoreRefusedException> "a restart" (fun () ->
                        StoreVerifier.VerifyRestartAsync(store, StorePatience.None, none))
            })

        testCaseTask "verifying finds a server whose listings from a key omit new entries" (fun () ->
            task {
                use mock = new S3Mock(ordinary)
                use! store = openAt mock 0

                let nothing =
                    "<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>"B

                mock.Rule <-
                    fun request ->
                        if request.query.ContainsKey "start-after" then
                            Instead(LoopbackHttp.Reply(200, [ "Content-Type", "application/xml" ], nothing))
                        else
                            Serve

                do!
                    failsWith<StoreRefusedException> "a start" (fun () ->
                        StoreVerifier.VerifyRestartAsync(store, StorePatience.None, none))
            })

        Contract.contract (
            "a mock",
            fun () ->
                task {
                    let options = StoreOptions(S3TrimGrace = TimeSpan.Zero)
                    let opening = { S3Server.at (S3Server.freshPlace ()) with options = options }
                    let! store = S3Server.openFrom (forContract.Value.Endpoint 0) opening
                    return store :> IStore
                }
        )
        testCaseTask "the mock keeps what Tansu relies on, and says if it does not" (fun () ->
            task {
                use mock = new S3Mock(ordinary)
                use! store = openAt mock 0
                do! StoreVerifier.VerifyAsync(store, 3, StorePatience.None, none)
                use careless = new S3Mock({ ordinary with honoursConditions = false })
                use! store = openAt careless 0

                do!
                    failsWith<StoreRefusedException> "conditions" (fun () ->
                        StoreVerifier.VerifyAsync(store, 1, StorePatience.None, none))
            })
        atTwoRegions "two regions both create an entry that the other one does not know of yet" (fun here there ->
            task {
                do! appendNext here 1L
                do! appendNext there 1L
            })
        testCaseTask "a rule decides what becomes of requests, which are kept" (fun () ->
            task {
                use mock = new S3Mock(ordinary)
                use! store = openAt mock 0
                mock.Forget()
                mock.Rule <- refusing 100.0 1 (503, "SlowDown")

                do!
                    failsWith<StoreUnavailableException> "refused" (fun () ->
                        store.Blobs.PutAsync("a", sequence [| 1uy |], none).AsTask())

                mock.Rule <- fun _ -> ServeAndClose

                do!
                    failsWith<StoreUnavailableException> "no answer" (fun () ->
                        store.Blobs.PutAsync("b", sequence [| 1uy |], none).AsTask())

                Expect.equal (mock.Requests |> List.map _.key) [ "x/blobs/a"; "x/blobs/b" ] "what was sent"
                Expect.equal mock.Keys [ "x/blobs/b" ] "what was done"
            })
        testCaseTask "an entry whose connection is lost after it was stored is unknown: it is not sent again" (fun () ->
            task {
                use mock = new S3Mock(ordinary)
                use! store = openAt mock 0
                let! log = store.OpenLogAsync("shard-0", none)
                do! appendNext log 1L
                mock.Forget()
                // If the store sent the entry again, the second PUT would meet the first one's entry and report a
                // conflict.
                mock.Rule <- fun _ -> if mock.Requests.Length = 1 then ServeAndClose else Serve
                let! outcome = tryAppend log 2L (headOf 2L) (payloadOf 2L)
                Expect.equal outcome AppendOutcome.Unknown "the outcome"
                Expect.equal (mock.Requests |> List.map _.method) [ "PUT" ] "what was sent"
                do! expectEntries log 1L 2L
            })
        testCaseTask "everyday faults fail one request in 200, before or after its effect" (fun () ->
            task {
                let served, failures = ref 0, ResizeArray()

                let answer =
                    EverydayFaults.inFrontOf everyday.habits (fun _ ->
                        served.Value <- served.Value + 1
                        Threading.Tasks.Task.FromResult(LoopbackHttp.Reply(200, [], [||])))

                for _ in 1..100_000 do
                    let before = served.Value

                    match! answer { method = "GET"; target = "/test/a"; headers = Map.empty; body = [||] } with
                    | LoopbackHttp.Reply(200, _, _) -> ()
                    | LoopbackHttp.Reply(status, _, _) -> failures.Add((status, served.Value > before))
                    | _ -> failures.Add((0, served.Value > before))

                Expect.isTrue (abs (failures.Count - 500) < 130) $"{failures.Count} failures"

                Expect.equal
                    (set failures)
                    (set [ 0, false; 0, true; 500, false; 500, true; 503, false ])
                    "their kinds"
            })
        testCaseTask "an everyday bucket takes 1.2 ms to delete each object" (fun () ->
            task {
                use mock = new S3Mock(everyday)
                use! store = openAt mock 0
                let watch = Diagnostics.Stopwatch.StartNew()
                do! store.Blobs.DeleteAsync([| for number in 1..200 -> $"data/{number}" |], none)
                Expect.isGreaterThan watch.ElapsedMilliseconds 220L "the time for 200 objects"
            })
    ]
