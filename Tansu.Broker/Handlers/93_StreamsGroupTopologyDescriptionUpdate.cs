using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Broker.Handlers;

/// <summary>
/// StreamsGroupTopologyDescriptionUpdate (API key 93). Kafka needs a plugin to keep descriptions. Here the group does.
/// </summary>
internal sealed class StreamsGroupTopologyDescriptionUpdateHandler(GroupAccess groupAccess)
    : Handler<StreamsGroupTopologyDescriptionUpdateRequest, StreamsGroupTopologyDescriptionUpdateResponse>
{
    /// <summary>The longest description, in bytes.</summary>
    private const int MaxBytes = 512 << 10;

    public override async ValueTask<StreamsGroupTopologyDescriptionUpdateResponse?> HandleAsync(
        RequestContext context,
        StreamsGroupTopologyDescriptionUpdateRequest request)
    {
        var (shard, denied) = groupAccess.FindGroup(context, Operation.Read, request.GroupId);
        if (shard is null)
        {
            return Answer(denied, null);
        }

        if (context.Length > MaxBytes)
        {
            return Answer(
                ErrorCode.StreamsTopologyDescriptionUpdateFailed, "The description is larger than 512 KiB. The application runs without it.");
        }

        using var writer = new KafkaWriter();
        new StreamsGroupTopologyDescriptionUpdateRequest { TopologyDescription = request.TopologyDescription }.Write(writer, 0);
        var command = GroupCommand.NewAskStreams(StreamsCommand.NewDescribe(request.MemberId, request.TopologyEpoch, writer.ToArray()));
        try
        {
            return await shard.Groups.AskAsync(request.GroupId, command, groupAccess.Settings.CoordinatorTimeout) is GroupReply.GroupRefused refused
                ? Answer(Errors.Of(refused.refusal), Errors.Describe(refused.refusal))
                : Answer(ErrorCode.None, null);
        }
        catch (Exception failure) when (failure is StateFullException or EntryTooLargeException)
        {
            return Answer(ErrorCode.StreamsTopologyDescriptionUpdateFailed, failure.Message);
        }
        catch (Exception failure) when (Errors.IsStoreAway(failure))
        {
            return Answer(CoordinatorAccess.NotNow, null);
        }
    }

    private static StreamsGroupTopologyDescriptionUpdateResponse Answer(ErrorCode error, string? message) =>
        new() { ErrorCode = error, ErrorMessage = message };
}
