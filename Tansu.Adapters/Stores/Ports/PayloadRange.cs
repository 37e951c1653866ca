namespace Tansu.Adapters.Stores;

/// <summary>A range of an entry's payload, for <see cref="IEventLog.TryReadPayloadsAsync"/>.</summary>
/// <param name="Number">The number of the entry.</param>
/// <param name="Position">The distance from the payload's start, in bytes; not negative.</param>
/// <param name="Destination">The memory to fill completely.</param>
public readonly record struct PayloadRange(long Number, int Position, Memory<byte> Destination);
