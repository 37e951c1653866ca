/// Posts to a broker of 256 MiB on the S3 mock: under load, in an outage, and after a suspension.
module Tansu.PropertyTests.EndToEnd.PostsOnS3

open System
open System.Collections.Concurrent
open System.Net.Http
open System.Text
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.PostRig
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Stores.S3Mock

let private path = "/topics/t/webhook"

let private start (mock: S3Mock) =
    new FlaggedBroker(
        withHttp @ [ "--storage-engine"; "s3://test/posts"; "--memory-limit"; "256MiB" ],
        ("LINK_URL", "none") :: Map.toList (S3Server.environment (mock.Endpoint 0))
    )

/// Lets 500 senders post until the broker has ended. Checks that each 200 named its own record.
let private underLoad (finish: RealBroker -> unit) (allowed: int list) =
    use mock = new S3Mock({ ordinary with delay = TimeSpan.FromMilliseconds 50.0 })
    use first = start mock
    stored (post first.Process path [] "") |> ignore
    let url = listenerOf first.Process + path
    let responses = ConcurrentQueue<string * Posted>()
    let writesBefore = mock.Traffic.writes

    let send (sender: int) =
        task {
            try
                let mutable number = 0

                while true do
                    number <- number + 1
                    let value = $"{sender}-{number}"
                    let! posted = sendAsync "POST" url [] (Encoding.UTF8.GetBytes value)
                    responses.Enqueue((value, posted))
            with :? HttpRequestException ->
                ()
        }

    let senders = Task.WhenAll(Array.init 500 send)
    first.Process.Until("3,000 posts are answered", fun () -> responses.Count >= 3000)
    Expect.allEqual [ for _, posted in Seq.take 3000 responses -> posted.status ] 200 "the statuses"
    Expect.isLessThan (mock.Traffic.writes - writesBefore) 600L "posts share commits"
    finish first.Process
    senders.WaitAsync(patience).Wait()

    use second = start mock
    let records = recordsOf second.Process "t"

    for value, posted in responses do
        if not (List.contains posted.status allowed) then
            Expect.equal (textOf records[(stored posted).Head].Value) (Some value) "the acknowledged record"

/// Until its end, a body in chunks reserves the topic's limit, and the broker has room for only a few of those.
let private chunked () =
    use mock = new S3Mock({ ordinary with delay = TimeSpan.FromMilliseconds 500.0 })
    use broker = start mock
    let url = listenerOf broker.Process + path

    let send _ =
        sendAsync "POST" url [ "Transfer-Encoding", "chunked" ] (Array.zeroCreate 6000)

    stored (send 0).Result |> ignore
    Expect.allEqual [ for posted in Task.WhenAll(Array.init 200 send).Result -> posted.status ] 200 "the statuses"

let private outage () =
    use mock = new S3Mock(ordinary)
    use broker = start mock
    stored (post broker.Process path [] "") |> ignore
    mock.Rule <- fun _ -> Refuse(500, "InternalError")

    let posts = [
        for target in [ path; "/topics/new/webhook" ] -> sendAsync "POST" (listenerOf broker.Process + target) [] [||]
    ]

    for posted in Task.WhenAll(posts).Result do
        Expect.equal (posted.status, posted.retryAfter.IsSome) (503, true) posted.text

    mock.Rule <- fun _ -> Serve
    broker.Process.Until("posts succeed again", fun () -> (post broker.Process path [] "").status = 200)

/// The store's clock jumps ahead, as it does for a machine that resumes with the time of its suspension.
let private afterFreeze () =
    use mock = new S3Mock(ordinary)
    use broker = start mock
    stored (post broker.Process path [] "") |> ignore
    Thread.Sleep(TimeSpan.FromSeconds 5.5)
    mock.Rule <- fun _ -> ServeWith [ "Date", DateTime.UtcNow.AddHours(12.0).ToString "R" ]
    let place = (stored (post broker.Process path [] "")).Head
    let timestamp = (recordsOf broker.Process "t").[place].Timestamp.UtcDateTime
    Expect.isGreaterThan (timestamp - DateTime.UtcNow).TotalHours 11.9 "the record has the store's time"

let tests =
    testList "posts on S3" [
        testCase "every record that got 200 survives a kill under 500 senders" (fun () -> underLoad _.Kill() [])
        |> Tier.ci
        testCase "a graceful shutdown under 500 senders rejects posts with 503" (fun () ->
            underLoad (fun broker -> Expect.equal (fst (broker.Terminate())) 0 "the exit code") [ 503 ])
        testCase "chunked posts hold only their own size while they wait for a commit" chunked
        testCase "an outage of the store gives 503" outage
        testCase "the first post after a suspension does not get the frozen time" afterFreeze
    ]
