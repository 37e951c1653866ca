using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Benchmarks;

/// <summary>The broker and the size with which a <see cref="LimitCase"/> runs.</summary>
internal sealed record LimitRun(OtherProcess Broker, int Size)
{
    private const short CreateTopicsVersion = 4;
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(60);

    /// <summary>A remark for the last column of the row.</summary>
    public string Note { get; set; } = "";

    /// <summary>Opens a connection that gives up on a broker that hangs.</summary>
    public SerialClient Connect() => new(Broker.Port, Patience);

    /// <summary>Sends a request on a new connection, and reads the response.</summary>
    public TResponse Ask<TRequest, TResponse>(TRequest request, short version)
        where TRequest : IMessage<TRequest>
        where TResponse : IMessage<TResponse>
    {
        using var client = Connect();
        return MessageFrames.Read<TResponse>(client.Ask(MessageFrames.Of(request, version)), version);
    }

    /// <summary>Creates topics in one request.</summary>
    public void CreateTopics(IEnumerable<string> names, int partitions, params (string Name, string Value)[] configs) =>
        MessageFrames.Check(TryCreateTopics(names, partitions, configs));

    /// <summary>Asks for new topics, which the broker may refuse.</summary>
    public CreateTopicsResponse TryCreateTopics(IEnumerable<string> names, int partitions, params (string Name, string Value)[] configs)
    {
        var topics = names.Select(name => new CreateTopicsRequest.CreatableTopic
        {
            Name = name,
            NumPartitions = partitions,
            ReplicationFactor = 1,
            Configs = [.. configs.Select(static config => new CreateTopicsRequest.CreatableTopicConfig { Name = config.Name, Value = config.Value })],
        });
        return Ask<CreateTopicsRequest, CreateTopicsResponse>(new() { Topics = [.. topics] }, CreateTopicsVersion);
    }

    /// <summary>Finds the id of a topic.</summary>
    public Guid TopicIdOf(string name) =>
        Ask<MetadataRequest, MetadataResponse>(new() { Topics = [new() { Name = name }] }, 12).Topics[0].TopicId;

    /// <summary>Runs clients side by side, each with its number and on a thread of its own.</summary>
    public static Task SideBySideAsync(int count, Action<int> client) =>
        Task.WhenAll(Enumerable.Range(0, count).Select(index =>
            Task.Factory.StartNew(() => client(index), CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default)));
}
