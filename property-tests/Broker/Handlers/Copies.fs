/// Produce requests of `tansu mirror`, whose batches keep their offsets.
module Tansu.PropertyTests.Handlers.Copies

open System
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.Broker.Requests
open Tansu.PropertyTests.Handlers.Desk

let private adopted (offset: int64) (bytes: byte array) =
    RecordBatchEditor.SetBaseOffset(Span bytes, offset)
    CopiedBatches.Adopt(Span bytes) |> ignore
    bytes

let private copyAt offset = adopted offset (batch 3)

let private request (expectedEnd: int64) (logStart: int64) (batches: byte array list) =
    Array.concat (CopiedBatches.Prefix(expectedEnd, logStart) :: batches)

let private send (desk: Desk) (copies: byte array list) =
    task {
        let! answers =
            desk.Produce("t", [ for copy in copies -> 0, copy ], CopiedBatches.Acks)

        return answers |> List.map _.ErrorCode
    }

let private endsOf (desk: Desk) =
    let partition = desk.Partition("t", 0)
    partition.LogStartOffset, partition.HighWatermark

let tests =
    testList "copies of a mirror" [
        deskTest "keep their offsets, also beyond large holes, and are appended once" (fun desk ->
            task {
                let! _ = desk.Create("t", 1, [])
                let far = 1_000_000_000_000L

                let copy =
                    request 0L 11L [ copyAt 10L; CopiedBatches.Filler(13L, 19L); copyAt 20L; copyAt far ]

                let! errors = send desk [ copy; copy; request (far + 9L) 0L [ copyAt (far + 9L) ] ]
                Expect.equal errors [ ErrorCode.None; ErrorCode.OffsetOutOfRange; ErrorCode.OffsetOutOfRange ] "errors"
                Expect.equal (endsOf desk) (11L, far + 3L) "start and end"
                Expect.equal (desk.Partition("t", 0).Chunks.Count) 2 "a filler joins its neighbours"
                Expect.isEmpty (desk.Partition("t", 0).Producers) "no producer is remembered"
                let! fetched = desk.Ask<_, FetchResponse>(fetch "t" [ wanted 0 11L 100_000 ], 12)
                Expect.equal (baseOffsets fetched.Responses[0].Partitions[0]) [ 10L; 20L; far ] "offsets"

                let! _ = send desk [ request (far + 3L) Int64.MaxValue []; request (far + 3L) 0L [] ]
                Expect.equal (endsOf desk) (far + 3L, far + 3L) "the start neither passes the end nor goes back"
            })

        deskTest "are served without their fillers, except for one at the end" (fun desk ->
            task {
                let! _ = desk.Create("t", 1, [])
                let filler first last = CopiedBatches.Filler(first, last)

                let! _ =
                    send desk [
                        request 0L 0L [ copyAt 0L; filler 3L 5L; filler 6L 9L ]
                        request 10L 0L [ copyAt 10L; filler 13L 19L; copyAt 20L; filler 23L 24L ]
                    ]

                for offset, maxBytes, expected in
                    [
                        0L, 100_000, [ 0L; 10L; 20L; 23L ]
                        4L, 1, [ 10L ]
                        13L, 1, [ 20L ]
                        23L, 1, [ 23L ]
                    ] do
                    let before = desk.Broker.Fetched.Records
                    let! fetched = desk.Ask<_, FetchResponse>(fetch "t" [ wanted 0 offset maxBytes ], 12)
                    Expect.equal (baseOffsets fetched.Responses[0].Partitions[0]) expected $"from offset {offset}"
                    let records = expected |> List.sumBy (fun first -> if first = 23L then 1L else 3L)
                    Expect.equal (desk.Broker.Fetched.Records - before) records "the records that are counted"
            })

        deskTest "are refused as a whole if a batch is wrong" (fun desk ->
            task {
                let! _ = desk.Create("t", 1, [])

                let abort =
                    EndTransactionMarker(ControlRecordType.Abort, 0).ToBatch(CopiedBatches.ProducerId, 0s, 1L)

                for name, wrong, error in
                    [
                        "overlapping", [ copyAt 2L ], ErrorCode.InvalidRequest
                        "cut off", [ Array.take 70 (copyAt 3L) ], ErrorCode.InvalidRecord
                        "damaged", [ Array.updateAt 70 99uy (copyAt 3L) ], ErrorCode.CorruptMessage
                        "of another producer", [ batch 1 ], ErrorCode.InvalidRecord
                        "a real marker", [ adopted 3L abort ], ErrorCode.InvalidRecord
                        "at the last offset", [ copyAt Int64.MaxValue ], ErrorCode.InvalidRecord
                        "too many holes",
                        [ for run in 1L .. 5000L -> copyAt (run * 10L) ],
                        ErrorCode.RecordListTooLarge
                    ] do
                    let! errors = send desk [ request 0L 1L (copyAt 0L :: wrong) ]
                    Expect.equal (errors, endsOf desk) ([ error ], (0L, 0L)) name

                let! ordinary = desk.Produce("t", [ 0, request 0L 0L [ copyAt 0L ]; 0, copyAt 0L ])
                Expect.all ordinary (fun answer -> answer.ErrorCode <> ErrorCode.None) "no copy passes with other acks"
            })

        testCaseTask "need the permissions to alter the cluster and to write the topic" (fun () ->
            task {
                for denied, error in
                    [
                        Tansu.Domain.Operation.Alter, ErrorCode.ClusterAuthorizationFailed
                        Tansu.Domain.Operation.Write, ErrorCode.TopicAuthorizationFailed
                    ] do
                    let authorizer = {
                        new IAuthorizer with
                            member _.Allows(_, operation, _, _) = operation <> denied
                            member _.AllowsSome(_, operation, _) = operation <> denied
                    }

                    use! desk = Desk.Open(authorizer = authorizer)
                    let! _ = desk.Create("t", 1, [])
                    let! errors = send desk [ request 0L 0L [ copyAt 0L ] ]
                    Expect.equal (errors, endsOf desk) ([ error ], (0L, 0L)) $"without {denied}"
            })
    ]
