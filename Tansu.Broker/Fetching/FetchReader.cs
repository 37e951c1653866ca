using Tansu.Adapters.Stores;
using Tansu.Broker.Access;
using Tansu.Broker.Core;
using Tansu.Broker.Memory;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Groups;
using Tansu.Engine.Reading;

namespace Tansu.Broker.Fetching;

/// <summary>Judges and reads the partitions of one fetch.</summary>
internal sealed class FetchReader(RecordAccess broker, RequestContext context, FetchScope scope, FetchRequest request)
{
    /// <summary>The most bytes from one partition of an internal topic.</summary>
    private const int InternalTopicBytes = 1 << 20;

    private const sbyte ReadCommitted = 1;

    /// <summary>Older consumers cannot read zstd (KIP-110).</summary>
    private const short FirstVersionWithZstd = 10;

    /// <summary>The most partitions whose aborted transactions one fetch reads at a time.</summary>
    private const int MaxPartitionsAtOnce = 64;

    /// <summary>Whether the records fill the response, or the limit of a partition.</summary>
    private bool _isBehind;

    /// <summary>The length of the requested records, unless the consumer is behind.</summary>
    private long _wantedBytes;

    /// <summary>The length of a chunk that exceeded the granted memory, such as one in an index page; or 0.</summary>
    private long _oversizedBytes;

    /// <summary>The bytes that are charged to the quota until the response's size is known.</summary>
    private int? _reservedBytes;

    private int _quotaBytes = int.MaxValue;

    /// <summary>
    /// Whether the store did not tell in time what other brokers appended. An offset beyond the known end may then be
    /// valid.
    /// </summary>
    public bool IsEndUnknown { get; set; }

    /// <summary>
    /// Whether the fetch reads internal topics. Their changes do not wake fetches, so the fetch must not wait for long.
    /// </summary>
    public bool IsOfInternalTopics => scope.Partitions.Exists(IsInternal);

    /// <summary>The most bytes of records in the response.</summary>
    private int MaxBytes => Math.Min(
        Math.Min(Math.Min(request.MaxBytes, _quotaBytes), broker.FetchPace.MaxBytes),
        Math.Min(broker.Settings.FetchMaxBytes, context.Quotas?.Fetched?.MostAtOnce ?? int.MaxValue));

    /// <summary>
    /// Keeps the memory of the records that <see cref="ReadAsync"/> returns. The caller disposes it when the reply has
    /// been sent.
    /// </summary>
    public RecordLease Lease { get; } = new();

    /// <summary>Finds the topics in the newest catalog. False if a topic or partition is unknown.</summary>
    public bool FindTopics()
    {
        var found = true;
        FetchPartition? previous = null;
        foreach (var partition in scope.Partitions)
        {
            var key = partition.Key;

            // Most partitions follow another one of their topic, so ask once for each topic.
            (partition.Topic, partition.TopicError) = previous is not null && previous.Key with { Partition = key.Partition } == key
                ? (previous.Topic, previous.TopicError)
                : broker.FindTopic(context, Operation.Read, key.TopicName is null, key.TopicId, key.TopicName);
            found &= partition.Topic is not null && partition.Topic.Has(key.Partition);
            previous = partition;
        }

        return found;
    }

    /// <summary>Asks once more whether the client may read, and leaves out the topics of which it may not.</summary>
    public void CheckAgain()
    {
        Topic? asked = null;
        var denied = ErrorCode.None;
        foreach (var partition in scope.Partitions)
        {
            if (partition.Topic is not { } topic)
            {
                continue;
            }

            if (!ReferenceEquals(topic, asked))
            {
                asked = topic;
                denied = broker.Check(context, Operation.Read, ResourceType.Topic, topic.Name);
            }

            if (denied != ErrorCode.None)
            {
                (partition.Topic, partition.TopicError) = (null, denied);
            }
        }
    }

