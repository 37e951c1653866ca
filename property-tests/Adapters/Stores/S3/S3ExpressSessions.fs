/// The sessions of a directory bucket: their renewal, and requests for them that fail.
module Tansu.PropertyTests.Stores.S3ExpressSessions

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests.Clocks
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.LoopbackHttp
open Tansu.PropertyTests.Stores.S3Dialects
open Tansu.PropertyTests.Stores.S3Mock
open Tansu.PropertyTests.Waiting

let private bucket = "test--usw2-az1--x-s3"
let private express = { ordinary with dialect = DirectoryBucket; buckets = [ bucket ] }

let private openAt (mock: S3Mock) (options: StoreOptions) =
    S3Server.openFrom "" {
        S3Server.at $"{bucket}/sessions" with
            options = options
            change = Map.remove "AWS_ENDPOINT_URL" >> Map.add "AWS_REGION" "us-west-2"
            wrap = mock.InPlaceOfAllHosts 0
    }

let private isForSession (request: S3Request) = request.query.ContainsKey "session"

let private sessionRequests (mock: S3Mock) =
    mock.Requests |> List.filter isForSession |> List.length

let private put (store: S3Store) (name: string) =
    store.Blobs.PutAsync(name, sequence [| 1uy |], none).AsTask()

let private failOnce (mock: S3Mock) (isChosen: S3Request -> bool) (failure: Verdict) =
    let count = ref 0

    mock.Rule <-
        fun request ->
            if isChosen request && Interlocked.Increment count = 1 then
                failure
            else
                Serve

/// Opens a store whose requests would wait for an hour, and lets some minutes of its first session pass.
let private after (minutes: float) name (body: S3Mock -> S3Store -> Task<unit>) =
    testCaseTask name (fun () ->
        let run () =
            task {
                use mock = new S3Mock(express)
                let clock = ShiftedTime TimeSpan.Zero

                use! store =
                    openAt mock (StoreOptions(TimeProvider = clock, RequestTimeout = TimeSpan.FromHours 1.0))

                clock.Passed <- TimeSpan.FromMinutes minutes
                mock.Forget()
                do! body mock store
            }

        run().WaitAsync(TimeSpan.FromMinutes 1.0))

let private failedRenewals = [
    for name, failure in
        [
            "is throttled", Refuse(503, "SlowDown")
            "is denied", Refuse(403, "AccessDenied")
            "loses its connection", Instead Close
            "gets no response", Instead Hang
            "gets no session", Instead(Reply(200, [], "<CreateSessionResult></CreateSessionResult>"B))
        ] do
        after 3.0 $"a renewal that {name} holds up neither requests nor the shutdown" (fun mock store ->
            task {
                mock.Rule <- fun request -> if isForSession request then failure else Serve
                do! put store "a"
                do! eventually "a renewal" (fun () -> sessionRequests mock > 0)
                do! put store "b"
            })
]

let private fresh =
    after 1.0 "a fresh session is not renewed" (fun mock store ->
        task {
            do! put store "a"
            Expect.equal (sessionRequests mock) 0 "requests for a session"
        })

let private expired =
    after
        5.0
        "writes wait together for the successor of an expired session, whose request is retried"
        (fun mock store ->
            task {
                failOnce mock isForSession (Refuse(503, "SlowDown"))
                do! Task.WhenAll [ for number in 1..20 -> put store $"a{number}" ]
                let first = mock.Requests |> List.takeWhile isForSession
                Expect.equal (first.Length, sessionRequests mock) (2, 2) "requests for a session: at first, and in all"
            })

let private rejected =
    after 0.0 "a request whose session is rejected is repeated with a new one" (fun mock store ->
        task {
            failOnce mock (fun request -> request.method = "PUT") (Refuse(400, "ExpiredToken"))
            do! put store "a"
            Expect.equal (sessionRequests mock) 1 "requests for a session"
        })

let private unanswered =
    testCaseTask "a store opens although its first request for a session gets no response" (fun () ->
        task {
            use mock = new S3Mock(express)
            failOnce mock isForSession (Instead Hang)

            use! _store =
                (patiently (fun () -> openAt mock hastyOptions)).WaitAsync(TimeSpan.FromMinutes 1.0)

            Expect.isGreaterThan (sessionRequests mock) 1 "requests for a session"
        })

let tests =
    testList "sessions of S3 Express" [ yield! failedRenewals; fresh; expired; rejected; unanswered ]
