using Tansu.Domain;

namespace Tansu.Engine.Reading;

/// <summary>Identifies a cached block of record batches by its place in the store.</summary>
/// <param name="Shard">The shard that the block belongs to.</param>
/// <param name="EntryNumber">The entry whose payload has the block; 0 for a data object or segment.</param>
/// <param name="ObjectName">The object that has the block; null for an entry's payload.</param>
/// <param name="Position">The block's first byte; <see cref="Whole"/> for a whole payload or data object.</param>
public readonly record struct CacheKey(int Shard, long EntryNumber, string? ObjectName, int Position)
{
    /// <summary>Value of <see cref="Position"/> for a whole payload or data object.</summary>
    public const int Whole = -1;

    /// <summary>Value of <see cref="Position"/> for a whole source whose batches are not checked.</summary>
    internal const int Unchecked = Whole - 1;

    /// <summary>The entry or data object, for the key of a whole one.</summary>
    internal ChunkSource Source =>
        ObjectName is null ? ChunkSource.NewInlineEntry(EntryNumber) : ChunkSource.NewDataObject(ObjectName);

    /// <summary>The key of a position in a chunk's entry or object.</summary>
    internal static CacheKey Of(int shard, Chunk chunk, int position) => chunk.Source.IsInlineEntry
        ? new CacheKey(shard, chunk.Source.entryNumber, null, position)
        : new CacheKey(shard, 0, chunk.Source.ObjectName, position);
}
