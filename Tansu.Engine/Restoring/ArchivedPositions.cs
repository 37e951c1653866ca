using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Restoring;

/// <summary>
/// Gives archived groups their offsets in a restored topic. They may not fit into memory together, so it works in
/// portions, and lets the archive take them back in between.
/// </summary>
/// <param name="source">The topic's past.</param>
/// <param name="topic">The restored topic.</param>
/// <param name="ended">The past states of the shards, with their transactions ended.</param>
/// <param name="present">The cluster's shards.</param>
/// <param name="options">The memory budget, the clock and the store's timeout.</param>
internal sealed class ArchivedPositions(
    PastTopic source, Topic topic, ShardState[] ended, ShardSet present, HistoryOptions options)
{
    private const int MaxListed = 1000;

    /// <summary>With several shards, a group stays in memory for a minute.</summary>
    private static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(90);

    private bool _waitsForMemory =
        Array.Exists(source.Shards, static past => ArchiveRules.has(ArchiveKind.Groups, past.State));

    /// <summary>Finds a group in memory. A group that is not there accepts any offsets.</summary>
    public Group PresentGroup(string id) =>
        present.Of(id).Replica.Current.State.Groups.GetValueOrDefault(id) ?? GroupModule.initial;

    /// <summary>Adds the groups to a plan.</summary>
    public async Task<TopicRestorePlan> AddToAsync(TopicRestorePlan plan, CancellationToken token)
    {
        var (names, count) = (new List<string>(), 0);
        var warnings = await ForEachPortionAsync(Count, token);
        if (count > names.Count)
        {
            warnings.Add($"Offsets are also restored for {count - names.Count} more idle groups that are not listed.");
        }

        return plan with
        {
            Groups = [.. plan.Groups.Concat(names).Order(StringComparer.Ordinal)],
            Warnings = [.. plan.Warnings, .. warnings],
        };

        Task Count(GroupPositions[] portion)
        {
            count += portion.Length;
            names.AddRange(portion.Select(static one => one.PositionsOf).Take(MaxListed - names.Count));
            return Task.CompletedTask;
        }
    }

    /// <summary>Commits the offsets.</summary>
    public Task RestoreAsync(Action<string> onStep, CancellationToken token)
    {
        var count = 0;
        return ForEachPortionAsync(StepAsync, token);

        async Task StepAsync(GroupPositions[] portion)
        {
            onStep($"restoring the offsets of idle groups ({count} done)");
            await SubmitAsync(portion, token);
            count += portion.Length;
        }
    }

    /// <summary>Commits the offsets of any groups, once there is memory for them.</summary>
    public async Task SubmitAsync(GroupPositions[] portion, CancellationToken token)
    {
        await WaitForMemoryAsync(token);
        await Task.WhenAll(portion.Select(async one => await present.Of(one.PositionsOf).Replica.SubmitAsync(
            ShardCommand.NewRestorePositions(one), Payload.None, options.StoreTimeout)));
    }

    /// <summary>Leaves memory for other clients. If archiving frees none, the shards decide what still fits.</summary>
    private async Task WaitForMemoryAsync(CancellationToken token)
    {
        var (budget, clock) = (options.StateBudget, options.TimeProvider);
        var begun = clock.GetTimestamp();
        while (_waitsForMemory && !budget.IsAmpleFor(StateSize.Lasting(budget.CapacityBytes / 16)))
        {
            budget.OnLastingLarge?.Invoke();
            await Task.Delay(TimeSpan.FromMilliseconds(100), clock, token);
            _waitsForMemory = clock.GetElapsedTime(begun) < MaxWait;
        }
    }

    /// <summary>Visits the groups that get offsets. Returns the warnings about the others.</summary>
    private async Task<List<string>> ForEachPortionAsync(Func<GroupPositions[], Task> visit, CancellationToken token)
    {
        var warnings = new List<string>();
        var maxBytes = Math.Min(1 << 20, options.StateBudget.CapacityBytes / 64);
        var (groups, bytes) = (new Dictionary<string, Group>(), 0L);
        foreach (var (shard, past) in present.All.Zip(source.Shards))
        {
            await shard.Archive.VisitAsync(past.State, ArchiveKind.Groups, source.MomentMs, AddAsync, token);
        }

        await FlushAsync();
        return warnings;

        Task AddAsync(ArchiveRow row)
        {
            var archived = (ArchiveRow.OfGroup)row;
            groups[archived.groupId] = archived.group;
            bytes += ShardSize.ofRow(row);
            return bytes >= maxBytes ? FlushAsync() : Task.CompletedTask;
        }

        Task FlushAsync()
        {
            var steps = TopicParts.ofPositions(
                PresentGroup, Restoration.positionsOf(source.Topic.Id, groups, topic, ended));
            GroupPositions[] portion = [.. steps.OfType<ReturnStep.GivePositions>().Select(step => step.positions)];
            warnings.AddRange(steps.OfType<ReturnStep.Warn>().Select(static step => step.text));
            groups.Clear();
            bytes = 0;
            return portion.Length > 0 ? visit(portion) : Task.CompletedTask;
        }
    }
}
