using Microsoft.FSharp.Core;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Engine.Reading;
using Tansu.Log;

namespace Tansu.Engine.Compaction;

using ShardReplica = Replica<ShardState, ShardCommand, ShardEvent, ShardReply>;

/// <summary>
/// Compacts one shard: applies retention, moves records from entries into segments, merges small chunks, compacts by
/// key, and deletes garbage. Any number of brokers may do so at once: <c>decide</c> replaces chunks only if they are
/// still there. Run one pass at a time.
/// </summary>
public sealed partial class Compactor
{
    /// <summary>
    /// Compaction ends after this many failed reads in one pass, and the pass goes on with deleting garbage.
    /// </summary>
    private const int MostUnreadable = 16;

    private readonly ShardReplica _replica;
    private readonly RecordsReader _reader;
    private readonly IEventLog _log;
    private readonly IBlobStore _blobs;
    private readonly Func<TopicId, FSharpValueOption<Cleanup>> _cleanup;
    private readonly CompactorOptions _options;
    private readonly SegmentNames _names;
    private readonly FirstChunkExpiry _expiry;
    private readonly long _broker;
    private readonly Lock _counting = new();
    private DateTimeOffset _claimedAt = DateTimeOffset.MinValue;

    private DateTimeOffset _listedAt = DateTimeOffset.MinValue;

    /// <summary>
    /// Partitions that could not be compacted by key, and until when they are skipped. Otherwise each pass would repeat
    /// all the work before the unreadable record.
    /// </summary>
    private readonly Dictionary<TopicPartition, DateTimeOffset> _leftAlone = [];

    /// <summary>When entries last became superfluous; null once a later trim has certainly deleted them.</summary>
    private DateTimeOffset? _trimsSince;

    /// <summary>
    /// The newest entry that may have record batches. At the start this is the log's last entry, since an earlier
    /// broker may have left superfluous ones.
    /// </summary>
    private long _lastPayloadEntry;
    private long _backlogBytes;
    private long _backlogEntries;

    /// <summary>Makes a compactor, which does nothing until it is called.</summary>
    /// <param name="replica">The replica of the shard's log.</param>
    /// <param name="reader">The shard's reader, with the record cache.</param>
    /// <param name="log">The shard's log.</param>
    /// <param name="blobs">The store's objects.</param>
    /// <param name="cleanup">
    /// Returns the retention and compaction settings of a topic; none if the topic is unknown (not yet, or no longer).
    /// </param>
    /// <param name="options">Limits and clock.</param>
    public Compactor(
        ShardReplica replica,
        RecordsReader reader,
        IEventLog log,
        IBlobStore blobs,
        Func<TopicId, FSharpValueOption<Cleanup>> cleanup,
        CompactorOptions options)
    {
        _replica = replica;
        _reader = reader;
        _log = log;
        _blobs = blobs;
        _cleanup = cleanup;
        _options = options;
        _memory = options.MergeMemory ?? new MergeMemory(options.MemoryBytes * 2);
        Span<byte> writer = stackalloc byte[16];
        options.Random.NextBytes(writer);
        _broker = BitConverter.ToInt64(writer);
        _names = new SegmentNames(log.Name, new Guid(writer), () => replica.Current, options.TimeProvider);
        _expiry = new FirstChunkExpiry(reader, log.Name, options.ParallelReads);
        OnLogRead();
    }

    /// <summary>Counts of all passes that have ended, and of jobs for other brokers.</summary>
    public CompactionCounts Counts { get; private set; }

    /// <summary>
    /// Called when so many records have gathered that the next pass should begin soon. Must not block or throw.
    /// </summary>
    public Action? OnBacklog { get; set; }

    /// <summary>Runs between the partitions that a pass compacts by key, since all of them may take long.</summary>
    internal Func<Task>? BetweenPartitions { get; set; }

    private long JobBytes => _options.MemoryBytes / 2;

    private long NowMs => _options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds();

    private TimeSpan Lease => _options.IsUrgent() ? _options.UrgentClaimLease : _options.ClaimLease;

    private TimeSpan TrimPatience => _options.TrimGrace * 3;

