using Tansu.Adapters.Stores;
using Tansu.Log;

namespace Tansu.Engine.Guards;

/// <summary>
/// Proves that a log has not lost its end, by comparing it with its mark, and moves the mark along. A log alone cannot
/// show this: without its last entries it looks like an older log, and without any like a new one.
/// </summary>
internal sealed class LogGuard : IDisposable
{
    private readonly string _name;
    private readonly StoreMarks _marks;
    private readonly CommonOptions _options;
    private readonly Task<long?> _markAtStart;
    private readonly Lock _gate = new();
    private readonly CancellationTokenSource _stopping = new();
    private Task _marking = Task.CompletedTask;
    private GuardedLog _log = null!;

    /// <summary>The highest mark that this broker has read or written; -1 if there is none.</summary>
    private long _marked = -1;
    private bool _hasSeenCommit;

    private LogGuard(string name, StoreMarks marks, CommonOptions options, CancellationToken cancellationToken)
    {
        (_name, _marks, _options) = (name, marks, options);
        _markAtStart = options.Patience.RunAsync(() => marks.ReadEndAsync(name, cancellationToken), cancellationToken);
    }

    /// <summary>Whether this broker has read or written a mark of the log.</summary>
    public bool IsMarked => Volatile.Read(ref _marked) >= 0;

    /// <summary>
    /// Begins to read a log's mark while the log is opened, which saves a round trip. Returns null for a store without
    /// marks. Call <see cref="ProveAtStartAsync"/> next.
    /// </summary>
    public static LogGuard? Begin(
        IStore store, string name, CommonOptions options, CancellationToken cancellationToken) =>
        store.Marks is null
            ? null
            : new LogGuard(name, new StoreMarks(store.Marks, options.OnNotice), options, cancellationToken);

    /// <summary>Finds the sign that an empty shard's log has had entries: an object of that shard.</summary>
    public static async Task<string?> FindObjectAsync(
        IBlobStore blobs, string logName, CancellationToken cancellationToken) =>
        await blobs.ListAsync(DataObjectName.Prefix(logName), cancellationToken).AnyAsync(cancellationToken)
            ? $"the store has objects under {DataObjectName.Prefix(logName)} (if the shard has never stored a record, "
                + "they are left over from an interrupted write, and the repair loses nothing)"
            : null;

    /// <summary>Finds the sign that an empty catalog has had entries: an entry in the log of a shard.</summary>
    public static string? FindEntries(bool hasShardEntries) => hasShardEntries ? "shards have entries" : null;

    /// <summary>Checks a log that was read to its end beside the brokers, for a check or a copy.</summary>
    /// <param name="log">The log.</param>
    /// <param name="end">The last entry that was read.</param>
    /// <param name="mark">The log's mark, as it was before the reading.</param>
    /// <param name="findUseAsync">Finds a sign that the log has had entries; null if there is none.</param>
    /// <param name="cancellationToken">Abandons the check.</param>
    /// <exception cref="StoreRefusedException">The log has a gap, or has lost its end.</exception>
    public static async Task RequireWholeAsync(
        IEventLog log, long end, long? mark, Func<Task<string?>> findUseAsync, CancellationToken cancellationToken)
    {
        // A gap has no repair. Brokers would write up to the later entries, and then take them for new ones.
        if (await log.FindBehindEndAsync(end, cancellationToken) is { } next && next > end + 1)
        {
            throw new StoreRefusedException(
                $"log {log.Name} is missing entries {end + 1} to {next - 1}, but has later ones. Restore them from a "
                + "backup, or see \"Gaps in a log\" in docs/operations/corruption.md.");
        }

        if (mark > end)
        {
            throw StoreMarks.EndsEarly(log.Name, end, mark.Value);
        }

        if (mark is null && end == 0 && await findUseAsync() is { } sign)
        {
            throw StoreMarks.Emptied(log.Name, sign);
        }
    }

