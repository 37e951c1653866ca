namespace Tansu.Tool.Consistency;

/// <summary>Checks that each offset fetch returns the group's latest commit.</summary>
internal sealed class CommittedOffsetChecks(ClientHistory history)
{
    private readonly ILookup<(string, PartitionName), GroupCommit> _commits =
        history.Operations.OfType<GroupCommit>().ToLookup(static commit => (commit.Group, commit.Partition));

    public IEnumerable<(ClientWrite Write, ClientOperation Reader)> Reads =>
        from fetch in history.Successful<GroupFetch>()
        let commit = SourceOf(fetch)
        where commit is not null
        select ((ClientWrite)commit, (ClientOperation)fetch);

    public IEnumerable<Anomaly> Check(Visibility visibility) => history.Successful<GroupFetch>()
        .Select(fetch => ForbiddenRead(fetch) ?? Regression(fetch, visibility)).OfType<Anomaly>();

    private GroupCommit? SourceOf(GroupFetch fetch) =>
        _commits[(fetch.Group, fetch.Partition)].FirstOrDefault(commit => commit.Offset == fetch.Offset);

    private Anomaly? ForbiddenRead(GroupFetch fetch)
    {
        var source = SourceOf(fetch);
        return fetch.Offset < 0 || (source is not null && history.MayBeRolledBack(source))
            ? null
            : Visibility.CheckRead(source, fetch, fetch.Partition, fetch.Offset);
    }

    private Anomaly? Regression(GroupFetch fetch, Visibility visibility)
    {
        var latest = _commits[(fetch.Group, fetch.Partition)].LastOrDefault(
            commit => visibility.CommittedAt(commit) < fetch.InvokedAt && !history.MayBeRolledBack(commit));
        if (latest is null || latest.Offset <= fetch.Offset)
        {
            return null;
        }

        var kind = visibility.IsTransactionRead(latest)
            ? AnomalyKind.TornTransaction
            : AnomalyKind.CommittedOffsetRegression;
        var message = $"group {fetch.Group} is at offset {fetch.Offset} after it committed {latest.Offset}";
        return new(kind, fetch.Client, fetch.Partition, fetch.Offset, message)
        {
            MayBeStaleRequest =
                latest.Transaction?.HasAbandonedRequest ?? SourceOf(fetch)?.HasAbandonedRequest ?? false,
        };
    }
}
