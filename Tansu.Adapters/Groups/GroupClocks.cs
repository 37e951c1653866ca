using System.Runtime.InteropServices;
using Tansu.Domain;

namespace Tansu.Adapters.Groups;

/// <summary>
/// Keeps the times of groups' phases and of members' signs of life, as this broker learned of them by its own clock.
/// Clocks of other brokers are never used. Commands that follow from these times are decided at the log's end, where
/// newer events count. Safe to use from any thread.
/// </summary>
internal sealed class GroupClocks(GroupCoordinatorOptions options)
{
    /// <summary>A group is local for this long after one of its members has sent a request to this broker.</summary>
    private static readonly TimeSpan LocalFor = TimeSpan.FromMinutes(1);

    private readonly Lock _lock = new();

    /// <summary>The groups that have members.</summary>
    private readonly Dictionary<string, Watch> _watches = new(StringComparer.Ordinal);

    /// <summary>Number of requests of each member that wait at this broker.</summary>
    private readonly Dictionary<(string GroupId, string MemberId), int> _holds = [];

    /// <summary>The sum of all skipped time, in ticks of the clock's timestamps.</summary>
    private long _skippedTicks;

    /// <summary>Updates a group from its newest state.</summary>
    /// <param name="groupId">The group.</param>
    /// <param name="group">The group's state; null if the group does not exist.</param>
    /// <param name="isOwnMark">
    /// Whether the only change is that this broker has committed signs of life of members. They are not new here: the
    /// members may have fallen silent while the commit waited for the store.
    /// </param>
    /// <returns>
    /// Whether an action may be due sooner than the last <see cref="Plan"/> said. Signs of life, which each commit of
    /// offsets brings, only postpone actions. A new plan for each would cost time in proportion to the number of
    /// groups.
    /// </returns>
    public bool Learn(string groupId, Group? group, bool isOwnMark = false)
    {
        lock (_lock)
        {
            return LearnLocked(groupId, group, Now(), isOwnMark);
        }
    }

    /// <summary>Updates all groups, and forgets those that no longer exist.</summary>
    /// <param name="newest">
    /// Returns the newest state. Called under the lock, so that no older state replaces what <see cref="Learn"/> has
    /// brought meanwhile.
    /// </param>
    public void LearnAll(Func<IReadOnlyDictionary<string, Group>> newest)
    {
        lock (_lock)
        {
            var groups = newest();
            var now = Now();
            foreach (var groupId in _watches.Keys.ToArray())
            {
                if (!groups.ContainsKey(groupId))
                {
                    _watches.Remove(groupId);
                }
            }

            foreach (var (groupId, group) in groups)
            {
                LearnLocked(groupId, group, now, isOwnMark: false);
            }
        }
    }

    /// <summary>Notes a sign of life that is not in the log, such as a heartbeat.</summary>
    /// <returns>Whether the next actions, or their times, may change.</returns>
    public bool Hear(string groupId, string memberId)
    {
        lock (_lock)
        {
            return HearLocked(groupId, memberId, isInLog: false);
        }
    }

    /// <summary>
    /// Counts a member as alive while one of its requests waits at this broker, until the result is disposed.
    /// </summary>
    /// <param name="groupId">The group.</param>
    /// <param name="memberId">The member.</param>
    /// <param name="isInLog">Whether the request has led to an event in the log.</param>
    /// <param name="isNews">Whether the next actions, or their times, may change.</param>
    public IDisposable Hold(string groupId, string memberId, bool isInLog, out bool isNews)
    {
        lock (_lock)
        {
            isNews = HearLocked(groupId, memberId, isInLog);
            CollectionsMarshal.GetValueRefOrAddDefault(_holds, (groupId, memberId), out _)++;
        }

        return new Held(this, groupId, memberId);
    }

    /// <summary>
    /// Restarts the time of every phase and session, because this broker was suspended and received no heartbeats.
    /// </summary>
    public void Restart() => GiveTime(isWhole: true, isOnce: false);

