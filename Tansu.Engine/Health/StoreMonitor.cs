using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;

namespace Tansu.Engine.Health;

/// <summary>Monitors the reads and the writes of one store separately, since either can fail alone.</summary>
public sealed class StoreMonitor
{
    internal StoreMonitor(
        IBlobStore blobs, StoreMeasures measures, bool ignoresFull, TimeProvider clock, CancellationToken stopping)
    {
        var probes = new StoredKeys(blobs, clock);
        stopping.Register(probes.Stop);
        Reads = new(measures.Reads, () => probes.ProbeAsync(isWrite: false, stopping), clock);
        ProbeWriteAsync = () => probes.ProbeAsync(isWrite: true, stopping);
        Writes = new(measures.Writes, ProbeWriteAsync, clock) { IgnoresFull = ignoresFull };
    }

    /// <summary>The state of reads and listings.</summary>
    public RequestMonitor Reads { get; }

    /// <summary>The state of appends and uploads.</summary>
    public RequestMonitor Writes { get; }

    /// <summary>Whether reads or writes are failing.</summary>
    public bool IsFailing => (Reads.Failure ?? Writes.Failure) is not null;

    /// <summary>Whether the store is failing, or its latest read has failed. A verdict takes some seconds.</summary>
    public bool IsSuspect => IsFailing || Reads.HasLatestFailed;

    /// <summary>Writes one byte, and returns whether the store has answered.</summary>
    internal Func<Task<bool>> ProbeWriteAsync { get; }

    /// <summary>Evaluates the requests, and returns whether a verdict changed. Call it once per second.</summary>
    public bool Sample() => Reads.Sample() | Writes.Sample();
}
