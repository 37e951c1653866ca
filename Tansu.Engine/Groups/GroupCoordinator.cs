using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Background;
using Tansu.Engine.Reading;
using Tansu.Log;

namespace Tansu.Engine.Groups;

using ShardReplica = Replica<ShardState, ShardCommand, ShardEvent, ShardReply>;

/// <summary>
/// Coordinates the groups of one shard at this broker. Every broker has a coordinator for every shard, and
/// none is in charge, since groups are part of the shard's state. A coordinator holds requests until the state answers
/// them, receives heartbeats, and submits commands when a time limit has passed.
/// </summary>
/// <remarks>
/// Never asks for the thread pool by name, so that a simulation can run coordinators on a scheduler of its own, as in
/// <see cref="Replica{TState,TCommand,TEvent,TReply}"/>.
/// </remarks>
public sealed class GroupCoordinator
{
    private static readonly TimeSpan PauseWhenFull = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan PausePollInterval = TimeSpan.FromSeconds(1);

    /// <summary>Clients time out after 30 s by default.</summary>
    private static readonly TimeSpan MaxWaitInPause = TimeSpan.FromSeconds(25);

    private readonly ShardReplica _replica;
    private readonly GroupCoordinatorOptions _options;
    private readonly GroupTimer _timer;
    private readonly LargeGroups _largeGroups;
    private readonly LargeHeartbeats _largeHeartbeats;
    private readonly ChangeWaiters<string> _waiters = new();
    private readonly OwnMarks _marks = new();

    /// <summary>
    /// Identifies this broker process in commits of offsets. A member's commit is refused if one through another broker
    /// has overtaken it.
    /// </summary>
    private readonly long _nonce;
    private volatile bool _isStopping;
    private bool _hasLearned;

    /// <summary>The start and the planned length of the job's pause; null if it has no planned end.</summary>
    private (long BegunAt, TimeSpan Length)? _sleep;

    /// <summary>Makes the coordinator of a shard. Time limits pass unnoticed until its job runs.</summary>
    /// <param name="replica">The replica of the shard's log.</param>
    /// <param name="options">Clock and time limits.</param>
    public GroupCoordinator(ShardReplica replica, GroupCoordinatorOptions options)
    {
        _replica = replica;
        _options = options;
        _timer = new GroupTimer(options);
        _largeGroups = new LargeGroups(options);
        _largeHeartbeats = new LargeHeartbeats(options.TimeProvider);
        _nonce = options.Random.NextInt64();
        Job = new Job("groups", _ => RunAsync())
        {
            IsFatal = static failure => failure is not (TimeoutException or StoreUnavailableException),
            OnFailure = OnFailure,
        };
    }

    /// <summary>Submits the commands that are due when a time limit has passed.</summary>
    internal Job Job { get; }

    /// <summary>Whether the newest entry was stuck in an outage, or else its writer's clock lags far behind.</summary>
    private bool IsEntryLate => _replica.NowMs - _replica.Current.TimeMs > _options.StoreTimeout.TotalMilliseconds;

    /// <summary>The group in the newest committed state; null if it does not exist.</summary>
    public Group? Find(string groupId) =>
        _replica.Current.State.Groups.TryGetValue(groupId, out var group) && !GroupModule.isForgotten(group) ? group : null;

    /// <summary>
    /// Submits a command to a group. The reply's events are then in the store. Before a refusal, the replica has read
    /// all entries of other brokers.
    /// </summary>
    /// <exception cref="TimeoutException">The outcome was not known in time.</exception>
    public async Task<GroupReply> AskAsync(string groupId, GroupCommand command, TimeSpan timeout) =>
        ReplyOf(await _replica.SubmitAsync(ShardCommand.NewAskGroup(groupId, command), Payload.None, timeout));

