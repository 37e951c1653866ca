using System.Diagnostics;
using System.Threading.Channels;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;

namespace Tansu.Client;

/// <summary>
/// Writes batches to the partitions of one topic, several at once. The batches of a partition keep their order.
/// Retriable errors are retried in order until the client's timeout; with acks=all no record is written twice. After
/// any other failure the producer sends nothing more. Not safe for several tasks at once.
/// </summary>
internal sealed partial class RecordProducer : IAsyncDisposable
{
    // Version 12 would add partitions to transactions by itself, and version 13 names topics by their ids.
    private const short HighestVersion = 11;

    private readonly KafkaClient _client;
    private readonly ProducerOptions _options;
    private readonly Action<ProducerBatch> _onDone;
    private readonly SemaphoreSlim _window;
    private readonly Dictionary<int, ProducerLane> _lanes = [];
    private readonly CancellationTokenSource _stop = new();
    private volatile ClusterMetadata _metadata;
    private volatile KafkaClientException? _failure;
    private long _producerId = RecordBatchHeader.NoProducerId;
    private short _producerEpoch = RecordBatchHeader.NoProducerEpoch;
    private long _written;
    private long _lost;

    private RecordProducer(KafkaClient client, ProducerOptions options, Action<ProducerBatch> onDone, ClusterMetadata metadata)
    {
        _client = client;
        _options = options;
        _onDone = onDone;
        _window = new SemaphoreSlim(options.InFlight);
        _metadata = metadata;
        PartitionCount = metadata.Topic(options.Topic).Partitions.Length;
    }

    /// <summary>The number of partitions that the topic had when the producer started.</summary>
    public int PartitionCount { get; }

    /// <summary>The number of acknowledged records.</summary>
    public long Written => Interlocked.Read(ref _written);

    /// <summary>The number of records that were given up.</summary>
    public long Lost => Interlocked.Read(ref _lost);

    /// <summary>The error that stopped the producer; null while it works.</summary>
    public KafkaClientException? Failure => _failure;

    /// <summary>Looks up the topic, which a broker may create, and gets a producer id.</summary>
    /// <param name="client">The cluster.</param>
    /// <param name="options">The producer's settings.</param>
    /// <param name="onDone">
    /// Gets each batch when it is acknowledged, or given up if <see cref="Failure"/> is set, and owns it from then on.
    /// Called on any thread.
    /// </param>
    /// <param name="cancellationToken">Cancels the operation.</param>
    /// <exception cref="KafkaClientException">The topic does not exist, or no broker answers.</exception>
    public static async Task<RecordProducer> OpenAsync(
        KafkaClient client, ProducerOptions options, Action<ProducerBatch> onDone, CancellationToken cancellationToken)
    {
        var metadata = await client.CreatedTopicAsync(options.Topic, cancellationToken);
        var producer = new RecordProducer(client, options, onDone, metadata);
        try
        {
            if (options.IsIdempotent)
            {
                await producer.InitializeAsync(cancellationToken);
            }

            return producer;
        }
        catch
        {
            await producer.DisposeAsync();
            throw;
        }
    }

    /// <summary>Sends a batch as soon as fewer than <see cref="ProducerOptions.InFlight"/> are in flight.</summary>
    /// <exception cref="KafkaClientException">The producer has failed. The caller keeps the batch.</exception>
    public async ValueTask SendAsync(ProducerBatch batch, CancellationToken cancellationToken)
    {
        await _window.WaitAsync(cancellationToken);
        try
        {
            await SendInTurnAsync(batch, LaneOf(batch.Partition), cancellationToken);
        }
        catch
        {
            // Give back the place even on cancellation: a flush waits until all places are free.
            _window.Release();
            throw;
        }
    }

    /// <summary>Waits until every batch is done.</summary>
    public async Task FlushAsync(CancellationToken cancellationToken)
    {
        for (var taken = 0; taken < _options.InFlight; taken++)
        {
            await _window.WaitAsync(cancellationToken);
        }

        _window.Release(_options.InFlight);
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        foreach (var lane in _lanes.Values)
        {
            lane.Sent.Writer.Complete();
            await lane.Receiving;
            lane.Gate.Dispose();
        }

        _stop.Dispose();
        _window.Dispose();
    }