    /// <summary>
    /// Whether to answer now: there are enough bytes, an error, or no partitions because a consumer ends its session.
    /// Reads only the index, so that it can run after every commit.
    /// </summary>
    public bool IsReady()
    {
        long readable = 0;
        var enough = Math.Min(request.MinBytes, MaxBytes);
        foreach (var partition in scope.Partitions)
        {
            if (Judge(partition, out var found) != ErrorCode.None)
            {
                return true;
            }

            readable += IsInternal(partition) ? InternalBytes(found.State, partition) : Readable(found.State, partition, EndOf(found.State));
            if (readable >= enough)
            {
                return true;
            }
        }

        return readable >= enough || scope.Partitions.Count == 0;
    }

    /// <summary>
    /// The shards of partitions whose wanted offset is beyond the end that this broker knows. Other brokers may have
    /// appended there. The same holds for a shard that this broker has not read yet.
    /// </summary>
    public List<ClusterShard> ShardsBehind()
    {
        var behind = new List<ClusterShard>();
        foreach (var partition in scope.Partitions)
        {
            var isBehind = Judge(partition, out var found) switch
            {
                ErrorCode.OffsetOutOfRange => partition.FetchOffset > found.State.HighWatermark,
                ErrorCode.None => !found.Shard.Replica.IsRead,
                _ => false,
            };
            if (isBehind && !behind.Contains(found.Shard))
            {
                behind.Add(found.Shard);
            }
        }

        return behind;
    }

    /// <summary>The shards of all readable partitions.</summary>
    public List<ClusterShard> Shards()
    {
        var shards = new List<ClusterShard>();
        foreach (var partition in scope.Partitions)
        {
            if (Judge(partition, out var found) == ErrorCode.None && !shards.Contains(found.Shard))
            {
                shards.Add(found.Shard);
            }
        }

        return shards;
    }

    /// <summary>The partitions whose changes end a long poll.</summary>
    public List<TopicPartition> Listened()
    {
        var listened = new List<TopicPartition>(scope.Partitions.Count);
        foreach (var partition in scope.Partitions)
        {
            if (partition.Topic is { } topic)
            {
                listened.Add(new TopicPartition(topic.Id, partition.Key.Partition));
            }
        }

        return listened;
    }

    /// <summary>Charges the client's quota before the read. False if the response must have no records.</summary>
    public bool TryReserveQuota()
    {
        if (context.Quotas?.Fetched is not { } quota)
        {
            return true;
        }

        var wantedBytes = EstimateBytes();
        _reservedBytes = wantedBytes > 0 ? quota.Reserve(wantedBytes) : null;
        _quotaBytes = context.DefersFetches ? _reservedBytes ?? 0 : int.MaxValue;
        return _quotaBytes > 0;
    }

    /// <summary>Corrects the charge, unless that is done already, and throttles a client above its quota.</summary>
    public void SettleQuota(long responseBytes)
    {
        if (_reservedBytes is { } reservedBytes)
        {
            _reservedBytes = null;
            context.Connection.HoldBack(context.Quotas!.Fetched!.Settle(reservedBytes, responseBytes));
        }
    }

    /// <summary>An upper estimate of the response's records, from the index alone; 0 if there are none.</summary>
    private long EstimateBytes()
    {
        long firstBytes = 0;
        long bytes = 0;
        foreach (var partition in scope.Partitions)
        {
            if (Judge(partition, out var found) == ErrorCode.None && partition.FetchOffset < EndOf(found.State))
            {
                firstBytes = firstBytes > 0 ? firstBytes : Math.Max(1, FirstChunkBytes(found.State, partition));
                bytes += IsInternal(partition)
                    ? InternalBytes(found.State, partition)
                    : Readable(found.State, partition, EndOf(found.State));
            }
        }

        return Math.Max(firstBytes, Math.Min(bytes, MaxBytes));
    }

    /// <summary>The memory that the fetch needs at least, and the most that it can use.</summary>
    public FetchDemand Demand()
    {
        long? firstBytes = null;
        var isCached = false;
        _wantedBytes = 0;
        foreach (var partition in scope.Partitions)
        {
            if (Judge(partition, out var found) != ErrorCode.None || partition.FetchOffset >= EndOf(found.State))
            {
                continue;
            }

            if (firstBytes is null)
            {
                firstBytes = Math.Max(_oversizedBytes, FirstChunkBytes(found.State, partition));
                isCached = found.Shard.Reader.IsCached(found.State, partition.FetchOffset);
            }

            var bytes = Readable(found.State, partition, EndOf(found.State));
            _wantedBytes += bytes;
            if (bytes >= partition.MaxBytes || _wantedBytes >= MaxBytes)
            {
                _isBehind = true;
                break;
            }
        }

        // The gaps between chunks take memory too. The plan knows them, and returns the rest of the share at once.
        return firstBytes is { } minBytes ? new(minBytes, long.MaxValue, isCached || !_isBehind) : default;
    }