    /// <summary>Commits offsets (OffsetCommit). Commits are decided in the order of these calls.</summary>
    /// <param name="groupId">The group.</param>
    /// <param name="memberId">The member; empty for a client that is not a member.</param>
    /// <param name="instanceId">The id of a static member; otherwise null.</param>
    /// <param name="generation">The member's generation; -1 for a client that is not a member.</param>
    /// <param name="offsets">The offsets to commit.</param>
    /// <param name="retentionMs">The time for which the offsets are kept; -1 for the broker's.</param>
    /// <param name="timeout">The longest time to wait for the store.</param>
    /// <returns><c>OffsetsJudged</c> or <c>GroupRefused</c>.</returns>
    /// <exception cref="TimeoutException">The outcome was not known in time.</exception>
    public async Task<GroupReply> CommitAsync(
        string groupId,
        string memberId,
        string? instanceId,
        int generation,
        OffsetToCommit[] offsets,
        long retentionMs,
        TimeSpan timeout)
    {
        long CommitEntry() => Known(groupId).Members.TryGetValue(memberId, out var member) ? member.CommitEntry : 0;
        var known = CommitEntry();
        var commit = new GroupCommit(memberId, instanceId, generation, _nonce, known, offsets);
        var command = retentionMs != -1
            ? GroupCommand.NewCommitWithRetention(commit, retentionMs)
            : GroupCommand.NewCommitOffsets(commit);
        var reply = ReplyOf(await SubmitBrieflyAsync(groupId, command, timeout));
        if (reply.IsOffsetsJudged && ((known > 0 && CommitEntry() == known) || IsEntryLate))
        {
            // A repeated commit has no event, and the event of this one may only look stuck. Both renew the session.
            Hear(groupId, memberId);
        }

        return reply;
    }

    /// <summary>Adds a member (JoinGroup). Completes when the request's metadata is no longer needed.</summary>
    /// <param name="groupId">The group.</param>
    /// <param name="join">The member's request.</param>
    /// <param name="timeout">The longest time to wait for the store.</param>
    /// <param name="cancellationToken">Cancelled when the member no longer waits.</param>
    /// <param name="disconnect">Has the client's connection closed after the reply.</param>
    /// <returns>
    /// The wait until a generation with the member has started (<c>JoinAccepted</c>), or the group has rejected or
    /// removed the member (<c>JoinRefused</c>).
    /// </returns>
    /// <exception cref="TimeoutException">The store did not answer in time.</exception>
    /// <exception cref="OperationCanceledException">The member no longer waits, or the broker stops.</exception>
    public async Task<Task<GroupReply>> JoinAsync(
        string groupId,
        GroupJoin join,
        TimeSpan timeout,
        CancellationToken cancellationToken,
        Action? disconnect = null)
    {
        var command = GroupCommand.NewJoin(join);
        if (join is { MemberId: "", InstanceId: null, RequiresKnownMemberId: true }
            && _replica.Preview(ShardCommand.NewAskGroup(groupId, command)) is ShardReply.GroupAnswered
            {
                reply: GroupReply.JoinRefused { refusal.IsMemberIdRequired: true } withId,
            })
        {
            // A new member id promises nothing, so it needs no read. The JoinGroup with that id is judged in full.
            return Task.FromResult<GroupReply>(withId);
        }

        if (GroupRejoin.joinDelayMs(_replica.NowMs, join, Known(groupId)) is > 0 and var delayMs)
        {
            await Task.Delay(TimeSpan.FromMilliseconds(delayMs), _options.TimeProvider, cancellationToken);
        }

        if (await RejectIfPausedAsync(groupId, command, timeout) is { } rejection)
        {
            return AfterPauseAsync(groupId, rejection, timeout, disconnect);
        }

        var reply = ReplyOf(await SubmitBrieflyAsync(groupId, command, timeout));
        if (reply is GroupReply.JoinAwaits awaits)
        {
            return AwaitGenerationAsync(groupId, awaits, join.InstanceId, cancellationToken);
        }

        if (reply is GroupReply.JoinAccepted joined)
        {
            Hear(groupId, joined.joined.MemberId);
        }

        return Task.FromResult(reply);
    }

