using System.Collections.Concurrent;
using Tansu.Adapters.Memory;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Compaction;
using Tansu.Engine.Guards;
using Tansu.Engine.Reading;
using Tansu.Engine.Restoring;
using Tansu.Engine.Schemas;
using Tansu.Log;

namespace Tansu.Engine.Checking;

/// <summary>Reads a whole store, and finds the parts that are damaged or missing. Writes nothing.</summary>
/// <remarks>
/// Running brokers move records and delete objects meanwhile. So the checker opens the store anew for each log with
/// findings, and keeps only the findings that hold for the newer state too.
/// </remarks>
/// <param name="openAsync">Opens the store with the given options.</param>
/// <param name="patience">The time for which requests are tried again while the store fails.</param>
public sealed class StoreChecker(Func<StoreOptions, Task<IStore>> openAsync, StorePatience patience)
{
    private const int ParallelReads = 16;

    /// <summary>Neighbouring chunks are read together up to this length, since each read may be a request.</summary>
    private const int PortionBytes = 512 * 1024;

    /// <summary>More chunks would need large arrays, which cause full garbage collections.</summary>
    private const int PortionChunks = 1024;

    /// <summary>A portion may span many small entries, of which this many are read at a time.</summary>
    private const int ParallelReadsInPortion = 4;

    /// <summary>The chunks of index pages are sorted in groups of this many, which limits their memory.</summary>
    private const int MaxPagedChunks = 16 * 1024;

    /// <summary>
    /// A log counts as refused after this many tries. A broker may be changing the files of a directory.
    /// </summary>
    private const int Openings = 3;

    private int _shardCount;
    private CatalogState? _catalog;
    private bool _hasShardEntries;
    private long _checkedBytes;

    /// <summary>
    /// Receives a log's name, the bytes of its records that have been read, and the bytes of all. Any thread may call
    /// it.
    /// </summary>
    public Action<string, long, long>? OnProgress { get; init; }

    /// <summary>The store's description; empty until the store has been opened.</summary>
    public string Description { get; private set; } = "";

    /// <summary>The bytes of records that the check has read.</summary>
    public long CheckedBytes => Interlocked.Read(ref _checkedBytes);

    /// <summary>
    /// Whether <see cref="CheckAsync"/> reads records. A restore has had them checked before it commits.
    /// </summary>
    internal bool ReadsRecords { get; set; } = true;

    /// <summary>
    /// Checks the records of a state that no log has yet, and returns the first finding; null for none.
    /// </summary>
    internal async Task<Finding?> CheckRecordsAsync(
        ShardState state, RecordsReader reader, CancellationToken cancellationToken)
    {
        var (findings, before) = (new ConcurrentQueue<Finding>(), CheckedBytes);
        await CheckRecordsAsync(reader.LogName, state, reader, suspects: null, findings.Enqueue, cancellationToken);
        _checkedBytes = findings.IsEmpty ? _checkedBytes : before;
        return findings.FirstOrDefault();
    }

    /// <summary>Checks the store.</summary>
    /// <returns>The findings, by log, topic, partition and offset.</returns>
    /// <exception cref="StoreRefusedException">The store cannot be opened, or holds no cluster.</exception>
    /// <exception cref="StoreUnavailableException">The store has failed for too long.</exception>
    /// <exception cref="TimeoutException">A log could not be read to its end in time.</exception>
    public async Task<IReadOnlyList<Finding>> CheckAsync(CancellationToken cancellationToken)
    {
        var findings = await CheckClusterAsync(cancellationToken);
        var ofShards = new List<Finding>();
        for (var index = 0; index < _shardCount; index++)
        {
            ofShards.AddRange(await CheckLogAsync(ClusterShard.LogName(index), cancellationToken));
        }

        // Read the catalog last, so that it has every topic of which the shards have records.
        findings.AddRange(await CheckLogAsync(StoredLog.CatalogName, cancellationToken));
        findings.AddRange(_catalog is { HasSchemaLog: true } ? await CheckLogAsync(SchemaLog.Name, cancellationToken) : []);
        findings.AddRange(ofShards.Select(Named)
            .OrderBy(static finding => finding.Topic, StringComparer.Ordinal)
            .ThenBy(static finding => (finding.Partition, finding.Unreadable?.First)));
        return findings;
    }

    private Finding Named(Finding finding) =>
        finding.Topic is not null && _catalog is not null
            && _catalog.TopicsById.TryGetValue(finding.Key.TopicId, out var topic)
            ? finding with { Topic = topic.Name }
            : finding;

    private async Task<CheckedStore> OpenAsync(Action<string> onDamage, CancellationToken token) =>
        new(await patience.OpenAsync(() => openAsync(StoreOptions.Reading with { OnDamage = onDamage }), token));