    /// <summary>Counts the records of a committed entry. Called for every entry, in order.</summary>
    public void OnCommitted(long entryNumber, IReadOnlyList<ShardEvent> events)
    {
        long bytes = 0;
        for (var index = 0; index < events.Count; index++)
        {
            var (length, dataObject) = events[index] switch
            {
                ShardEvent.BatchAppended { batch: var batch } => (batch.Length, batch.DataObject),
                ShardEvent.MarkerAppended { marker: var marker } => (marker.Length, marker.DataObject),
                _ => (0, null),
            };
            bytes += length;
            if (ErasurePlan.deletesRecords(events[index]))
            {
                Interlocked.Increment(ref _deletions);
            }

            // The end of a transaction stores a marker batch even if the transaction has only offsets.
            var isEnd = events[index] is ShardEvent.TransactionChanged { @event.IsTransactionPrepared: true }
                or ShardEvent.GroupChanged { @event.IsPendingOffsetsEnded: true };
            if (isEnd || (length > 0 && dataObject is null))
            {
                Interlocked.Exchange(ref _lastPayloadEntry, entryNumber);
            }
        }

        if (bytes == 0)
        {
            return;
        }

        var isBacklog = Interlocked.Add(ref _backlogBytes, bytes) >= _options.BacklogBytes;
        isBacklog |= Interlocked.Increment(ref _backlogEntries) >= _options.BacklogEntries;
        if (isBacklog)
        {
            OnBacklog?.Invoke();
        }
    }

    /// <summary>Notes that the replica has read its log for the first time. No pass may run meanwhile.</summary>
    internal void OnLogRead()
    {
        var now = _options.TimeProvider.GetUtcNow();
        _trimsSince = now;
        _lastPayloadEntry = _replica.Current.EntryNumber;

        // An earlier broker may have left deleted records of any age.
        _deletions = _replica.Current.EntryNumber;
        _erasedAt = _deletions == 0 ? now : DateTimeOffset.MinValue;
    }

    /// <summary>Notes that a snapshot has replaced entries, which this broker has not read.</summary>
    public void OnSkipped()
    {
        Interlocked.Exchange(ref _lastPayloadEntry, _replica.Current.EntryNumber);
        Interlocked.Increment(ref _deletions);
    }

    /// <summary>Resets the backlog, because a pass begins or another broker compacts the shard.</summary>
    public void ForgetBacklog()
    {
        Interlocked.Exchange(ref _backlogBytes, 0);
        Interlocked.Exchange(ref _backlogEntries, 0);
    }

    /// <summary>Runs one pass, which does everything that is due.</summary>
    /// <returns>Counts of this pass.</returns>
    /// <exception cref="StoreUnavailableException">The store does not answer now. The next pass continues.</exception>
    /// <exception cref="TimeoutException">The store did not answer in time. The next pass continues.</exception>
    /// <exception cref="StoreRefusedException">
    /// The store refuses for good, or refuses something that the whole shard needs.
    /// </exception>
    public Task<CompactionCounts> PassAsync(CancellationToken cancellationToken)
    {
        ForgetBacklog();
        return InScopeAsync(async scope =>
        {
            // A shard that was added has an empty state until its first use, so the pass would find no work.
            await (_replica.IsRead ? Task.CompletedTask : _replica.CatchUpAsync(_options.StoreTimeout));
            scope.RestLeft = _options.MostRest;
            await TryAsync(scope, () => CompactAsync(scope, cancellationToken), int.MaxValue);
            await TryAsync(scope, () => ExpireInsideAsync(scope, isExact: false, cancellationToken), int.MaxValue);
            await TryAsync(scope, () => EraseIfDueAsync(scope, cancellationToken), int.MaxValue);
            await TryAsync(scope, () => CollectAsync(scope, cancellationToken), int.MaxValue);
            await TrimAsync(scope, cancellationToken);
            await EraseEntriesAsync(isUrgent: false, cancellationToken);
        });
    }

