using Microsoft.FSharp.Core;
using Tansu.Adapters.Memory;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Codec;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Engine.Reading;
using Tansu.Log;

namespace Tansu.Engine.Compaction;

using ShardReplica = Replica<ShardState, ShardCommand, ShardEvent, ShardReply>;

/// <summary>The parts of a shard that all its passes use. The constructor of a compactor describes them.</summary>
internal sealed record CompactedShard(
    ShardReplica Replica,
    RecordsReader Reader,
    IEventLog Log,
    IBlobStore Blobs,
    Func<TopicId, FSharpValueOption<Cleanup>> CleanupOf,
    CompactionClaim Claim,
    SegmentNames Names,
    MergeMemory Memory,
    Dictionary<TopicPartition, long> Reserved);

/// <summary>
/// Shared state of one compaction pass: the shard, its readers and writers, and counts. Jobs that run side by side may
/// count, and replace chunks of their own segments.
/// </summary>
internal sealed class CompactionScope : IDisposable
{
    /// <summary>The most partitions that one command changes. Producers wait while a command is decided.</summary>
    public const int PartitionsAtOnce = 4096;

    /// <summary>A job has this many times <see cref="CompactorOptions.ParallelReads"/> for small reads.</summary>
    private const int SmallReadsPerRead = 4;

    private readonly Lock _lock = new();
    private readonly CompactedShard _shard;
    private readonly Func<Task> _giveWay;
    private readonly Action<CompactionCounts>? _onCounted;
    private CompactionCounts _unpublished;
    private long _namedAtMs = long.MaxValue;
    private long _movedBytes;

    public CompactionScope(
        CompactedShard shard,
        CompactorOptions options,
        Func<Task> giveWay,
        Action<CompactionCounts>? onCounted,
        CancellationToken cancellationToken)
    {
        (_shard, Options, _giveWay, _onCounted, Token) = (shard, options, giveWay, onCounted, cancellationToken);
        Memory = shard.Memory.Enter();
        Guard = new StepGuard(this);
        Space = new SpaceLimit(options);
        Writer = new SegmentWriter(Blobs, Names, options.Limits);
    }

    /// <summary>Adds counts to the metrics.</summary>
    public required Action<CompactionCounts> OnPublished { get; init; }

    /// <summary>Memory for records, which is reused during the pass.</summary>
    public NativeBlocks Memory { get; }

    /// <summary>The budget of the jobs of all passes.</summary>
    public MergeMemory MergeMemory => _shard.Memory;

    public ShardReplica Replica => _shard.Replica;

    public RecordsReader Reader => _shard.Reader;

    public IEventLog Log => _shard.Log;

    public IBlobStore Blobs => _shard.Blobs;

    public CompactionClaim Claim => _shard.Claim;

    public SegmentNames Names => _shard.Names;

    /// <summary>
    /// For each partition of a planned or running cleaning job, the end (exclusive) of the offsets that the job may
    /// change. All passes of the shard share this, and only the one whose turn it is may use it.
    /// </summary>
    public Dictionary<TopicPartition, long> Reserved => _shard.Reserved;

    public CompactorOptions Options { get; }

    /// <summary>Abandons the pass.</summary>
    public CancellationToken Token { get; }

    public StepGuard Guard { get; }

    public SpaceLimit Space { get; }

    public SegmentWriter Writer { get; }

    public ShardState State => Replica.Current.State;

    public DateTimeOffset Now => Options.TimeProvider.GetUtcNow();

    public long NowMs => Now.ToUnixTimeMilliseconds();

    /// <summary>The latest time that the log or the store has shown, in milliseconds since 1970.</summary>
    public long LatestMs =>
        Math.Max(Replica.Current.TimeMs, Options.StoreClock?.GetUtcNow().ToUnixTimeMilliseconds() ?? 0);

    public CompactionCounts Counts { get; private set; }

    /// <summary>The time for which this pass may still rest between its jobs.</summary>
    public TimeSpan RestLeft { get; set; }

    /// <summary>Whether the pass has found work, and so counts.</summary>
    public bool HasWork { get; set; }

    /// <summary>Whether a duty has begun.</summary>
    public bool HasBegun { get; set; }

    /// <summary>Whether a duty has failed, or has met a newer state. The others then wait for the next pass.</summary>
    public bool HasEnded { get; set; }

    /// <summary>
    /// Whether an operator has asked for this erasure, which removes deleted keys even in a new copy.
    /// </summary>
    public bool IsRequested { get; set; }

    /// <summary>The latest time by which this pass collects garbage, in milliseconds since 1970.</summary>
    public long CollectsAsOfMs { get; set; } = long.MaxValue;

    /// <summary>The sum of the times that the jobs of this pass took, or would take from the store.</summary>
    public TimeSpan Worked { get; set; }