    /// <summary>
    /// Reads the partitions within the request's limits. The first partition with records gives at least one batch
    /// (KIP-74).
    /// </summary>
    /// <param name="memory">The memory for records; empty for a response without records.</param>
    /// <param name="cancellationToken">Abandons the read.</param>
    /// <returns>Null if a chunk needs more memory. The next <see cref="Demand"/> includes it.</returns>
    public async ValueTask<FetchResponse?> ReadAsync(FetchMemory.Grant memory, CancellationToken cancellationToken)
    {
        var demandedBytes = _oversizedBytes;
        var limits = new ReadLimits((int)Math.Clamp(MaxBytes, 0, memory.ShareBytes), memory.ShareBytes > 0)
        {
            IsBehind = _isBehind || _wantedBytes > memory.ShareBytes,
            MemoryBytes = memory.ShareBytes,
            AheadBytes = context.Connection.ReadAhead.Open(broker.TimeProvider),
        };
        var data = await ReadAllAsync(limits, memory, cancellationToken);
        if (_oversizedBytes > demandedBytes)
        {
            Lease.Clear();
            return null;
        }

        var responseBytes = data.Sum(static partition => (long)partition.Records.Length);
        memory.Resize(Math.Max(responseBytes, Lease.OwnBytes));
        context.Connection.ReadAhead.Close(limits.AheadBytes, responseBytes, broker.TimeProvider);
        SettleQuota(responseBytes);

        var answer = new FetchAnswer(scope);
        var counter = broker.CountFetch(context);
        for (var index = 0; index < data.Length; index++)
        {
            var (partition, bytes) = (scope.Partitions[index], data[index].Records.Length);
            var recordCount = bytes > 0 ? partition.RecordCount : 0;
            if (bytes > 0)
            {
                broker.Fetched.Add(recordCount, bytes);
            }

            counter.Add(partition.Topic?.Name, recordCount, bytes, data[index].ErrorCode);
            answer.Add(partition, data[index]);
        }

        counter.Flush();
        return answer.Build();
    }

    private async ValueTask<FetchResponse.PartitionData[]> ReadAllAsync(
        ReadLimits limits, FetchMemory.Grant memory, CancellationToken cancellationToken)
    {
        using var deadline = limits.IsBehind ? broker.FetchPace.StartDeadline() : null;
        var data = new FetchResponse.PartitionData[scope.Partitions.Count];
        var hasCaughtUp = false;
        while (Begin(data, ref limits) is { } readings)
        {
            var executor = new ReadExecutor(readings.ConvertAll(static one => one.Read), limits, Lease)
            {
                Deadline = deadline?.Token ?? default,
                MaxChunkBytes = Math.Max(memory.HeldBytes, CompactionLimits.Default.MaxChunkBytes),
                OnPlanned = bytes => memory.Resize(Math.Max(bytes, _oversizedBytes)),
            };
            if (!await TryRunAsync(executor, cancellationToken))
            {
                break;
            }

            var failed = readings.FindAll(static one => one.Read.Failure is not null);
            if (!hasCaughtUp && failed.Exists(static one => one.Read.Failure is MissingException))
            {
                // The state was old, and its objects may have been deleted. The newest state names their replacements.
                hasCaughtUp = true;
                if (!await broker.CatchUpAsync(TimeSpan.Zero, [.. failed.Select(static one => one.Shard).Distinct()]))
                {
                    failed.ForEach(one => data[one.Index] = Failed(one.Partition, ErrorCode.KafkaStorageError));
                }
            }
            else if (failed.Count > 0 && executor.ResponseBytes == 0
                && !failed.Exists(static one => one.Read.Failure is StoreUnavailableException))
            {
                // Unreadable partitions have taken the whole plan, so plan again without them.
                failed.ForEach(one => data[one.Index] = Report(one, one.Read.Failure!));
            }
            else
            {
                await FinishAllAsync(readings, data, cancellationToken);
                break;
            }

            Lease.Clear();
        }

        return data;
    }

