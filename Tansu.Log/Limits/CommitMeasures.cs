using Tansu.Adapters.Stores;

namespace Tansu.Log;

/// <summary>Measurements of a broker's commits to one log. May be used from any thread.</summary>
public sealed class CommitMeasures
{
    private long _commands;
    private long _conflicts;
    private long _forwarded;
    private long _retries;
    private long _undecidable;

    /// <summary>The store's time for each entry of this broker, with all retries.</summary>
    public Histogram Latency { get; } = Histogram.OfMicroseconds();

    /// <summary>The time from a command's submission to the end of its commit.</summary>
    public Histogram Wait { get; } = Histogram.OfMicroseconds();

    /// <summary>The bytes of each entry, with its data objects.</summary>
    public Histogram Bytes { get; } = Histogram.OfBytes();

    /// <summary>The bytes of each data object that this broker has uploaded, even for another writer.</summary>
    public Histogram Uploads { get; } = Histogram.OfBytes();

    /// <summary>The number of commands in the entries.</summary>
    public long Commands => Interlocked.Read(ref _commands);

    /// <summary>The number of commands that this broker has handed to the log's writer.</summary>
    public long Forwarded => Interlocked.Read(ref _forwarded);

    /// <summary>The number of conflicts, after each of which this broker decided its commands again.</summary>
    public long Conflicts => Interlocked.Read(ref _conflicts);

    /// <summary>
    /// The number of further attempts with the same entry, because the store failed or did not say what became of it.
    /// </summary>
    public long Retries => Interlocked.Read(ref _retries);

    /// <summary>The number of entries whose outcome could not be found out, so that their commands failed.</summary>
    public long Undecidable => Interlocked.Read(ref _undecidable);

    /// <summary>Counts an entry of this broker that is in the log.</summary>
    internal void AddCommit(TimeSpan elapsed, long bytes, int commands)
    {
        Latency.Record(elapsed);
        Bytes.Record(bytes);
        Interlocked.Add(ref _commands, commands);
    }

    /// <summary>Counts a command that goes to the writer.</summary>
    internal void AddForwarded() => Interlocked.Increment(ref _forwarded);

    /// <summary>Counts a conflict.</summary>
    internal void AddConflict() => Interlocked.Increment(ref _conflicts);

    /// <summary>Counts another attempt with the same entry.</summary>
    internal void AddRetry() => Interlocked.Increment(ref _retries);

    /// <summary>Counts an entry whose outcome can no longer be known.</summary>
    internal void AddUndecidable() => Interlocked.Increment(ref _undecidable);
}