    /// <summary>Receives a SyncGroup. Completes when the request's assignments are no longer needed.</summary>
    /// <param name="groupId">The group.</param>
    /// <param name="sync">The member's request.</param>
    /// <param name="timeout">The longest time to wait for the store.</param>
    /// <param name="cancellationToken">Cancelled when the member no longer waits.</param>
    /// <returns>
    /// The wait until the leader has sent the assignments (<c>IsAssigned</c>), or a new rebalance has begun
    /// (<c>SyncFailed</c>).
    /// </returns>
    /// <exception cref="TimeoutException">The store did not answer in time.</exception>
    /// <exception cref="OperationCanceledException">The member no longer waits, or the broker stops.</exception>
    public async Task<Task<SyncProgress>> SyncAsync(
        string groupId, GroupSync sync, TimeSpan timeout, CancellationToken cancellationToken)
    {
        using var alive = Hold(groupId, sync.MemberId, isInLog: false);
        _timer.NoteSync(groupId, sync.MemberId, sync.Generation);
        if (GroupModule.syncProgress(sync, Known(groupId)).IsSyncFailed)
        {
            // Read new entries before a refusal, since other brokers may have changed the group.
            await _replica.CatchUpAsync(timeout);
        }

        if (GroupModule.syncProgress(sync, Known(groupId)).IsBringsAssignment)
        {
            await SubmitBrieflyAsync(groupId, GroupCommand.NewSync(sync), timeout);
        }

        var waiting = new GroupSync(
            sync.MemberId, sync.InstanceId, sync.Generation, sync.ProtocolType, sync.ProtocolName, assignments: []);
        return AwaitAssignmentAsync(groupId, waiting, cancellationToken);
    }

    /// <summary>
    /// Receives a heartbeat (Heartbeat). Writes only the removal of a member whose SyncGroup is overdue. Reads new
    /// entries only if the last read was too long ago.
    /// </summary>
    /// <returns>The refusal that tells the member what to do; null if all is well.</returns>
    /// <exception cref="TimeoutException">The store did not answer, so that a refusal might be wrong.</exception>
    public async Task<Refusal?> HeartbeatAsync(string groupId, string memberId, string? instanceId, int generation, TimeSpan timeout)
    {
        await HearAsync(groupId, memberId, timeout);
        if (_timer.OverdueSync(groupId, memberId, Known(groupId)) is { } removal)
        {
            await AskAsync(groupId, removal, timeout);
        }

        var refusal = GroupModule.heartbeat(memberId, instanceId, generation, Known(groupId));
        if (refusal.IsSome && !refusal.Value.IsRebalanceInProgress)
        {
            await _replica.CatchUpAsync(timeout);
            refusal = GroupModule.heartbeat(memberId, instanceId, generation, Known(groupId));
            Hear(groupId, memberId);
        }

        return refusal.IsSome ? refusal.Value : null;
    }

    /// <summary>Receives a heartbeat of a protocol in which the broker assigns.</summary>
    /// <param name="groupId">The group.</param>
    /// <param name="memberId">The member.</param>
    /// <param name="judge">Answers from the group's state, or makes the command. Refusals need the command.</param>
    /// <param name="timeout">The longest time to wait for the store.</param>
    /// <param name="disconnect">Has the client's connection closed after the reply.</param>
    /// <exception cref="TimeoutException">The outcome was not known in time.</exception>
    public async Task<GroupReply> HeartbeatAsync(
        string groupId, string memberId, Func<Group, GroupHeartbeat> judge, TimeSpan timeout, Action? disconnect = null)
    {
        await HearAsync(groupId, memberId, timeout);
        var judged = judge(Known(groupId));
        if (judged is GroupHeartbeat.Answered answered)
        {
            return answered.reply;
        }

        var isMember = Known(groupId).Members.ContainsKey(memberId);
        var command = ((GroupHeartbeat.Submits)judged).command;
        var reply = await RejectIfPausedAsync(groupId, command, timeout) is { } rejection
            ? await AfterPauseAsync(groupId, rejection, timeout, disconnect)
            : await _largeHeartbeats.AskAsync(
                ShardCommand.NewAskGroup(groupId, command),
                timeout,
                async () => ReplyOf(await SubmitBrieflyAsync(groupId, command, timeout)));
        Hear(groupId, memberId, isInLog: !isMember);
        return _options.IsCopy() ? RememberedIds.heartbeatReplyInCopy(command, reply) : reply;
    }

    /// <summary>Cancels the requests that wait, now and later.</summary>
    public void Stop()
    {
        _isStopping = true;
        _waiters.WakeAll();
    }

