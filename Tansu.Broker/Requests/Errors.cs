using Tansu.Adapters.Stores;
using Tansu.Codec;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Broker.Requests;

/// <summary>The APIs whose clients expect the same error codes when the store fails.</summary>
internal enum ApiFamily
{
    Records,
    Admin,
    Coordinator,

    /// <summary>The heartbeats of KIP-848 and KIP-1071, whose clients show the message of INVALID_REQUEST.</summary>
    Heartbeat,
}

/// <summary>Turns refusals and failures into Kafka's error codes.</summary>
internal static class Errors
{
    /// <summary>The explanation of THROTTLING_QUOTA_EXCEEDED.</summary>
    public const string QuotaExceeded = "The throttling quota has been exceeded.";

    private const string GroupTooLarge =
        "The group's subscriptions, topology or assignment exceed the maximum log entry size. Split the group.";

    /// <summary>Whether a failure means that the store does not answer.</summary>
    public static bool IsStoreAway(Exception failure) => failure is TimeoutException or StoreException;

    /// <summary>The error of a failed command or read; null for a bug. A store's own text may have secrets.</summary>
    public static (ErrorCode Error, string? Message)? Of(Exception failure, ApiFamily api) => (failure, api) switch
    {
        (ReadOnlyStoreException, ApiFamily.Heartbeat) => (ErrorCode.InvalidRequest, failure.Message),
        (EntryTooLargeException, ApiFamily.Heartbeat) => (ErrorCode.InvalidRequest, GroupTooLarge),
        (ReadOnlyStoreException, _) => (ErrorCode.PolicyViolation, failure.Message),

        // Kafka's controller answers the same for too many records in a batch.
        (EntryTooLargeException or StateFullException, ApiFamily.Admin) => (ErrorCode.PolicyViolation, failure.Message),
        (TimeoutException or StoreException, ApiFamily.Coordinator or ApiFamily.Heartbeat) =>
            (ErrorCode.CoordinatorNotAvailable, (failure as StateFullException)?.Message),
        (TimeoutException, _) => (ErrorCode.RequestTimedOut, null),
        (StoreException, _) => (ErrorCode.KafkaStorageError, (failure as StateFullException)?.Message),
        _ => null,
    };