    /// <summary>Whether records may expire now.</summary>
    public bool MayExpire => Duties.allows(Options.Guard(), Destroys.LiveData);

    /// <summary>Counts the pass, and frees its memory.</summary>
    public void Dispose()
    {
        Count(new CompactionCounts { Passes = HasWork ? 1 : 0 });
        Publish();
        _shard.Memory.Leave();
    }

    /// <summary>Shows the counts so far in the metrics. Only a long pass does so before its end.</summary>
    public void Publish()
    {
        lock (_lock)
        {
            OnPublished(_unpublished);
            _unpublished = default;
        }
    }

    public Partition PartitionOf(TopicPartition key) => Shard.partition(key, State);

    /// <summary>
    /// The present settings of the topics, for a new plan. While nothing may expire they keep all records, which also
    /// stops urgent work and plans that have begun.
    /// </summary>
    public Cleanups Cleanups() => new(topicId => _shard.CleanupOf(topicId).TryGet(out var rules)
        ? UptimeModule.guarded(Options.Guard(), IsRequested, Options.Disk is { IsShort: true }, rules)
        : FSharpValueOption<Cleanup>.ValueNone);

    /// <summary>The state without the chunks of cleaning jobs, whose work a merge would void.</summary>
    public ShardState UnreservedState() => CompactionPlan.withoutReserved(Reserved, State);

    /// <summary>The unreserved state without the chunks that expire too soon to be worth rewriting.</summary>
    public ShardState LastingState() => Options.NoGainWithin is { Ticks: > 0 } within
        ? ExpiryPlan.withoutExpiring(Cleanups(), NowMs, (long)within.TotalMilliseconds, UnreservedState())
        : UnreservedState();

    /// <summary>Lets other duties run, between the parts of a step that may take long.</summary>
    public Task GiveWayAsync() => _giveWay();

    /// <summary>Waits for work, but only until other duties should be offered their turn.</summary>
    public async Task WaitBrieflyAsync(Task work)
    {
        await work.WaitAsync(TimeSpan.FromMilliseconds(250), Options.TimeProvider, Token).Settled();
        Token.ThrowIfCancellationRequested();
    }

    /// <summary>Lets other duties run until some work has ended. Does not throw the work's failure.</summary>
    public async Task GiveWayUntilAsync(Task work)
    {
        try
        {
            while (!work.IsCompleted)
            {
                await WaitBrieflyAsync(work);
                await GiveWayAsync();
            }
        }
        finally
        {
            // The work may use the memory of the pass, so it must not outlast a failure.
            await work.Settled();
        }
    }

    /// <summary>Reads a chunk into this memory, or for null into an array of its own.</summary>
    /// <exception cref="RecordFormatException">The records are damaged.</exception>
    public async ValueTask<ReadOnlyMemory<byte>> LoadAsync(Chunk chunk, ScratchMemory? memory)
    {
        var loaded = (await LoadAsync([chunk], memory, Options.MemoryBytes, Token))[0];
        ChunkLoader.Check(loaded);
        return loaded.Bytes;
    }

    /// <summary>
    /// Reads chunks with requests of at most this many bytes together. Jobs may call this side by side.
    /// </summary>
    public async Task<LoadedChunk[]> LoadAsync(
        Chunk[] chunks, ScratchMemory? memory, long readBytes, CancellationToken cancellationToken)
    {
        var reads = Options.ParallelReads * SmallReadsPerRead;
        var loader = new ChunkLoader(Log, Blobs, Reader, Memory, reads, readBytes) { LargeReads = 2 };
        try
        {
            return await loader.LoadAsync(chunks, memory, cancellationToken);
        }
        finally
        {
            Count(new CompactionCounts { Reads = loader.Reads, ReadBytes = loader.ReadBytes });
        }
    }

    /// <summary>Adds to the counts of the pass.</summary>
    public void Count(CompactionCounts more)
    {
        lock (_lock)
        {
            Counts += more;
            _unpublished += more;
            _onCounted?.Invoke(more);
        }
    }

    /// <summary>Whether the gathered batches should be uploaded, since they wait in the heap.</summary>
    public bool IsFull(SegmentWriter writer) => writer.Length >= Options.MemoryBytes / 4;

    /// <summary>Uploads the gathered batches as a segment. The next replacement of chunks refers to it.</summary>
    public async ValueTask PutSegmentAsync()
    {
        if (Writer.Length == 0)
        {
            return;
        }

        CountSegment(Writer);
        _namedAtMs = Math.Min(_namedAtMs, Writer.NamedAtMs);
        await Writer.PutAsync(Token);
    }

