/// The real program with 256 MiB, and producers whose batches would make an index larger than its heap.
module Tansu.PropertyTests.EndToEnd.LargeStates

open System
open System.Threading.Tasks
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RawClients
open Tansu.PropertyTests.EndToEnd.RealBroker

let private startWith (scratch: Scratch) (store: string) (flags: string list) =
    RealBroker.Start(
        scratch.Path,
        [
            "--listener-url"
            "tcp://127.0.0.1:0"
            "--storage-engine"
            store
            "--memory-limit"
            "256MiB"
            yield! flags
        ]
    )

let private create (client: RawClient) partitions =
    task {
        let topic =
            CreateTopicsRequest.CreatableTopic(Name = "t", NumPartitions = partitions, ReplicationFactor = -1s)

        do! client.Send(frame (CreateTopicsRequest(Topics = [| topic |])) 7)
        let! created = client.Receive<CreateTopicsResponse> 7
        Expect.equal created.Topics[0].ErrorCode ErrorCode.None "created"
    }

/// Produce request with one empty record for each partition.
let private wideFrame (partitions: int[]) =
    let builder = RecordBatchBuilder()
    builder.Append(DateTimeOffset.UtcNow.ToUnixTimeMilliseconds(), Nullable(), Nullable())
    let records = RecordBytes(ReadOnlyMemory(builder.Build()))

    let data = [|
        for index in partitions -> ProduceRequest.PartitionProduceData(Index = index, Records = records)
    |]

    let topic = ProduceRequest.TopicProduceData(Name = "t", PartitionData = data)
    frame (ProduceRequest(Acks = -1s, TimeoutMs = 120_000, TopicData = [| topic |])) produceVersion

let private write (broker: RealBroker) (frames: byte[][]) (offsets: int64 list) =
    task {
        use client = new RawClient(broker.Bootstrap)

        try
            for offset in offsets do
                for frame in frames do
                    do! client.Send frame
                    let! response = client.Receive<ProduceResponse> produceVersion

                    for answer in response.Responses[0].PartitionResponses do
                        if answer.ErrorCode <> ErrorCode.None || answer.BaseOffset <> offset then
                            failtest $"{answer.ErrorCode} and offset {answer.BaseOffset} instead of {offset}"
        with failure ->
            failtest $"{failure.Message}; the broker said:\n{broker.Log}"
    }

let private survives partitions width (rounds: int64) =
    testCaseTask
        $"{rounds} batches for each of {partitions} partitions, {width} in a request, are taken and open again"
        (fun () ->
            task {
                use scratch = new Scratch()

                let frames =
                    [| 0 .. partitions - 1 |] |> Array.chunkBySize width |> Array.map wideFrame

                use first = startWith scratch scratch.Store []
                use admin = new RawClient(first.Bootstrap)
                do! create admin partitions
                do! write first frames [ 0L .. rounds - 1L ]
                first.Kill()
                use second = startWith scratch scratch.Store []
                do! write second frames [ rounds; rounds + 1L ]
                use reader = new RawClient(second.Bootstrap)
                let mutable offset = 0L

                while offset < rounds + 2L do
                    do! reader.Send(fetchFrame "t" (partitions - 1) offset 1_000_000 30_000)
                    let! read = reader.Receive<FetchResponse> fetchVersion
                    let found, next = fetchedRange read.Responses[0].Partitions[0].Records offset
                    Expect.equal found offset "no record is missing"
                    offset <- next
            })

/// Fills the heap, and returns the broker's exit code and log. The record cache may grow beyond the heap.
let private fillHeap () =
    task {
        use scratch = new Scratch()
        use broker = startWith scratch scratch.Store [ "--cache-bytes"; "1GiB" ]
        use client = new RawClient(broker.Bootstrap)
        do! create client 1

        let! _ =
            Task.WhenAny [| write broker [| produceFrame "t" 0 900_000 |] [ 0L .. 300L ] |]

        let exitCode = broker.WaitForExit()
        return exitCode, broker.Log
    }

/// The garbage collector of .NET crashes if its own allocation is the first to fail (dotnet/runtime#74401). No code of
/// the broker runs then, so such a run is repeated.
let private endsWithoutMemory =
    testCaseTask "a broker that runs out of memory ends, and says what to do" (fun () ->
        let segmentationFault = 139

        let rec run triesLeft =
            task {
                match! fillHeap () with
                | exitCode, _ when exitCode = segmentationFault && triesLeft > 1 -> do! run (triesLeft - 1)
                | exitCode, log ->
                    Expect.equal exitCode 1 $"the exit code; the broker said:\n{log}"
                    Expect.isMatch log "ran out of memory.*--memory-limit" "the last line"
            }

        run 6)

let private fullMemoryStore =
    testCaseTask
        "a full memory:// store rejects records, serves those that it has, and recovers by a deletion"
        (fun () ->
            task {
                use scratch = new Scratch()
                use broker = startWith scratch "memory://" []
                use client = new RawClient(broker.Bootstrap)

                let produce () =
                    task {
                        do! client.Send(produceFrame "t" 0 900_000)
                        let! response = client.Receive<ProduceResponse> produceVersion
                        return response.Responses[0].PartitionResponses[0].ErrorCode
                    }

                let rec fill stored =
                    task {
                        match! produce () with
                        | ErrorCode.None -> return! fill (stored + 1L)
                        | error -> return stored, error
                    }

                do! create client 1
                let! stored, error = fill 0L
                Expect.equal error ErrorCode.KafkaStorageError broker.Log
                Expect.isGreaterThan stored 50L $"most of 64 MiB is used: {broker.Log}"
                Expect.equal (int64 (Clients.readAll broker.Bootstrap "t" 0).Length) stored "the acknowledged records"
                do! client.Send(frame (DeleteTopicsRequest(TopicNames = [| "t" |], TimeoutMs = 60_000)) 5)
                let! deleted = client.Receive<DeleteTopicsResponse> 5
                Expect.equal deleted.Responses[0].ErrorCode ErrorCode.None "deleted"
                do! create client 1

                for _ in 1..40 do
                    Waiting.until "the store has room again" (fun () -> produce().Result = ErrorCode.None)
            })

let tests =
    testList "with 256 MiB" [
        survives 1000 500 2000L
        survives 50_000 50_000 12L
        endsWithoutMemory
        fullMemoryStore
    ]
