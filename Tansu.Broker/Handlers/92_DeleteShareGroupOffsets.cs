using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Broker.Shares;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>DeleteShareGroupOffsets (API key 92, KIP-932).</summary>
internal sealed class DeleteShareGroupOffsetsHandler(GroupAccess groups, TopicAccess topics)
    : Handler<DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse>
{
    public override async ValueTask<DeleteShareGroupOffsetsResponse?> HandleAsync(
        RequestContext context,
        DeleteShareGroupOffsetsRequest request)
    {
        var (shard, denied) = groups.FindGroup(context, Operation.Delete, request.GroupId);
        if (shard is null || request.GroupId.Length == 0)
        {
            return new DeleteShareGroupOffsetsResponse { ErrorCode = shard is null ? denied : ErrorCode.InvalidGroupId };
        }

        await topics.CatchUpCatalogForAsync(request.Topics.Select(static topic => (topic.TopicName, 0)));
        var responses = Array.ConvertAll(request.Topics, wanted =>
        {
            var (topic, code) = topics.FindTopic(context, Operation.Read, wanted.TopicName);
            return new DeleteShareGroupOffsetsResponse.Response
            {
                TopicName = wanted.TopicName,
                TopicId = topic?.Id.Value ?? Guid.Empty,
                ErrorCode = code,
                ErrorMessage = ShareRequests.Explain(code),
            };
        });
        var found = Array.FindAll(responses, static topic => topic.ErrorCode == ErrorCode.None);
        var command = GroupCommand.NewAskShare(ShareCommand.NewDropTopics(Array.ConvertAll(found, static topic => topic.TopicId)));
        var (reply, error) = await ShareRequests.AskAsync(
            request.GroupId, () => shard.Groups.AskAsync(request.GroupId, command, groups.Settings.CoordinatorTimeout));
        if (reply is not GroupReply.ShareAnswered { reply: ShareReply.Dropped dropped })
        {
            return new DeleteShareGroupOffsetsResponse { ErrorCode = error.Code, ErrorMessage = error.Message };
        }

        foreach (var topic in found.Where((_, index) => !dropped.wereKnown[index]))
        {
            (topic.ErrorCode, topic.ErrorMessage) = (ErrorCode.UnknownTopicOrPartition, "There is no offset information to delete.");
        }

        string[] deleted = [.. found.Where(static topic => topic.ErrorCode == ErrorCode.None).Select(static topic => topic.TopicName)];
        await groups.AuditAsync(context, "delete offsets", deleted.Length > 0 ? [(request.GroupId, string.Join(", ", deleted))] : []);
        return new DeleteShareGroupOffsetsResponse { Responses = responses };
    }
}
