using System.Globalization;
using System.Text;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Engine.Work;
using Tansu.Log;

namespace Tansu.Engine.Shares;

/// <summary>Writes a record to a share group's dead-letter topic for each record that it gives up (KIP-1191).</summary>
internal sealed class DeadLetters(
    CatalogLog catalog, ShardSet shards, Func<string, ShareSettings> settingsOf, WorkBudget work, CommonOptions options)
{
    /// <summary>The most bytes of a written batch.</summary>
    private const int MaxBatchBytes = 1024 * 1024;

    /// <summary>The records of a batch that decompresses to more are not copied.</summary>
    private const int MaxDecompressedBytes = 8 * 1024 * 1024;

    /// <summary>
    /// More than the bytes of a batch's header, and of a dead letter without its texts, key and value.
    /// </summary>
    private const int OverheadBytes = 512;

    /// <summary>A buffer doubles as it grows, and its bytes are copied.</summary>
    private const int BufferCopies = 3;

    private static readonly TimeSpan NoticeEvery = TimeSpan.FromMinutes(1);

    private long? _noticedAt;

    /// <summary>Writes the dead letters of a partition. Without a usable topic they are dropped, as in Kafka.</summary>
    /// <exception cref="TimeoutException">The store did not answer in time.</exception>
    /// <exception cref="StoreUnavailableException">The store cannot be used now.</exception>
    public async Task BuryAsync(string groupId, TopicPartition key, IEnumerable<DeadLetter> letters)
    {
        var settings = settingsOf(groupId);
        if (settings.DeadLetterTopic.Length == 0 || !catalog.State.TopicsById.TryGetValue(key.TopicId, out var source))
        {
            return;
        }

        if (FindTarget(settings.DeadLetterTopic) is null)
        {
            await catalog.CatchUpAsync(options.StoreTimeout);
        }

        if (FindTarget(settings.DeadLetterTopic) is not { } target)
        {
            Notice(
                $"Share group {groupId} is dropping its dead letters. Create the topic {settings.DeadLetterTopic} with "
                + $"errors.deadletterqueue.group.enable=true; its name must begin with {GroupConfig.DeadLetterPrefix}");
            return;
        }

        var maxBytes = (int)Math.Min(MaxBatchBytes, long.Parse(Config(target, "max.message.bytes"), CultureInfo.InvariantCulture));
        var roomBytes = maxBytes - OverheadBytes - Encoding.UTF8.GetByteCount(groupId + source.Name);
        var nowMs = options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds();
        var left = new Queue<DeadLetter>(letters);
        var next = left.TryPeek(out var first) ? first.Dead.First : 0;
        while (left.Count > 0)
        {
            // The work may run twice, so it takes no letter from the queue.
            (var ended, next) = await work.RunAsync(WriteBatchAsync, CancellationToken.None);
            for (; ended > 0; ended--)
            {
                left.Dequeue();
            }
        }

        // Returns the number of letters that are complete, and the offset at which the next one goes on.
        async ValueTask<(int Ended, long Next)> WriteBatchAsync()
        {
            var batch = new RecordBatchBuilder();
            using var originals = new Originals(shards.Of(source, key.Partition), key, options.StoreTimeout, work);
            var ended = 0;
            foreach (var letter in left)
            {
                for (var offset = ended == 0 ? next : letter.Dead.First; offset <= letter.Dead.Last; offset++)
                {
                    var original = settings.CopiesDeadLetters ? await originals.FindAsync(offset) : default;
                    original = BytesOf(original) > roomBytes ? default : original;
                    if (batch.RecordCount > 0 && batch.UncompressedBytes + BytesOf(original) > roomBytes)
                    {
                        await AppendAsync(target, key.Partition, batch, nowMs);
                        return (ended, offset);
                    }

                    Workspace.Keep(BufferCopies * (maxBytes - roomBytes + BytesOf(original)), "A dead letter");
                    batch.Append(nowMs, original.Key, original.Value,
                    [
                        Header("topic", source.Name),
                        Header("partition", $"{key.Partition}"),
                        Header("offset", $"{offset}"),
                        Header("group", groupId),
                        Header("delivery.count", $"{letter.Dead.Deliveries}"),
                        Header(
                            "message",
                            letter.IsRejected
                                ? "Offset rejected by client."
                                : "Offset delivery count exceeded the threshold."),
                    ]);
                }

                ended++;
            }

            await AppendAsync(target, key.Partition, batch, nowMs);
            return (ended, 0);
        }
    }

    private static int BytesOf(Record record) => (record.Key?.Length ?? 0) + (record.Value?.Length ?? 0);

    private static RecordHeader Header(string name, string value) =>
        new(Encoding.UTF8.GetBytes($"__dlq.errors.{name}"), Encoding.UTF8.GetBytes(value));

    /// <summary>
    /// The broker writes without an ACL, so the topic has to ask for dead letters. Otherwise a group's configuration
    /// could write to any topic.
    /// </summary>
    private Topic? FindTarget(string name) =>
        name.StartsWith(GroupConfig.DeadLetterPrefix, StringComparison.Ordinal)
        && catalog.State.TopicsByName.TryGetValue(name, out var topic)
        && Config(topic, "errors.deadletterqueue.group.enable") == "true"
            ? topic
            : null;

    private string Config(Topic topic, string name) =>
        TopicConfig.effective(name, Catalog.configsOf(catalog.State, topic));

    private Task<ShardReply> AppendAsync(Topic target, int sourcePartition, RecordBatchBuilder batch, long nowMs)
    {
        var (index, bytes) = (sourcePartition % target.PartitionCount, batch.Build());
        var shard = shards.Of(target, index);
        return Config(target, "message.timestamp.type") == "LogAppendTime"
            ? SubmitAsync(AppendStamp.Apply(bytes, nowMs))
            : SubmitAsync(nowMs);

        Task<ShardReply> SubmitAsync(long maxTimestampMs)
        {
            var appended = new BatchToAppend(
                new TopicPartition(target.Id, index), bytes.Length, batch.RecordCount - 1, maxTimestampMs,
                Absent.ProducerId, Absent.ProducerEpoch, Absent.Sequence, transaction: 0, bumpsEpoch: false);
            var payload = new Payload([bytes], [CompactionPlan.placeInPayload(appended.Partition)]);
            return shard.Replica.SubmitAsync(ShardCommand.NewAppendBatches([appended]), payload, options.StoreTimeout);
        }
    }

    private void Notice(string text)
    {
        if (_noticedAt is not { } last || options.TimeProvider.GetElapsedTime(last) >= NoticeEvery)
        {
            _noticedAt = options.TimeProvider.GetTimestamp();
            options.OnNotice?.Invoke(text);
        }
    }

    /// <summary>Finds the records of a partition, for rising offsets. Holds one batch at a time.</summary>
    private sealed class Originals(ClusterShard shard, TopicPartition key, TimeSpan timeout, WorkBudget work)
        : IDisposable
    {
        private readonly int _maxBytes = (int)Math.Min(MaxDecompressedBytes, work.StepBytes / (1 + BufferCopies));
        private RecordReader? _records;
        private RecordReader.Place _place;
        private long _readBelow;

        /// <summary>The record at an offset; one without key and value if it is gone or cannot be read.</summary>
        public async Task<Record> FindAsync(long offset)
        {
            if (offset >= _readBelow)
            {
                Dispose();
                try
                {
                    await ReadAsync(offset);
                }
                catch (MissingException)
                {
                    await shard.Replica.CatchUpAsync(timeout);
                    var again = ReadAsync(offset);
                    await again.Settled();
                    await (again.Exception?.InnerException is TurnNeededException ? again : Task.CompletedTask);
                }
                catch (Exception failure) when (failure is RecordFormatException or StoreRefusedException)
                {
                    // A damaged record is the kind of record for which there are dead letters.
                }
            }

            return _records is null ? default : Advance(_records, offset);
        }

        public void Dispose()
        {
            _records?.Dispose();
            (_records, _place) = (null, default);
        }

        private Record Advance(RecordReader records, long offset)
        {
            try
            {
                for (var cursor = records.From(_place); cursor.MoveNext() && cursor.Current.Offset <= offset;)
                {
                    _place = cursor.Next;
                    if (cursor.Current.Offset == offset)
                    {
                        return cursor.Current;
                    }
                }
            }
            catch (RecordFormatException)
            {
                // The records behind a damaged one cannot be found.
            }

            return default;
        }

        private async Task ReadAsync(long offset)
        {
            if (shard.Partition(key).HighWatermark <= offset)
            {
                await shard.Replica.CatchUpAsync(timeout);
            }

            var partition = shard.Partition(key);
            var read = offset < partition.LogStartOffset || !await TryHoldChunkAsync(partition, offset)
                ? default
                : await shard.Reader.ReadAsync(partition, offset, maxBytes: 1, atLeastOneBatch: true, CancellationToken.None);
            var batch = read.Joined();
            if (RecordBatchHeader.TryRead(batch.Span, out var header))
            {
                _readBelow = header.LastOffset + 1;
                _records = batch.Length <= _maxBytes ? Open(batch, header.Codec) : null;
            }
        }

        /// <summary>Takes the memory for an unusually large chunk. False if its batch is too large to copy.</summary>
        private async Task<bool> TryHoldChunkAsync(Partition partition, long offset)
        {
            var chunks = await shard.Reader.Index.ChunksAtAsync(partition, offset, CancellationToken.None);
            var bytes = chunks.IndexOf(offset) is var index && index < chunks.Count ? chunks[index].Length : 0;
            if (bytes <= CompactionLimits.Default.MaxChunkBytes)
            {
                return true;
            }

            if (bytes > work.StepBytes / 2)
            {
                return false;
            }

            Workspace.Use(bytes, "A batch");
            return true;
        }

        private RecordReader Open(ReadOnlyMemory<byte> batch, CompressionCodec codec)
        {
            // The unpacked length is unknown, so try it first with the memory that a usual batch needs.
            var usualBytes = codec == CompressionCodec.None ? 0 : Math.Min(_maxBytes, 8 * batch.Length);
            try
            {
                Workspace.Use(batch.Length + (BufferCopies * usualBytes), "A batch");
                return new RecordReader(batch, usualBytes);
            }
            catch (RecordFormatException) when (usualBytes < _maxBytes)
            {
                Workspace.Use(batch.Length + (BufferCopies * _maxBytes), "A batch");
                return new RecordReader(batch, _maxBytes);
            }
        }
    }
}
