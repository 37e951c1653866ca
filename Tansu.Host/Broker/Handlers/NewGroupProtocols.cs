using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Host.Requests;

namespace Tansu.Host.Handlers;

/// <summary>
/// The APIs of streams groups (KIP-1071, keys 88, 89 and 93).
/// The broker refuses them as a Kafka broker with them switched off does, so that clients and tools can say why.
/// </summary>
internal static class NewGroupProtocols
{
    private const ErrorCode SwitchedOff = ErrorCode.UnsupportedVersion;

    /// <summary>Creates a handler for each of these APIs.</summary>
    public static IEnumerable<Handler> Refused =>
    [
        new RefusingHandler<StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse>(static _ => new() { ErrorCode = SwitchedOff }),
        new RefusingHandler<StreamsGroupDescribeRequest, StreamsGroupDescribeResponse>(static request => new()
        {
            Groups = Array.ConvertAll(request.GroupIds, static id => new StreamsGroupDescribeResponse.Group { GroupId = id, ErrorCode = SwitchedOff }),
        }),
        new RefusingHandler<StreamsGroupTopologyDescriptionUpdateRequest, StreamsGroupTopologyDescriptionUpdateResponse>(
            static _ => new() { ErrorCode = SwitchedOff }),
    ];

    private sealed class RefusingHandler<TRequest, TResponse>(Func<TRequest, TResponse> refuse) : Handler<TRequest, TResponse>
        where TRequest : class, IMessage<TRequest>
        where TResponse : class, IMessage<TResponse>
    {
        public override ValueTask<TResponse?> HandleAsync(RequestContext context, TRequest request, CancellationToken cancellationToken) =>
            new(refuse(request));
    }
}
