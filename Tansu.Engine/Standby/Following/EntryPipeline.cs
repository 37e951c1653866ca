using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;

namespace Tansu.Engine.Standby;

/// <summary>An entry of the standby whose content is decided.</summary>
/// <param name="Payload">The records to read from the source's entries.</param>
/// <param name="HeadBytes">The size of the events in the source.</param>
/// <param name="CopyObjectsAsync">Copies the objects that no earlier entry refers to.</param>
/// <param name="AppendAsync">Appends the entry with its payload.</param>
internal sealed record PlannedEntry(
    PayloadPlan Payload, long HeadBytes, Func<Task> CopyObjectsAsync, Func<ReadOnlyMemory<byte>, Task> AppendAsync);

/// <summary>The progress of an entry in a pipeline.</summary>
/// <param name="Loaded">Completes when neither the entry nor a predecessor will wait for memory. Never fails.</param>
/// <param name="Written">Completes after the append. Fails if a predecessor does.</param>
internal sealed record EntryProgress(Task Loaded, Task Written)
{
    public static EntryProgress Done { get; } = new(Task.CompletedTask, Task.CompletedTask);
}

/// <summary>
/// Appends the entries of one log in order, each after its objects. Meanwhile copies the objects of later entries, and
/// reads the next payload. One caller uses this object at a time.
/// </summary>
/// <param name="source">The log that has the records.</param>
/// <param name="options">The limits.</param>
/// <param name="onFailure">Receives the error of an entry whose predecessors were all written.</param>
internal sealed class EntryPipeline(IEventLog source, FollowOptions options, Action<Exception> onFailure)
{
    /// <summary>The most entries whose objects are copied at a time.</summary>
    private const int CopyingEntries = 4;

    private readonly List<(Task Copied, Task Written, long HeadBytes, int PayloadBytes)> _queued = [];
    private volatile bool _hasFailed;

    /// <summary>The newest entry. Once it is written or has failed, no request is in flight.</summary>
    public EntryProgress Last { get; private set; } = EntryProgress.Done;

    /// <summary>The bytes of records that are not written yet. Objects in flight count as a full entry.</summary>
    public long UnwrittenBytes => _queued.Where(static one => !one.Written.IsCompleted)
        .Sum(one => (long)(one.Copied.IsCompleted ? one.PayloadBytes : options.PayloadBytes));

    /// <summary>Begins the work on an entry.</summary>
    /// <param name="entry">The entry.</param>
    /// <param name="others">Entries of other logs that must be written first.</param>
    /// <param name="payloadShareBytes">The payload is read early if it fits into this with the previous one.</param>
    /// <param name="token">Abandons the work.</param>
    public void Add(PlannedEntry entry, EntryProgress[] others, long payloadShareBytes, CancellationToken token)
    {
        var fitsBeside = _queued.LastOrDefault().PayloadBytes + entry.Payload.Length <= payloadShareBytes;
        var room = _queued.ElementAtOrDefault(fitsBeside ? ^2 : ^1).Written ?? Task.CompletedTask;
        var copied = CopyAsync(entry, _queued.ElementAtOrDefault(^CopyingEntries).Copied ?? Task.CompletedTask);
        var loaded = new TaskCompletionSource();
        EntryProgress[] earlier = [Last, .. others];
        var preceding = Task.WhenAll(earlier.Select(static one => one.Written));
        Last = new(loaded.Task, WriteAsync());
        _queued.Add((copied, Last.Written, entry.HeadBytes, entry.Payload.Length));

        async Task WriteAsync()
        {
            try
            {
                // A payload takes its memory last. Otherwise it could hold the memory that its own append waits for.
                await Task.WhenAll([copied, room, .. earlier.Select(static one => one.Loaded)]);
                await entry.Payload.CopyAsync(source, options, AppendAsync, token);
            }
            catch (Exception failure)
            {
                await preceding.Settled();
                _hasFailed = true;
                loaded.TrySetResult();
                await preceding;
                onFailure(failure);
                throw;
            }
        }

        async Task AppendAsync(ReadOnlyMemory<byte> payload)
        {
            loaded.SetResult();
            await preceding;
            await entry.AppendAsync(payload);
        }
    }

    /// <summary>Waits until at most this many entries are unwritten, with the events of one full entry.</summary>
    public async Task WaitAsync(int entries)
    {
        while (_queued is [var oldest, ..] && (oldest.Written.IsCompleted
            || _queued.Count > entries
            || _queued.Sum(static one => one.HeadBytes) > options.HeadBytes))
        {
            await oldest.Written;
            _queued.RemoveAt(0);
        }
    }

    private async Task CopyAsync(PlannedEntry entry, Task turn)
    {
        await turn;
        await (_hasFailed ? throw new OperationCanceledException() : entry.CopyObjectsAsync());
    }
}
