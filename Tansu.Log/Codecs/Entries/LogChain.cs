using Tansu.Adapters.Stores;

namespace Tansu.Log;

/// <summary>
/// Verifies that consecutive entries belong to one history. An entry's number does not identify it, since a store that
/// loses its last entries accepts those numbers again (decision 0062).
/// </summary>
internal static class LogChain
{
    /// <summary>Describes an entry that was written after another entry than the one before it in the store.</summary>
    public static string DescribeBreak(string logName, long number) =>
        $"entry {number} of log {logName} does not continue entry {number - 1}: the store mixes two histories of the "
        + "log. Restore the store from a backup, or see \"Gaps in a log\" in docs/operations/corruption.md.";

    /// <summary>Checks that an entry was written after the given one.</summary>
    /// <exception cref="StoreRefusedException">The entry has another predecessor.</exception>
    public static void Require<TEvent>(string logName, CommitId previous, long number, Entry<TEvent> entry)
    {
        if (entry.Previous.Contradicts(previous))
        {
            throw new StoreRefusedException(DescribeBreak(logName, number));
        }
    }
}