    private async Task<List<Finding>> CheckClusterAsync(CancellationToken cancellationToken)
    {
        var findings = new List<Finding>();
        void Note(string problem) => findings.Add(new Finding(null, problem));
        await using var opened = await OpenAsync(Note, cancellationToken);
        var store = opened.Store;
        Description = store.Description;
        await ClusterGuard.CompareAsync(store, Note, isReadOnly: true, cancellationToken);
        _shardCount = (await ClusterIdentity.ReadAsync(store, cancellationToken)).ShardCount;
        _shardCount += await FindAddedShardsAsync(cancellationToken);
        return findings;
    }

    private async Task<int> FindAddedShardsAsync(CancellationToken cancellationToken)
    {
        for (var opening = 0; opening < Openings; opening++)
        {
            try
            {
                await using var opened = await OpenAsync(static _ => { }, cancellationToken);
                return (await opened.OpenCatalogAsync(cancellationToken)).Current.State.AddedShards;
            }
            catch (StoreRefusedException)
            {
                // The check of the catalog reports this.
            }
        }

        return 0;
    }

    private async Task<List<Finding>> CheckLogAsync(string name, CancellationToken cancellationToken)
    {
        var suspected = await ScanAsync(name, suspects: null, cancellationToken);
        for (var opening = 1; opening < Openings && suspected.Exists(static finding => finding.IsRefusal); opening++)
        {
            suspected = await ScanAsync(name, suspects: null, cancellationToken);
        }

        if (suspected.Count == 0 || suspected.Exists(static finding => finding.IsRefusal))
        {
            return suspected;
        }

        // Findings stay if the second look fails as a whole: nothing has cleared them.
        var again = await ScanAsync(name, suspected, cancellationToken);
        var problems = suspected.Select(static finding => finding.Problem).ToHashSet(StringComparer.Ordinal);
        return again.Exists(static finding => finding.IsRefusal)
            ? suspected
            : again.FindAll(finding => problems.Contains(finding.Problem));
    }

    /// <param name="name">The log.</param>
    /// <param name="suspects">The findings whose records are read again; null to read all records.</param>
    /// <param name="cancellationToken">Abandons the check.</param>
    private async Task<List<Finding>> ScanAsync(
        string name, List<Finding>? suspects, CancellationToken cancellationToken)
    {
        var findings = new ConcurrentQueue<Finding>();
        void Note(string problem) => findings.Enqueue(new Finding(name, problem));
        await using var opened = await OpenAsync(Note, cancellationToken);
        var store = opened.Store;

        // Read the mark before the log, which a broker may make longer meanwhile.
        var mark = store.Marks is { } marks
            ? await new StoreMarks(marks, Note).ReadEndAsync(name, cancellationToken)
            : null;
        try
        {
            if (name == StoredLog.CatalogName)
            {
                var known = (await opened.OpenCatalogAsync(cancellationToken)).Current;
                _catalog = known.State;
                await RequireWholeAsync(
                    known.EntryNumber, () => Task.FromResult(LogGuard.FindEntries(_hasShardEntries)));
                if (await IsUnfinishedAsync(store, known, cancellationToken))
                {
                    Note(UnusedCopy.Unfinished(store).Message);
                }
            }
            else if (name == SchemaLog.Name)
            {
                var known = await opened.ReadSchemasAsync(cancellationToken);
                await RequireWholeAsync(known.EntryNumber, static () => Task.FromResult<string?>(null));
                var log = await store.OpenLogAsync(name, cancellationToken);
                await CheckSchemasAsync(log, known.State, Note, cancellationToken);
            }
            else
            {
                var (replica, reader) = await opened.OpenShardAsync(name, cancellationToken);
                var known = replica.Current;
                _hasShardEntries |= known.EntryNumber > 0;
                await RequireWholeAsync(
                    known.EntryNumber, () => LogGuard.FindObjectAsync(store.Blobs, name, cancellationToken));
                HistoryCheck.FindReusedOffsets(name, known.State, Note);
                await (ReadsRecords
                    ? CheckRecordsAsync(name, known.State, reader, suspects, findings.Enqueue, cancellationToken)
                    : Task.CompletedTask);
            }

            var stored = new StoredLog(await store.OpenLogAsync(name, cancellationToken));
            await HistoryCheck.RunAsync(name, stored, Note, cancellationToken);
        }
        catch (StoreRefusedException refused) when (refused.InnerException is not StoreUnavailableException)
        {
            // A denial ends the check instead, since it proves no damage.
            findings.Enqueue(new Finding(name, refused.Message)
            {
                IsRefusal = true,
                LogEnd = refused.LogEnd,
                Repair = refused.LogEnd is { } end
                    ? $"Discard {(end == 0 ? "all entries" : $"the entries after {end}")} of log {name}, with the "
                        + (name == SchemaLog.Name
                            ? "schemas in them. Brokers then reuse their ids for other schemas. "
                            : "records, topics and commits in them. Brokers then delete the objects that only those "
                                + "entries referenced, and reuse their offsets. ")
                        + "Stop all brokers first."
                    : null,
            });
        }

        return [.. findings.DistinctBy(static finding => (finding.Problem, finding.Key, finding.Unreadable))];

        async Task RequireWholeAsync(long end, Func<Task<string?>> findUseAsync)
        {
            var log = await store.OpenLogAsync(name, cancellationToken);
            await LogGuard.RequireWholeAsync(log, end, mark, findUseAsync, cancellationToken);
        }
    }

