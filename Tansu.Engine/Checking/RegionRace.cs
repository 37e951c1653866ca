using System.Buffers;
using Tansu.Adapters.Stores;

namespace Tansu.Engine.Checking;

/// <summary>
/// A row of slots that two brokers fill from its two ends with conditional writes. They meet somewhere, so they race
/// for a slot without sharing a clock. On a safe store, no slot has two winners.
/// </summary>
/// <param name="store">The store, which has a scratch log for each slot.</param>
/// <param name="id">The id of this race, which is never used again.</param>
/// <param name="timeProvider">The clock.</param>
internal sealed class RegionRace(IScratchLogs store, string id, TimeProvider timeProvider)
{
    /// <summary>The number of slots, which count from 1.</summary>
    public const int Slots = 32;

    /// <summary>The least time for a slot, so that the second broker begins before the first one is through.</summary>
    private static readonly TimeSpan Step = TimeSpan.FromMilliseconds(40);

    /// <summary>Tries to create a slot. Returns true only if the store has confirmed the write.</summary>
    public async Task<bool> WinAsync(int slot)
    {
        await using var log = store.OpenScratch(NameOf(slot));
        try
        {
            var head = new ReadOnlySequence<byte>([1]);
            return await log.TryAppendAsync(1, head, default, CancellationToken.None) == AppendOutcome.Appended;
        }
        catch (StoreUnavailableException)
        {
            return false;
        }
    }

    /// <summary>Creates one slot after another, until a write is not confirmed. Returns the number of wins.</summary>
    public async Task<int> RunAsync(IEnumerable<int> slots)
    {
        var wins = 0;
        foreach (var slot in slots)
        {
            var pace = Task.Delay(Step, timeProvider);
            if (!await WinAsync(slot))
            {
                break;
            }

            wins++;
            await pace;
        }

        return wins;
    }

    /// <summary>Deletes the slots. A later win then proves nothing, so call this only after the verdict.</summary>
    public Task DropAsync(CancellationToken cancellationToken) =>
        Task.WhenAll(Enumerable.Range(1, Slots).Select(
            slot => store.DropAsync(NameOf(slot), 1, snapshots: 0, attempts: 0, cancellationToken)));

    private string NameOf(int slot) => $"verify-{id}-{slot}";
}
