namespace Tansu.Client;

/// <summary>A topic's <c>cleanup.policy</c> and retention limits. A negative limit is none.</summary>
internal sealed record TopicCleanup(string Policy, long RetentionMs, long RetentionBytes);
