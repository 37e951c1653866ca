using Tansu.Adapters.Threads;
using Tansu.Domain;

namespace Tansu.Engine.Groups;

/// <summary>
/// Keeps a <see cref="GroupWatch"/> for each group of a shard that has members, and gives it this broker's clock.
/// Safe to use from any thread.
/// </summary>
internal sealed class GroupTimer(GroupCoordinatorOptions options)
{
    private readonly Lock _lock = new();
    private readonly Dictionary<string, GroupWatch> _watches = new(StringComparer.Ordinal);
    private readonly long _origin = options.TimeProvider.GetTimestamp();
    private readonly WatchSettings _settings =
        new(options.IsShared, options.ForeignDelay, (int)options.InitialRebalanceDelay.TotalMilliseconds);
    private TimeSpan _skipped;

    private TimeSpan Now => options.TimeProvider.GetElapsedTime(_origin) + _skipped;

    /// <summary>Takes in a group's newest state, or null if it is gone. Returns whether a new plan is needed.</summary>
    /// <remarks>Members outside of <paramref name="changed"/>, if it is given, cost no time.</remarks>
    public bool Learn(string groupId, Group? group, Func<string, bool> isOld, IEnumerable<string>? changed = null) =>
        Change(
            groupId,
            watch => GroupWatchModule.learn(_settings, Now, isOld, changed, group ?? GroupModule.initial, watch));

    /// <summary>Takes in all groups.</summary>
    /// <param name="newest">Returns the newest state. Called under the lock, so that no newer state is undone.</param>
    public void LearnAll(Func<IReadOnlyDictionary<string, Group>> newest)
    {
        lock (_lock)
        {
            var groups = newest();
            var active = groups.Where(static one => !one.Value.Members.IsEmpty || GroupModule.isPreparing(one.Value));
            foreach (var groupId in _watches.Keys.Union(active.Select(static one => one.Key)).ToArray())
            {
                Learn(groupId, groups.GetValueOrDefault(groupId), static _ => false);
            }
        }
    }

    /// <summary>Notes a request of a member. Returns whether a new plan is needed.</summary>
    /// <param name="groupId">The group.</param>
    /// <param name="memberId">The member.</param>
    /// <param name="isInLog">Whether the request has led to an event in the log.</param>
    /// <param name="holds">1 if the request begins to wait at this broker, -1 if it ends to.</param>
    public bool Hear(string groupId, string memberId, bool isInLog = false, int holds = 0) => Change(groupId, watch =>
    {
        var (heard, isNews) = GroupWatchModule.hear(Now, isInLog, memberId, watch);
        return (GroupWatchModule.hold(holds, memberId, heard), isNews);
    });

    /// <inheritdoc cref="GroupWatchModule.awaitSync"/>
    public void AwaitSync(string groupId, string memberId, int generation) =>
        Change(groupId, watch => (GroupWatchModule.awaitSync(Now, memberId, generation, watch), false));

    /// <inheritdoc cref="GroupWatchModule.noteSync"/>
    public void NoteSync(string groupId, string memberId, int generation) =>
        Change(groupId, watch => (GroupWatchModule.noteSync(memberId, generation, watch), false));

    /// <inheritdoc cref="GroupWatchModule.overdueSync"/>
    public GroupCommand? OverdueSync(string groupId, string memberId, Group group)
    {
        lock (_lock)
        {
            var watch = _watches.GetValueOrDefault(groupId, GroupWatchModule.empty);
            return GroupWatchModule.overdueSync(_settings, Now, memberId, group, watch)?.Value;
        }
    }

    /// <summary>Makes every timeout and every sign of life older by this time.</summary>
    public void Skip(TimeSpan time)
    {
        lock (_lock)
        {
            _skipped += time;
        }
    }

    /// <inheritdoc cref="GroupWatchModule.giveTime"/>
    public void GiveTime(TimeSpan left, bool isOnce)
    {
        lock (_lock)
        {
            foreach (var (groupId, watch) in _watches.ToArray())
            {
                _watches[groupId] = GroupWatchModule.giveTime(Now, left, isOnce, watch);
            }
        }
    }

    /// <summary>Lists the plans of the groups that have something to do, and the time until the next action.</summary>
    /// <param name="isTrial">Whether only to look: the actions stay due.</param>
    public (List<(string GroupId, GroupPlan Plan)> Plans, TimeSpan NextIn) Plan(bool isTrial)
    {
        var plans = new List<(string GroupId, GroupPlan Plan)>();
        var nextIn = TimeSpan.MaxValue;
        lock (_lock)
        {
            var now = Now;
            foreach (var (groupId, watch) in _watches)
            {
                var plan = GroupWatchModule.plan(_settings, now, watch);
                Invariant.Require(!plan.IsMarkDue || plan.Heard.Length > 0, "a due mark names a member");
                nextIn = plan.NextIn < nextIn ? plan.NextIn : nextIn;
                if (plan.Due.Length + plan.Silent.Length + plan.Heard.Length > 0)
                {
                    plans.Add((groupId, plan));
                }
            }

            if (!isTrial)
            {
                plans.ForEach(one => _watches[one.GroupId] = one.Plan.After);
            }
        }

        return (plans, nextIn == TimeSpan.MaxValue ? Timeout.InfiniteTimeSpan : nextIn);
    }

    private bool Change(string groupId, Func<GroupWatch, (GroupWatch, bool)> change)
    {
        lock (_lock)
        {
            var (watch, isNews) = change(_watches.GetValueOrDefault(groupId, GroupWatchModule.empty));
            if (GroupWatchModule.isIdle(watch))
            {
                _watches.Remove(groupId);
            }
            else
            {
                _watches[groupId] = watch;
            }

            return isNews;
        }
    }
}
