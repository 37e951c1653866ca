using System.Text.Json;
using Tansu.Codec;

namespace Tansu.Client;

/// <content>
/// The history of a Tansu cluster, for users with ALTER on it. Reading it may take minutes, so the broker works in the
/// background, and the client's timeout applies to each request for the progress. Moments are in milliseconds since
/// 1970, and include their millisecond: the state before an audit entry is that of its time minus 1. Other brokers
/// cause UNSUPPORTED_VERSION, and a refusal causes POLICY_VIOLATION with the reason.
/// </content>
internal sealed partial class KafkaAdmin
{
    /// <summary>Receives the broker's present step a few times a second, while it works on the history.</summary>
    public Action<string>? OnHistoryStep { get; init; }

    /// <summary>The id with which a query finds the work that it has started earlier; null for new work.</summary>
    public Guid? HistoryJobId { get; init; }

    /// <summary>Describes the history and the forks.</summary>
    public async Task<HistoryReport> DescribeHistoryAsync(CancellationToken cancellationToken) =>
        Only(await AskHistoryAsync(new(HistoryQuery.Describe), HistoryReport.Read, cancellationToken));

    /// <summary>Finds the length of the history. Since Tansu 0.3.0 that needs no ACL.</summary>
    public async Task<HistoryLengthReport> HistoryLengthAsync(CancellationToken cancellationToken)
    {
        try
        {
            return Only(await AskHistoryAsync(
                new(HistoryQuery.GetLength), HistoryLengthReport.Read, cancellationToken));
        }
        catch (KafkaClientException failure) when (failure.Code == ErrorCode.UnsupportedVersion)
        {
            return new((await DescribeHistoryAsync(cancellationToken)).LengthMs);
        }
    }

    /// <summary>Lists the deleted topics that can come back, the newest first.</summary>
    public Task<DeletedTopicReport[]> ListDeletedTopicsAsync(CancellationToken cancellationToken) =>
        AskHistoryAsync(new(HistoryQuery.ListDeleted), DeletedTopicReport.Read, cancellationToken);

    /// <summary>Lists the offsets that a group had committed at a moment.</summary>
    public Task<PastOffsetReport[]> PastOffsetsAsync(
        string group, long momentMs, CancellationToken cancellationToken) =>
        AskHistoryAsync(
            new(HistoryQuery.PastOffsets, group, TimeMs: Math.Max(0, momentMs)),
            PastOffsetReport.Read,
            cancellationToken);

    /// <summary>Makes a new topic from a deleted one, or from a topic as it was at a moment.</summary>
    /// <param name="topic">The name that the topic had.</param>
    /// <param name="newName">The name of the new topic.</param>
    /// <param name="momentMs">The moment; null for the name's last deletion.</param>
    /// <param name="execute">Whether to make the topic. Otherwise the result is the plan.</param>
    /// <param name="cancellationToken">Ends the waiting. A restore that the broker has begun goes on.</param>
    public async Task<RestoredTopicReport> RestoreTopicAsync(
        string topic, string newName, long? momentMs, bool execute, CancellationToken cancellationToken) =>
        Only(await AskHistoryAsync(
            new(HistoryQuery.RestoreTopic, topic, newName, momentMs < 0 ? 0 : momentMs, execute),
            RestoredTopicReport.Read,
            cancellationToken));

    /// <summary>Sets the time for which the cluster keeps its past.</summary>
    /// <param name="lengthMs">The time in milliseconds; null for the brokers' default.</param>
    /// <param name="execute">Whether to make the change. Otherwise the result is the plan.</param>
    /// <param name="cancellationToken">Ends the waiting.</param>
    public async Task<HistoryChangeReport> SetHistoryAsync(
        long? lengthMs, bool execute, CancellationToken cancellationToken) =>
        Only(await AskHistoryAsync(
            new(HistoryQuery.SetLength, TimeMs: lengthMs, Executes: execute),
            HistoryChangeReport.Read,
            cancellationToken));

    private async Task<T[]> AskHistoryAsync<T>(
        HistoryQuery query, Func<JsonElement, T> read, CancellationToken cancellationToken)
    {
        // With the same id a repeated request finds the work that the first one has started.
        var id = (HistoryJobId ?? Guid.NewGuid()).ToString();
        try
        {
            while (true)
            {
                var result = await DescribeKeyAsync(HistoryQuery.ResourceType, id, query.Key, cancellationToken);
                if (result.Configs is not [{ Name: HistoryQuery.StepName, Value: var step }])
                {
                    return Array.ConvertAll(result.Configs, config => read(JsonElement.Parse(config.Value ?? "")));
                }

                OnHistoryStep?.Invoke(step ?? "");
            }
        }
        catch (Exception failure) when (failure is KafkaClientException { Code: ErrorCode.InvalidRequest }
            or JsonException or KeyNotFoundException or InvalidOperationException or FormatException)
        {
            throw new KafkaClientException(new KafkaError(
                ErrorCode.UnsupportedVersion, "the broker keeps no history: it is not Tansu, or an older version"));
        }
    }
}