    /// <summary>Reads, unless a chunk needs more memory than was granted.</summary>
    private async ValueTask<bool> TryRunAsync(ReadExecutor executor, CancellationToken cancellationToken)
    {
        await executor.RunAsync(cancellationToken);
        _oversizedBytes = Math.Max(_oversizedBytes, executor.OversizedBytes);
        return executor.OversizedBytes == 0;
    }

    /// <summary>Responds for the partitions that need no store, and returns the others; null for none.</summary>
    private List<Reading>? Begin(FetchResponse.PartitionData?[] data, ref ReadLimits limits)
    {
        List<Reading>? readings = null;
        for (var index = 0; index < data.Length; index++)
        {
            var partition = scope.Partitions[index];
            if (data[index] is not null)
            {
                continue;
            }

            if (Judge(partition, out var found) is var error and not ErrorCode.None)
            {
                data[index] = Failed(partition, error);
            }
            else if (partition.FetchOffset >= EndOf(found.State) || limits is { MaxBytes: 0, AtLeastOneBatch: false })
            {
                data[index] = Served(partition, found.State, RecordBytes.Empty);
            }
            else if (IsInternal(partition))
            {
                // Only __consumer_offsets has records; the other internal topic is always empty.
                var maxBytes = (int)Math.Min(limits.MaxBytes, InternalBytes(found.State, partition));
                var records = found.Shard.GroupRecords.Read(
                    partition.Key.Partition, partition.FetchOffset, maxBytes, broker.NameInOffsets);
                partition.RecordCount = RecordTraffic.RecordsIn(records);
                data[index] = Served(partition, found.State, records);
                limits = limits with { MaxBytes = Math.Max(0, limits.MaxBytes - records.Length) };
                limits = limits with { AtLeastOneBatch = limits.AtLeastOneBatch && records.Length == 0 };
            }
            else
            {
                var read = new PartitionRead(
                    found.Shard.Reader, found.State, partition.FetchOffset, EndOf(found.State), partition.MaxBytes);
                (readings ??= []).Add(new Reading(index, partition, found.Shard, read));
            }
        }

        return readings;
    }

    private async ValueTask FinishAllAsync(
        List<Reading> readings, FetchResponse.PartitionData[] data, CancellationToken cancellationToken)
    {
        var running = new List<Task>();
        var first = readings.Find(static one => one.Read.Records.Length > 0);
        foreach (var reading in readings)
        {
            if (FinishAsync(reading) is { IsCompletedSuccessfully: false } finishing)
            {
                running.Add(finishing);
            }

            if (running.Count == MaxPartitionsAtOnce)
            {
                await Task.WhenAll(running);
                running.Clear();
            }
        }

        await Task.WhenAll(running);

        async Task FinishAsync(Reading reading) => data[reading.Index] = reading.Read.Failure is { } failure
            ? Report(reading, failure)
            : await ServeAsync(reading, ReferenceEquals(reading, first), cancellationToken);
    }

    /// <summary>
    /// The end for this consumer. Records of open transactions are hidden from read_committed consumers.
    /// </summary>
    private long EndOf(Partition state) =>
        request.IsolationLevel == ReadCommitted ? PartitionModule.lastStableOffset(state) : state.HighWatermark;

    /// <summary>The length of a partition's first chunk, or the usual maximum if only an index page has it.</summary>
    private static long FirstChunkBytes(Partition state, FetchPartition partition)
    {
        if (IsInternal(partition))
        {
            return InternalBytes(state, partition);
        }

        if (PartitionModule.pagesBefore(partition.FetchOffset, state) is var page && page < state.Pages.Count)
        {
            return Math.Min(state.Pages[page].RecordBytes, CompactionLimits.Default.MaxChunkBytes);
        }

        var index = state.Chunks.IndexOf(partition.FetchOffset);
        return index < state.Chunks.Count ? state.Chunks[index].Length : 1;
    }

