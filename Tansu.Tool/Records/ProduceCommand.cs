using System.Collections.Concurrent;
using System.Diagnostics;
using System.Runtime.InteropServices;
using Tansu.Client;
using Tansu.Codec.Records;
using Tansu.CommandLine;
using Tansu.Tool.Schemas;
using static Tansu.Tool.Terminal.ValueText;

namespace Tansu.Tool.Records;

/// <summary>Runs `tansu cat produce`, which writes a record for each line, row or value, or one file.</summary>
internal sealed class ProduceCommand(KafkaClient client, ProduceTask task, Stream input, TextWriter errors)
{
    /// <summary>The longest line or file.</summary>
    public const int MaxRecordBytes = 256 * 1024 * 1024;

    private const string Kcat = "kcat";

    private readonly ConcurrentQueue<ProducerBatch> _free = [];
    private readonly Dictionary<int, ProducerBatch> _open = [];
    private readonly CompressionCodec _codec = Codecs.Named(task.Compression);
    private readonly LineReport _report = new(task.Lines, errors)
    {
        FileName = WholeFile.NameOf(task),
        ProgressInterval = task.IsCsv || task.AreJsonValues ? TimeSpan.FromSeconds(2) : null,
    };

    private long _oldestOpen;
    private TopicLimits _limits = TopicLimits.Unknown;
    private KeyPartitioner? _partitioner;
    private int _inTurn;

    /// <summary>Encode the JSON of keys and of values; null for those that have no subject.</summary>
    public (RecordEncoder? Keys, RecordEncoder? Values) Encoders { get; init; }

    /// <summary>Whether a hash that the user has not named is checked against a compacted topic.</summary>
    public bool ChecksHash { get; init; }

    /// <summary>The `partitioner` in the client's properties, which counts as it does for kcat.</summary>
    public string? ConfiguredPartitioner { get; init; }

    /// <summary>Whether any lines are records, and a stop is the regular end, as in Kafka's console producer.</summary>
    public bool IsKafkaTool { get; init; }

    /// <summary>Called before each read of the input, which is one line at a terminal.</summary>
    public Action? Prompt { get; init; }

    private bool IsHashAssumed =>
        ChecksHash && (task.Partitioner is null || (task.Partitioner is Kcat && ConfiguredPartitioner is null));

    private KeyHash Hash => task.Partitioner switch
    {
        null => KeyHash.Java,
        Kcat => KeyHash.OfLibrdkafka(ConfiguredPartitioner),
        var name => KeyHash.Named(name),
    };

    // Stay well below the topic's limit, because compression makes some batches larger.
    private int BatchBytes => Math.Min(task.BatchBytes, _limits.MaxMessageBytes / 2);

    /// <summary>Writes all lines, and reports their number.</summary>
    /// <returns>Whether all lines were written.</returns>
    /// <exception cref="KafkaClientException">
    /// The topic does not exist, or no broker answers. Nothing was written.
    /// </exception>
    public async Task<bool> RunAsync(CancellationToken cancellationToken)
    {
        // Read a file first, so that a mistyped path creates no topic.
        var file = task.WholeFile is null ? default : await WholeFile.ReadAsync(task, input, cancellationToken);
        await new TypedNames(client, errors).CreateIfNewTopicAsync(task.Topic, cancellationToken);
        var options = new ProducerOptions
        {
            Topic = task.Topic,
            Acks = (short)task.Acks,
            TransactionalId = task.TransactionalId,
        };
        await using var producer = await RecordProducer.OpenAsync(client, options, Recycle, cancellationToken);
        _inTurn = Random.Shared.Next(producer.PartitionCount);
        if (task.Partition >= producer.PartitionCount)
        {
            throw new KafkaClientException($"topic {task.Topic} has no partition {task.Partition}", isRetriable: false);
        }

        _limits = await TopicLimits.ReadAsync(client, task.Topic, cancellationToken);
        _partitioner = new(client, task.Topic, producer.PartitionCount, Hash, IsHashAssumed && _limits.IsCompacted);
        var isWhole = false;
        KafkaClientException? failure = null;
        try
        {
            if (task.WholeFile is null)
            {
                isWhole = await SendLinesAsync(producer, cancellationToken);
            }
            else
            {
                isWhole = true;
                await AppendFileAsync(producer, file);
            }

            await SendOpenAsync(producer);
        }
        catch (KafkaClientException refusal)
        {
            // Report the failure below, when the outcome of the other batches is known.
            failure = refusal;
        }

        await producer.FlushAsync(CancellationToken.None);
        failure ??= producer.Failure;
        if (failure is not null)
        {
            await errors.WriteLineAsync($"tansu: topic {task.Topic}: {failure.Message}");
        }

        var isWritten = failure is null && !_report.HasMistakes;
        if (task.TransactionalId is not null)
        {
            return await EndTransactionAsync(producer, isWritten && isWhole);
        }

        var stop = isWritten && !isWhole ? $", stopped before {_report.Place}" : "";
        await errors.WriteLineAsync($"{RecordCount(producer.Written)} written{stop}");
        isWritten &= isWhole || IsKafkaTool;

        // The user has to fix such an input, which may change its line numbers.
        var isUnreadable = _report.IsStopped && producer.Written == 0 && failure is null;
        if (!isWritten && !isUnreadable)
        {
            _open.Values.ToList().ForEach(_report.GiveUp);
            _report.Summarize(isWhole, IsKafkaTool);
        }

        return isWritten;
    }

