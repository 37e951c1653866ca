using Tansu.Adapters.Stores;
using Tansu.Log;

namespace Tansu.Engine.Standby;

/// <summary>Saves the snapshots and checkpoints of a standby's log, and trims and erases its entries.</summary>
internal interface ILogUpkeep
{
    /// <summary>Notes that the log's end belongs to a cut, so that a promotion never goes back behind it.</summary>
    void OnCut();

    /// <summary>Has the next entry save a snapshot, so that a start reads few entries.</summary>
    void WantSnapshot();

    /// <summary>
    /// Marks the payloads so far for erasure, unless earlier ones still wait and nobody is in a hurry.
    /// </summary>
    Task SealAsync(bool isUrgent, CancellationToken cancellationToken);

    /// <summary>Whether a trim waits only for a snapshot. The next entry then saves one.</summary>
    Task<bool> WantsEntryAsync();

    /// <summary>Trims, and moves the log's mark. Returns whether the marked payloads are gone.</summary>
    /// <param name="isUrgent">Whether to give up the history that keeps them.</param>
    /// <param name="cancellationToken">Abandons the work.</param>
    Task<bool> TrimAsync(bool isUrgent, CancellationToken cancellationToken);
}

/// <inheritdoc cref="ILogUpkeep"/>
internal sealed class LogUpkeep<TState, TEvent> : ILogUpkeep
    where TState : class
{
    private readonly TrackedLog<TState, TEvent> _log;
    private readonly Func<TState, long> _oldestEntry;
    private readonly SnapshotKeeper<TState, TEvent> _snapshots;
    private readonly StoreMarks? _marks;
    private long _consideredEntry;
    private long _markedEntry;

    /// <summary>Entries below this number have to leave the store; 0 for none.</summary>
    private long _eraseBelow;

    /// <summary>
    /// Whether an entry since the last seal may have a payload. An earlier follower may have left some.
    /// </summary>
    private bool _hasPayload = true;

    public LogUpkeep(TrackedLog<TState, TEvent> log, Func<TState, long> oldestEntry, FollowScope scope)
    {
        var (options, store) = (scope.Options.Upkeep!, scope.Target.Store);
        options = options with { History = options.History is var (_, length) ? (store.FirstBlobs, length) : null };
        (_log, _oldestEntry, _marks) = (log, oldestEntry, store.Marks is null ? null : new(store.Marks, null));
        _snapshots = new(log.Log, log.Past.Codec, oldestEntry, () => Whole!, options);
    }

    /// <summary>The newest state that belongs to a cut; null before this follower's first one.</summary>
    public Published<TState>? Whole { get; private set; }

    public void OnCut() => Whole = _log.Latest;

    public void WantSnapshot() => _snapshots.Want();

    /// <summary>Considers a snapshot of the last cut, which is now followed by an entry with the log's role.</summary>
    public void OnAppended(int headBytes, bool hasPayload)
    {
        _hasPayload |= hasPayload;
        if (Whole is { } whole && whole.EntryNumber > _consideredEntry)
        {
            _consideredEntry = whole.EntryNumber;
            _snapshots.Consider(whole, headBytes, isOwn: true, isAskedFor: true);
        }
    }

    public async Task SealAsync(bool isUrgent, CancellationToken cancellationToken)
    {
        if (_hasPayload && (isUrgent || _eraseBelow == 0))
        {
            (_eraseBelow, _hasPayload) = (await _log.Log.SealAsync(_log.End.Entry + 1, cancellationToken), false);
        }
    }

    public async Task<bool> WantsEntryAsync()
    {
        await _snapshots.LastSave;
        var oldest = _oldestEntry(_log.Latest.State);

        // A broker that runs only briefly reaches no regular snapshot, and may stop before its records are merged.
        var isFirstTrimDue = _snapshots.TrimBelow == 1
            && oldest > 1
            && (_eraseBelow > 0 || _log.End.Entry > StoreLimits.DefaultSnapshotEveryEntries);
        var isWanted = isFirstTrimDue || (_snapshots.TrimBelow < _eraseBelow && oldest >= _eraseBelow);
        if (isWanted)
        {
            _snapshots.Want();
        }

        return isWanted;
    }

    public async Task<bool> TrimAsync(bool isUrgent, CancellationToken cancellationToken)
    {
        if (_marks is not null && Whole?.EntryNumber is { } end && end > _markedEntry)
        {
            await _marks.WriteEndAsync(_log.Log.Name, end, cancellationToken);
            _markedEntry = end;
        }

        if (_eraseBelow is > 0 and var below && below <= _snapshots.TrimBelow)
        {
            await (isUrgent ? _snapshots.ForgetHistoryAsync(cancellationToken) : Task.CompletedTask);
            await _snapshots.TrimAsync(cancellationToken);
            if (below <= _snapshots.KeptFrom && await _log.Log.EraseAsync(below, isUrgent, cancellationToken))
            {
                Interlocked.CompareExchange(ref _eraseBelow, 0, below);
            }
        }

        return _eraseBelow == 0;
    }
}
