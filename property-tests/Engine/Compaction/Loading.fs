/// ChunkLoader: which chunks it reads with one request, and that it frees its memory even if a read fails.
module Tansu.PropertyTests.Replica.Loading

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Memory
open Tansu.Engine.Compaction
open Tansu.Engine.Reading
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.PropertyTests

let private chunkBytes = 100_000
let private perObject = 4
let private objects = 9

/// Object store whose objects hold zeros and may be missing. Reports the length of every read.
let private store (isMissing: string -> bool) onRead = {
    new IBlobStore with
        member _.PutAsync(_, _, _) = raise (NotSupportedException())

        member _.ReadAsync(name, _, destination, _) =
            task {
                onRead destination.Length
                // Let the other reads begin before this one fails.
                do! Task.Yield()

                if isMissing name then
                    raise (BlobMissingException(name, "there is none"))

                destination.Span.Clear()
            }
            |> ValueTask

        member _.DeleteAsync(_, _) = raise (NotSupportedException())
        member _.ListAsync(_, _) = raise (NotSupportedException())
}

/// Chunks in the order of their offsets; every four of them lie side by side in one object.
let private chunks: Chunk array = [|
    for number in 0 .. objects * perObject - 1 do
        {
            BaseOffset = int64 number
            LastOffset = int64 number
            Source = Segment $"object-{number / perObject}"
            Position = number % perObject * chunkBytes
            Length = chunkBytes
            MaxTimestampMs = 1L
        }
|]

let private load blobs (memoryBytes: int64) =
    task {
        let! log =
            (new MemoryStore(MemorySpace(), StoreOptions.Default) :> IStore)
                .OpenLogAsync("shard-0", CancellationToken.None)

        let reader = RecordsReader(0, log, blobs, RecordCache 0L, 0)
        use blocks = new NativeBlocks()
        let loader = ChunkLoader(log, blobs, reader, blocks, 8, memoryBytes)
        use memory = new ScratchMemory(blocks)
        let! loaded = loader.LoadAsync(chunks, memory, CancellationToken.None)
        Expect.all loaded (fun chunk -> chunk.Bytes.Length = chunkBytes) "whole chunks"
    }

let tests =
    // Run alone: the memory of native blocks is counted for the whole process.
    testSequenced
    <| testList "loading" [
        for memoryBytes, expected in [ 32L * 1024L * 1024L, perObject; 1_700_000L, 2; 1L, 1 ] do
            testCaseTask $"with {memoryBytes} bytes for reads, {expected} neighbours are read together" (fun () ->
                task {
                    let mutable largest = 0
                    do! load (store (fun _ -> false) (fun length -> largest <- max largest length)) memoryBytes
                    Expect.equal largest (expected * chunkBytes) "the largest read"
                })

        testCaseTask "PostgreSQL reads the chunks of many small entries with one statement" (fun () ->
            task {
                let server, none = Stores.PostgresServer.shared.Value, CancellationToken.None
                let! database = server.NewDatabase()

                use! postgres =
                    PostgresStore.OpenAsync(server.Url database, StoreOptions.Default, none)

                let! log = postgres.OpenLogAsync("shard-0", none)
                let small = ResizeArray<Chunk>()

                for chunk in chunks do
                    let number = chunk.BaseOffset + 1L
                    let batch = Rig.recordBatch 1 (10 + int number)
                    let! _ = Stores.Helpers.tryAppend log number [| 1uy |] (Array.append [| 0uy |] batch)
                    small.Add { chunk with Source = InlineEntry number; Position = 1; Length = batch.Length }

                use blocks = new NativeBlocks()
                let reader = RecordsReader(0, log, postgres.Blobs, RecordCache 0L, 0)
                let loader = ChunkLoader(log, postgres.Blobs, reader, blocks, 8, 1_000_000L)
                let! loaded = loader.LoadAsync(small, null, none)
                Expect.all loaded (fun chunk -> isNull chunk.Damage) "intact batches"
                Expect.equal loader.Reads 1L "statements"
                do! log.TrimAsync(2L, none)

                do!
                    Stores.Helpers.failsWith<EntryMissingException> "a trimmed entry" (fun () ->
                        loader.LoadAsync(small, null, none).AsTask())
            })
        |> Tier.ci

        testCase "memory that has been returned is used again, and is no more than was needed at once" (fun () ->
            let before = NativeBlock.BytesInUse
            let blocks = new NativeBlocks()
            let random = Random(int Check.seed)
            let rented = Collections.Generic.List<NativeBlock>()
            let mutable inUse = 0L
            let mutable most = 0L

            for _ in 1..2_000 do
                if rented.Count > 0 && random.Next 2 = 0 then
                    let block = rented[random.Next rented.Count]
                    rented.Remove block |> ignore
                    inUse <- inUse - int64 block.Length
                    blocks.Return block
                elif rented.Count < 20 then
                    let length = 1 + random.Next 1_000_000
                    let block = blocks.Rent length
                    Expect.isGreaterThanOrEqual block.Length length "long enough"

                    Expect.isLessThanOrEqual
                        block.Length
                        (max 65_536 (length + length / 2 + 65_536))
                        "and not much longer"

                    Expect.isFalse (rented.Contains block) "nobody else's"
                    rented.Add block
                    inUse <- inUse + int64 block.Length

                most <- max most inUse
                Expect.isLessThanOrEqual (NativeBlock.BytesInUse - before) most "the most in use at once"

            let block = blocks.Rent 300_000
            most <- max most (inUse + int64 block.Length)
            blocks.Return block
            let again = blocks.Rent 300_000
            Expect.isTrue (obj.ReferenceEquals(block, again)) "the same again"
            blocks.Return again
            Expect.isLessThanOrEqual (NativeBlock.BytesInUse - before) most "nothing more"
            (blocks :> IDisposable).Dispose()
            rented |> Seq.iter blocks.Return
            Expect.equal NativeBlock.BytesInUse before "all given back")

        testCaseTask "a read that fails, and those beside it, give their memory back" (fun () ->
            task {
                let before = NativeBlock.BytesInUse
                let mutable failures = 0

                for _ in 1..20 do
                    try
                        do! load (store (fun name -> name = "object-0") ignore) (32L * 1024L * 1024L)
                    with :? BlobMissingException ->
                        failures <- failures + 1

                Expect.equal failures 20 "each time"

                Expect.isLessThan
                    (NativeBlock.BytesInUse - before)
                    (int64 (20 * chunkBytes))
                    "bytes that are still in use"
            })
    ]