    private async Task<bool> EndTransactionAsync(RecordProducer producer, bool isCommit)
    {
        try
        {
            await producer.EndTransactionAsync(isCommit, CancellationToken.None);
        }
        catch (KafkaClientException failure)
        {
            var outcome = isCommit ? "the outcome of the transaction is unknown" : "the transaction is incomplete "
                + "and will be aborted when it times out";
            await errors.WriteLineAsync($"tansu: topic {task.Topic}: {outcome}: {failure.Message}");
            return false;
        }

        await errors.WriteLineAsync(isCommit ? $"{RecordCount(producer.Written)} written in a transaction" : "0 records written: the transaction was aborted");
        return isCommit;
    }

    private async Task AppendFileAsync(RecordProducer producer, ReadOnlyMemory<byte> content)
    {
        try
        {
            var record = new ParsedRecord();
            new RecordLines(task, _report.Note, Encoders.Keys, Encoders.Values).ReadValue(content, record);
            await AppendAsync(producer, record);
        }
        catch (FormatException mistake)
        {
            _report.Refuse(mistake.Message);
        }
    }

    // Returns false if it was stopped before the end.
    private async Task<bool> SendLinesAsync(RecordProducer producer, CancellationToken cancellationToken)
    {
        var source = OpenSource();
        var record = new ParsedRecord();
        try
        {
            do
            {
                while (source.TryNext())
                {
                    try
                    {
                        if (_report.IsWanted && source.Read(record))
                        {
                            await AppendAsync(producer, record);
                        }
                    }
                    catch (FormatException mistake)
                    {
                        _report.Refuse(mistake.Message);
                    }

                    _report.Advance();
                }

                if (source.IsAtEnd)
                {
                    return true;
                }
            }
            while (!cancellationToken.IsCancellationRequested && await FillAsync(producer, source, cancellationToken));
        }
        catch (Exception mistake) when (mistake is InvalidDataException or IOException)
        {
            _report.Stop(mistake.Message);
        }
        catch (OperationCanceledException)
        {
            // The caller reports the stop.
        }

        return false;
    }

    private IRecordSource OpenSource()
    {
        var parser = new RecordLines(task, _report.Note, Encoders.Keys, Encoders.Values);
        if (task.IsCsv)
        {
            return new CsvSource(input, task, parser, _report);
        }

        var lines = new LineReader(input, task.IsRaw, _report.Note, MaxRecordBytes);
        return task.AreJsonValues
            ? new JsonValueSource(lines, parser, _report, task.KeyField)
            : new LineSource(lines, parser, checksStart: !task.IsRaw && !IsKafkaTool);
    }

    // Sends the open batches when no more input comes for a while, or when they have waited long enough.
    private async Task<bool> FillAsync(
        RecordProducer producer, IRecordSource source, CancellationToken cancellationToken)
    {
        Prompt?.Invoke();
        var coming = source.FillAsync(cancellationToken).AsTask();
        if (!coming.IsCompleted)
        {
            if (_open.Count > 0)
            {
                await Task.WhenAny(coming, Task.Delay(task.LingerMs, CancellationToken.None));
            }

            if (!coming.IsCompleted)
            {
                await SendOpenAsync(producer);
                // Do not wait for the read after a stop: a read of a terminal cannot be cancelled.
                await Task.WhenAny(coming, Task.Delay(Timeout.Infinite, cancellationToken));
                if (!coming.IsCompleted)
                {
                    return false;
                }
            }
        }

        await coming;
        if (_open.Count > 0 && Stopwatch.GetElapsedTime(_oldestOpen).TotalMilliseconds > task.LingerMs)
        {
            await SendOpenAsync(producer);
        }

        return true;
    }

