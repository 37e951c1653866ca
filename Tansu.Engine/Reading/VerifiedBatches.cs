namespace Tansu.Engine.Reading;

/// <summary>Whole batches that may be served, with their offsets set.</summary>
/// <param name="Bytes">The batches, end to end; empty for none.</param>
/// <param name="IsDense">
/// Whether each offset is known to have a record, and no batch to be a filler. A fetch then reads none of the headers,
/// each of which would be a cache miss.
/// </param>
internal readonly record struct VerifiedBatches(ReadOnlyMemory<byte> Bytes, bool IsDense = false);
