using System.Runtime.InteropServices;
using Tansu.Adapters.Threads;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine;

/// <summary>
/// Stamps a shard's batches with LogAppendTime in the order of their submission. From <see cref="AppendTime.Level"/>
/// on the stamp is provisional, and the shard assigns the time. Thread-safe.
/// </summary>
public sealed class AppendClock(Replica<ShardState, ShardCommand, ShardEvent, ShardReply> replica)
{
    private readonly Lock _lock = new();
    private long _lastMs;

    /// <summary>Runs code that stamps batches and submits them, so that no later stamp overtakes them.</summary>
    public Task<ShardReply> SubmitAsync(long nowMs, Func<AppendStamp, Task<ShardReply>> submit)
    {
        var current = replica.Current;
        if (current.State.Level >= AppendTime.Level)
        {
            return submit(new AppendStamp(nowMs, IsProvisional: true));
        }

        // The commit must not run on this thread while it holds the lock.
        using var postponed = ThisThread.PostponeLoops();
        lock (_lock)
        {
            _lastMs = Math.Max(_lastMs, Math.Max(nowMs, current.TimeMs));
            return submit(new AppendStamp(_lastMs, IsProvisional: false));
        }
    }
}

/// <summary>The LogAppendTime for the batches of one command.</summary>
/// <param name="TimeMs">The time, in milliseconds since 1970.</param>
/// <param name="IsProvisional">Whether the shard replaces the time.</param>
public readonly record struct AppendStamp(long TimeMs, bool IsProvisional)
{
    /// <summary>Stamps a batch in place, and returns its <see cref="BatchToAppend.MaxTimestampMs"/>.</summary>
    public long Apply(ReadOnlyMemory<byte> batch)
    {
        var bytes = MemoryMarshal.AsMemory(batch).Span;
        RecordBatchEditor.SetLogAppendTime(bytes, TimeMs);
        if (!IsProvisional)
        {
            return TimeMs;
        }

        DeferredAppendTime.Mark(bytes);
        return AppendTime.Unassigned;
    }
}
