using Microsoft.FSharp.Collections;
using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Shares;

/// <summary>
/// The locks of the share partitions that this broker holds. <see cref="ShareLocks"/> has their rules. Everything else
/// is in the log, so losing this table only has records delivered again. Safe to use from any thread.
/// </summary>
internal sealed class ShareLockTable(ShareOptions options)
{
    /// <summary>A holder with locks writes an event at least this often, so that no other broker takes over.</summary>
    public static readonly TimeSpan SignOfLifeEvery = TimeSpan.FromSeconds(4);

    private static readonly TimeSpan Tick = TimeSpan.FromMilliseconds(500);

    /// <summary>The memory of a lock with its member's id, and of a partition without its group's id.</summary>
    private const int ItemBytes = 192;

    private readonly Lock _lock = new();
    private readonly Dictionary<(string GroupId, TopicPartition Partition), Hold> _holds = [];
    private readonly long _begun = options.TimeProvider.GetTimestamp();
    private long _skippedMs;
    private long _bytes;
    private bool _isTicking;

    private long NowMs => (long)options.TimeProvider.GetElapsedTime(_begun).TotalMilliseconds + _skippedMs;

    /// <summary>Whether a failure means that the store does not answer, or takes no such entry.</summary>
    public static bool IsAway(Exception failure) =>
        failure is TimeoutException or StoreUnavailableException or StoreRefusedException or EntryTooLargeException;

    /// <summary>The stored progress in a partition; null if there is none.</summary>
    public SharePartition? Find(string groupId, TopicPartition key) =>
        options.ReplicaOf(groupId).Current.State.Groups.TryGetValue(groupId, out var group)
        && ShareState.partition(key, ShareState.ofGroup(group)) is { IsSome: true } found
            ? found.Value
            : null;

    /// <summary>The newest proof of where a group's log has ended.</summary>
    public ProvenEnd EndOf(string groupId) => options.ReplicaOf(groupId).ProvenEnd;

    /// <summary>Submits a command, and returns whether this broker is the holder afterwards.</summary>
    public async Task<bool> SubmitAsync(string groupId, ShareCommand command)
    {
        var replica = options.ReplicaOf(groupId);
        var submittedAt = replica.ProvenEnd.Now;
        var reply = await replica.SubmitAsync(
            ShardCommand.NewAskGroup(groupId, GroupCommand.NewAskShare(command)), Payload.None, options.StoreTimeout);

        // Every reply is true of the log's end, also if another broker has decided the command.
        replica.ProvenEnd.Note(submittedAt, replica.Current.EntryNumber);
        return reply is ShardReply.GroupAnswered
        {
            reply: GroupReply.ShareAnswered { reply: ShareReply.Held { isHolder: true } },
        };
    }

    /// <summary>Serves a request if this broker is the holder.</summary>
    public async Task<ShareAnswer> AskAsync(ShareAsk ask) =>
        ask.Wish is { } wish ? await AcquireAsync(ask, wish) : ShareAnswer.Of(await EndLocksAsync(ask));

    /// <summary>Lets time pass for the locks, and completes when the outcomes are stored.</summary>
    public Task SkipTimeAsync(TimeSpan time)
    {
        lock (_lock)
        {
            _skippedMs += (long)time.TotalMilliseconds;
        }

        return ExpireAsync();
    }

    private async Task<ShareAnswer> AcquireAsync(ShareAsk ask, ShareWish wish)
    {
        var settings = options.SettingsOf(ask.GroupId);
        Hold? hold;
        FSharpList<ShareRange> acquired, deleted = [];
        lock (_lock)
        {
            if ((hold = HoldOf(ask.GroupId, ask.Partition, out var partition)) is null)
            {
                return ShareAnswer.Of(ShareOutcome.NotHolder);
            }

            if (_bytes > options.LockBytes)
            {
                return ShareAnswer.Of(ShareOutcome.TooManyLocks);
            }

            (acquired, var locks) = ShareLocks.acquire(settings, NowMs, ask.MemberId, wish, partition!, hold.UnderWay, hold.Locks);
            SetLocks(hold, locks);
            if (ask.Sender is { } sender)
            {
                hold.Brokers[ask.MemberId] = sender;
            }
            else
            {
                hold.Brokers.Remove(ask.MemberId);
            }

            if (wish.WishedFrom > partition!.ShareStartOffset && !hold.UnderWay.Exists(static one => one.Head.First == 0))
            {
                // Records were deleted before the group had finished them.
                hold.UnderWay.Add(deleted = [ShareRangeModule.finished(0, wish.WishedFrom - 1)]);
            }
        }

        if (!deleted.IsEmpty)
        {
            _ = StoreAsync(hold, deleted, []);
        }

        var replica = options.ReplicaOf(ask.GroupId);
        if (acquired.IsEmpty || !options.IsShared || !options.ProvesHolding
            || (ask.EndEntry > 0 && replica.Current.EntryNumber >= ask.EndEntry))
        {
            return Checked(hold, acquired);
        }

        // Another broker may have taken over, and its members may have acknowledged these records.
        try
        {
            var begun = replica.ProvenEnd.Now;
            await replica.CatchUpAsync(options.StoreTimeout);
            replica.ProvenEnd.Note(begun, replica.Current.EntryNumber);
            return Checked(hold, acquired);
        }
        catch (Exception failure) when (IsAway(failure))
        {
            await EndLocksAsync(ask with { Acknowledgements = ShareLocks.deliver(acquired, [], 0).Undelivered });
            return ShareAnswer.Of(ShareOutcome.Unavailable);
        }
    }

