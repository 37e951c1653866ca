namespace Tansu.Adapters.Stores;

/// <summary>The log does not have the entry: it was trimmed, or never created.</summary>
/// <param name="logName">The log's name.</param>
/// <param name="number">The number of the missing entry.</param>
public sealed class EntryMissingException(string logName, long number)
    : MissingException($"Entry {number} is not in log {logName}.")
{
    /// <summary>The log's name.</summary>
    public string LogName { get; } = logName;

    /// <summary>The number of the missing entry.</summary>
    public long Number { get; } = number;
}