    /// <summary>The error code of a refusal.</summary>
    public static ErrorCode Of(Refusal refusal) => refusal.Tag switch
    {
        Refusal.Tags.UnknownTopic => ErrorCode.UnknownTopicOrPartition,
        Refusal.Tags.UnknownTopicId => ErrorCode.UnknownTopicId,
        Refusal.Tags.UnknownPartition => ErrorCode.UnknownTopicOrPartition,
        Refusal.Tags.TopicAlreadyExists => ErrorCode.TopicAlreadyExists,
        Refusal.Tags.InvalidTopicName => ErrorCode.InvalidTopicException,
        Refusal.Tags.InvalidPartitions => ErrorCode.InvalidPartitions,
        Refusal.Tags.InvalidReplicationFactor => ErrorCode.InvalidReplicationFactor,
        Refusal.Tags.InvalidReplicaAssignment => ErrorCode.InvalidReplicaAssignment,
        Refusal.Tags.InvalidConfig => ErrorCode.InvalidConfig,
        Refusal.Tags.InvalidRequest => ErrorCode.InvalidRequest,
        Refusal.Tags.OffsetOutOfRange => ErrorCode.OffsetOutOfRange,
        Refusal.Tags.OutOfOrderSequence => ErrorCode.OutOfOrderSequenceNumber,
        Refusal.Tags.DuplicateSequence => ErrorCode.DuplicateSequenceNumber,
        Refusal.Tags.InvalidProducerEpoch => ErrorCode.InvalidProducerEpoch,
        Refusal.Tags.GroupIdNotFound => ErrorCode.GroupIdNotFound,
        Refusal.Tags.WrongGroupType => ErrorCode.GroupIdNotFound,
        Refusal.Tags.FencedMemberEpoch => ErrorCode.FencedMemberEpoch,
        Refusal.Tags.StaleMemberEpoch => ErrorCode.StaleMemberEpoch,
        Refusal.Tags.UnreleasedInstanceId => ErrorCode.UnreleasedInstanceId,
        Refusal.Tags.UnsupportedAssignor => ErrorCode.UnsupportedAssignor,
        Refusal.Tags.InvalidTopology => ErrorCode.StreamsInvalidTopology,
        Refusal.Tags.UnknownMemberId => ErrorCode.UnknownMemberId,
        Refusal.Tags.FencedInstanceId => ErrorCode.FencedInstanceId,
        Refusal.Tags.IllegalGeneration => ErrorCode.IllegalGeneration,
        Refusal.Tags.RebalanceInProgress => ErrorCode.RebalanceInProgress,
        Refusal.Tags.InconsistentGroupProtocol => ErrorCode.InconsistentGroupProtocol,
        Refusal.Tags.MemberIdRequired => ErrorCode.MemberIdRequired,
        Refusal.Tags.GroupMaxSizeReached => ErrorCode.GroupMaxSizeReached,
        Refusal.Tags.InvalidSessionTimeout => ErrorCode.InvalidSessionTimeout,
        Refusal.Tags.NonEmptyGroup => ErrorCode.NonEmptyGroup,
        Refusal.Tags.CommitOvertaken => ErrorCode.CoordinatorLoadInProgress,
        Refusal.Tags.OffsetMetadataTooLarge => ErrorCode.OffsetMetadataTooLarge,
        Refusal.Tags.InvalidProducerIdMapping => ErrorCode.InvalidProducerIdMapping,
        Refusal.Tags.ProducerFenced => ErrorCode.ProducerFenced,
        Refusal.Tags.InvalidTransactionState => ErrorCode.InvalidTxnState,
        Refusal.Tags.TransactionEnded => ErrorCode.InvalidTxnState,
        Refusal.Tags.ConcurrentTransactions => ErrorCode.ConcurrentTransactions,
        Refusal.Tags.InvalidTransactionTimeout => ErrorCode.InvalidTransactionTimeout,
        Refusal.Tags.UnacceptableCredential => ErrorCode.UnacceptableCredential,
        Refusal.Tags.UnknownScramMechanism => ErrorCode.UnsupportedSaslMechanism,
        Refusal.Tags.CredentialNotFound => ErrorCode.ResourceNotFound,
        Refusal.Tags.InvalidUpdateVersion => ErrorCode.InvalidUpdateVersion,
        Refusal.Tags.FormatLevelTooLow => ErrorCode.UnsupportedVersion,
        Refusal.Tags.PolicyViolation => ErrorCode.PolicyViolation,
        _ => ErrorCode.UnknownServerError,
    };

    /// <summary>An explanation of a refusal for a person; null if the error code is enough.</summary>
    public static string? Describe(Refusal refusal) => refusal switch
    {
        Refusal.TopicAlreadyExists exists => $"Topic '{exists.name}' already exists.",
        Refusal.InvalidTopicName invalid => invalid.reason,
        Refusal.InvalidPartitions invalid => invalid.reason,
        Refusal.InvalidReplicationFactor invalid => invalid.reason,
        Refusal.InvalidReplicaAssignment invalid => invalid.reason,
        Refusal.InvalidConfig invalid => invalid.reason,
        Refusal.InvalidRequest invalid => invalid.reason,
        Refusal.WrongGroupType wrong => wrong.reason,
        Refusal.FencedMemberEpoch fenced => fenced.reason,
        Refusal.UnsupportedAssignor unknown => unknown.reason,
        Refusal.InvalidTopology invalid => invalid.reason,
        Refusal.UnacceptableCredential invalid => invalid.reason,
        { IsUnknownScramMechanism: true } => "Unknown SCRAM mechanism",
        { IsCredentialNotFound: true } => "Attempt to delete a user credential that does not exist",
        Refusal.InvalidUpdateVersion invalid => invalid.reason,
        Refusal.PolicyViolation violation => violation.reason,
        _ => null,
    };

