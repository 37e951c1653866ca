namespace Tansu.Client;

/// <summary>The outcome of a request for one topic, group or partition.</summary>
/// <param name="Key">The topic, group or partition.</param>
/// <param name="Error">The error from the broker; null for success.</param>
internal sealed record Outcome<TKey>(TKey Key, KafkaError? Error)
    where TKey : notnull;
