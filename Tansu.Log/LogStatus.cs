namespace Tansu.Log;

/// <summary>The progress of this broker in one log.</summary>
/// <param name="Name">The log's name.</param>
/// <param name="EntryNumber">The newest entry that this broker knows.</param>
/// <param name="Age">The time since this broker last saw that the log ended there.</param>
/// <param name="Commits">The commits of this broker.</param>
/// <param name="IsWriter">Whether this broker wrote that entry.</param>
public readonly record struct LogStatus(
    string Name, long EntryNumber, TimeSpan Age, CommitMeasures Commits, bool IsWriter);