    private static bool IsInternal(FetchPartition partition) => InternalTopics.IsInternal(partition.Topic?.Name);

    /// <summary>The memory for an internal topic. The size of its records is unknown until they are made.</summary>
    private static long InternalBytes(Partition state, FetchPartition partition) =>
        partition.FetchOffset < state.HighWatermark ? Math.Clamp(partition.MaxBytes, 1, InternalTopicBytes) : 0;

    private static long Readable(Partition state, FetchPartition partition, long endOffset)
    {
        // A chunk or page may begin before the last stable offset and reach far beyond it.
        if (partition.FetchOffset >= endOffset)
        {
            return 0;
        }

        var readable = PagedBytes(state, partition, endOffset);
        for (var index = state.Chunks.IndexOf(partition.FetchOffset);
            index < state.Chunks.Count && state.Chunks[index].BaseOffset < endOffset && readable < partition.MaxBytes;
            index++)
        {
            readable += state.Chunks[index].Length;
        }

        return Math.Min(readable, partition.MaxBytes);
    }

    /// <summary>The bytes of the index pages between the wanted offset and the end.</summary>
    private static long PagedBytes(Partition state, FetchPartition partition, long endOffset)
    {
        long bytes = 0;
        for (var index = PartitionModule.pagesBefore(partition.FetchOffset, state);
            index < state.Pages.Count && state.Pages[index].BaseOffset < endOffset && bytes < partition.MaxBytes;
            index++)
        {
            bytes += state.Pages[index].RecordBytes;
        }

        return bytes;
    }

    private ErrorCode Judge(FetchPartition partition, out Found found)
    {
        found = default;
        if (partition.Topic is not { } topic)
        {
            return partition.TopicError;
        }

        var index = partition.Key.Partition;
        if (!topic.Has(index) || !(IsInternal(partition) || broker.StillHas(topic)))
        {
            return ErrorCode.UnknownTopicOrPartition;
        }

        if (context.Version < FirstVersionWithZstd
            && broker.ConfigsOf(topic).Compression?.Codec == CompressionCodec.Zstd)
        {
            return ErrorCode.UnsupportedCompressionType;
        }

        if (LeaderEpochs.Judge(partition.CurrentLeaderEpoch, broker.LeaderEpoch) is var error and not ErrorCode.None)
        {
            return error;
        }

        var shard = broker.ShardOf(topic, index);
        found = new Found(shard, shard.Partition(new TopicPartition(topic.Id, index)));
        if (partition.FetchOffset > found.State.HighWatermark)
        {
            if (IsInternal(partition))
            {
                // The last record may have disappeared with its group, and so the end is lower.
                return ErrorCode.None;
            }

            // OFFSET_OUT_OF_RANGE would make the consumer skip or repeat records. After KAFKA_STORAGE_ERROR it asks
            // again.
            return IsEndUnknown ? ErrorCode.KafkaStorageError : ErrorCode.OffsetOutOfRange;
        }

        return partition.FetchOffset < found.State.LogStartOffset ? ErrorCode.OffsetOutOfRange : ErrorCode.None;
    }

    /// <summary>Removes the fillers from a partition's records, and adds their aborted transactions.</summary>
    private async ValueTask<FetchResponse.PartitionData> ServeAsync(
        Reading reading, bool isFirst, CancellationToken cancellationToken)
    {
        var (_, partition, shard, read) = reading;
        var state = read.State;
        try
        {
            var batches = read.Records;
            var (next, recordCount) = (read.Offset, read.DenseRecordCount ?? 0);
            var records = read.DenseRecordCount is null
                ? Fillers.Remove(batches, EndOf(state), out next, out recordCount)
                : batches;

            // Read on after mere fillers. Clients rotate their partitions, so the others get their turn as the first.
            while (isFirst && records.Length == 0 && batches.Length > 0)
            {
                var limits = new ReadLimits(read.Records.Length, AtLeastOneBatch: true);
                var further = new PartitionRead(shard.Reader, state, next, EndOf(state), limits.MaxBytes);
                var maxChunkBytes = Math.Max(_oversizedBytes, CompactionLimits.Default.MaxChunkBytes);
                await TryRunAsync(new([further], limits, Lease) { MaxChunkBytes = maxChunkBytes }, cancellationToken);
                batches = further.Failure is null ? further.Records : throw further.Failure;
                records = Fillers.Remove(batches, EndOf(state), out next, out recordCount);
            }

            if (request.IsolationLevel == ReadCommitted)
            {
                state = await WithAbortedAsync(shard, state, partition.FetchOffset, records, cancellationToken);
            }

            partition.RecordCount = recordCount;
            return Served(partition, state, records);
        }
        catch (Exception failure) when (failure is StoreException or TimeoutException)
        {
            return Report(reading, failure);
        }
    }

