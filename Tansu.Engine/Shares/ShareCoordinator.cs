using System.Runtime.CompilerServices;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Shares;

/// <summary>
/// Brings the requests of a share group's members to the broker that holds the locks of their partition, and takes the
/// partition over if that broker is gone. See docs/internals/share-groups.md. Safe to use from any thread.
/// </summary>
public sealed class ShareCoordinator
{
    private readonly ShareOptions _options;
    private readonly ShareLockTable _table;
    private readonly ShareLinks? _links;
    private readonly Func<Guid, int, bool> _isGone;
    private readonly Func<ShareHolder, long> _awaitedMs;

    /// <summary>
    /// The timestamps at which members began to wait for holders. Each event makes a new holder object.
    /// </summary>
    private readonly ConditionalWeakTable<ShareHolder, StrongBox<long>> _awaitedSince = [];

    /// <summary>Makes the coordinator of a broker.</summary>
    public ShareCoordinator(ShareOptions options)
    {
        (_options, _isGone, _awaitedMs) = (options, options.IsGone, AwaitedMs);
        _table = new ShareLockTable(options);
        _links = options.Peers is { } peers ? new ShareLinks(peers, _table) : null;
    }

    /// <summary>The settings of a group.</summary>
    public ShareSettings SettingsOf(string groupId) => _options.SettingsOf(groupId);

    /// <summary>The stored progress of a group in a partition; null before <see cref="BeginAsync"/>.</summary>
    public SharePartition? Find(string groupId, TopicPartition partition) => _table.Find(groupId, partition);

    /// <summary>
    /// Begins a partition that is new to a group at this offset. Nothing happens if another broker was faster, if there
    /// is no such share group, or if the store does not answer.
    /// </summary>
    public Task BeginAsync(string groupId, TopicPartition partition, long startOffset) =>
        TakeAsync(groupId, partition, heardAtEntry: 0, startOffset);

    /// <summary>Asks the partition's holder. Only a request for records makes this broker the holder.</summary>
    public async Task<ShareAnswer> AskAsync(ShareAsk ask)
    {
        if (Find(ask.GroupId, ask.Partition) is not { } partition)
        {
            return ShareAnswer.Of(ShareOutcome.NotHolder);
        }

        if (partition.Holder.TryGet(out var holder) && _links is not null
            && await _links.TryAskAsync(holder.HolderId, WithEnd(ask), _options.StoreTimeout) is { } answer)
        {
            return answer;
        }

        if (ask.Wish is not null && ShareHoldingModule
            .takeover(_options.HolderId, _options.IsShared, _isGone, _awaitedMs, partition).TryGet(out var heardAt))
        {
            await TakeAsync(ask.GroupId, ask.Partition, heardAt, Absent.Offset);
        }

        return await _table.AskAsync(WithEnd(ask));
    }

    /// <summary>Does what is due after a test has moved the clock's date by this time.</summary>
    internal Task SkipTimeAsync(TimeSpan time) => _table.SkipTimeAsync(time);

    private ShareAsk WithEnd(ShareAsk ask) => ask with { EndEntry = _table.EndOf(ask.GroupId).Since(ask.AskedAt) };

    private long AwaitedMs(ShareHolder holder)
    {
        var since = _awaitedSince.GetValue(holder, _ => new StrongBox<long>(_options.TimeProvider.GetTimestamp()));
        return (long)_options.TimeProvider.GetElapsedTime(since.Value).TotalMilliseconds;
    }

    private async Task TakeAsync(string groupId, TopicPartition partition, long heardAtEntry, long startOffset)
    {
        try
        {
            await _table.SubmitAsync(
                groupId, ShareCommand.NewTake(partition, _options.HolderId, _options.NodeId, heardAtEntry, startOffset));
        }
        catch (Exception failure) when (ShareLockTable.IsAway(failure))
        {
            // The member gets no records now, and its next fetch tries again.
        }
    }
}
