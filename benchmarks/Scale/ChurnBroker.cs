using System.Diagnostics;
using Microsoft.FSharp.Collections;
using Tansu.Adapters.Stores;
using Tansu.Broker.Memory;
using Tansu.Codec;
using Tansu.Codec.Records;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Log;

namespace Tansu.Benchmarks;

/// <summary>
/// The engine with the budgets of a 256 MiB broker, on a memory store, and its clients. Each step of a load moves the
/// clock by 10 s. Any refusal ends the benchmark. Records are kept for an hour, since the store is in memory.
/// </summary>
internal sealed class ChurnBroker(int partitions) : IAsyncDisposable
{
    private const int Subtasks = 8;
    private const int StepsPerDay = 8640;
    private const int ProducersPerStep = (1_000_000 / StepsPerDay) + 1;

    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(2);
    private static readonly TopicId Topic = TopicId.NewTopicId(Guid.NewGuid());

    private readonly MemorySpace _space = new();
    private readonly FastClock _clock = new();

    /// <summary>The id of the first producer of each step.</summary>
    private readonly List<long> _firstIds = [];
    private Cluster _cluster = null!;
    private bool _hasTransactions;

    public long StateBytes => _cluster.StateBudget.Size.IndexBytes + _cluster.StateBudget.Size.LastingBytes;

    public ArchiveRun[] Runs => State.Archive;

    private ShardState State => _cluster.Shards[0].Replica.Current.State;

    public async Task RestartAsync()
    {
        await DisposeAsync();
        var memory = MemoryPlan.For(BrokerOptions.Defaults, 128L << 20);
        var options = new ClusterOptions
        {
            AdvertisedHost = "127.0.0.1",
            AdvertisedPort = 9092,
            StateBytes = memory.StateBytes,
            CacheBytes = memory.CacheBytes,
            CompactionMemoryBytes = 16 << 20,
            DefaultHistory = TimeSpan.Zero,
            TimeProvider = _clock,
            OnNotice = Console.Error.WriteLine,
            Tuning = new WithoutRests(),
        };
        _cluster = await Cluster.OpenAsync(
            new MemoryStore(_space, new StoreOptions { TimeProvider = _clock }), options, CancellationToken.None);
        if (_cluster.Catalog.TopicsById.IsEmpty)
        {
            var configs = MapModule.Empty<string, string>().Add("retention.ms", "3600000");
            var topic = new NewTopic(
                name: "out", id: Topic, partitionCount: partitions, replicationFactor: 1, configs: configs);
            await _cluster.SubmitAsync(CatalogCommand.NewCreateTopics([topic], false), Patience);
        }
    }

    public Task MaintainAsync() => _cluster.HousekeepAsync();

    public long MeasureSnapshot()
    {
        using var writer = new KafkaWriter();
        new ShardCodec().WriteState(writer, State);
        return writer.Length;
    }

    /// <summary>Commits a transaction with a new id for each subtask. Returns the time to produce.</summary>
    public async Task<TimeSpan> CheckpointAsync()
    {
        _hasTransactions = true;
        var (coordinator, step) = (_cluster.Transactions, _firstIds.Count);
        TopicPartition[] keys = [.. Enumerable.Range(0, partitions).Select(static n => new TopicPartition(Topic, n))];
        var ids = await Task.WhenAll(Enumerable.Range(0, Subtasks).Select(async subtask =>
        {
            var name = NameOf(subtask, step);
            var ready = await coordinator.InitializeAsync(name, 600_000, -1, -1, Patience);
            var id = ((TransactionReply.ProducerReady)ready).producerId;
            var addition = new TransactionAddition(id, 0, Array.ConvertAll(keys, static key => (key, 0)), [], false);
            Require((await coordinator.AddAsync(name, addition, Patience)).IsInTransaction, "AddPartitionsToTxn");
            return id;
        }));
        var took = await StepAsync(ids, _ => keys);
        await Task.WhenAll(ids.Select((id, subtask) => CommitAsync(NameOf(subtask, step), id)));
        return took;
    }

