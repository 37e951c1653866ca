using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Checking;

/// <summary>Checks that the snapshots and entries of a log are readable, and belong to one history.</summary>
internal static class HistoryCheck
{
    /// <summary>Reads the older snapshots and entries too. A start needs them if the newest snapshot is lost.</summary>
    public static async Task RunAsync(
        string name, StoredLog stored, Action<string> note, CancellationToken cancellationToken)
    {
        try
        {
            var snapshotIds = new Dictionary<long, CommitId>();
            await foreach (var snapshot in stored.SnapshotsAsync(cancellationToken))
            {
                snapshotIds[snapshot.Number] = snapshot.EntryId;
                if (snapshot.Problem is not null)
                {
                    note($"snapshot {snapshot.Number} of log {name} cannot be read: {snapshot.Problem}");
                }
            }

            var previous = default(CommitId);
            await foreach (var entry in stored.EntriesAsync(0, cancellationToken))
            {
                if (entry.Problem is not null)
                {
                    note($"entry {entry.Number} of log {name} cannot be read: {entry.Problem}");
                }

                if (entry.PreviousId.Contradicts(previous))
                {
                    note(LogChain.DescribeBreak(name, entry.Number));
                }

                if (entry.Id.Contradicts(snapshotIds.GetValueOrDefault(entry.Number)))
                {
                    note($"snapshot {entry.Number} of log {name} is from another history than the log's entries. "
                        + "Stop all brokers, and move the snapshot out of the store.");
                }

                previous = entry.Id;
            }
        }
        catch (Exception failure) when (failure is EntryMissingException or StoreRefusedException)
        {
            note($"{failure.Message} Brokers start without it, from a later snapshot. This finding needs no repair, "
                + "and ends when maintenance has trimmed that part of the log.");
        }
    }

    /// <summary>
    /// Finds offsets that were assigned twice. Below format level 4, this is the only trace of an older broker that
    /// missed a database failover.
    /// </summary>
    public static void FindReusedOffsets(string name, ShardState state, Action<string> note)
    {
        foreach (var (key, partition) in state.Partitions)
        {
            var next = 0L;
            foreach (var chunk in partition.Chunks)
            {
                if (chunk.BaseOffset < next)
                {
                    note($"log {name} assigns offset {chunk.BaseOffset} twice in partition {key.Partition} of the "
                        + $"topic with id {key.TopicId.Value}: the store mixes two histories of the log. Restore the "
                        + "topic from an earlier point in time, or the store from a backup.");
                    break;
                }

                next = chunk.LastOffset + 1;
            }
        }
    }
}