    private static async Task<bool> IsUnfinishedAsync(
        IStore store, Published<CatalogState> catalog, CancellationToken cancellationToken)
    {
        try
        {
            var identity = await ClusterIdentity.ReadAsync(store, cancellationToken);
            return await UnusedCopy.IsUnfinishedAsync(store, identity, catalog, cancellationToken);
        }
        catch (StoreRefusedException)
        {
            // The check of the shard reports this.
            return false;
        }
    }

    /// <summary>Reads each entry that holds the text of a schema. No snapshot has these texts.</summary>
    private static async Task CheckSchemasAsync(
        IEventLog log, Domain.Schemas.RegistryState state, Action<string> note, CancellationToken cancellationToken)
    {
        var parallel = new ParallelOptions { MaxDegreeOfParallelism = ParallelReads, CancellationToken = cancellationToken };
        await Parallel.ForEachAsync(state.Schemas.Values.GroupBy(static schema => schema.Entry), parallel, async (ofEntry, token) =>
        {
            try
            {
                await SchemaLog.ReadEntryAsync(log, ofEntry.Key, token);
            }
            catch (Exception failure) when (failure is EntryMissingException or StoreRefusedException)
            {
                var subjects = string.Join(", ", ofEntry.Select(static schema => schema.Subjects.MinimumElement).Order(StringComparer.Ordinal));
                note(
                    $"entry {ofEntry.Key} of log {log.Name} is missing or corrupt; it contains schemas of {subjects}. "
                    + "Restore it from a backup.");
            }
        });
    }

