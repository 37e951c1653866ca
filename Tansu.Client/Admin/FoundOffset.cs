namespace Tansu.Client;

/// <summary>A leader's reply to a look-up of an offset.</summary>
/// <param name="Offset">The offset; -1 on an error, or if all records are older than the time asked for.</param>
/// <param name="Error">The error; null if there is none.</param>
internal sealed record FoundOffset(long Offset, KafkaError? Error);
