using System.Buffers;
using Tansu.Adapters.Stores;

namespace Tansu.Engine.Copies;

/// <summary>Appends for writers that have no replica: a restore, a follower and a promotion.</summary>
internal static class SingleAppend
{
    /// <summary>Appends an entry, and reads it back if the outcome is open. False if another entry is there.</summary>
    /// <exception cref="StoreUnavailableException">The log has no entry of that number yet.</exception>
    public static async Task<bool> TryAsync(
        IEventLog log, long number, ReadOnlyMemory<byte> head, ReadOnlyMemory<byte> payload, CancellationToken token)
    {
        var outcome = await log.TryAppendAsync(number, new(head), new ReadOnlySequence<byte>(payload), token);
        if (outcome == AppendOutcome.Appended)
        {
            return true;
        }

        var found = await log.ReadHeadsAsync(number - 1, 1, token);
        return found.Count > 0
            ? found[0].Head.Span.SequenceEqual(head.Span)
            : throw new StoreUnavailableException($"cannot append entry {number} to log {log.Name}", log.AppendError);
    }
}
