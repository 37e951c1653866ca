/// Stores behind slow links, buffering proxies and NATs that drop connections.
module Tansu.PropertyTests.Stores.SlowLinks

open System
open System.Net
open System.Net.Sockets
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Broker.Settings
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.Domain.Writers
open Tansu.Engine
open Tansu.Log
open Tansu.PropertyTests
open Tansu.PropertyTests.Host
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Stores.Helpers
open Tansu.PropertyTests.Stores.Relay
open Tansu.PropertyTests.Stores.S3Server

let private megabyte = 1_000_000L

let private enter (window: TransferWindow) priority count =
    List.init count (fun _ -> window.Enter(megabyte, priority))

let private admitted (slots: TransferWindow.Slot list) =
    slots |> List.filter _.Admitted.IsCompletedSuccessfully |> List.length

/// Returns a window of 4 s that has measured a transfer of 2 MB.
let private measured (seconds: float) =
    let time = ManualTime()
    let window = TransferWindow time
    let slot = window.Enter(2L * megabyte, TransferPriority.Client)
    time.Advance(TimeSpan.FromSeconds seconds)
    slot.Complete()
    window, time

let private windows = [
    test "the window follows the throughput" {
        for seconds, expected in [ 8.0, 1; 2.0, 4; 0.125, 64 ] do
            let slots = enter (fst (measured seconds)) TransferPriority.Client 100
            Expect.equal (admitted slots) expected $"2 MB in {seconds} s"
    }

    test "commits never wait, and background work yields to clients without starving" {
        let window, _ = measured 2.0

        let counts =
            [
                TransferPriority.Client
                TransferPriority.Background
                TransferPriority.Commit
            ]
            |> List.map (fun priority -> admitted (enter window priority 20))

        Expect.equal counts [ 4; 1; 20 ] "beside clients"
        Expect.equal (admitted (enter (fst (measured 2.0)) TransferPriority.Background 20)) 16 "alone"
    }

    test "timeouts shrink the window, and a cancelled transfer gives up its place" {
        let window, time = measured 0.125
        let running, waiting = List.splitAt 64 (enter window TransferPriority.Client 100)
        waiting.Head.Dispose()
        time.Advance(TimeSpan.FromSeconds 30.0)
        running |> List.iter _.TimeOut()
        Expect.equal (admitted waiting, admitted [ waiting[1] ]) (1, 1) "only the next in line"
    }
]

/// Returns the produce window of a database, and a function that commits its admitted requests after a delay.
let private ofDatabase () =
    let time = ManualTime()

    let window =
        ProduceWindow.For(ReplicaOptions(EntryBacklog = TimeSpan.FromSeconds 2.0, TimeProvider = time))

    let round (secondsOf: int -> float) =
        let slots = List.init 100 (fun _ -> window.Enter(int megabyte, false))
        let running, waiting = List.splitAt (admitted slots) slots
        waiting |> List.iter _.Dispose()
        time.Advance(TimeSpan.FromSeconds(secondsOf running.Length))
        running |> List.iter _.Complete()
        running.Length

    window, time, round

let private quickly (_: int) = 0.01

