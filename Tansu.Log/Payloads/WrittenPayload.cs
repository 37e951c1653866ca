namespace Tansu.Log;

/// <summary>Record batches that this broker has just written, in an entry's payload or a data object.</summary>
/// <param name="DataObject">The data object's name; null for the entry's payload.</param>
/// <param name="Slices">The bytes, in order. Valid only during the call that passes them.</param>
/// <param name="Length">The sum of the slices' lengths, in bytes.</param>
public readonly record struct WrittenPayload(string? DataObject, ReadOnlyMemory<byte>[] Slices, int Length);