    private async ValueTask SendInTurnAsync(ProducerBatch batch, ProducerLane lane, CancellationToken cancellationToken)
    {
        await lane.Gate.WaitAsync(cancellationToken);
        try
        {
            if (_options.TransactionalId is not null && !lane.IsInTransaction && _failure is null)
            {
                await AddToTransactionAsync(batch.Partition, cancellationToken);
                lane.IsInTransaction = true;
            }

            if (_failure is not null)
            {
                throw _failure;
            }

            batch.IsLost = false;
            batch.IsInDoubt = false;
            batch.SentAt = Stopwatch.GetTimestamp();
            batch.Sealed = batch.Writer.Seal(
                _producerId,
                _producerEpoch,
                _options.IsIdempotent ? lane.TakeSequence(batch.Writer.RecordCount) : RecordBatchHeader.NoSequence,
                _options.TransactionalId is not null);
            batch.Answer = await StartAsync(batch);
            lane.Sent.Writer.TryWrite(batch);
        }
        finally
        {
            lane.Gate.Release();
        }
    }

    private ProducerLane LaneOf(int partition)
    {
        if (!_lanes.TryGetValue(partition, out var lane))
        {
            lane = new ProducerLane();
            lane.Receiving = ReceiveAsync(lane);
            _lanes.Add(partition, lane);
        }

        return lane;
    }

    private async Task ReceiveAsync(ProducerLane lane)
    {
        await foreach (var batch in lane.Sent.Reader.ReadAllAsync())
        {
            if (await OutcomeAsync(batch) is not { } failure)
            {
                Finish(batch, isWritten: true);
                continue;
            }

            // Hold back new batches, which would otherwise overtake the repeated ones.
            await lane.Gate.WaitAsync();
            try
            {
                await SendAgainAsync(lane, batch, failure);
            }
            finally
            {
                lane.Gate.Release();
            }
        }
    }

