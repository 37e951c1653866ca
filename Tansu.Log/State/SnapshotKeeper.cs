using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Codec;

namespace Tansu.Log;

/// <summary>
/// Saves snapshots of a log's state, loads the newest usable one, and trims the entries that snapshots have replaced. A
/// lost snapshot costs a longer start and nothing else.
/// </summary>
/// <param name="log">The log.</param>
/// <param name="codec">Writes and reads snapshots.</param>
/// <param name="oldestEntry">Finds the oldest entry whose payload a state refers to.</param>
/// <param name="current">Returns the newest state.</param>
/// <param name="options">The intervals between snapshots.</param>
internal sealed class SnapshotKeeper<TState, TEvent>(
    IEventLog log,
    EntryCodec<TState, TEvent> codec,
    Func<TState, long> oldestEntry,
    Func<Published<TState>> current,
    ReplicaOptions options)
{
    private readonly LogHistory? _history = options.History is var (objects, length)
        ? new LogHistory(new Checkpoints(objects, log.Name), length, options)
        : null;

    /// <summary>The entry of the newest snapshot that was saved or loaded.</summary>
    private long _savedEntryNumber;
    private long _savedBytes;

    /// <summary>Entries since a snapshot was last due.</summary>
    private long _entries;

    /// <summary>Bytes of events since a snapshot was last due.</summary>
    private long _eventBytes;

    /// <summary>The store was last told that entries below this number are no longer needed.</summary>
    private long _trimBelow = 1;
    private volatile bool _isWanted;

    /// <summary>Whether the start has found entries that the snapshot of a shutdown has left untrimmed.</summary>
    private volatile bool _isTrimOwed;

    /// <summary>Whether the log had no later entry while the last snapshot was loaded.</summary>
    public bool LoadedEnd { get; private set; }

    /// <summary>Entries below this number are no longer needed, as far as this broker has found.</summary>
    public long TrimBelow => Interlocked.Read(ref _trimBelow);

    /// <summary>Entries below this number are not needed for the history either.</summary>
    public long KeptFrom => Math.Min(TrimBelow, _history?.KeptFrom ?? long.MaxValue);

    /// <summary>Completes when no snapshot is being saved. Never fails.</summary>
    public Task LastSave { get; private set; } = Task.CompletedTask;

    /// <summary>
    /// Counts an entry, and starts to save a snapshot if one is due. All brokers count alike, and the broker that wrote
    /// the entry saves. Many brokers therefore write no more snapshots than one.
    /// </summary>
    /// <param name="published">The state after the entry.</param>
    /// <param name="headBytes">The bytes of the entry's head.</param>
    /// <param name="isOwn">Whether this broker wrote the entry.</param>
    /// <param name="isAskedFor">
    /// Whether this broker wrote it or has commands in it. A wanted snapshot follows then.
    /// </param>
    public void Consider(Published<TState> published, int headBytes, bool isOwn, bool isAskedFor)
    {
        _entries++;
        _eventBytes += headBytes;
        if (options.StateBudget.IsOverdrawn)
        {
            // A snapshot might not fit into memory before compaction has shortened the index.
            return;
        }

        var isWanted = _isWanted && isAskedFor && LastSave.IsCompleted;
        var isDue = _entries >= options.SnapshotEveryEntries || _eventBytes >= options.SnapshotEveryEventBytes;
        var weight = Math.Max(_eventBytes, _entries * options.SnapshotMinEntryBytes);
        var isWorthwhile = weight >= _savedBytes * options.SnapshotLeastShareOfState;
        if (!isWanted && (!isDue || !isWorthwhile || !LastSave.IsCompleted))
        {
            return;
        }

        _entries = 0;
        _eventBytes = 0;
        if (isOwn || isWanted)
        {
            Invariant.Require(LastSave.IsCompleted, "one snapshot is saved at a time");
            Invariant.Require(_savedEntryNumber < published.EntryNumber, "a snapshot is newer than the one before");
            _isWanted = false;
            LastSave = SaveAsync(published, _savedEntryNumber);
        }
    }

    /// <summary>Makes a snapshot due with this broker's next entry, however few entries there are.</summary>
    public void Want() => _isWanted = true;

    /// <summary>Saves the state of a stopped log, and leaves the trim to the next broker.</summary>
    public async Task SaveFinalAsync(CancellationToken cancellationToken)
    {
        // Let the caller's deadline run while a large state is encoded.
        await Task.Yield();
        var published = current();
        if (published.EntryNumber > _savedEntryNumber && !options.StateBudget.IsOverdrawn)
        {
            using var content = codec.EncodeSnapshot(published);
            await log.SaveSnapshotAsync(published.EntryNumber, content.Payload(), cancellationToken);
            _savedEntryNumber = published.EntryNumber;
        }
    }

    /// <summary>Makes up for the trim that a shutdown has left out, and saves a checkpoint if one is due.</summary>
    public Task MaintainAsync(CancellationToken cancellationToken) =>
        _isTrimOwed ? TrimAsync(cancellationToken) : KeepHistoryAsync(cancellationToken);

    /// <summary>
    /// Trims as far as the history allows, and saves a checkpoint if one is due. Later calls trim more: the history
    /// moves on, and some stores delete entries only with a second call.
    /// </summary>
    public async Task TrimAsync(CancellationToken cancellationToken)
    {
        if (!options.Trims)
        {
            return;
        }

        // Trim first, since a full store takes no checkpoint.
        await (_history?.ExpireAsync(TrimBelow, cancellationToken) ?? Task.CompletedTask);
        await log.TrimAsync(KeptFrom, cancellationToken);
        _isTrimOwed = false;
        await KeepHistoryAsync(cancellationToken);
    }

    /// <summary>Saves a checkpoint if one is due. A log without snapshots still has all its entries.</summary>
    private async Task KeepHistoryAsync(CancellationToken cancellationToken)
    {
        if (_history is not null
            && _savedEntryNumber > 0
            && !options.StateBudget.IsOverdrawn
            && await _history.IsCheckpointDueAsync(TrimBelow, current().EntryNumber, cancellationToken))
        {
            var published = current();
            var (number, timeMs, oldest) = (published.EntryNumber, published.TimeMs, oldestEntry(published.State));
            using var content = codec.EncodeSnapshot(published);
            await _history.SaveAsync(
                timeMs, number, Math.Min(number + 1, oldest), content.Payload(), cancellationToken);
        }
    }

    /// <summary>Gives up the past that needs entries below <see cref="TrimBelow"/>, for an erasure.</summary>
    public Task ForgetHistoryAsync(CancellationToken cancellationToken) =>
        _history?.ForgetAsync(TrimBelow, cancellationToken) ?? Task.CompletedTask;

    public async Task<Published<TState>?> LoadAsync(CancellationToken cancellationToken)
    {
        var below = long.MaxValue;
        while (await log.LoadSnapshotAsync(below, cancellationToken) is { } snapshot)
        {
            options.OnSnapshot?.Invoke(snapshot.Content.Length);
            try
            {
                var published = codec.DecodeSnapshot(snapshot.Content);
                if (published.EntryNumber == snapshot.Number)
                {
                    _savedEntryNumber = snapshot.Number;
                    _savedBytes = snapshot.Content.Length;
                    _entries = 0;
                    _eventBytes = 0;
                    LoadedEnd = snapshot.WasEnd;
                    RestoreTrimBound(snapshot.Previous, published.State);
                    return published;
                }
            }
            catch (KafkaFormatException malformed)
            {
                options.OnNotice?.Invoke($"snapshot {snapshot.Number} of log {log.Name} cannot be used ({malformed.Message}); trying an older one");
            }

            below = snapshot.Number;
        }

        return null;
    }

    private void RestoreTrimBound(long previous, TState state)
    {
        // Round down, or each short run would pay for a checkpoint and a trim of a few entries.
        var replaced = previous - (previous % options.SnapshotEveryEntries);
        if (replaced > 0 && options.Trims && current().EntryNumber == 0)
        {
            Interlocked.Exchange(ref _trimBelow, Math.Min(replaced + 1, oldestEntry(state)));
            _isTrimOwed = true;
        }
    }

    /// <param name="published">The state to save.</param>
    /// <param name="previous">
    /// The entry of the snapshot before. Not read after saving: the loop may have loaded a newer snapshot by then, and
    /// this state does not know which older entries that one still refers to.
    /// </param>
    private async Task SaveAsync(Published<TState> published, long previous)
    {
        // Let the commit that made the snapshot due go on first.
        await Task.Yield();
        var number = published.EntryNumber;
        try
        {
            var oldest = oldestEntry(published.State);
            using (var content = codec.EncodeSnapshot(published))
            {
                // Let go of the state: while the store is slow, newer states share less and less of its memory.
                published = null!;
                await log.SaveSnapshotAsync(number, content.Payload(), CancellationToken.None);
                _savedEntryNumber = number;
                _savedBytes = content.Length;
            }

            // Keep the entries after the previous snapshot: another broker may be starting from it, or find the newest
            // one damaged.
            if (options.Trims && previous > 0)
            {
                Interlocked.Exchange(ref _trimBelow, Math.Min(previous + 1, oldest));
                await TrimAsync(CancellationToken.None);
            }
        }
#pragma warning disable CA1031 // After any failure the log is complete without the snapshot.
        catch (Exception failure)
#pragma warning restore CA1031
        {
            options.OnNotice?.Invoke($"cannot save snapshot {number} of log {log.Name}: {Failures.Describe(failure)}");
        }
    }
}