let private databaseWindows = [
    test "a database's window doubles with each commit up to a few entries, and starts again after a pause" {
        let _, time, round = ofDatabase ()
        Expect.equal (List.init 7 (fun _ -> round quickly)) [ 1; 4; 8; 16; 32; 34; 34 ] "megabytes per commit"
        time.Advance(TimeSpan.FromSeconds 20.0)
        Expect.equal (round quickly) 3 "after the pause"
    }

    test "a database that becomes slow gets two seconds' worth" {
        let _, _, round = ofDatabase ()
        List.init 7 (fun _ -> round quickly) |> ignore

        for count in
            List.init 10 (fun _ -> round (fun megabytes -> float megabytes / 4.0))
            |> List.skip 2 do
            Expect.isTrue (count >= 8 && count <= 10) $"{count} MB in flight at 4 MB/s"
    }

    test "a distant database gets a burst at once, and is named as the cause of an overload" {
        let speed = Speed.afterWrite 0.0 100L 0.3 true Speed.unknown

        let options =
            ReplicaOptions(
                EntryBacklog = TimeSpan.FromSeconds 2.0,
                TimeProvider = ManualTime(),
                Speed = fun () -> speed
            )

        let window = ProduceWindow.For options
        Expect.equal (admitted (List.init 100 (fun _ -> window.Enter(1_000_000, false)))) 17 "megabytes"
        Expect.stringContains (window.DescribeOverload()) "write latency of 300 ms" "the cause"
    }

    test "a round trip that grows while large writes are slow to send is not called the store's latency" {
        let describe (writes: (float * int64 * float) list) =
            let write speed (now, bytes, took) =
                Speed.afterWrite now bytes took true speed

            let speed = List.fold write Speed.unknown writes

            let options =
                ReplicaOptions(EntryBacklog = TimeSpan.FromSeconds 2.0, Speed = fun () -> speed)

            (ProduceWindow.For options).DescribeOverload()

        let queued = [ 0.0, 1L, 1.2; 2.0, 8_000_000L, 2.0; 4.0, 1L, 1.9 ]
        Expect.stringContains (describe queued) "take 1900 ms, and large ones much longer" "both may be the cause"
        Expect.stringContains (describe (queued @ [ 20.0, 8_000_000L, 1.9 ])) "write latency of 1900 ms" "later"
    }

    test "small requests pass the full window of an object store, but not without limit" {
        let window =
            ProduceWindow.For(ReplicaOptions(DataObjectBytes = 1, TimeProvider = ManualTime()))

        Expect.equal (admitted (List.init 3 (fun _ -> window.Enter(1_000_000, false)))) 2 "large requests"
        let small = List.init 100 (fun _ -> window.Enter(4096, false))
        Expect.equal (admitted small) 16 "small requests"
        small.Head.Complete()
        Expect.isTrue (window.Enter(100, false)).Admitted.IsCompleted "a small request after one has ended"
    }

    test "a request waits for an object store's window for two thirds of its timeout" {
        let window = ProduceWindow.For(ReplicaOptions(DataObjectBytes = 1))
        Expect.equal (window.LongestWait(TimeSpan.FromSeconds 30.0)).TotalSeconds 20.0 "seconds"
    }

    test "a request waits for a database's window until just before its timeout" {
        let window, _, _ = ofDatabase ()

        let waits = [
            for seconds in [ 30.0; 4.0 ] -> window.LongestWait(TimeSpan.FromSeconds seconds).TotalSeconds
        ]

        Expect.equal waits [ 27.0; 2.0 ] "seconds"
    }

    test "small requests and those for a data store pass a database's full window" {
        let window, _, _ = ofDatabase ()
        let slots = [ for bytes in [ 1_000_000; 100_000; 1000 ] -> window.Enter(bytes, false) ]
        Expect.equal (slots |> List.map _.Admitted.IsCompleted) [ true; false; true ] "admitted"
        Expect.isNull (window.Enter(1_000_000, true)) "the slot for a data store"
    }
]

let private relayed name (options: StoreOptions) (body: S3Mock.S3Mock -> Relay -> IStore -> Task<unit>) =
    testCaseTask name (fun () ->
        task {
            use mock = new S3Mock.S3Mock(S3Mock.ordinary)
            use relay = new Relay(Uri(mock.Endpoint 0).Port)
            relay.Open(fun () -> false)

            use! store =
                patiently (fun () -> openFrom $"http://127.0.0.1:{relay.Port}" { at "test/x" with options = options })

            do! body mock relay store
        })

let private put (store: IStore) name bytes =
    store.Blobs.PutAsync(name, sequence bytes, none).AsTask()

let private progressing =
    relayed
        "a transfer that outlasts the request timeout is neither cancelled nor hedged"
        (StoreOptions(RequestTimeout = TimeSpan.FromSeconds 2.0, Hedges = true))
        (fun _ relay store ->
            task {
                let name, bytes =
                    DataObjectName.Make("shard-0", 1L, Guid.Empty, 1L), content 1 520_000

                let requests = (store :?> S3Store).Requests
                let before = requests.Snapshot().Put
                relay.BytesPerSecond <- 200_000.0
                do! put store name bytes
                Expect.equal (requests.Snapshot().Put - before) 1L "uploads"

                // Only its progress keeps a download alive that is much slower than expected.
                relay.BytesPerSecond <- 30_000.0
                let! read = readBlob store.Blobs name 0L 100_000
                Expect.equal read bytes[..99_999] "the download"
            })

/// Without detection, a dropped connection would stall for this timeout.
let private patient = StoreOptions(RequestTimeout = TimeSpan.FromMinutes 2.0)