    /// <summary>Sends one batch for each of some new producers. Returns the time of the produce requests.</summary>
    public async Task<TimeSpan> RunProducersAsync()
    {
        var ids = new long[ProducersPerStep];
        for (var index = 0; index < ids.Length; index++)
        {
            ids[index] = await _cluster.ProducerIds.NextAsync(Patience);
        }

        return await StepAsync(ids, PartitionsOf);
    }

    /// <summary>Repeats a commit of six days ago, as a restored savepoint does, or a batch of 23 hours ago.</summary>
    public async Task RetryOldClientAsync()
    {
        var step = Math.Max(0, _firstIds.Count - (_hasTransactions ? 6 * StepsPerDay : StepsPerDay / 24 * 23));
        var id = _firstIds[step];
        long End() => State.Partitions.Sum(static item => item.Value.HighWatermark);
        var end = End();
        await (_hasTransactions ? CommitAsync(NameOf(0, step), id) : ProduceAsync(id, PartitionsOf(id)));
        Require(End() == end, "Deduplication");
    }

    public ValueTask DisposeAsync() => _cluster?.DisposeAsync() ?? default;

    private static string NameOf(int subtask, int step) => $"job-{subtask}-{step}";

    private static void Require(bool isRight, string action)
    {
        if (!isRight)
        {
            throw new InvalidOperationException($"{action} failed.");
        }
    }

    private TopicPartition[] PartitionsOf(long producerId) => [new(Topic, (int)(producerId % partitions))];

    private async Task<TimeSpan> StepAsync(long[] ids, Func<long, TopicPartition[]> partitionsOf)
    {
        _firstIds.Add(ids[0]);
        _clock.Step();
        var begun = Stopwatch.GetTimestamp();
        await Task.WhenAll(ids.Select(id => ProduceAsync(id, partitionsOf(id))));
        return Stopwatch.GetElapsedTime(begun);
    }

    private async Task CommitAsync(string name, long id) => Require(
        (await _cluster.Transactions.EndAsync(name, id, 0, -1, true, false, Patience)).IsTransactionDecided, "EndTxn");

    private async Task ProduceAsync(long id, TopicPartition[] keys)
    {
        var nowMs = _clock.GetUtcNow().ToUnixTimeMilliseconds();
        var builder = new RecordBatchBuilder
        {
            IsTransactional = _hasTransactions,
            ProducerId = id,
            ProducerEpoch = 0,
            BaseSequence = 0,
        };
        builder.Append(nowMs, null, new byte[1], []);
        ReadOnlyMemory<byte> bytes = builder.Build();
        var batches = Array.ConvertAll(
            keys, key => new BatchToAppend(key, bytes.Length, 0, nowMs, id, 0, 0, _hasTransactions ? 1 : 0, false));
        var payload = new Payload(
            Array.ConvertAll(keys, _ => bytes), Array.ConvertAll(keys, static key => key.Partition));
        var reply = await _cluster.Shards[0].Replica
            .SubmitAsync(ShardCommand.NewAppendBatches(batches), payload, Patience);
        Require(((ShardReply.BatchesJudged)reply).replies.All(static one => one.IsAppended), "Produce");
    }

    private sealed class FastClock : TimeProvider
    {
        private long _ticks = DateTimeOffset.UtcNow.UtcTicks;

        public void Step() => Interlocked.Add(ref _ticks, TimeSpan.TicksPerDay / StepsPerDay);

        public override DateTimeOffset GetUtcNow() => new(Interlocked.Read(ref _ticks), TimeSpan.Zero);
    }

    private sealed class WithoutRests : Tuning
    {
        public override Engine.Compaction.CompactorOptions Compactor(Engine.Compaction.CompactorOptions options) =>
            options with { MostRest = TimeSpan.Zero };
    }
}
