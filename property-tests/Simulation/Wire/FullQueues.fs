/// Fills each queue of a broker with 256 MiB while its store fails, and counts what failing the requests costs.
module Tansu.PropertyTests.Simulation.FullQueues

open System
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Broker.Network
open Tansu.Broker.Runtime
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.CommandLine
open Tansu.PropertyTests
open Tansu.PropertyTests.Handlers.GroupRequests

let private heapBytes = 128L <<< 20
let private partitionCount = 100
let private timeout = TimeSpan.FromSeconds 30.0
let private limits = ConnectionOptions TimeProvider.System

/// Requests that wait in one queue. `Frame` makes the request with a number.
[<NoComparison; NoEquality>]
type private Load = { Requests: int; PerConnection: int; Frame: int -> byte[] }

let private batch (builder: RecordBatchBuilder) (valueBytes: int) =
    builder.Append(1L <<< 40, Nullable(), ReadOnlyMemory(Array.zeroCreate<byte> valueBytes), ReadOnlySpan.Empty)
    builder.Build()

let private produce builder valueBytes =
    Requests.produce null timeout "t" 0 (batch builder valueBytes)

let private pipelined connections perConnection version (request: int -> #IMessage<_>) = {
    Requests = connections * perConnection
    PerConnection = perConnection
    Frame = request >> Frames.encode "client" 1 version
}

/// Sends one request on each of almost as many connections as the broker admits.
let private crowd version request = pipelined 1000 1 version request

/// The clients share one frame, since they also share the heap with the broker.
let private identical (load: Load) =
    let frame = load.Frame 0
    { load with Frame = fun _ -> frame }

let private loads () = [
    "pipelined produces", pipelined 1 limits.MaxInFlightProduces 9s (fun _ -> produce (RecordBatchBuilder()) 100)
    "sequenced produces",
    pipelined 1 limits.MaxInFlightProduces 9s (fun number ->
        produce (RecordBatchBuilder(ProducerId = 7L, ProducerEpoch = 0s, BaseSequence = number)) 100)
    "small produces", identical (crowd 9s (fun _ -> produce (RecordBatchBuilder()) 30_000))
    "large produces", identical (crowd 9s (fun _ -> produce (RecordBatchBuilder()) 300_000))
    "pipelined commits",
    identical (pipelined 200 limits.MaxInFlightRequests 8s (fun _ -> commitRequest "g" "t" [ 0, 1L ]))
    for width in [ 25; partitionCount ] do
        let partitions = [ 0 .. width - 1 ]
        let commit = commitRequest "g" "t" [ for partition in partitions -> partition, 1L ]
        let batches = [ for partition in partitions -> partition, batch (RecordBatchBuilder()) 1 ]
        let produce = Handlers.Desk.produceRequest null "t" batches
        $"commits of {width} partitions", identical (pipelined 100 limits.MaxInFlightRequests 8s (fun _ -> commit))
        $"produces to {width} partitions", identical (pipelined 1 limits.MaxInFlightProduces 9s (fun _ -> produce))
    "fetches", crowd 12s (fun number -> Requests.fetch false timeout (1 <<< 20) "t" (number % partitionCount) 0L)
    "long polls", crowd 12s (fun _ -> Requests.fetch true timeout (1 <<< 20) "t" 0 1L)
    "offset lookups", crowd 7s (fun number -> Requests.listOffsets false "t" (number % partitionCount) 0L)
    "offset fetches", crowd 7s (fun number -> Requests.stableOffset $"g{number}" "t" 0)
    // A join costs in proportion to its group even with a healthy store, so the groups have a fixed size.
    "classic joins", crowd 3s (fun number -> joinRequest $"g{number / 50}" "")
    "consumer joins", crowd 1s (fun number -> consumerJoin $"m{number}")
    "producer ids", crowd 4s (fun _ -> Requests.initProducerId null timeout (-1L, -1s))
    "transactional ids", crowd 4s (fun number -> Requests.initProducerId $"x{number}" timeout (-1L, -1s))
    "new topics", crowd 7s (fun number -> AdminRequests.createTopic timeout $"t{number}" 1 Map.empty)
]

let private outages =
    Map [
        "fails", Faults.away
        "hangs", { Faults.none with Delay = TimeSpan.FromHours 1.0 }
    ]