    /// <summary>Checks a log that has just been opened, before anything is written to it.</summary>
    /// <param name="replica">The log's replica.</param>
    /// <param name="findUseAsync">
    /// Finds a sign that the log has had entries; null if there is none. Stores of version 0.1.0 have no marks.
    /// </param>
    /// <param name="catchUpAsync">Reads the log if the check runs in the replica's own loop; otherwise null.</param>
    /// <param name="cancellationToken">Abandons the check.</param>
    /// <exception cref="StoreRefusedException">
    /// The log ends before its mark, or is empty although it was used.
    /// </exception>
    public async Task ProveAtStartAsync<TState, TCommand, TEvent, TReply>(
        Replica<TState, TCommand, TEvent, TReply> replica,
        Func<Task<string?>> findUseAsync,
        Func<Task>? catchUpAsync,
        CancellationToken cancellationToken)
        where TState : class
    {
        var log = new GuardedLog(() => replica.Current.EntryNumber, replica.CatchUpAsync, replica.Stored);
        _log = catchUpAsync is null ? log : log with { CatchUpAsync = _ => catchUpAsync() };
        var mark = await _markAtStart;
        await _options.Patience.DoAsync(
            async () =>
            {
                if (await ReachesAsync(mark) || _log.End() > 0 || await findUseAsync() is not { } sign)
                {
                    return;
                }

                // Look again: another broker may have begun the log meanwhile.
                await CatchUpAsync();
                if (!await ReachesAsync(await _marks.ReadEndAsync(_name, cancellationToken)) && _log.End() == 0)
                {
                    throw StoreMarks.Emptied(_name, sign);
                }
            },
            cancellationToken);
        _log = log;
    }

    /// <summary>Checks that the log reaches its mark, which other brokers may have moved.</summary>
    /// <exception cref="StoreRefusedException">The log ends before its mark.</exception>
    public async Task ProveAsync(CancellationToken cancellationToken) =>
        await ReachesAsync(await _marks.ReadEndAsync(_name, cancellationToken));

    /// <summary>
    /// Marks a new log soon after its first entry. The loop of the replica calls this for each entry.
    /// </summary>
    public void OnPublished()
    {
        if (!_hasSeenCommit)
        {
            _hasSeenCommit = true;
            _ = MarkIfNewAsync();
        }
    }

    /// <summary>Moves the mark unless it already shows that the log has entries. Never fails.</summary>
    public Task MarkIfNewAsync() => Volatile.Read(ref _marked) <= 0 ? MarkAsync() : Task.CompletedTask;

    /// <summary>Moves the mark to the log's end. Never fails: an old mark is still true.</summary>
    public Task MarkAsync()
    {
        lock (_gate)
        {
            return _marking = MarkAfterAsync(_marking, isJustRead: false);
        }
    }

    /// <summary>
    /// Marks the first entry of a new cluster's log. The start has just read the mark and written that entry, so
    /// neither is read again. Never fails.
    /// </summary>
    public Task MarkFirstEntryAsync()
    {
        lock (_gate)
        {
            return _marking = MarkAfterAsync(_marking, isJustRead: _log.End() == 1);
        }
    }

    /// <summary>Abandons the requests under way. The store would wait for them when it is closed.</summary>
    public void Dispose()
    {
        if (!_stopping.IsCancellationRequested)
        {
            _stopping.Cancel();
            _stopping.Dispose();
        }
    }

    /// <summary>Checks that the log reaches a mark. Returns false if there is no mark.</summary>
    private async Task<bool> ReachesAsync(long? found)
    {
        if (found is not { } mark)
        {
            return false;
        }

        if (mark > _log.End())
        {
            await CatchUpAsync();
        }

        if (mark > _log.End())
        {
            throw StoreMarks.EndsEarly(_name, _log.End(), mark);
        }

        Volatile.Write(ref _marked, mark);
        return true;
    }

    private async Task CatchUpAsync()
    {
        try
        {
            await _log.CatchUpAsync(_options.StoreTimeout);
        }
        catch (TimeoutException late)
        {
            throw new StoreUnavailableException($"timed out reading log {_name} to its end", late);
        }
    }

    private async Task MarkAfterAsync(Task earlier, bool isJustRead)
    {
        await earlier.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        var number = _log.End();
        if (number <= Volatile.Read(ref _marked))
        {
            return;
        }

        try
        {
            var stopping = _stopping.Token;

            // Never lower the mark of another broker.
            await (isJustRead ? Task.CompletedTask : ProveAsync(stopping));
            if (number > Volatile.Read(ref _marked))
            {
                // Never mark an entry that the store has lost in a failover: brokers go on without it after a restart.
                _ = number == 0 || isJustRead ? null : await _log.Stored.ReadAsync(number, 1, stopping);
                await _marks.WriteEndAsync(_name, number, stopping);
                Volatile.Write(ref _marked, number);
            }
        }
        catch (Exception failure) when (failure is StoreException
            or EntryMissingException or ObjectDisposedException or OperationCanceledException)
        {
            // The replica, the collector or the next start meets the same failure, and reports it.
        }
    }

    private sealed record GuardedLog(Func<long> End, Func<TimeSpan, Task> CatchUpAsync, StoredLog Stored);
}