    /// <summary>Makes every phase and every sign of life older by this time.</summary>
    public void Skip(TimeSpan time)
    {
        lock (_lock)
        {
            _skippedTicks += Ticks(time);
        }
    }

    /// <summary>
    /// Gives phases and members more time, because the store did not answer. Other brokers could not commit the signs
    /// of life that they received, but do so as soon as the store is back. So a silent member gets a few more seconds,
    /// not a whole session. Phases start their time anew, since members need the store to join.
    /// </summary>
    /// <param name="isOnce">
    /// Whether to skip phases and members that already got more time since they began, or since their last sign of
    /// life. Otherwise slow commits could postpone expiry for ever.
    /// </param>
    public void AwaitNews(bool isOnce) => GiveTime(isWhole: false, isOnce);

    /// <summary>
    /// Lists the actions that are due now, and the time until the next one. A listed action is listed again only after
    /// its whole time has passed anew.
    /// </summary>
    /// <param name="groups">The newest state.</param>
    /// <param name="isTrial">
    /// Whether only to look: the listed actions stay due, since the caller plans again before it acts.
    /// </param>
    public GroupPlan Plan(IReadOnlyDictionary<string, Group> groups, bool isTrial)
    {
        var plan = new GroupPlan();
        lock (_lock)
        {
            var now = Now();
            foreach (var (groupId, watch) in _watches)
            {
                if (groups.TryGetValue(groupId, out var group))
                {
                    PlanGroup(plan, groupId, group, watch, now, isTrial);
                }
            }
        }

        if (!plan.IsMarkDue)
        {
            plan.Marks.Clear();
        }

        return plan;
    }

    private void GiveTime(bool isWhole, bool isOnce)
    {
        lock (_lock)
        {
            var now = Now();
            foreach (var watch in _watches.Values)
            {
                if (!isOnce || !watch.IsRestarted)
                {
                    watch.PhaseLearnedAt = now;
                    watch.LastJoinLearnedAt = now;
                    watch.IsRestarted = isOnce;
                }

                foreach (var member in watch.Members.Values)
                {
                    if (!isOnce || !member.IsRestarted)
                    {
                        var spent = isWhole ? TimeSpan.Zero : member.Session - options.ForeignDelay;
                        member.LearnedAt = Math.Max(member.LearnedAt, now - Ticks(spent));
                        member.IsRestarted = isOnce;
                    }
                }
            }
        }
    }

    private static void Propose(GroupPlan plan, TimeSpan left)
    {
        if (plan.NextIn == Timeout.InfiniteTimeSpan || left < plan.NextIn)
        {
            plan.NextIn = left > TimeSpan.Zero ? left : TimeSpan.Zero;
        }
    }

    /// <summary>
    /// Notes a sign of life. A member that this broker has not heard for a third of its session may have come from
    /// another broker. When that one last committed a sign of life is unknown. So this broker commits one at once,
    /// before others expire the member.
    /// </summary>
    private bool HearLocked(string groupId, string memberId, bool isInLog)
    {
        if (!_watches.TryGetValue(groupId, out var watch) || !watch.Members.TryGetValue(memberId, out var member))
        {
            return false;
        }

        var now = Now();
        var isNews = !_holds.ContainsKey((groupId, memberId))
            && (member.HeardAt == long.MinValue || Elapsed(member.HeardAt, now) >= member.Session / 3);
        member.HeardAt = now;
        member.MustTell |= isNews && !isInLog;
        return isNews;
    }

