using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Benchmarks;

/// <summary>Separates sending from receiving, so that one thread can keep many connections in step.</summary>
internal static class JobRequests
{
    public const short ProduceVersion = 7;

    public static void Send<TRequest>(this SerialClient client, TRequest request, short version)
        where TRequest : IMessage<TRequest> => client.Send(MessageFrames.Of(request, version));

    public static TResponse Read<TResponse>(this SerialClient client, short version)
        where TResponse : IMessage<TResponse> => MessageFrames.Read<TResponse>(client.Receive(), version);

    public static TResponse Ask<TResponse>(this SerialClient client, byte[] frame, short version)
        where TResponse : IMessage<TResponse> => MessageFrames.Read<TResponse>(client.Ask(frame), version);

    /// <summary>Reads a response, and throws if it has an error code.</summary>
    public static TResponse Expect<TResponse>(this SerialClient client, short version)
        where TResponse : IMessage<TResponse>, IHasErrors
    {
        var response = client.Read<TResponse>(version);
        MessageFrames.Check(response);
        return response;
    }

    /// <summary>Makes a request with the same batch for each partition of each topic.</summary>
    public static byte[] Produce(string[] topics, int[] partitions, byte[] batch, string? transactionalId = null)
    {
        var data = Array.ConvertAll(
            partitions, index => new ProduceRequest.PartitionProduceData { Index = index, Records = new(batch) });
        var request = new ProduceRequest { TransactionalId = transactionalId, Acks = -1, TimeoutMs = 30_000 };
        request.TopicData = Array.ConvertAll(
            topics, name => new ProduceRequest.TopicProduceData { Name = name, PartitionData = data });
        return MessageFrames.Of(request, ProduceVersion);
    }

    /// <summary>Returns a round in which each client sends its frame and waits for the response, many times.</summary>
    public static Func<double> InStep<TResponse>(
        SerialClient[] clients, int requests, short version, Func<int, byte[]> frameOf)
        where TResponse : IMessage<TResponse>, IHasErrors => () =>
    {
        for (var step = 0; step < requests / clients.Length; step++)
        {
            for (var index = 0; index < clients.Length; index++)
            {
                clients[index].Send(frameOf(index));
            }

            Array.ForEach(clients, client => client.Expect<TResponse>(version));
        }

        return requests;
    };
}