    /// <summary>Uploads the segment of a job. Other jobs may go first, unless producers wait for merging.</summary>
    /// <returns>The time in the segment's name; <see cref="long.MaxValue"/> if there was nothing to upload.</returns>
    public async Task<long> PutInTurnAsync(SegmentWriter writer)
    {
        if (writer.Length == 0)
        {
            return long.MaxValue;
        }

        CountSegment(writer);
        var namedAtMs = writer.NamedAtMs;
        await (Options.IsUrgent()
            ? writer.PutAsync(Token).AsTask()
            : _shard.Memory.Uploads.RunAsync(writer.Length, Options, () => writer.PutAsync(Token)));
        return namedAtMs;
    }

    /// <summary>Uploads index pages, end to end, as one object.</summary>
    public ValueTask PutPagesAsync(PageWriter pages)
    {
        if (pages.Length == 0)
        {
            return default;
        }

        Count(new CompactionCounts { ObjectsWritten = 1, WrittenBytes = pages.Length });
        return Blobs.PutAsync(pages.Name, Sequences.Of([.. pages.Contents]), Token);
    }

    /// <summary>
    /// Asks the shard to replace chunks by new pages, and by the segments since the last call. Returns for each
    /// request whether the shard did so.
    /// </summary>
    public Task<bool[]> ReplaceAsync(List<ChunksToReplace> requests, PageWriter pages)
    {
        var namedAtMs = Math.Min(_namedAtMs, pages.NamedAtMs);
        _namedAtMs = long.MaxValue;
        return ReplaceAsync(requests, namedAtMs);
    }

    /// <summary>Does the same for chunks in objects that were named at this time or later.</summary>
    /// <param name="requests">The replacements.</param>
    /// <param name="namedAtMs">The earliest time in the names of new objects, in milliseconds since 1970.</param>
    /// <param name="droppedBy">The settings by which records were dropped; null if they were only moved.</param>
    public async Task<bool[]> ReplaceAsync(List<ChunksToReplace> requests, long namedAtMs, Cleanups? droppedBy = null)
    {
        var movedBytes = requests.Sum(static request =>
            request.OldChunks.Sum(static chunk => chunk.Source.IsInlineEntry ? chunk.Length : 0L));
        if (Interlocked.Add(ref _movedBytes, movedBytes) >= Options.SnapshotAfterBytes)
        {
            Interlocked.Exchange(ref _movedBytes, 0);
            Replica.WantSnapshot();
        }

        var areMade = new List<bool>(requests.Count);
        foreach (var part in requests.Chunk(PartitionsAtOnce))
        {
            var command = ShardCommand.NewReplaceChunks(part, namedAtMs);
            var topics = part.Select(static request => request.New.Partition.TopicId).Distinct();
            var reply = droppedBy is null
                ? await SubmitAsync(command)
                : await DestroyAsync(() => topics.All(droppedBy.StillAllow) ? command : null);
            areMade.AddRange(((ShardReply.ReplacementsJudged?)reply)?.areMade ?? new bool[part.Length]);
        }

        Invariant.Require(areMade.Count == requests.Count, "the shard judges each replacement");
        foreach (var made in requests.Where((_, index) => areMade[index]))
        {
            Count(new CompactionCounts { ChunksReplaced = made.OldChunks.Length, ChunksMade = made.New.Chunks.Length });
        }

        return [.. areMade];
    }

    /// <summary>
    /// Reports damaged records of a partition. They stay as they are, so that somebody can repair the store.
    /// </summary>
    public void TellDamaged(TopicPartition partition, RecordFormatException damaged) => Options.OnNotice?.Invoke(
        $"partition {partition.Partition} of topic {partition.TopicId.Value}: {damaged.Message}; it is not compacted");

    /// <summary>
    /// Submits a command that destroys by settings of the catalog. The catalog shows each change that the shard's epoch
    /// stood for, and the shard refuses the command after any later one (decision 0035).
    /// </summary>
    /// <param name="allowed">Returns as much of the plan as the present settings allow; null for nothing.</param>
    /// <returns>The reply; null if nothing was allowed.</returns>
    /// <exception cref="TimeoutException">The store does not answer in time.</exception>
    public async Task<ShardReply?> DestroyAsync(Func<ShardCommand?> allowed)
    {
        while (true)
        {
            var epoch = State.RetentionEpoch;
            await Options.CatchUpSettingsAsync();
            var reply = allowed() is { } command
                ? await SubmitAsync(ShardCommand.NewDestroy(epoch, long.MaxValue, command))
                : null;
            if (reply is not { IsPlanOutdated: true })
            {
                return reply;
            }
        }
    }

    /// <exception cref="TimeoutException">The store does not answer in time.</exception>
    public Task<ShardReply> SubmitAsync(ShardCommand command) =>
        Replica.SubmitAsync(command, Payload.None, Options.StoreTimeout);

    private void CountSegment(SegmentWriter writer)
    {
        Count(new CompactionCounts { ObjectsWritten = 1, WrittenBytes = writer.Length });
        Space.Count(writer.Length);
    }
}
