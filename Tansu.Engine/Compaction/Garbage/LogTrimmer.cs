using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Deletes entries whose records have moved to segments or are gone. An entry goes with the second snapshot after that.
/// If no other commit leads to these snapshots, renewed claims do. After that the trimmer writes nothing.
/// </summary>
internal sealed class LogTrimmer(
    Replica<ShardState, ShardCommand, ShardEvent, ShardReply> replica,
    IEventLog log,
    CompactionClaim claim,
    CommitTally tally,
    CompactorOptions options)
{
    /// <summary>Two snapshots trim the log. More are needed if another one was being saved.</summary>
    private const int MostSnapshots = 4;

    /// <summary>Entries below this number still have to leave the store; 0 for none.</summary>
    private long _eraseBelow;

    /// <summary>When entries last became superfluous; null once a later trim has certainly deleted them.</summary>
    public DateTimeOffset? TrimsSince { get; set; }

    /// <summary>Takes the next step that is due: a snapshot or a trim. Then erases the entries that may go.</summary>
    public async Task TrimAsync(CancellationToken cancellationToken)
    {
        var now = options.TimeProvider.GetUtcNow();
        if (replica.TrimBelow <= Math.Min(tally.LastPayloadEntry, Shard.oldestEntry(replica.Current.State) - 1))
        {
            await SaveSnapshotAsync();
        }
        else if (TrimsSince is { } since)
        {
            await replica.TrimAsync(cancellationToken);
            TrimsSince = replica.KeptFrom < replica.TrimBelow ? now
                : now - since >= options.TrimGrace * 3 ? null
                : since;
        }

        await EraseAsync(isUrgent: false, cancellationToken);
    }

    /// <summary>Saves snapshots until the entries below this number may be trimmed, or gives up.</summary>
    public async Task ReleaseAsync(long below)
    {
        for (var saved = 0; saved < MostSnapshots && replica.TrimBelow < below; saved++)
        {
            await SaveSnapshotAsync();
        }
    }

    /// <summary>Releases entries, and has later trims erase them. Returns whether all below this number go.</summary>
    public async Task<bool> CondemnAsync(long below)
    {
        await ReleaseAsync(below);
        return (_eraseBelow = Math.Min(below, replica.TrimBelow)) == below;
    }

    /// <summary>Erases the condemned entries, and ends the history that keeps them. True if all are gone.</summary>
    public async Task<bool> EraseNowAsync(CancellationToken cancellationToken)
    {
        if (replica.KeptFrom < _eraseBelow)
        {
            await replica.ForgetHistoryAsync(cancellationToken);
        }

        await EraseAsync(isUrgent: true, cancellationToken);
        return _eraseBelow == 0;
    }

    private async Task EraseAsync(bool isUrgent, CancellationToken cancellationToken)
    {
        // Entries that the history keeps go with later trims.
        if (_eraseBelow > 0
            && _eraseBelow <= replica.KeptFrom
            && await log.EraseAsync(_eraseBelow, isUrgent, cancellationToken))
        {
            _eraseBelow = 0;
        }
    }

    /// <summary>Renews the claim, for an entry after which a snapshot is saved.</summary>
    private async Task SaveSnapshotAsync()
    {
        var now = options.TimeProvider.GetUtcNow();
        replica.WantSnapshot();
        await claim.RenewAsync();
        await replica.LastSave;
        TrimsSince = now;
    }
}