let private survivesDrop (relay: Relay) (store: IStore) =
    task {
        do! Task.WhenAll [ for number in 1..8 -> put store $"warm{number}" [| 1uy |] ]

        let write number =
            (put store $"a{number}" [| 1uy |]).WaitAsync patience

        // The pool may still be opening a connection for each of those writes, and such a connection escapes a drop.
        for number in 0..1 do
            relay.DropConnections()
            do! write number

        let! names = namesOf store.Blobs "a"
        Expect.equal names [ "a0"; "a1" ] "objects"
    }

/// The pool may hand out a connection before it notices the shutdown.
let private retiredConnection =
    testCaseTask "a request on a retired idle connection counts as not sent" (fun () ->
        task {
            use listener = new TcpListener(IPAddress.Loopback, 0)
            listener.Start()
            let socket = new Socket(SocketType.Stream, ProtocolType.Tcp)
            do! socket.ConnectAsync listener.LocalEndpoint
            use connection = new WatchedConnection(socket, TimeProvider.System, ignore)
            connection.RetireIfIdle TimeSpan.Zero
            use transfer = new Transfer(null, patience, patience, TimeProvider.System)
            Transfer.Current <- transfer
            let writing = connection.WriteAsync(ReadOnlyMemory [| 1uy |]).AsTask()
            do! failsWith<ConnectionRetiredException> "the write" (fun () -> writing)
        })

let private slowServer =
    test "a retry outwaits a server that only seemed dead, and raises the limit for a while" {
        let time, seconds = ManualTime(), (fun (count: float) -> TimeSpan.FromSeconds count)
        let timeout = DropTimeout time
        timeout.OnDropped "a"
        Expect.equal (timeout.For "a", timeout.For "b") (TimeSpan.MaxValue, seconds 3.0) "only the retry"
        timeout.OnResponse(seconds 6.0)
        Expect.equal (timeout.For "a") (seconds 9.0) "while the server is slow"
        time.Advance(seconds 30.0)
        Expect.equal (timeout.For "a") (seconds 3.0) "later"
    }

let private openDesk (store: IStore) =
    let options = ClusterOptions(AdvertisedHost = "localhost", AdvertisedPort = 9092)
    Desk.Open(BrokerSettings(), TimeProvider.System, store, options)

let private large () =
    batchAt CompressionCodec.None (DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()) 1 1_000_000

let private backpressure =
    relayed "a produce request beyond the window times out unsent, and the others commit" patient (fun _ relay store ->
        task {
            use! desk = openDesk store
            let! _ = desk.Create("t", 2, [])
            relay.BytesPerSecond <- 30_000.0
            let first = desk.Produce("t", [ 0, large (); 1, large () ])
            let queued = desk.Connect().Produce("t", [ 0, large () ])
            let hasty = produceRequest null "t" [ 0, large () ]
            hasty.TimeoutMs <- 200
            let! response = desk.Connect().Ask<_, ProduceResponse>(hasty, 9)
            let rejected = response.Responses[0].PartitionResponses[0]
            Expect.equal rejected.ErrorCode ErrorCode.RequestTimedOut "producers retry this error"
            Expect.stringContains rejected.ErrorMessage "exceeds the available bandwidth" "the cause"
            relay.BytesPerSecond <- infinity
            let! answers = Task.WhenAll(first, queued)
            Expect.equal [ for answer in answers -> answer.Head.BaseOffset ] [ 0L; 1L ] "offsets"
        })

let private partialFetch =
    relayed "a slow fetch responds in time, and the next one gets its download" patient (fun mock relay store ->
        task {
            use! direct = openFrom (mock.Endpoint 0) (at "test/x")
            use! writer = openDesk direct
            let! _ = writer.Create("t", 1, [])
            let! _ = writer.Produce("t", [ 0, large () ])
            use! reader = openDesk store

            for rate, expected in [ 30_000.0, []; infinity, [ 0L ] ] do
                relay.BytesPerSecond <- rate
                let! response = reader.Ask<_, FetchResponse>(fetch "t" [ wanted 0 0L 900_000 ], 12)
                let fetched = response.Responses[0].Partitions[0]
                Expect.equal (fetched.ErrorCode, List.ofSeq (baseOffsets fetched)) (ErrorCode.None, expected) "batches"
        })

let tests =
    testList "slow links" [
        yield! windows
        yield! databaseWindows
        slowServer
        backpressure
        relayed "a dropped pool of S3 fails no write" patient (fun _ -> survivesDrop)
        retiredConnection
        Tier.all progressing
        Tier.all partialFetch
    ]