    private async Task<CompactionCounts> InScopeAsync(Func<CompactionScope, Task> work)
    {
        using var scope = new CompactionScope(_replica, _reader, _log, _blobs, _names, _memory, _options);
        try
        {
            await work(scope);
        }
        catch (Exception missing) when (missing is EntryMissingException or BlobMissingException)
        {
            // Another broker has compacted the same chunks, and their objects are deleted. The next pass begins with
            // the newer state.
        }
        finally
        {
            scope.Count(new CompactionCounts { Reads = scope.Loader.Reads, ReadBytes = scope.Loader.ReadBytes });
            lock (_counting)
            {
                Counts += scope.Counts;
            }
        }

        return scope.Counts;
    }

    private async Task CollectAsync(CompactionScope scope, CancellationToken cancellationToken)
    {
        // Look for objects that no entry ever named only now and then: they are few, and listing a large store is
        // expensive.
        var now = _options.TimeProvider.GetUtcNow();
        var listsStrays = now - _listedAt >= _options.Grace / 4 || now - _listedAt >= _options.ErasePeriod / 4;
        var collector = await CollectAsync(
            scope, _options, listsStrays ? StraySearch.Recent : StraySearch.None, cancellationToken);

        // Write the needed parts of sparsely used objects anew, so that these objects become garbage.
        var sparse = collector.NeededBytes.Count == 0
            ? []
            : CompactionPlan.sparseJobs(JobBytes, collector.NeededBytes, Lasting(scope.State));
        await DoAsync(sparse, scope, cancellationToken);
        _listedAt = collector.HasListed ? now : _listedAt;
    }

    private async Task CompactAsync(CompactionScope scope, CancellationToken cancellationToken)
    {
        var cleanup = Cleanups();
        if (!IsDue(cleanup, scope.State, Lasting(scope.State)) || !await ClaimAsync(scope))
        {
            return;
        }

        scope.Count(new CompactionCounts { Passes = 1 });
        await ExpireAsync(scope, cleanup, cancellationToken);
        if (!await MoveFreshAsync(scope, () => Lasting(scope.State), cancellationToken))
        {
            return;
        }

        await CleanAsync(scope, cleanup, cancellationToken);
        await MergeAsync(scope, () => Lasting(scope.State), LimitsFor(scope), static () => false, cancellationToken);
        await PageAsync(scope, _options.Limits, cancellationToken);
        await FreeAsync(scope, FreeingTime, cancellationToken);
    }

    /// <summary>Makes a function that reads the settings of each topic only once.</summary>
    private FSharpFunc<TopicId, FSharpValueOption<Cleanup>> Cleanups()
    {
        var cleanups = new Dictionary<TopicId, FSharpValueOption<Cleanup>>();
        return FuncConvert.FromFunc<TopicId, FSharpValueOption<Cleanup>>(topicId =>
        {
            if (!cleanups.TryGetValue(topicId, out var known))
            {
                cleanups.Add(topicId, known = _cleanup(topicId));
            }

            return known;
        });
    }

    private bool IsDue(FSharpFunc<TopicId, FSharpValueOption<Cleanup>> cleanup, ShardState state, ShardState lasting) =>
        CompactionPlan.hasFreshJobs(_options.Limits, lasting)
        || CompactionPlan.expired(cleanup, NowMs, state).Length > 0
        || CompactionPlan.cleanings(cleanup, NowMs, state).Length > 0
        || CompactionPlan.mergeJobs(_options.Limits, JobBytes, lasting).Length > 0
        || ShelvingPlan.toRegroup(_options.Shelving, cleanup, state).Length > 0
        || IndexPager.IsDue(_options.Limits, state);

    private async Task ExpireAsync(
        CompactionScope scope, FSharpFunc<TopicId, FSharpValueOption<Cleanup>> cleanup, CancellationToken cancellationToken)
    {
        var (state, nowMs) = (scope.State, NowMs);
        var expired = CompactionPlan.expired(cleanup, nowMs, state);
        await DeleteAsync(scope, cleanup, expired);
        _expiry.NoteDeleted(expired, state, cleanup, nowMs);
        await RegroupAsync(scope, cleanup, cancellationToken);
    }

