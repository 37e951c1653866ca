using System.Runtime.CompilerServices;

namespace Tansu.Client.Operations;

/// <summary>Reads a page of a list that is ordered by name. The broker keeps nothing between pages.</summary>
/// <typeparam name="TRow">The type of the list's rows.</typeparam>
internal abstract record ReadPage<TRow> : ClusterOperation<ListPage<TRow>>
{
    /// <summary>The previous page's <see cref="ListPage.Next"/>; null for the first page.</summary>
    public string? After { get; set; }

    /// <summary>The most rows. A broker with little memory returns fewer.</summary>
    public int Count { get; set; } = 20_000;

    /// <summary>Reads this page and all later ones.</summary>
    /// <exception cref="KafkaClientException">The broker refuses, has failed, or lacks the operation.</exception>
    public async IAsyncEnumerable<ListPage<TRow>> AllAsync(
        OperationClient operations, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var after = After;
        do
        {
            var page = await operations.RunAsync(this with { After = after }, cancellationToken);
            yield return page;
            after = page.Next;
        }
        while (after is not null);
    }
}

/// <summary>Lists the topics that the client may describe.</summary>
/// <param name="WithUse">Whether to find their last use, which reads all groups and some log entries.</param>
internal sealed record ReadTopicPage(bool WithUse) : ReadPage<TopicRow>;

/// <summary>Lists the groups that ListGroups shows to the client.</summary>
/// <param name="WithLag">Whether to add up their lags.</param>
/// <param name="Topic">With lags, the only topic that counts; groups without offsets in it are left out.</param>
internal sealed record ReadGroupPage(bool WithLag, string? Topic) : ReadPage<GroupRow>
{
    /// <summary>Whether to ask all brokers for the fetches that may be uses of groups without members.</summary>
    public bool WithFetches { get; set; }
}

/// <summary>Lists the transactional ids that the client may describe.</summary>
internal sealed record ReadTransactionPage : ReadPage<string>;

/// <summary>A page of any list.</summary>
/// <param name="Next">The name after which the next page begins; null on the last page.</param>
internal abstract record ListPage(string? Next);

/// <summary>A page with its rows.</summary>
internal sealed record ListPage<TRow>(TRow[] Rows, string? Next) : ListPage(Next);

/// <summary>A topic. Its size needs the Describe ACL on the cluster.</summary>
internal sealed record TopicRow(
    string Name, Guid Id, bool IsInternal, int Partitions, int Replicas, long? Bytes, UseReport? Use);

/// <summary>A group. Its lag counts the topics that the client may describe, and is null without offsets.</summary>
internal sealed record GroupRow(string Group, string Type, string State, string ProtocolType, long? Lag, UseReport Use);

/// <summary>The last use of a topic or a group.</summary>
/// <param name="ByMs">The time by which the last recorded use had happened; 0 for none.</param>
/// <param name="AgeMs">The time since then by the broker's clock, so that the client's clock does not matter.</param>
/// <param name="IsActive">Whether a member or an open transaction uses it now.</param>
/// <param name="HasUndated">Whether there was also a use whose time is not stored, and which may be later.</param>
internal sealed record UseReport(long ByMs, long AgeMs, bool IsActive, bool HasUndated)
{
    /// <summary>A client without a group membership may only be pausing for this long.</summary>
    public const long PauseMs = 60_000;

    /// <summary>The time since a later fetch that a broker remembers; 0 if a broker did not respond.</summary>
    public long? FetchAgeMs { get; set; }

    /// <summary>The time for which all brokers have noted fetches; null if fetches do not matter.</summary>
    public long? WatchedMs { get; set; }

    /// <summary>Whether a client has fetched in this time, or a broker has just started and cannot know yet.</summary>
    public bool MayBeFetchedWithin(long timeMs) => FetchAgeMs < timeMs || WatchedMs < Math.Min(timeMs, PauseMs);
}