    /// <summary>The error code of an invalid batch. <see cref="RecordBatchOutcome"/> explains each outcome.</summary>
    public static ErrorCode Of(RecordBatchOutcome outcome) => outcome switch
    {
        RecordBatchOutcome.Valid => ErrorCode.None,
        RecordBatchOutcome.BadLength or
        RecordBatchOutcome.UnknownMagic or
        RecordBatchOutcome.BadCrc or
        RecordBatchOutcome.BadCompression => ErrorCode.CorruptMessage,
        RecordBatchOutcome.CodecNotAllowed => ErrorCode.UnsupportedCompressionType,
        RecordBatchOutcome.UnknownCodec => ErrorCode.UnknownServerError,
        RecordBatchOutcome.TooLarge or
        RecordBatchOutcome.DecompressedTooLarge => ErrorCode.MessageTooLarge,
        RecordBatchOutcome.BadTimestamp => ErrorCode.InvalidTimestamp,
        RecordBatchOutcome.Empty or
        RecordBatchOutcome.Truncated or
        RecordBatchOutcome.OldMagic or
        RecordBatchOutcome.MoreThanOneBatch or
        RecordBatchOutcome.BadBaseOffset or
        RecordBatchOutcome.BadCount or
        RecordBatchOutcome.ControlBatchFromClient or
        RecordBatchOutcome.BadSequence or
        RecordBatchOutcome.BadRecord or
        RecordBatchOutcome.MissingKey => ErrorCode.InvalidRecord,
        _ => ErrorCode.UnknownServerError,
    };

    /// <summary>An explanation of an invalid batch for a person.</summary>
    public static string Describe(RecordBatchOutcome outcome) => outcome switch
    {
        RecordBatchOutcome.Empty => "A produce request must carry exactly one record batch per partition; this one carries none.",
        RecordBatchOutcome.Truncated => "The record batch is shorter than its declared length.",
        RecordBatchOutcome.BadLength => "The record batch's length is invalid.",
        RecordBatchOutcome.OldMagic => "Only record batches of magic 2 are accepted.",
        RecordBatchOutcome.UnknownMagic => "The record batch's magic is unknown.",
        RecordBatchOutcome.CodecNotAllowed => "zstd needs Produce version 7 or newer.",
        RecordBatchOutcome.MoreThanOneBatch => "A produce request must carry exactly one record batch per partition.",
        RecordBatchOutcome.BadBaseOffset => "The base offset of a produced record batch must be 0.",
        RecordBatchOutcome.TooLarge => "The record batch is larger than the topic's max.message.bytes.",
        RecordBatchOutcome.BadCrc => "The record batch's CRC does not match its bytes.",
        RecordBatchOutcome.UnknownCodec => "The record batch's compression codec is unknown.",
        RecordBatchOutcome.BadCount => "The record batch's record count does not match its records.",
        RecordBatchOutcome.ControlBatchFromClient => "Clients may not write control batches.",
        RecordBatchOutcome.BadSequence => "The record batch's producer id, epoch and sequence are inconsistent.",
        RecordBatchOutcome.BadTimestamp => "A record's timestamp is out of the range that the topic allows.",
        RecordBatchOutcome.BadCompression => "The record batch cannot be decompressed.",
        RecordBatchOutcome.DecompressedTooLarge => "The record batch decompresses to more than 128 MiB, or has a zstd window or a snappy block above 32 MiB.",
        RecordBatchOutcome.BadRecord => "A record of the batch is malformed.",
        RecordBatchOutcome.MissingKey => "A compacted topic accepts only records with a key.",
        _ => "The record batch is not valid.",
    };
}
