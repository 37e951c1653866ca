using Tansu.Lake.Tables;

namespace Tansu.Lake.Changes;

/// <summary>The relation of a change to the earlier records of its key.</summary>
internal enum Recency
{
    Newest,
    Outdated,

    /// <summary>Only the key's current row can tell.</summary>
    Unknown,
}

/// <summary>Orders the changes of one commit across partitions, without reading rows.</summary>
/// <remarks>Recent keys are in memory. A watermark stands for all earlier changes, and few arrive below it.</remarks>
/// <param name="log">The table.</param>
/// <param name="partitions">The partitions from which the table has records.</param>
/// <param name="limits">The commit's memory.</param>
internal sealed class ChangeOrder(TableLog log, IEnumerable<int> partitions, TableLimits limits)
{
    private const string WatermarkPrefix = "newest-change.";

    private readonly HashSet<int> _partitions = [.. partitions];
    private Dictionary<(ulong, uint), NewestChange> _recent = [], _older = [];
    private ChangeStamp _watermark = ChangeStamp.Read(log.Marks, WatermarkPrefix);

    public Recency Judge((ulong, uint) key, in ChangeStamp stamp, bool isTombstone)
    {
        _partitions.Add(stamp.Partition);
        if (_recent.Count >= limits.RecentKeys)
        {
            ForgetOlder();
        }

        var isKnown = _recent.TryGetValue(key, out var newest) || _older.TryGetValue(key, out newest);
        var isAccepted = newest.TryAdvance(stamp, isTombstone);
        _recent[key] = newest;
        return !isAccepted ? Recency.Outdated
            : !isKnown && _partitions.Count > 1 && stamp.MayYieldTo(_watermark) ? Recency.Unknown
            : Recency.Newest;
    }

    /// <summary>Stores the watermark of all changes.</summary>
    public void Mark(TableChange change)
    {
        ForgetOlder();
        ForgetOlder();
        _watermark.Write(change.Marks, WatermarkPrefix);
    }

    private void ForgetOlder()
    {
        foreach (var newest in _older.Values)
        {
            _watermark = _watermark.Max(newest.Stamp);
        }

        _older.Clear();
        (_recent, _older) = (_older, _recent);
    }
}