    private FetchResponse.PartitionData Served(FetchPartition partition, Partition state, RecordBytes records) => new()
    {
        PartitionIndex = partition.Key.Partition,
        HighWatermark = Math.Max(state.HighWatermark, partition.FetchOffset),
        LastStableOffset = IsInternal(partition)
            ? Math.Max(state.HighWatermark, partition.FetchOffset)
            : PartitionModule.lastStableOffset(state),
        LogStartOffset = state.LogStartOffset,
        AbortedTransactions = request.IsolationLevel == ReadCommitted ? AbortedOf(state, partition, records) : null,
        Records = records,
    };

    private FetchResponse.PartitionData Report(Reading reading, Exception failure)
    {
        var partition = reading.Partition;
        if (failure is MissingException)
        {
            reading.Shard.Reader.CountDamage();
        }

        if (broker.MayLogRead(failure, partition.Topic?.Name, partition.Key.Partition))
        {
            broker.Log.Event("fetch.failed").Warning(
                "Cannot read {Topic}-{Partition} at offset {Offset}: {Reason:l}",
                partition.Topic?.Name,
                partition.Key.Partition,
                partition.FetchOffset,
                failure.Message);
        }

        // Consumers report CORRUPT_MESSAGE to their application. After KAFKA_STORAGE_ERROR they only ask again.
        var isDamage = failure is StoreRefusedException { IsDamage: true };
        return Failed(partition, isDamage ? ErrorCode.CorruptMessage : ErrorCode.KafkaStorageError);
    }

    private async ValueTask<Partition> WithAbortedAsync(
        ClusterShard shard, Partition state, long offset, RecordBytes records, CancellationToken cancellationToken)
    {
        try
        {
            return await shard.Reader.Index.WithAbortedAsync(state, offset, records, cancellationToken);
        }
        catch (BlobMissingException)
        {
            // The state may be old. The consumer's retry then finds the page's replacement.
            await shard.Replica.CatchUpAsync(broker.Settings.CatchUpTimeout);
            throw;
        }
    }

    /// <summary>The aborted transactions with records in this response.</summary>
    private static FetchResponse.AbortedTransaction[] AbortedOf(Partition state, FetchPartition partition, RecordBytes records)
    {
        if (records.Length == 0 || state.AbortedTransactions.IsEmpty)
        {
            return [];
        }

        return Array.ConvertAll(
            PartitionModule.abortedBetween(partition.FetchOffset, EndOf(records), state),
            static aborted => new FetchResponse.AbortedTransaction { ProducerId = aborted.ProducerId, FirstOffset = aborted.FirstOffset });
    }

    /// <summary>The offset after the last record.</summary>
    private static long EndOf(RecordBytes records) => new RecordBatches(records[records.Count - 1]).EndOffset();

    private static FetchResponse.PartitionData Failed(FetchPartition partition, ErrorCode error) => new()
    {
        PartitionIndex = partition.Key.Partition,
        ErrorCode = error,
        HighWatermark = -1,
        LastStableOffset = -1,
        LogStartOffset = -1,
        AbortedTransactions = null,
        Records = RecordBytes.Empty,
    };

    /// <summary>A partition's shard with its state. A request uses the same state throughout.</summary>
    private readonly record struct Found(ClusterShard Shard, Partition State);

    /// <summary>A partition with records to read, and its index in the request.</summary>
    private sealed record Reading(int Index, FetchPartition Partition, ClusterShard Shard, PartitionRead Read);
}