    /// <summary>Deletes expired records that share their chunk or index page with newer ones.</summary>
    /// <returns>False if some could not be read, or another broker has claimed the shard.</returns>
    private async Task<bool> ExpireInsideAsync(CompactionScope scope, bool isExact, CancellationToken cancellationToken)
    {
        if (IsClaimedByAnother(scope.State))
        {
            return false;
        }

        var failedReads = scope.FailedReads;
        var cleanup = Cleanups();
        var expired = await _expiry.FindAsync(
            scope.State, cleanup, NowMs, isExact, part => TryAsync(scope, part, int.MaxValue), cancellationToken);

        // Records that a table lacks stay for now.
        expired.RemoveAll(one =>
            CleanupModule.limit(cleanup.Invoke(one.Partition.TopicId), one.Partition, one.BeforeOffset) < one.BeforeOffset);
        if (expired.Count > 0 && !await ClaimAsync(scope))
        {
            return false;
        }

        await DeleteAsync(scope, cleanup, expired);
        return scope.FailedReads == failedReads;
    }

    /// <summary>Deletes records that have expired by these settings, unless their topic keeps more by now.</summary>
    private async Task DeleteAsync(
        CompactionScope scope,
        FSharpFunc<TopicId, FSharpValueOption<Cleanup>> planned,
        IEnumerable<RecordsToDelete> all)
    {
        foreach (var expired in all.Chunk(CompactionScope.PartitionsAtOnce))
        {
            var reply = await scope.DestroyAsync(() =>
            {
                var topics = expired.Select(static one => one.Partition.TopicId).ToHashSet();
                topics.RemoveWhere(id => !planned.Invoke(id).TryGet(out var rules) || !IsAllowed(id, rules));
                var allowed = Array.FindAll(expired, one => topics.Contains(one.Partition.TopicId));
                return allowed.Length > 0 ? ShardCommand.NewDeleteRecords(allowed) : null;
            });
            if (reply is ShardReply.RecordsDeleted deleted)
            {
                scope.Count(new CompactionCounts { PartitionsCut = deleted.replies.Length });
            }
        }
    }

    private bool IsAllowed(TopicId topicId, Cleanup planned) => Protection.allows(planned, _cleanup(topicId));

    private async Task CleanAsync(CompactionScope scope, FSharpFunc<TopicId, FSharpValueOption<Cleanup>> cleanup, CancellationToken cancellationToken)
    {
        var now = _options.TimeProvider.GetUtcNow();
        var nowMs = now.ToUnixTimeMilliseconds();
        foreach (var (partition, until) in _leftAlone)
        {
            if (now >= until)
            {
                _leftAlone.Remove(partition);
            }
        }

        var cleaner = new PartitionCleaner(scope, _options, IsAllowed);
        var all = CompactionPlan.cleanings(cleanup, nowMs, scope.State);
        for (var next = 0; next < all.Length; next++)
        {
            await (BetweenPartitions?.Invoke() ?? Task.CompletedTask);
            var begun = _options.TimeProvider.GetTimestamp();
            var partition = all[next];
            if (_leftAlone.ContainsKey(partition))
            {
                continue;
            }

            if (!await TryAsync(scope, () => CleanAsync(scope, cleaner, partition, cleanup.Invoke(partition.TopicId).Value, nowMs, cancellationToken)))
            {
                _leftAlone[partition] = now + (_options.Grace / 4);
            }

            await RestAsync(scope, begun, all.Length - next, cancellationToken);
        }
    }

    private async Task CleanAsync(CompactionScope scope, PartitionCleaner cleaner, TopicPartition partition, Cleanup rules, long nowMs, CancellationToken cancellationToken)
    {
        // If the keys do not fit into memory, the partition takes several passes.
        while (CompactionPlan.cleaning(rules, nowMs, partition, Shard.partition(partition, scope.State)).TryGet(out var due) && await ClaimAsync(scope))
        {
            try
            {
                if (!await cleaner.CleanAsync(due, rules, cancellationToken))
                {
                    return;
                }
            }
            catch (RecordFormatException damaged)
            {
                scope.TellDamaged(due.Partition, damaged);
                return;
            }
        }
    }