    private bool LearnLocked(string groupId, Group? group, long now, bool isOwnMark)
    {
        if (group is null || group.Members.IsEmpty)
        {
            _watches.Remove(groupId);
            return false;
        }

        var isNews = false;
        if (!_watches.TryGetValue(groupId, out var watch))
        {
            _watches.Add(groupId, watch = new Watch());
        }

        // Compare the tag as well: two phases may begin in one entry.
        if (watch.PhaseEntry != group.PhaseEntry || watch.PhaseTag != group.Phase.Tag)
        {
            watch.PhaseEntry = group.PhaseEntry;
            watch.PhaseTag = group.Phase.Tag;
            watch.PhaseLearnedAt = now;
            watch.IsRestarted = false;
            isNews = true;
        }

        if (watch.LastJoinEntry != group.LastJoinEntry)
        {
            watch.LastJoinEntry = group.LastJoinEntry;
            watch.LastJoinLearnedAt = now;
            isNews = true;
        }

        foreach (var memberId in watch.Members.Keys.ToArray())
        {
            if (!group.Members.ContainsKey(memberId))
            {
                // Without this member the rebalance timeout, the longest of all members, may be shorter.
                watch.Members.Remove(memberId);
                isNews = true;
            }
        }

        foreach (var member in group.Members.Values)
        {
            if (!watch.Members.TryGetValue(member.MemberId, out var known))
            {
                watch.Members.Add(member.MemberId, known = new MemberWatch { HeardAt = long.MinValue, LearnedAt = now });
                isNews = true;
            }
            else if (known.SeenAtEntry == member.SeenAtEntry)
            {
                continue;
            }

            known.Session = TimeSpan.FromMilliseconds(member.SessionTimeoutMs);

            // The last plan has no time for this member's next mark, because its last sign of life in the log was too
            // old.
            isNews |= options.IsShared && Elapsed(known.ToldAt, now) >= known.Session / 3;
            known.SeenAtEntry = member.SeenAtEntry;
            known.ToldAt = now;
            if (!isOwnMark)
            {
                known.LearnedAt = now;
                known.IsRestarted = false;
            }
        }

        return isNews;
    }

    private void PlanGroup(GroupPlan plan, string groupId, Group group, Watch watch, long now, bool isTrial)
    {
        var isLocal = false;
        foreach (var (memberId, member) in watch.Members)
        {
            member.IsHeld = _holds.ContainsKey((groupId, memberId));
            isLocal |= member.IsHeld || (member.HeardAt > long.MinValue && Elapsed(member.HeardAt, now) < LocalFor);
        }

        var delay = isLocal || !options.IsShared ? TimeSpan.Zero : options.ForeignDelay;
        if (watch.HasSeen(group) && PhaseEnd(group, watch, now, out var left) is { } end && left + delay is var untilEnd)
        {
            if (untilEnd <= TimeSpan.Zero)
            {
                plan.PhaseEnds.Add((groupId, end));
                if (!isTrial)
                {
                    // If the command has no effect, the phase is due again after the same time.
                    watch.PhaseLearnedAt = now;
                    watch.LastJoinLearnedAt = now;
                }
            }

            Propose(plan, untilEnd > TimeSpan.Zero ? untilEnd : options.ForeignDelay);
        }

        List<(string, long)>? silent = null;
        List<string>? heard = null;
        foreach (var (memberId, member) in watch.Members)
        {
            if (!group.Members.ContainsKey(memberId))
            {
                continue;
            }

            var session = member.Session;
            var aliveAt = member.IsHeld ? now : Math.Max(member.LearnedAt, member.HeardAt);
            var untilExpiry = session + delay - Elapsed(aliveAt, now);
            if (untilExpiry <= TimeSpan.Zero)
            {
                (silent ??= []).Add((memberId, member.SeenAtEntry));
                if (!isTrial)
                {
                    member.LearnedAt = now;
                }

                untilExpiry = session;
            }

            Propose(plan, untilExpiry);
            if (!options.IsShared)
            {
                continue;
            }

            // Once one mark is due, those that are due soon join its commit.
            var sinceMark = Elapsed(member.ToldAt, now);
            var isHeard = member.IsHeld || member.HeardAt > member.ToldAt;
            if (member.MustTell || (isHeard && sinceMark >= session / 6))
            {
                (heard ??= []).Add(memberId);
            }

            if (member.MustTell || (isHeard && sinceMark >= session / 3))
            {
                plan.IsMarkDue = true;
                member.MustTell &= isTrial;
            }
            else if (sinceMark < session / 3)
            {
                // Plan ahead: by then the member will probably have sent a heartbeat.
                Propose(plan, (session / 3) - sinceMark);
            }
        }

        if (silent is not null)
        {
            plan.Expiries.Add((groupId, GroupCommand.NewExpireMembers([.. silent.Select(static one => (one.Item1, one.Item2))])));
        }

        if (heard is not null)
        {
            plan.Marks.Add((groupId, [.. heard]));
        }
    }

