using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.CommandLine;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>
/// DeleteTopics (API key 20). Version 4 is flexible, 5 brought error messages, 6 topics by id (KIP-516).
/// </summary>
internal sealed class DeleteTopicsHandler(TopicAccess broker) : Handler<DeleteTopicsRequest, DeleteTopicsResponse>
{
    private const short FirstVersionWithDisabledError = 3;
    private const short FirstVersionWithIds = 6;

    /// <summary>The first version in which a topic may be refused because of a quota (KIP-599).</summary>
    private const short FirstVersionWithQuota = 5;

    public override async ValueTask<DeleteTopicsResponse?> HandleAsync(
        RequestContext context,
        DeleteTopicsRequest request)
    {
        var wanted = context.Version >= FirstVersionWithIds
            ? request.Topics
            : [.. request.TopicNames.Select(static name => new DeleteTopicsRequest.DeleteTopicState { Name = name })];
        // Permissions need the topic's name, and another broker may have created the topic.
        var isUnknown = Array.Exists(
            wanted, topic => topic.Name is null && topic.TopicId != Guid.Empty && !broker.Knows(byId: true, topic.TopicId, name: null));
        var isCatalogCurrent = !isUnknown
            || await broker.CatchUpCatalogWithinAsync(broker.AdminTimeout(request.TimeoutMs));
        var results = new DeleteTopicsResponse.DeletableTopicResult[wanted.Length];
        var sound = new List<(int Index, TopicReference Reference)>();
        var repeated = Repeated.In(wanted, static topic => (topic.Name, topic.TopicId));
        for (var index = 0; index < results.Length; index++)
        {
            var topic = wanted[index];
            var (found, error) = broker.FindTopic(context, Operation.Delete, topic.Name is null, topic.TopicId, topic.Name);
            results[index] = new DeleteTopicsResponse.DeletableTopicResult { Name = topic.Name, TopicId = topic.TopicId };
            if (!broker.Settings.Get(BrokerFlags.DeleteTopicEnable))
            {
                results[index].ErrorCode = context.Version >= FirstVersionWithDisabledError
                    ? ErrorCode.TopicDeletionDisabled
                    : ErrorCode.InvalidRequest;
                results[index].ErrorMessage = "Topic deletion is disabled by --delete-topic-enable=false.";
            }
            else if (Problem(repeated, topic) is { } problem)
            {
                results[index].ErrorCode = ErrorCode.InvalidRequest;
                results[index].ErrorMessage = problem;
            }
            else if (error is not (ErrorCode.None or ErrorCode.UnknownTopicOrPartition))
            {
                // A client that may see topics learns that there is no such one. Do not submit an id without a topic:
                // permission for a topic created meanwhile would go unchecked.
                var (_, unseen) = broker.FindTopic(context, Operation.Describe, topic.Name is null, topic.TopicId, topic.Name);
                results[index].ErrorCode = unseen == ErrorCode.UnknownTopicOrPartition ? unseen
                    : error == ErrorCode.UnknownTopicId && !isCatalogCurrent ? ErrorCode.RequestTimedOut
                    : error;
            }
            else if (found is not null && !context.TryMutate(found.PartitionCount, context.Version >= FirstVersionWithQuota))
            {
                results[index].ErrorCode = ErrorCode.ThrottlingQuotaExceeded;
                results[index].ErrorMessage = Errors.QuotaExceeded;
            }
            else
            {
                sound.Add((index, topic.Name is { } name ? TopicReference.NewByName(name) : TopicReference.NewById(TopicId.NewTopicId(topic.TopicId))));
            }
        }

        await DeleteAsync(context, request, sound, results);
        return new DeleteTopicsResponse { Responses = results };
    }

    private async ValueTask DeleteAsync(
        RequestContext context,
        DeleteTopicsRequest request,
        List<(int Index, TopicReference Reference)> sound,
        DeleteTopicsResponse.DeletableTopicResult[] results)
    {
        var outcomes = await broker.DeleteTopicsAsync(context, [.. sound.Select(static item => item.Reference)], request.TimeoutMs);
        for (var place = 0; place < sound.Count; place++)
        {
            var result = results[sound[place].Index];
            result.ErrorCode = outcomes[place].Error;
            result.ErrorMessage = outcomes[place].Message;
            if (outcomes[place].Topic is { } topic)
            {
                result.Name = topic.Name;
                result.TopicId = topic.Id.Value;
            }
        }
    }

    private static string? Problem(HashSet<(string? Name, Guid TopicId)> repeated, DeleteTopicsRequest.DeleteTopicState topic)
    {
        if (topic.Name is null && topic.TopicId == Guid.Empty)
        {
            return "Neither topic name nor id were specified.";
        }

        if (topic.Name is not null && topic.TopicId != Guid.Empty)
        {
            return "You may not specify both topic name and topic id.";
        }

        return repeated.Contains((topic.Name, topic.TopicId)) ? "Duplicate topic name or id." : null;
    }
}
