using Microsoft.FSharp.Collections;
using Serilog;
using Tansu.Broker.Handlers;
using Tansu.Broker.Memory;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Broker.Runtime;
using Tansu.Broker.Settings;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Host.Network;

namespace Tansu.Benchmarks;

/// <summary>A whole broker in this process, with sockets and one topic.</summary>
internal sealed class BrokerUnderTest : IAsyncDisposable
{
    /// <summary>The name of the topic.</summary>
    public const string TopicName = "bench";

    private const short ProduceVersion = 13;

    /// <summary>The highest version of Produce and Fetch that names topics instead of using their ids.</summary>
    public const short NamedVersion = 12;

    private readonly KafkaListener _listener;
    private readonly OpenCluster _broker;
    private readonly Topic _topic;

    private BrokerUnderTest(KafkaListener listener, OpenCluster broker, Topic topic)
    {
        _listener = listener;
        _broker = broker;
        _topic = topic;
    }

    public int Port => _listener.Endpoint.Port;

    /// <summary>The number of open connections.</summary>
    public int Connections => _listener.ConnectionCount;

    /// <summary>The number of malformed requests.</summary>
    public long MalformedRequests => _listener.MalformedRequestCount;

    /// <summary>The number of entries in the shard's log. On File each costs an fdatasync.</summary>
    public long Commits => _broker.Core.Cluster.Shards[0].Replica.Current.EntryNumber;

    public static async Task<BrokerUnderTest> StartAsync(string storageEngine, int partitions, int commitInterval = 0)
    {
        var log = new LoggerConfiguration().MinimumLevel.Error().WriteTo.Console().CreateLogger();
        string[] interval = commitInterval < 0 ? [] : ["--commit-interval", $"{commitInterval}"];
        var parsed = (Command.RunBroker)CommandLine.CommandLine.ParseHere(
            ["broker", "--listener-url", "tcp://127.0.0.1:0", "--storage-engine", storageEngine, .. interval],
            "",
            Path.GetTempPath());
        var listener = SocketAcceptor.Bind(parsed.options.Listeners.Head.Address, new NetworkOptions(), log);
        var (memory, clock) = (MemoryPlan.For(parsed.options, long.MaxValue), TimeProvider.System);
        var settings = BrokerSettings.From(parsed.options, memory, [listener.Listener]);
        var ports = new BrokerPorts(settings, memory, new KafkaListeners(new NetworkOptions(), log), log, clock);
        var broker = await OpenCluster.OpenAsync(ports, new(), new(clock), null, CancellationToken.None);
        listener.Start(new RequestDispatcher(HandlerList.Create(broker.Core), log) { ReplyBudget = broker.Core.FetchBudget });
        var created = (CatalogReply.TopicsJudged)await broker.Core.Cluster.SubmitAsync(
            CatalogCommand.NewCreateTopics(
                [new NewTopic(TopicName, TopicId.NewTopicId(Guid.NewGuid()), partitions, 1, MapModule.Empty<string, string>())],
                false),
            TimeSpan.FromSeconds(10));
        return new BrokerUnderTest(listener, broker, ((TopicReply.TopicChanged)created.replies[0]).topic);
    }

    /// <summary>Makes a Produce request for each partition.</summary>
    public byte[][] Frames(int batchBytes, int recordBytes) => FramesFor(_topic.Id.Value, _topic.PartitionCount, batchBytes, recordBytes);

    /// <summary>
    /// Makes a Produce request for each producer. Producers share the partitions, and a request has a batch for each
    /// partition of its producer, as with Kafka's own client.
    /// </summary>
    public byte[][] SharedFrames(int producers, int batchBytes, int recordBytes)
    {
        var batch = Batch(batchBytes, recordBytes);
        return [.. Shares(_topic.PartitionCount, producers).Select(share => Frame(_topic.Id.Value, share, batch))];
    }

    public static byte[][] FramesFor(Guid topicId, int partitions, int batchBytes, int recordBytes)
    {
        var batch = Batch(batchBytes, recordBytes);
        var frames = new byte[partitions][];
        for (var partition = 0; partition < partitions; partition++)
        {
            frames[partition] = Frame(topicId, [partition], batch);
        }

        return frames;
    }

    /// <summary>Makes a Produce request for each partition, with the topic's name instead of its id.</summary>
    public static byte[][] NamedFrames(string topic, int partitions, int batchBytes, int recordBytes)
    {
        var batch = Batch(batchBytes, recordBytes);
        return [.. Enumerable.Range(0, partitions).Select(partition => Frame(Guid.Empty, [partition], batch, topic, NamedVersion))];
    }

    /// <summary>
    /// Makes a Produce request for each producer, as <see cref="SharedFrames"/> does, with the topic's name instead of
    /// its id.
    /// </summary>
    public static byte[][] NamedSharedFrames(string topic, int partitions, int producers, int batchBytes, int recordBytes)
    {
        var batch = Batch(batchBytes, recordBytes);
        return [.. Shares(partitions, producers).Select(share => Frame(Guid.Empty, share, batch, topic, NamedVersion))];
    }