    private async Task CheckRecordsAsync(
        string name,
        ShardState state,
        RecordsReader reader,
        List<Finding>? suspects,
        Action<Finding> note,
        CancellationToken cancellationToken)
    {
        var chunks = suspects?.Select(static found => found.Chunk).ToHashSet();
        var pages = suspects?.Select(static found => found.Page).ToHashSet();
        var total = state.Partitions.Sum(static item => PartitionModule.sizeBytes(item.Value));
        var done = 0L;

        async Task<IEnumerable<T>> ReadAsync<T>(TopicPartition? key, IndexPage page, Func<Task<IEnumerable<T>>> read)
        {
            try
            {
                return await read();
            }
            catch (Exception failure) when (Salvage.IsLoss(failure))
            {
                var offsets = new OffsetSpan(page.BaseOffset, page.LastOffset);
                var drop = $"Drop the index page in {page.ObjectName}, whose records were deleted.";
                var finding = key is { } live
                    ? OfRecords(name, live, failure.Message, Salvage.None(offsets.First, offsets.Last), offsets)
                    : new Finding(name, failure.Message) { Repair = drop };
                note(finding with { Page = page });
                return [];
            }
        }

        // A second look reads only the suspected pages, and the branches that may lead to them.
        async IAsyncEnumerable<PartitionChunks> ListAsync(TopicPartition? key, IEnumerable<IndexPage> some)
        {
            foreach (var page in some)
            {
                if (page.Depth == 0 && pages?.Contains(page) != false)
                {
                    var listed = await ReadAsync<Chunk>(
                        key, page, async () => await reader.Index.ListAsync(page, cancellationToken));
                    yield return new(key.GetValueOrDefault(), page, ChunkList.CreateRange(listed));
                }
                else if (page.Depth > 0 && (key is null || suspects?.Exists(found => found.Key.Equals(key)) != false))
                {
                    var listed = await ReadAsync<IndexPage>(
                        key, page, async () => await reader.Index.OpenAsync(page, cancellationToken));

                    // The pages in a dead branch become dead pages of the state, and are checked then.
                    await foreach (var inner in ListAsync(key, key is null ? [] : listed))
                    {
                        yield return inner;
                    }
                }
            }
        }

        Func<Chunk, bool> IsWantedIn(Partition partition) =>
            chunk => chunk.LastOffset >= partition.LogStartOffset && chunks?.Contains(chunk) != false;

        // Entries come first, since a running broker deletes them soon after it has merged their records.
        async IAsyncEnumerable<List<ListedChunk>> AllAsync()
        {
            var listed = new List<ListedChunk>(state.Partitions.Sum(static item => item.Value.Chunks.Count));
            foreach (var (key, partition) in state.Partitions)
            {
                new PartitionChunks(key, null, partition.Chunks).AddTo(listed, IsWantedIn(partition));
            }

            foreach (var (key, partition) in state.Partitions)
            {
                await foreach (var ofPage in ListAsync(key, partition.Pages))
                {
                    if (listed.Count >= MaxPagedChunks)
                    {
                        yield return listed;
                        listed = [];
                    }

                    ofPage.AddTo(listed, IsWantedIn(partition));
                }
            }

            yield return listed;
        }

        var parallel = new ParallelOptions
        {
            MaxDegreeOfParallelism = ParallelReads,
            CancellationToken = cancellationToken,
        };
        using var blocks = new NativeBlocks();
        var portions = AllAsync().SelectMany(static listed => StoreOrder.Portions(listed, PortionBytes, PortionChunks));
        await Parallel.ForEachAsync(portions, parallel, async (portion, token) =>
        {
            if (portion.Length == 1 || !await AreIntactAsync(reader, portion, blocks, token))
            {
                await Lanes.ForEachAsync(portion, ParallelReads, async one =>
                {
                    if (await CheckChunkAsync(name, reader, one.List.Key, one.Chunk, token) is { } finding)
                    {
                        note(finding with { Page = one.List.Page });
                    }
                });
            }

            if (suspects is null)
            {
                var bytes = portion.Sum(static one => (long)one.Length);
                Interlocked.Add(ref _checkedBytes, bytes);
                var read = Interlocked.Add(ref done, bytes);
                OnProgress?.Invoke(name, read, total);
            }
        });
        await ListAsync(null, state.DeadPages).CountAsync(cancellationToken);
        await ArchiveCheck.RunAsync(reader, state, note, cancellationToken);
        foreach (var part in state.Ledger.Parts)
        {
            try
            {
                await reader.Index.ReadRowsAsync(part, cancellationToken);
            }
            catch (Exception failure) when (Salvage.IsLoss(failure))
            {
                note(new Finding(name, failure.Message)
                {
                    Part = part,
                    Repair = $"Rebuild the reference counts in {part.ObjectName}; no record is lost.",
                });
            }
        }
    }

    /// <summary>Verifies chunks with few reads. After a failure, separate reads find the cause.</summary>
    private static async Task<bool> AreIntactAsync(
        RecordsReader reader, ListedChunk[] portion, NativeBlocks blocks, CancellationToken cancellationToken)
    {
        using var memory = new ScratchMemory(blocks);
        var loader = new ChunkLoader(reader.Log, reader.Blobs, reader, blocks, ParallelReadsInPortion, PortionBytes)
        {
            LargeReads = 1,
        };
        try
        {
            var chunks = Array.ConvertAll(portion, static one => one.Chunk);
            var loaded = await loader.LoadAsync(chunks, memory, cancellationToken);
            return Array.TrueForAll(loaded, static one => one.Damage is null);
        }
        catch (Exception failure) when (failure is StoreRefusedException || Salvage.IsLoss(failure))
        {
            return false;
        }
    }

    private static async Task<Finding?> CheckChunkAsync(
        string name, RecordsReader reader, TopicPartition key, Chunk chunk, CancellationToken cancellationToken)
    {
        var offsets = new OffsetSpan(chunk.BaseOffset, chunk.LastOffset);
        try
        {
            using var lease = new RecordLease();
            await reader.ReadChunkAsync(chunk, lease, cancellationToken);
            return null;
        }
        catch (Exception failure) when (failure is StoreRefusedException || Salvage.IsLoss(failure))
        {
            // Other refusals, such as for a missing right, are no reason to give records up.
            var salvage = Salvage.IsLoss(failure) ? await Salvage.ReadAsync(reader, chunk) : null;
            return OfRecords(name, key, failure.Message, salvage, offsets) with { Chunk = chunk };
        }
    }

    private static Finding OfRecords(
        string name, TopicPartition key, string problem, Salvage? salvage, OffsetSpan unreadable) => new(name, problem)
        {
            Key = key,
            Topic = key.TopicId.Value.ToString(),
            Unreadable = unreadable,
            Lost = salvage?.Lost,
            Repair = salvage switch
            {
                null => null,
                { Lost: { } lost } => $"Discard offsets {lost.First} to {lost.Last}.",
                _ => $"Rewrite offsets {unreadable.First} to {unreadable.Last}; no record is lost.",
            },
        };
}
