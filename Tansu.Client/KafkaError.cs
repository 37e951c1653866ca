using Tansu.Codec;

namespace Tansu.Client;

/// <summary>An error from a broker, in words.</summary>
/// <param name="Code">Kafka's error code.</param>
/// <param name="Message">The broker's explanation, or the meaning of the code; without a full stop.</param>
internal sealed record KafkaError(ErrorCode Code, string Message)
{
    /// <summary>Creates an error that the broker did not explain.</summary>
    public KafkaError(ErrorCode code)
        : this(code, Meaning(code))
    {
    }

    /// <summary>Returns the error of a response; null for none.</summary>
    /// <param name="code">The error code in the response.</param>
    /// <param name="message">The broker's explanation; null or empty if there is none.</param>
    public static KafkaError? Of(ErrorCode code, string? message = null)
    {
        if (code == ErrorCode.None)
        {
            return null;
        }

        return string.IsNullOrEmpty(message) ? new KafkaError(code) : new KafkaError(code, message.TrimEnd('.'));
    }

    /// <summary>Returns the first error among the results of a response; null for none.</summary>
    public static KafkaError? First<T>(IEnumerable<T> results, Func<T, KafkaError?> errorOf) =>
        results.Select(errorOf).FirstOrDefault(static error => error is not null);

    /// <summary>Throws if a response has an error.</summary>
    /// <exception cref="KafkaClientException">The response has an error.</exception>
    public static void ThrowIf(ErrorCode code, string? message = null)
    {
        if (Of(code, message) is { } error)
        {
            throw new KafkaClientException(error);
        }
    }

    /// <summary>Whether a retry may succeed, perhaps at another broker: Kafka's retriable errors.</summary>
    public static bool IsRetriable(ErrorCode code) => code is
        ErrorCode.LeaderNotAvailable or ErrorCode.NotLeaderOrFollower or ErrorCode.RequestTimedOut or ErrorCode.BrokerNotAvailable
        or ErrorCode.ReplicaNotAvailable or ErrorCode.NetworkException or ErrorCode.CoordinatorLoadInProgress
        or ErrorCode.CoordinatorNotAvailable or ErrorCode.NotCoordinator or ErrorCode.NotEnoughReplicas
        or ErrorCode.NotEnoughReplicasAfterAppend or ErrorCode.NotController or ErrorCode.ConcurrentTransactions
        or ErrorCode.KafkaStorageError or ErrorCode.ListenerNotFound or ErrorCode.FencedLeaderEpoch or ErrorCode.UnknownLeaderEpoch
        or ErrorCode.OffsetNotAvailable or ErrorCode.PreferredLeaderNotAvailable or ErrorCode.EligibleLeadersNotAvailable
        or ErrorCode.UnstableOffsetCommit or ErrorCode.ThrottlingQuotaExceeded or ErrorCode.FetchSessionIdNotFound
        or ErrorCode.InvalidFetchSessionEpoch or ErrorCode.CorruptMessage;

    /// <summary>Formats the error, such as `the topic does not exist (UNKNOWN_TOPIC_OR_PARTITION)`.</summary>
    public override string ToString() => $"{Message} ({Code.KafkaName()})";

    private static string Meaning(ErrorCode code) => code switch
    {
        ErrorCode.UnknownTopicOrPartition => "the topic or partition does not exist",
        ErrorCode.UnknownTopicId => "no topic has this id",
        ErrorCode.TopicAlreadyExists => "the topic already exists",
        ErrorCode.InvalidTopicException => "invalid topic name",
        ErrorCode.InvalidPartitions => "invalid number of partitions",
        ErrorCode.InvalidReplicationFactor => "invalid replication factor",
        ErrorCode.InvalidReplicaAssignment => "invalid replica assignment",
        ErrorCode.InvalidConfig => "invalid configuration",
        ErrorCode.PolicyViolation => "the request violates a cluster policy, or the broker runs on a standby",
        ErrorCode.GroupIdNotFound => "the group does not exist",
        ErrorCode.TransactionalIdNotFound => "the transactional id does not exist",
        ErrorCode.NonEmptyGroup => "the group has members: stop them first",
        ErrorCode.GroupSubscribedToTopic => "the group is subscribed to the topic: stop its members first",
        ErrorCode.InvalidGroupId => "invalid group id",
        ErrorCode.UnknownMemberId => "the group has members: stop them first",
        ErrorCode.RebalanceInProgress => "the group is rebalancing",
        ErrorCode.OffsetOutOfRange => "the offset is out of range",
        ErrorCode.TopicAuthorizationFailed => "not authorized for this topic",
        ErrorCode.GroupAuthorizationFailed => "not authorized for this group",
        ErrorCode.ClusterAuthorizationFailed => "not authorized for this cluster",
        ErrorCode.TopicDeletionDisabled => "topic deletion is disabled",
        ErrorCode.UnsupportedVersion => "the broker does not support this request version",
        ErrorCode.RequestTimedOut => "the request timed out on the broker; its outcome is unknown",
        ErrorCode.NotController => "the broker is not the controller",
        ErrorCode.NotLeaderOrFollower or ErrorCode.LeaderNotAvailable => "the partition currently has no leader",
        ErrorCode.CoordinatorNotAvailable or ErrorCode.NotCoordinator or ErrorCode.CoordinatorLoadInProgress =>
            "the coordinator is currently unavailable",
        ErrorCode.UnknownServerError => "unexpected broker error: check the broker's log",
        _ => "the broker rejected the request",
    };
}
