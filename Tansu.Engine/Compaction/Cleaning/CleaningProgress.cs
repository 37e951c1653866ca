namespace Tansu.Engine.Compaction;

/// <summary>The result of cleaning a partition. An erasure remembers it, so that the next one reads less.</summary>
/// <param name="IndexedToOffset">The offset before which all tombstones have removed their keys' older records.</param>
/// <param name="NextHorizonMs">The earliest time at which a kept tombstone may go, in milliseconds since 1970.</param>
/// <param name="EndsWithTombstone">Whether an expired tombstone may have stayed as the last record.</param>
internal readonly record struct CleaningProgress(long IndexedToOffset, long NextHorizonMs, bool EndsWithTombstone);
