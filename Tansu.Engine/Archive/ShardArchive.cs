using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Codec.Storage;
using Tansu.Domain;
using Tansu.Engine.Background;
using Tansu.Engine.Reading;
using Tansu.Log;

namespace Tansu.Engine.Archive;

using ShardReplica = Replica<ShardState, ShardCommand, ShardEvent, ShardReply>;

/// <summary>
/// Reads the idle producers, transactional ids and groups of a shard (decision 0075). A row that cannot be read causes
/// a <see cref="StoreUnavailableException"/>, and never counts as absent.
/// </summary>
public sealed class ShardArchive : IStateLoader<ShardState, ShardCommand, ShardEvent>
{
    private static readonly TimeSpan RecallTimeout = TimeSpan.FromSeconds(5);

    private readonly ShardReplica _replica;
    private readonly RunReader _runs;
    private readonly ShardSettings _settings;
    private readonly WakeClock _clock;
    private readonly CommonOptions _options;
    private readonly TroubleNotice _trouble;
    private Task _lastScan = Task.CompletedTask;

    internal ShardArchive(
        ShardReplica replica, RunReader runs, ShardSettings settings, WakeClock clock, CommonOptions options)
    {
        _clock = clock;
        (_replica, _runs, _settings, _options) = (replica, runs, settings, options);
        _trouble = new(options.OnNotice ?? delegate { }, options.TimeProvider);
    }

    /// <summary>The idle clients that must not expire now. Walks all groups and transactional ids.</summary>
    internal ClientGrace Grace => _clock.WokeAtMs.TryGet(out var wokeAtMs)
        ? ClientGraceModule.afterWake(_settings, wokeAtMs, _replica.Current.State)
        : ClientGrace.None;

    /// <summary>Finds a transactional id in the newest state or its archive; null if it does not exist.</summary>
    public async ValueTask<Transaction?> FindTransactionAsync(string transactionalId)
    {
        var state = _replica.Current.State;
        return state.Transactions.GetValueOrDefault(transactionalId)
            ?? (await FindAsync(state, ArchiveKey.NewOfTransaction(transactionalId), _replica.NowMs)
                as ArchiveRow.OfTransaction)?.transaction;
    }

    /// <summary>Finds a group in the newest state or its archive; null if it does not exist.</summary>
    public ValueTask<Group?> FindGroupAsync(string groupId) =>
        FindGroupAsync(_replica.Current.State, groupId, _replica.NowMs);

    /// <summary>
    /// Visits the rows that only the archive of a state has, and that are unexpired at a time. Scans take memory for
    /// each run, so they run one at a time.
    /// </summary>
    public async Task ScanAsync(
        ShardState state, ArchiveKind kind, long timeMs, Action<ArchiveRow> visit, CancellationToken token)
    {
        if (!ArchiveRules.has(kind, state))
        {
            return;
        }

        var done = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await Interlocked.Exchange(ref _lastScan, done.Task);
        try
        {
            await Task.Yield();
            await VisitAsync(state, kind, timeMs, Visit, token);
        }
        finally
        {
            done.SetResult();
        }

        Task Visit(ArchiveRow row)
        {
            visit(row);
            return Task.CompletedTask;
        }
    }

    /// <summary>Like <see cref="ScanAsync"/>, but beside other scans. The caller runs one at a time.</summary>
    internal async Task VisitAsync(
        ShardState state, ArchiveKind kind, long timeMs, Func<ArchiveRow, Task> visit, CancellationToken token)
    {
        var visiting = Task.CompletedTask;
        try
        {
            await foreach (var (run, stored) in _runs.ScanAsync(ArchiveRules.runsOf(kind, state), token))
            {
                if (Unexpired(run, stored, timeMs) is { } row && !ArchiveRules.isResident(state, row.Key))
                {
                    visiting = visit(row);
                    await visiting;
                }
            }
        }
        catch (Exception failure) when (!visiting.IsFaulted && failure is StoreException)
        {
            throw Unreadable(failure);
        }
    }

    bool IStateLoader<ShardState, ShardCommand, ShardEvent>.Evicts(ShardCommand command) => command.IsChangeArchive;

    StateLoad<ShardEvent>? IStateLoader<ShardState, ShardCommand, ShardEvent>.Load(
        ShardState state, ShardCommand command, StateLoad<ShardEvent>? earlier) =>
        state.Archive.Length == 0 || ArchiveLookup.missing(state, command) is not [_, ..] keys ? null
        : earlier?.Source == state.Archive && keys.SequenceEqual(earlier.Keys) ? earlier
        : new(state.Archive, keys, RecallAsync(state, keys));

    /// <summary>Finds a group as it was in a state at a time; null if it did not exist.</summary>
    internal async ValueTask<Group?> FindGroupAsync(ShardState state, string groupId, long timeMs)
    {
        var group = state.Groups.GetValueOrDefault(groupId)
            ?? (await FindAsync(state, ArchiveKey.NewOfGroup(groupId), timeMs) as ArchiveRow.OfGroup)?.group;
        return group is null || GroupModule.isForgotten(group) ? null : group;
    }

    private async Task<ShardEvent[]> RecallAsync(ShardState state, ArchiveKey[] keys)
    {
        using var deadline = new CancellationTokenSource(RecallTimeout, _options.TimeProvider);
        var events = new List<ShardEvent>();
        foreach (var key in keys)
        {
            if (await FindAsync(state, key, _replica.NowMs, deadline.Token) is { } row)
            {
                events.Add(ShardEvent.NewRecalled(row));
            }
        }

        return [.. events];
    }

    private async ValueTask<ArchiveRow?> FindAsync(ShardState state, ArchiveKey key, long timeMs)
    {
        if (state.Archive.Length == 0)
        {
            return null;
        }

        using var deadline = new CancellationTokenSource(_options.StoreTimeout, _options.TimeProvider);
        return await FindAsync(state, key, timeMs, deadline.Token);
    }

    private async Task<ArchiveRow?> FindAsync(ShardState state, ArchiveKey key, long timeMs, CancellationToken deadline)
    {
        try
        {
            deadline.ThrowIfCancellationRequested();
            var runs = Array.FindAll(state.Archive, run => ArchiveLookup.mayHave(key, run));
            return await _runs.FindAsync(runs, RowCodec.EncodeKey(key), deadline) is var (found, row)
                ? Unexpired(found, row, timeMs)
                : null;
        }
        catch (Exception failure) when (failure is StoreException or OperationCanceledException)
        {
            throw Unreadable(failure);
        }
    }

    private ArchiveRow? Unexpired(ArchiveRun run, ArchiveBlockContent.Row stored, long timeMs)
    {
        // After a wake, a row stays as long as its run does.
        var isSpared = _clock.WokeAtMs.TryGet(out var wokeAtMs)
            && ClientGraceModule.sparesRun(new(0, 0, wokeAtMs), run);
        var row = RowCodec.Decode(run.Kind, stored.Key, stored.Value);
        return ArchiveLookup.unexpired(_settings, isSpared ? 0 : timeMs, run, row).TryGet(out var kept) ? kept : null;
    }

    private StoreUnavailableException Unreadable(Exception failure)
    {
        var reason = failure is OperationCanceledException ? "the store timed out" : failure.Message.TrimEnd('.');
        var message = $"Cannot read the archive of idle clients: {reason}";
        _trouble.Tell($"{message}. Affected clients retry. If this persists, run `tansu check`");
        return new StoreUnavailableException($"{message}.", failure);
    }
}