    private ShareAnswer Checked(Hold hold, FSharpList<ShareRange> acquired) =>
        HeldSince(Find(hold.GroupId, hold.Partition)) == hold.SinceEntry
            ? new ShareAnswer(ShareOutcome.Done, acquired)
            : ShareAnswer.Of(ShareOutcome.NotHolder);

    private async Task<ShareOutcome> EndLocksAsync(ShareAsk ask)
    {
        var settings = options.SettingsOf(ask.GroupId);
        if (!settings.MayRenew && Array.Exists(ask.Acknowledgements, static one => one.Verdict == AcknowledgeType.Renew))
        {
            return ShareOutcome.RenewalForbidden;
        }

        Hold? hold;
        LocksEnded ended;
        FSharpList<ShareRange> outcomes;
        lock (_lock)
        {
            if ((hold = HoldOf(ask.GroupId, ask.Partition, out var partition)) is null)
            {
                return ShareOutcome.NotHolder;
            }

            if (ask.ReleasesAll)
            {
                ended = ShareLocks.releaseAll(settings, ask.MemberId, hold.Locks);
            }
            else if (ShareLocks.acknowledge(settings, NowMs, ask.MemberId, ask.Acknowledgements, partition!, hold.Locks) is { IsSome: true } judged)
            {
                ended = judged.Value;
            }
            else
            {
                return ShareOutcome.LockLost;
            }

            outcomes = ShareRangeModule.overlay(ended.Outcomes, ask.Gaps);
            Begin(hold, ended, outcomes);
        }

        if (!ask.Gaps.IsEmpty)
        {
            _ = StoreAsync(hold, outcomes, ended.DeadLetters);
        }
        else if (!outcomes.IsEmpty)
        {
            return await StoreAsync(hold, outcomes, ended.DeadLetters);
        }

        options.Wake(ask.Partition);
        return ShareOutcome.Done;
    }

    /// <summary>Ends locks. Their records are not handed out until <see cref="StoreAsync"/> has ended.</summary>
    private void Begin(Hold hold, LocksEnded ended, FSharpList<ShareRange> outcomes)
    {
        SetLocks(hold, ended.RemainingLocks);
        if (!outcomes.IsEmpty)
        {
            hold.UnderWay.Add(outcomes);
            hold.ToldAtMs = NowMs;
        }
    }

    /// <summary>Stores outcomes. If that fails, their records are delivered again.</summary>
    private async Task<ShareOutcome> StoreAsync(Hold hold, FSharpList<ShareRange> outcomes, FSharpList<DeadLetter> dead)
    {
        try
        {
            // Write dead letters first: a failure in between repeats them, but loses none.
            await (dead.IsEmpty ? Task.CompletedTask : options.BuryAsync(hold.GroupId, hold.Partition, dead));
            var settle = ShareCommand.NewSettle(hold.Partition, options.HolderId, hold.SinceEntry, outcomes);
            return await SubmitAsync(hold.GroupId, settle) ? ShareOutcome.Done : ShareOutcome.LockLost;
        }
        catch (Exception failure) when (IsAway(failure))
        {
            return ShareOutcome.Unavailable;
        }
        finally
        {
            lock (_lock)
            {
                hold.UnderWay.Remove(outcomes);
            }

            options.Wake(hold.Partition);
        }
    }