    // Most batches behind the failed one have failed with it. Send all that remain again, in order.
    private async Task SendAgainAsync(ProducerLane lane, ProducerBatch first, KafkaClientException failure)
    {
        var left = new List<ProducerBatch> { first };
        while (lane.Sent.Reader.TryRead(out var next))
        {
            await KeepIfFailedAsync(left, next);
        }

        using var deadline = new CancellationTokenSource(_client.Options.Timeout, _client.Options.TimeProvider);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token, _stop.Token);
        for (var wait = _client.Options.Backoff; left.Count > 0; wait = _client.Options.WaitAfter(wait))
        {
            if (_failure is not null || !MayPass(failure) || either.IsCancellationRequested)
            {
                Fail(failure);
                left.ForEach(batch => Finish(batch, isWritten: false));
                return;
            }

            try
            {
                await Task.Delay(wait, _client.Options.TimeProvider, either.Token);
                _metadata = await _client.MetadataAsync([_options.Topic], either.Token);
            }
            catch (OperationCanceledException)
            {
                continue;
            }
            catch (KafkaClientException unreachable)
            {
                failure = unreachable;
                continue;
            }

            var sent = left.ToArray();
            foreach (var batch in sent)
            {
                batch.Answer = await StartAsync(batch);
            }

            left.Clear();
            foreach (var batch in sent)
            {
                var isFirst = left.Count == 0;
                if (await KeepIfFailedAsync(left, batch) is { } again && isFirst)
                {
                    failure = again;
                }
            }
        }
    }

    private async Task<KafkaClientException?> KeepIfFailedAsync(List<ProducerBatch> left, ProducerBatch batch)
    {
        var failure = await OutcomeAsync(batch);
        if (failure is null)
        {
            Finish(batch, isWritten: true);
        }
        else
        {
            left.Add(batch);
        }

        return failure;
    }

    // Some brokers may not know a new topic yet, so an unknown topic is retriable here.
    private static bool MayPass(KafkaClientException failure) => failure.IsRetriable || failure.Code == ErrorCode.UnknownTopicOrPartition;

    // Returns when the request has its place in the connection's order. The inner task is the response.
    private async ValueTask<Task<ProduceResponse?>> StartAsync(ProducerBatch batch)
    {
        try
        {
            var leader = _metadata.LeaderOf(_options.Topic, batch.Partition);
            return AskAsync(await _client.NodeAsync(leader, CancellationToken.None), batch);
        }
        catch (KafkaClientException failure)
        {
            return Task.FromException<ProduceResponse?>(failure);
        }
    }

    private async Task<ProduceResponse?> AskAsync(KafkaConnection connection, ProducerBatch batch)
    {
        var version = connection.VersionOf<ProduceRequest>(HighestVersion);
        var request = new ProduceRequest
        {
            TransactionalId = _options.TransactionalId,
            Acks = _options.Acks,
            TimeoutMs = (int)_client.Options.Timeout.TotalMilliseconds,
            TopicData =
            [
                new ProduceRequest.TopicProduceData
                {
                    Name = _options.Topic,
                    PartitionData = [new ProduceRequest.PartitionProduceData { Index = batch.Partition, Records = new RecordBytes(batch.Sealed) }],
                },
            ],
        };
        var wasInDoubt = batch.IsInDoubt;
        batch.IsInDoubt = true;
        if (_options.Acks == 0)
        {
            await connection.SendWithoutReplyAsync(request, version, CancellationToken.None);
            return null;
        }

        var response = await connection.AskAsync<ProduceRequest, ProduceResponse>(request, version, CancellationToken.None);
        batch.IsInDoubt = wasInDoubt || !IsClear(response);
        return response;
    }

    // A broker may answer with a retriable error, such as a timeout, after it has written the batch.
    // NOT_ENOUGH_REPLICAS always comes before the write.
    private static bool IsClear(ProduceResponse response) =>
        response.Responses is [{ PartitionResponses: [{ ErrorCode: var code }] }]
        && (code == ErrorCode.NotEnoughReplicas
            || (code != ErrorCode.UnknownServerError && !KafkaError.IsRetriable(code)));

    private static async Task<KafkaClientException?> OutcomeAsync(ProducerBatch batch)
    {
        try
        {
            if (await batch.Answer is not { } response)
            {
                return null;
            }

            foreach (var topic in response.Responses)
            {
                foreach (var partition in topic.PartitionResponses)
                {
                    batch.BaseOffset = partition.BaseOffset;
                    batch.Result = partition;
                    // A duplicate was already written by an earlier try.
                    return partition.ErrorCode is ErrorCode.None or ErrorCode.DuplicateSequenceNumber
                        ? null
                        : new KafkaClientException(KafkaError.Of(partition.ErrorCode, partition.ErrorMessage)!);
                }
            }

            return new KafkaClientException("the broker's response does not match the request", isRetriable: false);
        }
        catch (KafkaClientException failure)
        {
            return failure;
        }
    }

    private void Finish(ProducerBatch batch, bool isWritten)
    {
        batch.IsLost = !isWritten;
        Interlocked.Add(ref isWritten ? ref _written : ref _lost, batch.Writer.RecordCount);
        _onDone(batch);
        _window.Release();
    }

    private void Fail(KafkaClientException failure) => Interlocked.CompareExchange(ref _failure, failure, null);
}

/// <summary>The batches in flight to one partition.</summary>
internal sealed class ProducerLane
{
    private int _nextSequence;

    /// <summary>Held while sending, so that batches keep their order.</summary>
    public SemaphoreSlim Gate { get; } = new(1, 1);

    /// <summary>The sent batches, in order. The limit on batches in flight bounds it.</summary>
    public Channel<ProducerBatch> Sent { get; } = Channel.CreateUnbounded<ProducerBatch>();

    /// <summary>The loop that takes the responses.</summary>
    public Task Receiving { get; set; } = Task.CompletedTask;

    /// <summary>Whether the partition was added to the current transaction.</summary>
    public bool IsInTransaction { get; set; }

    /// <summary>
    /// Returns the sequence number for the first record of a batch. Sequence numbers continue with 0 after 2^31 - 1.
    /// </summary>
    public int TakeSequence(int records)
    {
        var sequence = _nextSequence;
        _nextSequence = (int)(((long)_nextSequence + records) & int.MaxValue);
        return sequence;
    }
}
