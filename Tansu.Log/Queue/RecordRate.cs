using Tansu.Domain.Writers;

namespace Tansu.Log;

/// <summary>Measures the record bytes per second that clients send to one log. Not thread-safe.</summary>
internal sealed class RecordRate(ReplicaOptions options)
{
    private static readonly TimeSpan Window = TimeSpan.FromSeconds(1);

    private long _begunAt = options.TimeProvider.GetTimestamp();
    private long _bytes;

    /// <summary>Whether the last window had too many bytes for the entries alone.</summary>
    public bool IsHigh { get; private set; }

    /// <summary>Counts a payload.</summary>
    public void Add(long bytes)
    {
        if (options.TimeProvider.GetElapsedTime(_begunAt) is var elapsed && elapsed >= Window)
        {
            IsHigh = RecordShares.needsUploads(options.CommitInterval, options.SmallEntryBytes, _bytes, elapsed);
            _begunAt = options.TimeProvider.GetTimestamp();
            _bytes = 0;
        }

        _bytes += bytes;
    }
}
