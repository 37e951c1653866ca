/// Records that are decompressed piece by piece: the same results as at once, in little memory.
module Tansu.PropertyTests.Codec.RecordsStreaming

open System
open System.Buffers.Binary
open System.Collections
open System.IO
open Expecto
open FsCheck.FSharp
open Tansu.Codec.Records
open Tansu.PropertyTests
open Tansu.PropertyTests.Codec.RecordsSamples
open ZstdSharp.Unsafe

let private byCursor (batch: byte[]) =
    use cursor = new RecordCursor(memory batch)

    [
        while cursor.MoveNext() do
            let key = cursor.KeyIdentity.ToArray()
            cursor.Offset, cursor.TimestampMs, (if cursor.HasKey then Some key else None), cursor.HasValue
    ]

let private identityOf (key: byte[]) =
    if key.Length <= 32_768 then
        key
    else
        Array.append key[..32_767] (Security.Cryptography.SHA256.HashData key[32_768..])

let private byReader batch = [
    for offset, record in readWithOffsets batch ->
        offset, record.TimestampMs, Option.map identityOf record.Key, record.Value.IsSome
]

let private attempt read (batch: byte[]) =
    try
        Some(read batch)
    with :? RecordFormatException ->
        None

let private outcomeOf (batch: byte[]) =
    let limits = RecordBatchLimits(RequiresKeys = true, MaxBatchBytes = Int32.MaxValue)
    RecordBatchValidator.Validate(memory batch, &limits).Outcome

let private keyed (value: byte[]) = { record1 with Key = Some [| 1uy |]; Value = Some value }

/// Returns bytes that repeat at many distances.
let private echoing (length: int) =
    let random = Random 1
    let bytes = Array.zeroCreate<byte> length
    random.NextBytes bytes

    for start in 1000..500 .. length - 500 do
        Array.blit bytes (start - random.Next(1, min start (2 <<< random.Next 22))) bytes start (random.Next 500)

    bytes

/// Builds a batch whose zstd frame does not say its size, and asks for a window of 2 to this power.
let private withZstdWindow (power: int) records =
    let plain = buildWith (RecordBatchBuilder()) records
    let output = new MemoryStream()
    output.Write(plain, 0, RecordBatchHeader.Length)

    do
        use stream = new ZstdSharp.CompressionStream(output, 1)
        stream.SetParameter(ZSTD_cParameter.ZSTD_c_windowLog, power)
        stream.SetParameter(ZSTD_cParameter.ZSTD_c_checksumFlag, 1)
        stream.Write(plain, RecordBatchHeader.Length, plain.Length - RecordBatchHeader.Length)

    let batch = output.ToArray()
    BinaryPrimitives.WriteInt32BigEndian(batch.AsSpan 8, batch.Length - 12)
    batch |> edited 22 [| byte CompressionCodec.Zstd |] |> withCrc

let tests =
    testSequenced
    <| testList "piece by piece" [
        Check.propertyTimes 500 "a cursor and a reader agree, also about a batch with a changed byte"
        <| forAll
            (Gen.zip3 (Gen.resize 3 batch) (Gen.choose (0, 1_000_000)) (Gen.choose (0, 255)))
            (fun (batch, position, value) ->
                let bytes = build batch
                Expect.equal (byCursor bytes) (byReader bytes) "intact"
                let bytes = buildWith (RecordBatchBuilder()) (read bytes)
                let changed = bytes |> edited (21 + position % (bytes.Length - 21)) [| byte value |]
                Expect.equal (attempt byCursor changed) (attempt byReader changed) "changed")

        for codec in codecs do
            test $"large records of {codec} are checked and filtered, up to a limit on the result" {
                let records = [ keyed (echoing 100_000); record1; keyed (echoing 5_000_000) ]

                let batch =
                    buildWith (RecordBatchBuilder(Codec = codec, SnappyFraming = SnappyFraming.Raw)) records

                let keep maxBytes =
                    RecordBatchFilter.Keep(memory batch, BitArray [| true; false; true |], Nullable(), maxBytes)

                Expect.isTrue (readWithOffsets (keep 6_000_000L) = [ 0L, records[0]; 2L, records[2] ]) "records"
                Expect.throwsT<RecordFormatException> (fun () -> keep 1_000_000L |> ignore) "too long"
            }

        for codec in compressingCodecs do
            test $"a missing key after 20 MB of {codec} is found with little of the heap" {
                let batch =
                    buildWith (RecordBatchBuilder(Codec = codec, SnappyFraming = SnappyFraming.Raw)) [
                        keyed (Array.zeroCreate 20_000_000)
                        { record1 with Key = None }
                    ]

                let allocated =
                    Check.allocatedBy (fun () -> Expect.equal (outcomeOf batch) RecordBatchOutcome.MissingKey "outcome")

                Expect.isLessThan allocated 1_000_000L "allocated bytes"
            }

        test "long keys are told apart by their last byte" {
            let records = [
                for last in [ 1uy; 2uy; 1uy ] -> { record1 with Key = Some(Array.append (echoing 99_999) [| last |]) }
            ]

            let keys = [
                for _, _, key, _ in byCursor (buildWith (RecordBatchBuilder()) records) -> key
            ]

            Expect.isTrue (keys[0] <> keys[1] && keys[0] = keys[2]) "equal only for equal keys"
        }

        test "zstd is read with any window that the content does not fill beyond the limit" {
            let records = [ keyed (echoing 3_000_000) ]

            for power in [ 10; 17; 20; 27 ] do
                let batch = withZstdWindow power records
                Expect.equal (outcomeOf batch) RecordBatchOutcome.Valid $"outcome with {power}"
                Expect.isTrue (read batch = records) $"records with {power}"
        }

        test "a zstd window or a snappy block above the limit is refused" {
            let records = [ keyed (Array.zeroCreate Compression.MaxWindowBytes) ]

            let raw =
                RecordBatchBuilder(Codec = CompressionCodec.Snappy, SnappyFraming = SnappyFraming.Raw)

            Expect.equal (outcomeOf (withZstdWindow 25 records)) RecordBatchOutcome.Valid "at the limit"

            for batch in [ withZstdWindow 26 records; buildWith raw records ] do
                Expect.equal (outcomeOf batch) RecordBatchOutcome.DecompressedTooLarge "above"
        }
    ]