    /// <summary>
    /// Runs a part of a pass. If the part needs an object or entry that cannot be read, it is skipped, so that the rest
    /// of the pass goes on. The first such failure of a pass is reported. Returns false for a skipped part.
    /// </summary>
    /// <param name="scope">The pass.</param>
    /// <param name="part">The part to run.</param>
    /// <param name="most">
    /// After this many failures in the pass the next one is thrown, since a failing store may take long for each.
    /// </param>
    private async Task<bool> TryAsync(CompactionScope scope, Func<Task> part, int most = MostUnreadable)
    {
        try
        {
            await part();
            return true;
        }
        catch (Exception failure) when (scope.FailedReads < most && RecordsReader.IsFailure(failure))
        {
            scope.Writer.Forget();
            if (!await IsUnreadableAsync(failure))
            {
                throw;
            }

            if (scope.FailedReads++ == 0)
            {
                _options.OnNotice?.Invoke($"log {_log.Name}: {failure.Message.TrimEnd('.')}; what needs it is not compacted");
            }

            return false;
        }
    }

    /// <summary>
    /// Whether the newest state still needs what could not be read. If not, another broker has compacted the same
    /// chunks, and their objects are deleted.
    /// </summary>
    /// <exception cref="TimeoutException">The store does not answer.</exception>
    private async Task<bool> IsUnreadableAsync(Exception failure)
    {
        await _replica.CatchUpAsync(_options.StoreTimeout);
        var state = _replica.Current.State;
        return failure switch
        {
            BlobMissingException blob => await IsNeededAsync(state, blob.Name),
            EntryMissingException entry => entry.Number >= Shard.oldestEntry(state),
            _ => !_replica.Completion.IsCompleted,
        };
    }

    /// <summary>
    /// Claims the shard for this broker, unless it has just done so; false if another broker has the claim.
    /// </summary>
    private Task<bool> ClaimAsync(CompactionScope scope) => ClaimAsync(scope, Lease);

    private bool IsClaimedByAnother(ShardState state) =>
        state.Compactor.TryGet(out var claim)
        && claim.Broker != _broker
        && _replica.NowMs - claim.AtMs < Lease.TotalMilliseconds;

    private async Task<bool> ClaimAsync(CompactionScope scope, TimeSpan lease)
    {
        var now = _options.TimeProvider.GetUtcNow();
        if (now - _claimedAt < lease / 4)
        {
            return true;
        }

        var reply = await scope.SubmitAsync(ShardCommand.NewClaimCompaction(_broker, (long)lease.TotalMilliseconds));
        if (reply is not ShardReply.ClaimJudged { isGranted: true })
        {
            return false;
        }

        _claimedAt = now;
        return true;
    }

    /// <summary>
    /// Deletes entries whose records have moved to segments or are gone. An entry goes with the second snapshot after
    /// that. If no other commit leads to these snapshots, renewed claims do. After that this writes nothing.
    /// </summary>
    private async Task TrimAsync(CompactionScope scope, CancellationToken cancellationToken)
    {
        var now = _options.TimeProvider.GetUtcNow();
        var superfluous = Math.Min(Interlocked.Read(ref _lastPayloadEntry), Shard.oldestEntry(scope.State) - 1);
        if (_replica.TrimBelow <= superfluous)
        {
            await SaveSnapshotAsync(scope);
        }
        else if (_trimsSince is { } since)
        {
            await _replica.TrimAsync(cancellationToken);
            _trimsSince = _replica.KeptFrom < _replica.TrimBelow ? now : now - since >= TrimPatience ? null : since;
        }
    }

    /// <summary>Renews the claim, for an entry after which a snapshot is saved.</summary>
    private async Task SaveSnapshotAsync(CompactionScope scope)
    {
        var now = _options.TimeProvider.GetUtcNow();
        _replica.WantSnapshot();
        _claimedAt = DateTimeOffset.MinValue;
        await ClaimAsync(scope);
        await _replica.LastSave;
        _trimsSince = now;
    }
}
