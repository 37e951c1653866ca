/// The limits of a reset with rejoin: its refusals, and the clients that it must not hinder. Tests GroupRejoin.fs.
module Tansu.PropertyTests.Domain.ResetLimits

open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.GroupGiven
open Tansu.PropertyTests.Domain.ConsumerGiven
open Tansu.PropertyTests.Domain.KindGiven

let private reset = ask (ResetAndRejoin [| offset 1 0 5L |])

let tests =
    testList "the limits of a reset" [
        testCase "it is refused for a share group and for a deleted topic"
        <| fun () ->
            sharing () |> reset |> refusedWith _.IsWrongGroupType

            alone
            |> submit (RemoveTopics [| Given.topicId 1 |])
            |> reset
            |> refusedWith _.IsUnknownTopicId

            alone |> reset |> expectOffsets [ 5L ]

        testCase "it does not touch a transaction in other partitions"
        <| fun () ->
            let world = nothing |> pends [ offset 1 1 9L ] |> reset
            Expect.equal world.Events [ OffsetsCommitted("", 0L, [| offset 1 0 5L |]) ] "a plain commit"
            Expect.isFalse (Group.isUnstable (key 1 0) (groupOf world)) "the new offset can be fetched"

        testCase "it lets a transaction go on whose offset it has replaced"
        <| fun () ->
            nothing
            |> pends [ offset 1 0 4L ]
            |> reset
            |> pends [ offset 1 1 9L ]
            |> endsTransaction true
            |> expectOffsets [ 5L; 9L ]

        testCase "it could skip records only in a partition that has some, and no offset from its log start on"
        <| fun () ->
            let group = nothing |> reset |> groupOf

            for index, start, watermark, expected in
                [
                    0, 4L, 9L, false
                    0, 5L, 9L, false
                    0, 6L, 9L, true
                    0, 9L, 9L, false
                    1, 0L, 1L, true
                    1, 0L, 0L, false
                ] do
                let log: Partition = { Partition.empty with LogStartOffset = start; HighWatermark = watermark }
                Expect.equal (GroupRejoin.couldSkip group (key 1 index) log) expected $"{index}: {start} to {watermark}"

        testCase "it hinders no client of a classic group that became empty in the ordinary way"
        <| fun () ->
            let id = handedOut startMs
            let world = stable [ id ] |> leaves id
            world |> commits (commitOf id -1 [ offset 1 0 4L ]) |> expectOffsets [ 4L ]
            let group = world |> joins (newcomer "m2") |> groupOf
            Expect.equal (GroupRejoin.joinDelayMs world.NowMs (newcomer "m3") group) 0L "no delay"

        testCase "its timeout does not end the initial delay of a group that was a consumer group"
        <| fun () ->
            let world = alone |> joins (keeping [] (newcomer "c")) |> leaves "a" |> reset
            let timeout = GroupKinds.timeouts 0 (groupOf world) |> Array.exactlyOne
            world |> joins (newcomer "m1") |> ask timeout.Command |> expectOnly GroupDone

        testCase "its wait ends for good, whatever the consumer's id, and although other members leave"
        <| fun () ->
            for id in [ "a"; handedOut startMs ] do
                let others = beats (entering "b") >> beats (entering "c") >> expires "c"

                let world =
                    nothing
                    |> beats (entering id)
                    |> reset
                    |> later 10_000L
                    |> others
                    |> beats (entering id)

                let epoch = (consumerOf id world).Progress.Epoch
                world |> commits (commitOf id epoch [ offset 1 0 6L ]) |> expectOffsets [ 6L ]

        testCase "it is not forgotten through a join that is refused"
        <| fun () ->
            alone
            |> reset
            |> later 10_000L
            |> beats { entering "a" with RebalanceTimeoutMs = -1 }
            |> refusedWith _.IsInvalidRequest
    ]
