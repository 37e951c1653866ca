namespace Tansu.Engine.Compaction;

/// <summary>Another broker that writes segments for this broker's pass over a shard.</summary>
public interface IMergeHelper
{
    /// <summary>The broker's id, which is in the names of its data objects and in its entries.</summary>
    Guid Id { get; }

    /// <summary>
    /// Passes a job to <see cref="Compactor.HelpAsync"/> of that broker, and returns the result. After a failure or an
    /// empty result the pass does the job without that broker.
    /// </summary>
    Task<ReadOnlyMemory<byte>> MergeAsync(ReadOnlyMemory<byte> job);

    /// <summary>
    /// Does the same with <see cref="Compactor.HelpCleanAsync"/>, for a job with this many bytes of records.
    /// </summary>
    Task<ReadOnlyMemory<byte>> CleanAsync(ReadOnlyMemory<byte> job, long recordBytes);
}