    private async ValueTask AppendAsync(RecordProducer producer, ParsedRecord record)
    {
        if (record is { Value: null, Key: not null, KeyAmbiguity: { } reason } && _limits.MayBeCompacted)
        {
            _report.Refuse($"the tombstone could miss its key, since {reason}; use `tansu cat delete`, which finds "
                + "the stored bytes");
            return;
        }

        var partition = await PartitionOfAsync(record, producer.PartitionCount);
        if (partition >= producer.PartitionCount)
        {
            _report.Refuse($"topic {task.Topic} has no partition {partition}");
            return;
        }

        var bytes = RecordBatchBuilder.MostBytesOf(
            record.Key?.Length ?? 0, record.Value?.Length ?? 0, CollectionsMarshal.AsSpan(record.Headers));
        if (_open.TryGetValue(partition, out var batch) && batch.Writer.TotalBytes + bytes > BatchBytes)
        {
            await SendAsync(producer, batch);
            batch = null;
        }

        batch ??= Open(partition);
        var timestampMs = TimestampOf(record);
        batch.Writer.Append(timestampMs, record.Key, record.Value, CollectionsMarshal.AsSpan(record.Headers));
        _report.AddTo(batch);
        if (batch.Writer.TotalBytes >= BatchBytes && !RefuseIfTooLarge(batch))
        {
            await SendAsync(producer, batch);
        }
    }

    private long TimestampOf(ParsedRecord record)
    {
        const string remedy = "; `tansu cat resend` copies records with new timestamps";
        var nowMs = client.Options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds();
        var timestampMs = record.TimestampMs >= 0 ? record.TimestampMs : nowMs;
        if (nowMs - timestampMs > (_limits.RetentionMs ?? TimeSpan.MillisecondsPerDay))
        {
            _report.Note(_limits.RetentionMs is null
                ? "timestamps are over a day old, so the topic's retention may delete their records early" + remedy
                : "timestamps are past the topic's retention.ms, so their records may be deleted immediately" + remedy);
        }

        return timestampMs;
    }

    // A large record is alone in its batch. The topic's limit applies to that batch after compression.
    private bool RefuseIfTooLarge(ProducerBatch batch)
    {
        var bytes = batch.Writer.RecordCount == 1 ? batch.Writer.Seal(0, 0, 0, isTransactional: false).Length : 0;
        if (bytes <= _limits.MaxMessageBytes)
        {
            return false;
        }

        _report.Refuse($"the record is {bytes} bytes, but max.message.bytes of topic {task.Topic} is "
            + $"{_limits.MaxMessageBytes} (MESSAGE_TOO_LARGE)");
        _open.Remove(batch.Partition);
        return true;
    }

    private async ValueTask<int> PartitionOfAsync(ParsedRecord record, int partitionCount)
    {
        var partition = record switch
        {
            { Partition: >= 0 } when task.KeepsPartitions => record.Partition,
            _ when task.Partition >= 0 => task.Partition,
            { Key: { } key } => Noted(await _partitioner!.PartitionOfAsync(key, CancellationToken.None), record),
            // Records of one partition stay together, and so keep their order.
            { Partition: >= 0 } => record.Partition % partitionCount,
            _ => _inTurn % partitionCount,
        };
        if (record.Partition >= 0 && record.Partition != partition)
        {
            _report.Note("records are repartitioned, ignoring their partition field; --keep-partitions preserves it "
                + "if the topic has enough partitions");
        }

        return partition;
    }

    private int Noted(int partition, ParsedRecord record)
    {
        if (_partitioner!.Note is { } note)
        {
            _report.Note(note);
        }
        else if (record.Value is null && IsHashAssumed && _limits == TopicLimits.Unknown)
        {
            _report.Note($"the topic's configuration cannot be read, so tombstones follow {Hash.Name}, and may "
                + "miss their keys; specify the partitioner to choose the hash");
        }

        return partition;
    }

    private ProducerBatch Open(int partition)
    {
        if (!_free.TryDequeue(out var batch))
        {
            batch = new ProducerBatch(_codec);
        }

        if (_open.Count == 0)
        {
            _oldestOpen = Stopwatch.GetTimestamp();
        }

        batch.Partition = partition;
        _open.Add(partition, batch);
        return batch;
    }

    private async ValueTask SendOpenAsync(RecordProducer producer)
    {
        foreach (var batch in _open.Values.ToArray())
        {
            await SendAsync(producer, batch);
        }
    }

    // Ignore the caller's cancellation: lines that were read are written even after a stop.
    private async ValueTask SendAsync(RecordProducer producer, ProducerBatch batch)
    {
        await producer.SendAsync(batch, CancellationToken.None);
        _open.Remove(batch.Partition);
        _report.ShowProgress(producer.Written);
        // Records without keys fill a batch of one partition, then one of the next.
        _inTurn = (_inTurn + 1) % producer.PartitionCount;
    }

    private void Recycle(ProducerBatch batch)
    {
        if (batch.IsLost)
        {
            _report.GiveUp(batch);
        }

        batch.Reset();
        _free.Enqueue(batch);
    }
}
