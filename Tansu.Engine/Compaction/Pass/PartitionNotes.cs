using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>Keeps a compactor's notes about partitions from growing with deleted topics.</summary>
internal static class PartitionNotes
{
    /// <summary>Removes the notes about partitions that the shard no longer has.</summary>
    public static void ForgetRemoved<TNote>(this Dictionary<TopicPartition, TNote> notes, ShardState state)
    {
        foreach (var key in notes.Keys)
        {
            if (!state.Partitions.TryGetValue(key, out _))
            {
                notes.Remove(key);
            }
        }
    }
}