    /// <summary>The entry with which this broker took a partition; 0 if it is not the holder.</summary>
    private long HeldSince(SharePartition? partition) =>
        partition is { Holder.IsSome: true } && partition.Holder.Value.HolderId == options.HolderId
            ? partition.Holder.Value.HeldSinceEntry
            : 0;

    /// <summary>
    /// The locks of a partition; null if this broker is not its holder. Drops the locks of an earlier hold.
    /// </summary>
    private Hold? HoldOf(string groupId, TopicPartition key, out SharePartition? partition)
    {
        var since = HeldSince(partition = Find(groupId, key));
        if (_holds.TryGetValue((groupId, key), out var hold) && hold.SinceEntry != since)
        {
            Drop(hold);
            hold = null;
        }

        if (hold is null && since > 0)
        {
            _holds.Add((groupId, key), hold = new Hold(groupId, key, since) { ToldAtMs = NowMs });
            _bytes += hold.Bytes;
            if (!_isTicking)
            {
                _isTicking = true;
                _ = TickAsync();
            }
        }

        return hold;
    }

    private void SetLocks(Hold hold, FSharpList<ShareLock> locks)
    {
        _bytes += (locks.Length - hold.Locks.Length) * ItemBytes;
        hold.Locks = locks;
    }

    private void Drop(Hold hold)
    {
        SetLocks(hold, []);
        _bytes -= hold.Bytes;
        _holds.Remove((hold.GroupId, hold.Partition));
    }

    /// <summary>Runs as long as there are locks. They also run out at a broker that has stopped.</summary>
    private async Task TickAsync()
    {
        while (true)
        {
            await Task.Delay(Tick, options.TimeProvider);
            _ = ExpireAsync();
            lock (_lock)
            {
                if (_holds.Count == 0)
                {
                    _isTicking = false;
                    return;
                }
            }
        }
    }

    /// <summary>
    /// Releases the records whose locks have run out or whose member's broker is gone, and gives the signs of life that
    /// are due.
    /// </summary>
    private async Task ExpireAsync()
    {
        var due = new List<(Hold Hold, LocksEnded Ended)>();
        lock (_lock)
        {
            foreach (var hold in _holds.Values.ToArray())
            {
                if ((hold.Locks.IsEmpty && hold.UnderWay.Count == 0) || HeldSince(Find(hold.GroupId, hold.Partition)) != hold.SinceEntry)
                {
                    Drop(hold);
                    continue;
                }

                var ended = ShareLocks.expire(options.SettingsOf(hold.GroupId), NowMs, TakeStranded(hold), hold.Locks);
                if (!ended.Outcomes.IsEmpty || (options.IsShared && NowMs - hold.ToldAtMs >= SignOfLifeEvery.TotalMilliseconds))
                {
                    hold.ToldAtMs = NowMs;
                    Begin(hold, ended, ended.Outcomes);
                    due.Add((hold, ended));
                }
            }
        }

        await Task.WhenAll(due.Select(one => StoreAsync(one.Hold, one.Ended.Outcomes, one.Ended.DeadLetters))).Settled();
    }

    /// <summary>The members whose share sessions have ended with their broker, which could not say so.</summary>
    private string[] TakeStranded(Hold hold)
    {
        if (hold.Brokers.Count == 0)
        {
            return [];
        }

        var owners = hold.Locks.Select(static held => held.LockOwner).ToHashSet();
        string[] ended =
        [
            .. from known in hold.Brokers
               where !owners.Contains(known.Key) || options.IsGone(known.Value.Id, known.Value.NodeId)
               select known.Key,
        ];
        Array.ForEach(ended, memberId => hold.Brokers.Remove(memberId));
        return Array.FindAll(ended, owners.Contains);
    }

    /// <summary>A partition while this broker holds it.</summary>
    private sealed class Hold(string groupId, TopicPartition partition, long sinceEntry)
    {
        public string GroupId => groupId;

        public TopicPartition Partition => partition;

        public long SinceEntry => sinceEntry;

        public long Bytes => ItemBytes + (2 * groupId.Length);

        public FSharpList<ShareLock> Locks { get; set; } = [];

        /// <summary>The brokers of the members that ask over a link, by member id.</summary>
        public Dictionary<string, PeerCard> Brokers { get; } = [];

        /// <summary>The outcomes that are being stored.</summary>
        public List<FSharpList<ShareRange>> UnderWay { get; } = [];

        /// <summary>The time of the last event that this broker has submitted for the partition.</summary>
        public long ToldAtMs { get; set; }
    }
}
