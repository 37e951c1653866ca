/// Every bit of a stored chunk and of an index page is flipped, and the reader gives the right bytes or names the
/// damage.
module Tansu.PropertyTests.Damage.Chunks

open System
open System.Buffers
open System.Threading
open Expecto
open Tansu.Engine.Compaction
open Tansu.Engine.Reading
open Tansu.Adapters.Stores
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.PropertyTests.Replica.Rig

let private none = CancellationToken.None

/// Batches of three records each, with these base offsets.
let batchesAt (offsets: int64 list) =
    Array.concat [
        for offset in offsets do
            let batch = recordBatch 3 4
            RecordBatchEditor.SetBaseOffset(Span batch, offset)
            RecordBatchEditor.SetPartitionLeaderEpoch(Span batch, 0)
            batch
    ]

let chunkOf source (offsets: int64 list) position : Chunk = {
    BaseOffset = List.head offsets
    LastOffset = List.last offsets + 2L
    Source = source
    Position = position
    Length = (batchesAt offsets).Length
    MaxTimestampMs = 2L
}

let flipped (bit: int) (bytes: byte[]) =
    Array.updateAt (bit / 8) (bytes[bit / 8] ^^^ (1uy <<< bit % 8)) bytes

/// A reader with a cache, on a store of its own.
type private Bench() =
    let store = new MemoryStore() :> IStore
    let log = store.OpenLogAsync("shard-0", none).AsTask().Result
    member val Reader = RecordsReader(0, log, store.Blobs, RecordCache 100_000L, 0)

    member _.Put(name, bytes: byte[]) =
        store.Blobs.PutAsync(name, ReadOnlySequence bytes, none).AsTask().Wait()

    /// The bytes, or the message of the error.
    member this.Read(partition: Partition, offset) =
        try
            Ok(
                this.Reader
                    .ReadAsync(partition, offset, 100_000, true, none)
                    .AsTask()
                    .GetAwaiter()
                    .GetResult()
                    .Joined()
                    .ToArray()
            )
        with :? Tansu.Adapters.Stores.StoreException as failure ->
            Error failure.Message

let private withChunks (chunks: Chunk list) = {
    Partition.empty with
        HighWatermark = (List.last chunks).LastOffset + 1L
        Chunks = ChunkList.CreateRange chunks
}

let tests =
    testList "chunks" [
        for kind, source in [ "segment", Segment "s"; "data object", DataObject "s" ] do
            testCase $"a flipped bit in a {kind} is named and counted, and is neither served nor cached" (fun () ->
                let offsets = [ 8L; 11L; 14L ]
                let right = batchesAt offsets
                let partition = withChunks [ chunkOf source offsets 0 ]

                for bit in 0 .. right.Length * 8 - 1 do
                    let bench = Bench()
                    bench.Put("s", flipped bit right)

                    match bench.Read(partition, 8L) with
                    | Ok bytes ->
                        Expect.equal bytes right $"bit {bit}"
                        Expect.isLessThan (bit / 8 % (right.Length / 3)) 16 "a field that the broker sets"
                    | Error message ->
                        Expect.stringContains message "offset 8 to 16 in object s are corrupt" "the place"
                        Expect.equal bench.Reader.DamagedReads 1L "counted"
                        bench.Put("s", right)
                        Expect.equal (bench.Read(partition, 8L)) (Ok right) "after the object has been restored")

        testCase "a wide fetch does not find a damaged small chunk among its neighbours" (fun () ->
            let bench = Bench()
            let one = (batchesAt [ 0L ]).Length

            let chunks =
                Array.init 4096 (fun index -> chunkOf (Segment "s") [ 0L ] (index * one))

            bench.Put("s", flipped (8 * (2 * one - 2)) (batchesAt (List.replicate 4096 0L)))
            use lease = new RecordLease()

            let reads =
                chunks
                |> Array.map (fun chunk -> PartitionRead(bench.Reader, withChunks [ chunk ], 0L, 3L, one))

            ReadExecutor(reads, ReadLimits(1_000_000, true), lease).RunAsync(none).AsTask().Wait()
            let lengths = [ for index in 0..2 -> reads[index].Records.Length ]
            Expect.equal lengths [ one; 0; one ] "only the second one is left out")

        for kind, hasChecksum in
            [
                "an index page", true
                "an index page of 0.1.0, which has no checksum,", false
            ] do
            testCase $"a flipped bit in {kind} hides no record" (fun () ->
                let offsets = [ [ 0L; 3L ]; [ 6L; 9L ]; [ 12L ] ]
                let one = (batchesAt [ 0L ]).Length

                let chunks =
                    offsets
                    |> List.mapi (fun index offsets -> chunkOf (Segment "s") offsets (2 * index * one))

                let writer = PageWriter("shard-0", struct ("p", 0L))
                let page = writer.Add(List.toArray chunks)
                let bytes = writer.Contents[0]
                let bytes = if hasChecksum then bytes else bytes[.. bytes.Length - 5]

                let partition = {
                    Partition.empty with
                        HighWatermark = 15L
                        Pages = Partition.empty.Pages.Add { page with Length = bytes.Length }
                }

                for bit in -1 .. bytes.Length * 8 - 1 do
                    let bench = Bench()
                    bench.Put("s", batchesAt (List.concat offsets))
                    bench.Put("p", (if bit < 0 then bytes else flipped bit bytes))

                    for offset in [ 0L; 5L; 6L; 11L; 14L ] do
                        match bench.Read(partition, offset) with
                        | Ok read ->
                            let right = batchesAt [ offset / 3L * 3L .. 3L .. 12L ]
                            Expect.isTrue (bit < 0 || not hasChecksum) $"bit {bit} is noticed"
                            Expect.isNonEmpty read $"bit {bit}, offset {offset}"
                            Expect.equal read right[.. read.Length - 1] $"bit {bit}, offset {offset}"
                        | Error message -> Expect.isGreaterThanOrEqual bit 0 message)
    ]
