using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Names segments and index pages like data objects, so that a listing has all of them in the order of their times.
/// </summary>
/// <param name="logName">The log whose entries will refer to the objects.</param>
/// <param name="writer">A number that no other writer has, for unique names.</param>
/// <param name="published">
/// Returns the newest state. Names must not be older than the log's time or than the last collection of garbage.
/// </param>
/// <param name="timeProvider">The clock.</param>
internal sealed class SegmentNames(string logName, Guid writer, Func<Published<ShardState>> published, TimeProvider timeProvider)
{
    private long _number;

    /// <summary>The time for a name, in milliseconds since 1970.</summary>
    public long NowMs
    {
        get
        {
            var known = published();
            return Math.Max(
                timeProvider.GetUtcNow().ToUnixTimeMilliseconds(),
                Math.Max(known.TimeMs, known.State.ObjectsCollectedBeforeMs));
        }
    }

    /// <summary>The next name, and the time in it in milliseconds since 1970. Safe to call from any thread.</summary>
    /// <param name="notBeforeMs">The earliest time, from a broker that knows a newer state.</param>
    public (string Name, long NamedAtMs) Next(long notBeforeMs = 0)
    {
        var nowMs = Math.Max(NowMs, notBeforeMs);
        return (DataObjectName.Make(logName, nowMs, writer, Interlocked.Increment(ref _number)), nowMs);
    }
}
