/// The batches that a repair keeps of a damaged chunk, and the batches with which it fills the rest.
module Tansu.PropertyTests.Damage.Salvaging

open System
open Expecto
open Tansu.Engine.Checking
open Tansu.Engine.Reading
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.PropertyTests.Damage.Chunks

let private headersOf (bytes: byte[]) =
    let found = ResizeArray()
    let mutable batches = RecordBatches(ReadOnlyMemory bytes).GetEnumerator()

    while batches.MoveNext() do
        found.Add batches.Current.Header

    List.ofSeq found

let tests =
    testList "salvaging" [
        for kind, source in [ "segment", Segment "s"; "data object", DataObject "s" ] do
            testCase
                $"a flipped bit in a {kind} costs its batch, and the later ones only if it is in the framing"
                (fun () ->
                    let offsets = [ 8L; 11L; 14L; 17L ]
                    let right = batchesAt offsets
                    let one = right.Length / offsets.Length
                    let chunk = chunkOf source offsets 0

                    for bit in 0 .. right.Length * 8 - 1 do
                        let first, place = offsets[bit / 8 / one], bit / 8 % one
                        let salvage = Salvage.Of(chunk, flipped bit right)

                        let expected =
                            if place < 8 || (place >= 12 && place < 16) then
                                None
                            elif place <= 16 then
                                Some(OffsetSpan(first, chunk.LastOffset))
                            else
                                Some(OffsetSpan(first, first + 2L))

                        Expect.equal (Option.ofNullable salvage.Lost) expected $"bit {bit}"
                        let filled = salvage.Fill []

                        Expect.isNull
                            (ChunkCheck.Prepare({ chunk with Source = Segment "new" }, Span filled))
                            "a whole chunk"

                        Expect.equal salvage.Before right[.. salvage.Before.Length - 1] "the batches before"
                        Expect.equal salvage.After right[right.Length - salvage.After.Length ..] "the batches after")

        testCase "the lost marker of an aborted transaction is made anew" (fun () ->
            let aborted producerId lastOffset : AbortedTransaction = {
                ProducerId = producerId
                FirstOffset = 0L
                LastOffset = lastOffset
                LastStableOffset = 0L
            }

            let filled =
                Salvage.None(10L, 19L).Fill [ aborted 6L 9L; aborted 7L 12L; aborted 8L 19L ]

            let filler = CopiedBatches.ProducerId

            Expect.equal
                [
                    for header in headersOf filled -> header.BaseOffset, header.LastOffset, header.ProducerId
                ]
                [ 10L, 11L, filler; 12L, 12L, 7L; 13L, 18L, filler; 19L, 19L, 8L ]
                "the batches")
    ]