    /// <summary>Updates groups and wakes waiting requests after the state has taken in an entry's events.</summary>
    /// <param name="events">All events of the entry.</param>
    /// <param name="isOwn">Whether the entry has only commands of this broker.</param>
    internal void OnPublished(IReadOnlyList<ShardEvent> events, bool isOwn)
    {
        Dictionary<string, GroupNews>? changed = null;
        for (var index = 0; index < events.Count; index++)
        {
            if (events[index] is ShardEvent.GroupChanged happened && ConcernsMembers(happened.@event))
            {
                _largeGroups.Notice(happened, _replica.Current);
                changed ??= [];
                if (!changed.TryGetValue(happened.groupId, out var news))
                {
                    changed[happened.groupId] = news = new GroupNews(Known(happened.groupId));
                }

                news.MayEndWaits |= GroupModule.mayEndWaits(happened.@event);
                foreach (var memberId in GroupWatchModule.membersOf(happened.@event, news.Group))
                {
                    news.Note(memberId, IsOldSignOfLife(happened, memberId, isOwn));
                }
            }
        }

        if (changed is null)
        {
            return;
        }

        var isNews = false;
        foreach (var (groupId, news) in changed)
        {
            isNews |= _timer.Learn(groupId, news.Group, news.IsOld, news.MemberIds);
            if (news.MayEndWaits)
            {
                _waiters.Wake(groupId);
            }
        }

        if (isNews)
        {
            Job.Wake();
        }
    }

    /// <summary>Updates all groups, after the state was replaced by a snapshot.</summary>
    internal void OnSkipped()
    {
        _timer.LearnAll(() => _replica.Current.State.Groups);
        _waiters.WakeAll();
        Job.Wake();
    }

    /// <summary>Ends the sessions and phases that would have ended during this time without any request.</summary>
    internal async Task SkipTimeAsync(TimeSpan time)
    {
        _timer.Skip(time);
        await ActAsync();
        Job.Wake();
    }

    private static GroupReply ReplyOf(ShardReply reply) => ((ShardReply.GroupAnswered)reply).reply;

    /// <summary>
    /// Submits a member's command, after which only its response remains to be sent. A thread that serves clients
    /// commits it and responds, but only after the request has its place among the replies, with its deadline.
    /// </summary>
    private Task<ShardReply> SubmitBrieflyAsync(string groupId, GroupCommand command, TimeSpan timeout) =>
        _replica.SubmitAsync(
            ShardCommand.NewAskGroup(groupId, command), Payload.None, timeout, isBrief: ThisThread.IsLent);

    /// <summary>Rejects a command that may add a member if a restore keeps the group empty; otherwise null.</summary>
    private async Task<GroupReply?> RejectIfPausedAsync(string groupId, GroupCommand command, TimeSpan timeout) =>
        await _options.IsPausedAsync(Known(groupId), timeout)
        && _replica.Preview(ShardCommand.NewAskGroup(groupId, command)) is ShardReply.GroupAnswered unpaused
            ? GroupPause.rejection(command, unpaused.reply)
            : null;

    /// <summary>
    /// Waits for the end of a restore, and makes the client reconnect and retry. Java's consumer refreshes its metadata
    /// only for such a reason, and would otherwise keep the id and the partitions of the replaced topic.
    /// </summary>
    private async Task<GroupReply> AfterPauseAsync(
        string groupId, GroupReply rejection, TimeSpan timeout, Action? disconnect)
    {
        disconnect?.Invoke();
        var begun = _options.TimeProvider.GetTimestamp();
        do
        {
            await Task.Delay(PausePollInterval, _options.TimeProvider);
        }
        while (!_isStopping
            && _options.TimeProvider.GetElapsedTime(begun) < MaxWaitInPause
            && await _options.IsPausedAsync(Known(groupId), timeout));
        return rejection;
    }