/// A broker, an outage of 70 s, and the requests that arrive at its start.
type private Outage(outage: Faults, load: Load) =
    let scheduler = Scheduler(Random 1, 20_000_000)
    let findings = Findings((fun () -> scheduler.Now), false)
    let tcp, bucket = Tcp scheduler, Bucket("s3://cluster", scheduler, ignore)
    let broker = scheduler.NewProcess("broker", TimeSpan.Zero)
    let warnings = ResizeArray<string>()
    let mutable faults = Faults.none
    let mutable allocatedBytes = 0L
    let mutable heldBytes = 0L
    let mutable countedUntil = 0L

    let countAllocations (owner: Process) =
        let total = GC.GetAllocatedBytesForCurrentThread()

        if owner = broker && not (obj.ReferenceEquals(faults, Faults.none)) then
            allocatedBytes <- allocatedBytes + total - countedUntil

        countedUntil <- total

    let openStore _ options token : Task<IStore> =
        task {
            let place = BucketPlace(bucket, Line.Of(broker, fun () -> faults))
            let! store = S3Store.OpenAsync(place, options, null, token)

            Determinism.set store.Limits [ nameof store.Limits.NeedsVerification, box false ]
            |> ignore

            return store :> IStore
        }

    let runBroker () =
        let flags = BrokerOptions.Defaults.With(BrokerFlags.StorageEngine, bucket.Url)

        let stack =
            BrokerStack(tcp, broker, "broker", flags, heapBytes, warnings.Add, findings.Violation)

        let withoutCache () = [ "CacheBytes", box 0L ]
        task { do! stack.Run(StoreOpener openStore, withoutCache, BrokerObserver()) }

    let writeAndRead (client: WireClient) =
        task {
            let records = batch (RecordBatchBuilder()) 10_000
            let batches = List.init partitionCount (fun partition -> "t", partition, records)

            let! produced =
                client.Send<_, ProduceResponse>(timeout, 9, Requests.produceAll null timeout batches)

            Expect.equal (Requests.errorOf produced) ErrorCode.None "produced"

            let! fetched =
                client.Send<_, FetchResponse>(timeout, 12, Requests.fetch false timeout 1000 "t" 1 0L)

            Expect.equal (int fetched.Responses[0].Partitions[0].Records.Length) records.Length "fetched"
        }

    let live (clients: Process) =
        let sleep (seconds: float) =
            Task.Delay(TimeSpan.FromSeconds seconds, clients.Time)

        task {
            let emptyBytes = GC.GetTotalMemory true
            scheduler.Spawn(broker, runBroker) |> ignore
            do! sleep 1.0
            let client = WireClient(tcp, clients, "broker")

            let create =
                AdminRequests.createTopic timeout "t" partitionCount (Map [ "retention.ms", "-1" ])

            let! _ = client.Send<_, CreateTopicsResponse>(timeout, 7, create)
            do! writeAndRead client
            faults <- outage

            for numbers in List.chunkBySize load.PerConnection [ 0 .. load.Requests - 1 ] do
                let socket = tcp.Connect(clients, "broker")
                socket.Connection.Outbound.Discard()
                numbers |> List.iter (load.Frame >> socket.Send)

            do! sleep 4.0
            heldBytes <- GC.GetTotalMemory true - emptyBytes
            do! sleep 66.0
            faults <- Faults.none
            do! sleep 20.0
            let recoveredAt = scheduler.Now
            do! writeAndRead client
            Expect.isLessThan (scheduler.Now - recoveredAt).TotalSeconds 2.0 "the latency after the outage"
            Expect.isLessThan warnings.Count 15 (String.concat "\n" (Seq.truncate 30 warnings))
        }

    member _.Run() =
        let outcome =
            Harness.run (Trial.ofSeed "Sound" 1) Map.empty scheduler findings Harness.isBug countAllocations live

        {|
            BytesPerRequest = allocatedBytes / int64 load.Requests
            HeldBytes = heldBytes
            Violations = outcome.Violations
        |}

/// A run takes over its process, so the test starts this command. Its argument names the outage.
let command = "full-queues"

let check (arguments: string list) =
    let failures = [
        for name, load in loads () do
            let quarter =
                Outage(outages[arguments.Head], { load with Requests = load.Requests / 4 }).Run()

            let full = Outage(outages[arguments.Head], load).Run()

            let costs =
                $"{full.BytesPerRequest} bytes per request, or {quarter.BytesPerRequest} for a quarter of them"

            Console.Out.WriteLine $"{name}: {full.HeldBytes >>> 20} MiB held; {costs}"

            for violation in quarter.Violations @ full.Violations do
                $"{name}: {violation}"

            if full.BytesPerRequest > quarter.BytesPerRequest * 3L / 2L then
                $"{name}: the cost grows faster than the queue"

            if full.HeldBytes > heapBytes * 5L / 8L then
                $"{name}: one queue takes the three eighths of the heap that the state may need"
    ]

    failures |> List.iter Console.Out.WriteLine
    min 1 failures.Length

let tests =
    testList "simulation" [
        for outage in outages.Keys ->
            testCase $"full queues cost bounded memory and few log lines while the store {outage}" (fun () ->
                Machine.expectSuccess [ "chrt"; "--idle"; "0"; "dotnet"; Machine.runner; command; outage ]
                |> ignore)
            |> if outage = "hangs" then Tier.ci else Tier.all
    ]
