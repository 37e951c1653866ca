/// Error code of every refusal and every invalid batch. The tables have Kafka's numbers, which clients act on, so that
/// a wrong number in `ErrorCode` shows too.
module Tansu.PropertyTests.Handlers.ErrorCodes

open System
open Expecto
open FSharp.Reflection
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.Broker.Handlers
open Tansu.Broker.Requests

let private refusals = [
    Refusal.UnknownTopic, 3
    Refusal.UnknownTopicId, 100
    Refusal.UnknownPartition, 3
    Refusal.TopicAlreadyExists "", 36
    Refusal.InvalidTopicName "", 17
    Refusal.InvalidPartitions "", 37
    Refusal.InvalidReplicationFactor "", 38
    Refusal.InvalidReplicaAssignment "", 39
    Refusal.InvalidConfig "", 40
    Refusal.InvalidRequest "", 42
    Refusal.OffsetOutOfRange, 1
    Refusal.OutOfOrderSequence, 45
    Refusal.DuplicateSequence, 46
    Refusal.InvalidProducerEpoch, 47
    Refusal.GroupIdNotFound, 69
    Refusal.WrongGroupType "", 69
    Refusal.FencedMemberEpoch "", 110
    Refusal.StaleMemberEpoch, 113
    Refusal.UnreleasedInstanceId, 111
    Refusal.UnsupportedAssignor "", 112
    Refusal.InvalidTopology "", 130
    Refusal.UnknownMemberId, 25
    Refusal.FencedInstanceId, 82
    Refusal.IllegalGeneration, 22
    Refusal.RebalanceInProgress, 27
    Refusal.InconsistentGroupProtocol, 23
    Refusal.MemberIdRequired, 79
    Refusal.GroupMaxSizeReached, 81
    Refusal.InvalidSessionTimeout, 26
    Refusal.NonEmptyGroup, 68
    Refusal.CommitOvertaken, 14
    Refusal.OffsetMetadataTooLarge, 12
    Refusal.InvalidProducerIdMapping, 49
    Refusal.ProducerFenced, 90
    Refusal.InvalidTransactionState, 48
    Refusal.TransactionEnded, 48
    Refusal.ConcurrentTransactions, 51
    Refusal.InvalidTransactionTimeout, 50
    Refusal.UnacceptableCredential "", 93
    Refusal.UnknownScramMechanism, 33
    Refusal.CredentialNotFound, 91
    Refusal.InvalidUpdateVersion "", 95
    Refusal.FormatLevelTooLow "", 35
    Refusal.PolicyViolation "", 44
]

let private batches = [
    RecordBatchOutcome.Valid, 0
    RecordBatchOutcome.BadLength, 2
    RecordBatchOutcome.UnknownMagic, 2
    RecordBatchOutcome.BadCrc, 2
    RecordBatchOutcome.BadCompression, 2
    RecordBatchOutcome.TooLarge, 10
    RecordBatchOutcome.DecompressedTooLarge, 10
    RecordBatchOutcome.BadTimestamp, 32
    RecordBatchOutcome.CodecNotAllowed, 76
    RecordBatchOutcome.UnknownCodec, -1
    RecordBatchOutcome.Empty, 87
    RecordBatchOutcome.Truncated, 87
    RecordBatchOutcome.OldMagic, 87
    RecordBatchOutcome.MoreThanOneBatch, 87
    RecordBatchOutcome.BadBaseOffset, 87
    RecordBatchOutcome.BadCount, 87
    RecordBatchOutcome.ControlBatchFromClient, 87
    RecordBatchOutcome.BadSequence, 87
    RecordBatchOutcome.BadRecord, 87
    RecordBatchOutcome.MissingKey, 87
]

let private caseOf (refusal: Refusal) =
    fst (FSharpValue.GetUnionFields(refusal, typeof<Refusal>))

let tests =
    testList "error codes" [
        testCase "every refusal has a row, and gets its code"
        <| fun () ->
            for case in FSharpType.GetUnionCases typeof<Refusal> do
                match refusals |> List.tryFind (fun (refusal, _) -> caseOf refusal = case) with
                | Some(refusal, code) -> Expect.equal (int (Errors.Of refusal)) code case.Name
                | None -> failtest $"{case.Name} has no row"

        testCase "every outcome of checking a batch has a row, and gets its code"
        <| fun () ->
            for outcome in Enum.GetValues<RecordBatchOutcome>() do
                match batches |> List.tryFind (fun (listed, _) -> listed = outcome) with
                | Some(_, code) -> Expect.equal (int (Errors.Of outcome)) code $"{outcome}"
                | None -> failtest $"{outcome} has no row"
    ]