    private async Task<GroupReply> AwaitGenerationAsync(
        string groupId, GroupReply.JoinAwaits awaits, string? instanceId, CancellationToken cancellationToken)
    {
        using var alive = Hold(groupId, awaits.memberId, isInLog: true);
        var outcome = await WaitAsync(groupId, Answer, cancellationToken);
        if (outcome is GroupReply.JoinAccepted accepted)
        {
            _timer.AwaitSync(groupId, awaits.memberId, accepted.joined.Generation);
        }

        return outcome;

        GroupReply? Answer(Group group) =>
            GroupModule.joinProgress(awaits.memberId, instanceId, awaits.generation, group) switch
            {
                JoinProgress.HasJoinedGroup joined => GroupReply.NewJoinAccepted(joined.joined),
                JoinProgress.JoinFailed failed => GroupReply.NewJoinRefused(failed.refusal, awaits.memberId),
                _ => null,
            };
    }

    private async Task<SyncProgress> AwaitAssignmentAsync(
        string groupId, GroupSync sync, CancellationToken cancellationToken)
    {
        using var alive = Hold(groupId, sync.MemberId, isInLog: false);
        return await WaitAsync(groupId, group => GroupModule.syncProgress(sync, group) switch
        {
            { IsStillSyncing: true } => null,

            // The member has become leader because the old leader has left, which also began a new rebalance.
            { IsBringsAssignment: true } => SyncProgress.NewSyncFailed(Refusal.RebalanceInProgress),
            var progress => progress,
        }, cancellationToken);
    }

    private static bool ConcernsMembers(GroupEvent happened) =>
        happened is not GroupEvent.OffsetsCommitted { memberId: "" };

    /// <summary>Whether this broker has heard an event's sign of life earlier; null if the event is none.</summary>
    private bool? IsOldSignOfLife(ShardEvent.GroupChanged happened, string memberId, bool isOwnEntry) =>
        happened.@event switch
        {
            GroupEvent.MembersSeen => _marks.Claim(happened.groupId, memberId, isOwnEntry),

            // An offset commit that was stuck in an outage says nothing about the member's present state.
            GroupEvent.OffsetsCommitted commit => commit.broker == _nonce && IsEntryLate,
            GroupEvent.MemberJoined or GroupEvent.MemberAdmitted => false,
            _ => null,
        };

    private void Hear(string groupId, string memberId, bool isInLog = false, int holds = 0)
    {
        if (_timer.Hear(groupId, memberId, isInLog, holds))
        {
            Job.Wake();
        }
    }

    /// <summary>Notes a heartbeat, and reads new entries if the last read was too long ago.</summary>
    private async Task HearAsync(string groupId, string memberId, TimeSpan timeout)
    {
        Hear(groupId, memberId);
        if (!_options.IsShared)
        {
            return;
        }

        try
        {
            await _replica.CatchUpAsync(_options.HeartbeatMaxAge, timeout);
        }
        catch (TimeoutException)
        {
            // An outage of the store is no reason to rebalance. So the member hears that all is well, unless the known
            // state says otherwise.
        }

        // Note the heartbeat again: this broker may have learned of the member only by that read.
        Hear(groupId, memberId);
    }

    /// <summary>Counts a member as alive while its request waits, until the result is disposed.</summary>
    private Held Hold(string groupId, string memberId, bool isInLog)
    {
        Hear(groupId, memberId, isInLog, holds: 1);
        return new Held(this, groupId, memberId);
    }

    private Group Known(string groupId) => Find(groupId) ?? GroupModule.initial;

    /// <summary>Waits until the group's state answers the request.</summary>
    private async Task<TAnswer> WaitAsync<TAnswer>(string groupId, Func<Group, TAnswer?> answer, CancellationToken cancellationToken)
        where TAnswer : class
    {
        using var following = _replica.Follow();
        using var waiter = _waiters.Register([groupId]);
        await using var registration = cancellationToken.UnsafeRegister(static waiter => ((ChangeWaiters<string>.Waiter)waiter!).Signal(), waiter);
        while (true)
        {
            waiter.Rearm();
            if (answer(Known(groupId)) is { } found)
            {
                return found;
            }

            cancellationToken.ThrowIfCancellationRequested();
            if (_isStopping)
            {
                throw new OperationCanceledException("The broker is stopping.");
            }

            await waiter.Changed;
        }
    }

