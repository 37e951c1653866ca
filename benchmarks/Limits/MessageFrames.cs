using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Benchmarks;

/// <summary>Writes requests and reads responses of any API, for a <see cref="SerialClient"/>.</summary>
internal static class MessageFrames
{
    /// <summary>Makes the frame of a request.</summary>
    public static byte[] Of<TRequest>(TRequest request, short version)
        where TRequest : IMessage<TRequest>
    {
        using var writer = new KafkaWriter();
        new RequestHeader { RequestApiKey = TRequest.ApiKey, RequestApiVersion = version, CorrelationId = 1, ClientId = "bench" }
            .Write(writer, Api(TRequest.ApiKey).RequestHeaderVersion(version));
        request.Write(writer, version);
        return [.. writer.Frame().SelectMany(static segment => segment.ToArray())];
    }

    /// <summary>Reads a reply that comes without its length.</summary>
    public static TResponse Read<TResponse>(ReadOnlyMemory<byte> reply, short version)
        where TResponse : IMessage<TResponse>
    {
        var reader = new KafkaReader(reply);
        ResponseHeader.Read(ref reader, Api(TResponse.ApiKey).ResponseHeaderVersion(version));
        return TResponse.Read(ref reader, version);
    }

    /// <summary>Throws if the response has an error code.</summary>
    public static void Check(IHasErrors response) => response.CountErrors(new ErrorThrower());

    private static ApiDescription Api(short key) => ApiKeys.All.First(api => api.Key == key);

    private sealed class ErrorThrower : IErrorCounter
    {
        public void Count(ErrorCode error) => throw new InvalidOperationException($"the broker answered {error}");
    }
}