    /// <summary>
    /// The command that ends the phase, and the time until it is due; null if the phase has no limit.
    /// </summary>
    private GroupCommand? PhaseEnd(Group group, Watch watch, long now, out TimeSpan left)
    {
        left = TimeSpan.FromMilliseconds(GroupModule.rebalanceTimeoutMs(group)) - Elapsed(watch.PhaseLearnedAt, now);
        switch (group.Phase.Tag)
        {
            case GroupPhase.Tags.PreparingRebalance:
                var initial = options.InitialRebalanceDelay - Elapsed(watch.LastJoinLearnedAt, now);
                if (group.Phase.isInitial && initial < left)
                {
                    left = initial;
                    return GroupCommand.NewEndJoin(group.PhaseEntry, group.LastJoinEntry);
                }

                return GroupCommand.NewEndJoin(group.PhaseEntry, -1);
            case GroupPhase.Tags.CompletingRebalance:
                return GroupCommand.NewEndSync(group.PhaseEntry);
            default:
                return null;
        }
    }

    private long Ticks(TimeSpan span) => (long)(Math.Max(0, span.TotalSeconds) * options.TimeProvider.TimestampFrequency);

    private TimeSpan Elapsed(long since, long now) => options.TimeProvider.GetElapsedTime(since, now);

    private long Now() => options.TimeProvider.GetTimestamp() + _skippedTicks;

    private void Release(string groupId, string memberId)
    {
        lock (_lock)
        {
            // Note the sign of life before the hold ends: while a member is held, it never needs a new plan.
            HearLocked(groupId, memberId, isInLog: false);
            if (--CollectionsMarshal.GetValueRefOrNullRef(_holds, (groupId, memberId)) == 0)
            {
                _holds.Remove((groupId, memberId));
            }
        }
    }

    private sealed class Watch
    {
        public long PhaseEntry { get; set; } = -1;

        public int PhaseTag { get; set; }

        public long PhaseLearnedAt { get; set; }

        public long LastJoinEntry { get; set; } = -1;

        public long LastJoinLearnedAt { get; set; }

        /// <summary>Whether the phase has already got more time since it began.</summary>
        public bool IsRestarted { get; set; }

        public Dictionary<string, MemberWatch> Members { get; } = new(StringComparer.Ordinal);

        /// <summary>
        /// Whether the times belong to the group's present phase. A new state is published a moment before
        /// <see cref="Learn"/> is called. Until then the times are those of the phase before.
        /// </summary>
        public bool HasSeen(Group group) =>
            PhaseEntry == group.PhaseEntry && PhaseTag == group.Phase.Tag && LastJoinEntry == group.LastJoinEntry;
    }

    private sealed class MemberWatch
    {
        public long SeenAtEntry { get; set; }

        /// <summary>When this broker last learned of a sign of life in the log, or gave the member more time.</summary>
        public long LearnedAt { get; set; }

        /// <summary>
        /// When this broker last learned of a sign of life in the log, which other brokers see as well.
        /// </summary>
        public long ToldAt { get; set; }

        /// <summary>When the member last sent a request to this broker.</summary>
        public long HeardAt { get; set; }

        public TimeSpan Session { get; set; }

        /// <summary>Whether a sign of life must be committed now, for other brokers.</summary>
        public bool MustTell { get; set; }

        public bool IsHeld { get; set; }

        /// <summary>Whether the member has already got more time since its last sign of life in the log.</summary>
        public bool IsRestarted { get; set; }
    }

    private sealed class Held(GroupClocks owner, string groupId, string memberId) : IDisposable
    {
        private int _isDisposed;

        public void Dispose()
        {
            if (Interlocked.Exchange(ref _isDisposed, 1) == 0)
            {
                owner.Release(groupId, memberId);
            }
        }
    }
}