    private async Task<Pause> RunAsync()
    {
        var clock = _options.TimeProvider;
        if (!_hasLearned)
        {
            _hasLearned = true;
            _timer.LearnAll(() => _replica.Current.State.Groups);
        }

        if (_sleep is var (begunAt, length) && clock.GetElapsedTime(begunAt) > length + _options.Oversleep)
        {
            // A suspended broker receives no heartbeats.
            _timer.GiveTime(TimeSpan.MaxValue, isOnce: false);
        }

        _sleep = null;
        var nextIn = await ActAsync();
        _sleep = nextIn == Timeout.InfiniteTimeSpan ? null : (clock.GetTimestamp(), nextIn);
        return Pause.AtMost(nextIn);
    }

    private Pause OnFailure(Exception failure, bool isRepeated)
    {
        if (!isRepeated)
        {
            _options.OnNotice?.Invoke(
                $"consumer groups: {failure.Message} Retrying; members' session timeouts are extended.");
        }

        // Other brokers commit the signs of life that they received as soon as the store is back.
        _timer.GiveTime(_options.ForeignDelay, isOnce: false);

        // A full store refuses at once, and the same actions stay due. Pause, or the job would spin.
        return failure is StoreUnavailableException ? Pause.AtMost(PauseWhenFull) : Pause.None;
    }

    /// <summary>Submits the commands that are due. Returns the time until the next one.</summary>
    private async Task<TimeSpan> ActAsync()
    {
        if (_options.IsShared && _timer.Plan(isTrial: true).Plans.Exists(static one => one.Plan.Silent.Length > 0))
        {
            // Members that are silent here may have sent signs of life to other brokers.
            var asked = _options.TimeProvider.GetTimestamp();
            await _replica.CatchUpAsync(_options.StoreTimeout);
            RestartIfSlow(asked);
        }

        var (plans, nextIn) = _timer.Plan(isTrial: false);
        var tasks = new List<Task>();
        foreach (var (groupId, plan) in plans)
        {
            tasks.AddRange(plan.Due.Select(command => AskAsync(groupId, command, _options.StoreTimeout)));
            if (plan.Silent.Length > 0)
            {
                tasks.Add(AskAsync(groupId, GroupCommand.NewExpireMembers(plan.Silent), _options.StoreTimeout));
            }
        }

        if (plans.Exists(static one => one.Plan.IsMarkDue))
        {
            Invariant.Require(_options.IsShared, "only a broker of a shared store commits signs of life");
            var heard = plans.Where(static one => one.Plan.Heard.Length > 0);
            tasks.Add(MarkAsync([.. heard.Select(static one => (one.GroupId, one.Plan.Heard))]));
        }

        if (tasks.Count == 0)
        {
            return nextIn;
        }

        // Await one after the other: Task.WhenAll would continue on the thread pool. Except for an entry that is too
        // large, a failure of one task is a failure of all.
        var begun = _options.TimeProvider.GetTimestamp();
        foreach (var task in tasks)
        {
            try
            {
                await task;
            }
            catch (EntryTooLargeException tooLarge)
            {
                _options.OnNotice?.Invoke($"consumer groups: {tooLarge.Message}");
            }
        }

        RestartIfSlow(begun);
        return TimeSpan.Zero;
    }

    /// <summary>
    /// Gives silent members more time if the store was slow: other brokers probably could not commit their signs of
    /// life. They get it only once, or members would never expire at a store that is always slow.
    /// </summary>
    private void RestartIfSlow(long begun)
    {
        if (_options.TimeProvider.GetElapsedTime(begun) > _options.Oversleep)
        {
            _timer.GiveTime(_options.ForeignDelay, isOnce: true);
        }
    }

    private async Task MarkAsync((string GroupId, string[] MemberIds)[] marks)
    {
        _marks.Expect(marks);
        try
        {
            await _replica.SubmitAsync(ShardCommand.NewMarkMembersSeen(marks), Payload.None, _options.StoreTimeout);
        }
        finally
        {
            _marks.Expect([]);
        }
    }

    private readonly struct Held(GroupCoordinator owner, string groupId, string memberId) : IDisposable
    {
        public void Dispose() => owner.Hear(groupId, memberId, holds: -1);
    }
}
