using System.Buffers;

namespace Tansu.Log;

/// <summary>
/// Keeps the past of one log: says which entries must not be trimmed yet, and when a checkpoint is due. Each broker
/// goes by the checkpoints that it knows. An outdated list only keeps entries for longer.
/// </summary>
/// <param name="checkpoints">The log's checkpoints.</param>
/// <param name="length">Returns the length of the history; null until the catalog is open.</param>
/// <param name="options">The clock, and the distance between snapshots.</param>
internal sealed class LogHistory(Checkpoints checkpoints, Func<TimeSpan?> length, ReplicaOptions options)
{
    /// <summary>A reader of the past applies the entries of at most this many snapshots, or of this time.</summary>
    private const int SnapshotsApart = 16;

    private static readonly TimeSpan LongestInterval = TimeSpan.FromMinutes(5);

    private volatile Checkpoint[]? _known;
    private long _keptFrom = 1;

    /// <summary>The oldest entry that the history needs, as far as this broker has found.</summary>
    public long KeptFrom => Interlocked.Read(ref _keptFrom);

    private long NowMs => options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds();

    /// <summary>Deletes the checkpoints that have left the history, and moves <see cref="KeptFrom"/> along.</summary>
    /// <param name="below">The oldest entry that the log needs without a history.</param>
    /// <param name="cancellationToken">Abandons the call.</param>
    public async Task ExpireAsync(long below, CancellationToken cancellationToken)
    {
        if (below <= KeptFrom || length() is not { } kept)
        {
            return;
        }

        var known = _known ??= await checkpoints.ListAsync(cancellationToken);
        var horizonMs = NowMs - (long)kept.TotalMilliseconds;
        var count = kept == TimeSpan.Zero ? known.Length : Array.FindLastIndex(known, one => one.TimeMs <= horizonMs);
        if (count < 0)
        {
            return;
        }

        var keptFrom = count < known.Length ? known[count].FirstNeeded : below;
        if ((count > 0 || keptFrom > KeptFrom) && await IsAtMostAsync(kept))
        {
            await DropAsync(known, count, keptFrom, cancellationToken);
        }
    }

    /// <summary>Gives up the past that needs entries below a number, because an erasure wins over it.</summary>
    public async Task ForgetAsync(long below, CancellationToken cancellationToken)
    {
        var known = await checkpoints.ListAsync(cancellationToken);
        await DropAsync(known, known.Count(one => one.FirstNeeded < below), below, cancellationToken);
    }

    /// <summary>Whether the log lacks a checkpoint, or needs one so that the entries below a number can go.</summary>
    /// <param name="below">The oldest entry that the log needs without a history.</param>
    /// <param name="end">The log's last entry.</param>
    /// <param name="cancellationToken">Abandons the call.</param>
    public async Task<bool> IsCheckpointDueAsync(long below, long end, CancellationToken cancellationToken)
    {
        if (length() is not { Ticks: > 0 } kept)
        {
            return false;
        }

        var intervalMs = Math.Min(kept.TotalMilliseconds / 8, LongestInterval.TotalMilliseconds);
        bool IsDue(Checkpoint[]? known) => known is not [.., var newest]
            || (newest.FirstNeeded < below
                && (NowMs - newest.TimeMs >= intervalMs
                    || end - newest.Number >= SnapshotsApart * options.SnapshotEveryEntries));

        // Look again: another broker may have saved one.
        return IsDue(_known) && IsDue(_known = await checkpoints.ListAsync(cancellationToken));
    }

    /// <summary>Saves a checkpoint.</summary>
    public async Task SaveAsync(
        long timeMs, long number, long firstNeeded, ReadOnlySequence<byte> content, CancellationToken cancellationToken)
    {
        var saved = await checkpoints.SaveAsync(timeMs, number, firstNeeded, content, cancellationToken);
        _known = [.. (_known ?? []).Where(one => one.Number < number), saved];
    }

    /// <summary>
    /// Whether the catalog's end shows no longer history. A plan from before this call then drops only a past that had
    /// left the history before any later change.
    /// </summary>
    private async Task<bool> IsAtMostAsync(TimeSpan planned)
    {
        try
        {
            await options.CatchUpSettingsAsync();
            return length() <= planned;
        }
        catch (TimeoutException)
        {
            // The catalog's replica reports the trouble, and a later trim goes on.
            return false;
        }
    }

    /// <summary>Deletes the oldest checkpoints before their entries, so that each one that is left is usable.</summary>
    private async Task DropAsync(Checkpoint[] known, int count, long keptFrom, CancellationToken cancellationToken)
    {
        await checkpoints.DeleteAsync(known[..count], cancellationToken);
        _known = known[count..];
        Interlocked.Exchange(ref _keptFrom, Math.Max(keptFrom, KeptFrom));
    }
}