    /// <summary>
    /// Makes a Produce request with a batch for each partition in the list. A partition may be in the list several
    /// times.
    /// </summary>
    public static byte[] NamedFrame(string topic, IEnumerable<int> partitions, int batchBytes, int recordBytes) =>
        Frame(Guid.Empty, partitions, Batch(batchBytes, recordBytes), topic, NamedVersion);

    /// <summary>Makes a Fetch request, with the topic's name instead of its id.</summary>
    public static byte[] NamedFetchFrame(string topic, int partition, long offset, int maxBytes, int maxWaitMs = 0) =>
        NamedFetchFrame(topic, [(partition, offset)], maxBytes, maxBytes, maxWaitMs);

    /// <summary>Makes a Fetch request for several partitions, each with its offset.</summary>
    public static byte[] NamedFetchFrame(string topic, IEnumerable<(int Partition, long Offset)> wanted, int maxBytes, int partitionMaxBytes, int maxWaitMs)
    {
        using var writer = new KafkaWriter();
        new RequestHeader { RequestApiKey = 1, RequestApiVersion = NamedVersion, CorrelationId = 1, ClientId = "bench" }.Write(writer, 2);
        new FetchRequest
        {
            MaxBytes = maxBytes,
            MaxWaitMs = maxWaitMs,
            MinBytes = 1,
            SessionEpoch = -1,
            Topics =
            [
                new FetchRequest.FetchTopic
                {
                    Topic = topic,
                    Partitions =
                    [
                        .. wanted.Select(one => new FetchRequest.FetchPartition
                        {
                            Partition = one.Partition,
                            FetchOffset = one.Offset,
                            PartitionMaxBytes = partitionMaxBytes,
                        }),
                    ],
                },
            ],
        }.Write(writer, NamedVersion);
        return [.. writer.Frame().SelectMany(segment => segment.ToArray())];
    }

    /// <summary>Reads the partition in the response to such a request.</summary>
    public static FetchResponse.PartitionData NamedFetchReply(ReadOnlyMemory<byte> reply) => NamedFetchReplies(reply)[0];

    /// <summary>Reads the partitions in the response to such a request.</summary>
    public static FetchResponse.PartitionData[] NamedFetchReplies(ReadOnlyMemory<byte> reply)
    {
        var reader = new KafkaReader(reply);
        ResponseHeader.Read(ref reader, 1);
        return FetchResponse.Read(ref reader, NamedVersion).Responses[0].Partitions;
    }

    /// <summary>Returns the last offset in a partition's records; -1 if there are none.</summary>
    public static long LastOffset(FetchResponse.PartitionData fetched)
    {
        var last = -1L;
        foreach (var batch in new RecordBatches(fetched.Records.Joined()))
        {
            last = batch.Header.LastOffset;
        }

        return last;
    }

    public async ValueTask DisposeAsync()
    {
        await _listener.StopAsync(TimeSpan.FromSeconds(1));
        await _listener.DisposeAsync();
        await _broker.DisposeAsync();
    }

    /// <summary>Returns the partitions of each producer.</summary>
    private static IEnumerable<IEnumerable<int>> Shares(int partitions, int producers) =>
        Enumerable.Range(0, producers).Select(producer => Enumerable.Range(0, partitions).Where(partition => partition % producers == producer));

    /// <summary>Makes a batch without a producer.</summary>
    public static byte[] Batch(int batchBytes, int recordBytes)
    {
        var builder = new RecordBatchBuilder();
        var value = new byte[recordBytes];
        new Random(1).NextBytes(value);
        for (var record = 0; record < batchBytes / recordBytes; record++)
        {
            builder.Append(DateTimeOffset.UtcNow.ToUnixTimeMilliseconds(), null, value, []);
        }

        return builder.Build();
    }

    /// <summary>Makes a Produce request with the same batch for each partition.</summary>
    public static byte[] Frame(Guid topicId, IEnumerable<int> partitions, byte[] batch, string topic = "", short version = ProduceVersion)
    {
        using var writer = new KafkaWriter();
        new RequestHeader { RequestApiKey = 0, RequestApiVersion = version, CorrelationId = 1, ClientId = "bench" }.Write(writer, 2);
        new ProduceRequest
        {
            Acks = -1,
            TimeoutMs = 30_000,
            TopicData =
            [
                new ProduceRequest.TopicProduceData
                {
                    TopicId = topicId,
                    Name = topic,
                    PartitionData =
                    [
                        .. partitions.Select(partition => new ProduceRequest.PartitionProduceData
                        {
                            Index = partition,
                            Records = new RecordBytes(batch),
                        }),
                    ],
                },
            ],
        }.Write(writer, version);
        return [.. writer.Frame().SelectMany(segment => segment.ToArray())];
    }
}
