using Tansu.Adapters.Memory;
using Tansu.Domain;

namespace Tansu.Engine.Groups;

/// <summary>
/// Lets a group's heartbeats with many topics into the shard's queue a few at a time. Each takes milliseconds to
/// decide, and other clients' commands would wait behind all members of a large group. Safe to use from any thread.
/// </summary>
internal sealed class LargeHeartbeats(TimeProvider clock)
{
    /// <summary>A heartbeat up to this size never waits, in KiB: it has a few hundred topics.</summary>
    private const int SmallKibibytes = 16;

    /// <summary>The most that one group has in the queue, in KiB: about fifteen joins with 1,500 topics.</summary>
    private const int QueuedKibibytes = 2048;

    private readonly Lock _lock = new();

    /// <summary>The groups that have large heartbeats in the queue or waiting, with the number of those.</summary>
    private readonly Dictionary<string, (ByteBudget Queued, int Count)> _groups = new(StringComparer.Ordinal);

    /// <summary>Submits the command of a group's heartbeat in its turn.</summary>
    /// <exception cref="TimeoutException">The turn did not come in time, and nothing was submitted.</exception>
    public Task<GroupReply> AskAsync(ShardCommand command, TimeSpan timeout, Func<Task<GroupReply>> ask) =>
        command is ShardCommand.AskGroup asked && ShardSize.batchesOf(command) is > SmallKibibytes and var size
            ? AskInTurnAsync(asked.groupId, size, timeout, ask)
            : ask();

    private async Task<GroupReply> AskInTurnAsync(
        string groupId, int size, TimeSpan timeout, Func<Task<GroupReply>> ask)
    {
        var queued = Count(groupId, change: 1);
        try
        {
            await HoldAsync(queued, size, timeout);
            try
            {
                return await ask();
            }
            finally
            {
                queued.Release(size);
            }
        }
        finally
        {
            Count(groupId, change: -1);
        }
    }

    private async Task HoldAsync(ByteBudget queued, int size, TimeSpan timeout)
    {
        try
        {
            using var late = new CancellationTokenSource(timeout, clock);
            await queued.HoldAsync(size, late.Token);
        }
        catch (OperationCanceledException cancelled)
        {
            throw new TimeoutException("The heartbeat timed out behind others of its group; retry it.", cancelled);
        }
    }

    /// <summary>Counts a heartbeat in or out, and returns its group's budget.</summary>
    private ByteBudget Count(string groupId, int change)
    {
        lock (_lock)
        {
            var (queued, count) = _groups.Remove(groupId, out var known) ? known : (new ByteBudget(QueuedKibibytes), 0);
            if (count + change > 0)
            {
                _groups.Add(groupId, (queued, count + change));
            }

            return queued;
        }
    }
}
