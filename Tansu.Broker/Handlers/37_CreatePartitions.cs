using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>CreatePartitions (API key 37, KIP-195). Version 2 is flexible.</summary>
internal sealed class CreatePartitionsHandler(TopicAccess topicAccess, ClusterAccess clusterAccess)
    : Handler<CreatePartitionsRequest, CreatePartitionsResponse>
{
    /// <summary>The first version in which a topic may be refused because of a quota (KIP-599).</summary>
    private const short FirstVersionWithQuota = 3;

    public override async ValueTask<CreatePartitionsResponse?> HandleAsync(
        RequestContext context,
        CreatePartitionsRequest request)
    {
        var results = new CreatePartitionsResponse.CreatePartitionsTopicResult[request.Topics.Length];
        var sound = new List<(int Index, PartitionsToAdd Wanted)>();
        if (Array.Exists(request.Topics, static topic => topic.Assignments is { Length: > 0 }))
        {
            // The number of assignments depends on the number of partitions, which another broker may have raised.
            await topicAccess.CatchUpCatalogAsync();
        }

        var repeated = Repeated.In(request.Topics, static topic => topic.Name);
        for (var index = 0; index < results.Length; index++)
        {
            var wanted = request.Topics[index];
            results[index] = new CreatePartitionsResponse.CreatePartitionsTopicResult { Name = wanted.Name };
            if (repeated.Contains(wanted.Name))
            {
                results[index].ErrorCode = ErrorCode.InvalidRequest;
                results[index].ErrorMessage = "Duplicate topic name.";
            }
            else if (topicAccess.Check(context, Operation.Alter, ResourceType.Topic, wanted.Name) is var denied and not ErrorCode.None)
            {
                results[index].ErrorCode = denied;
            }
            else if (CheckAssignments(context, wanted) is { } refusal)
            {
                results[index].ErrorCode = Errors.Of(refusal);
                results[index].ErrorMessage = Errors.Describe(refusal);
            }
            else if (topicAccess.FindTopic(context, Operation.Alter, wanted.Name).Topic is { } topic && wanted.Count > topic.PartitionCount
                && !context.TryMutate(wanted.Count - topic.PartitionCount, context.Version >= FirstVersionWithQuota))
            {
                results[index].ErrorCode = ErrorCode.ThrottlingQuotaExceeded;
                results[index].ErrorMessage = Errors.QuotaExceeded;
            }
            else
            {
                sound.Add((index, new PartitionsToAdd(wanted.Name, wanted.Count)));
            }
        }

        await AddAsync(context, request, sound, results);
        return new CreatePartitionsResponse { Results = results };
    }

    private async ValueTask AddAsync(
        RequestContext context,
        CreatePartitionsRequest request,
        List<(int Index, PartitionsToAdd Wanted)> sound,
        CreatePartitionsResponse.CreatePartitionsTopicResult[] results)
    {
        var command = CatalogCommand.NewCreatePartitions([.. sound.Select(static item => item.Wanted)], request.ValidateOnly);
        command = Assignments.AddTo(
            command, request.ValidateOnly, sound.Select(item => AssignedIn(request.Topics[item.Index])));
        var outcomes = await topicAccess.JudgeTopicsAsync(context, command, sound.Count, request.TimeoutMs);
        for (var place = 0; place < sound.Count; place++)
        {
            results[sound[place].Index].ErrorCode = outcomes[place].Error;
            results[sound[place].Index].ErrorMessage = outcomes[place].Message;
        }
    }

    private static IEnumerable<(int, int[])> AssignedIn(CreatePartitionsRequest.CreatePartitionsTopic wanted) =>
        wanted.Assignments is { } all
            ? all.Select((one, index) => (wanted.Count - all.Length + index, one.BrokerIds))
            : [];

    /// <summary>
    /// Checks the assignments; null if they are valid. An unknown topic or a bad count also gives null, since the
    /// catalog refuses those with their own error.
    /// </summary>
    private Refusal? CheckAssignments(RequestContext context, CreatePartitionsRequest.CreatePartitionsTopic wanted)
    {
        if (wanted.Assignments is null
            || wanted.Assignments.Length == 0
            || topicAccess.FindTopic(context, Operation.Alter, wanted.Name).Topic is not { PartitionCount: var present, ReplicationFactor: var replicas }
            || wanted.Count <= present)
        {
            return null;
        }

        if (wanted.Count - present != wanted.Assignments.Length)
        {
            return Refusal.NewInvalidReplicaAssignment(
                $"Attempted to add {wanted.Count - present} additional partition(s), but only {wanted.Assignments.Length} assignment(s) were specified.");
        }

        foreach (var assignment in wanted.Assignments)
        {
            if (Assignments.Check(clusterAccess, assignment.BrokerIds, replicas) is { } refusal)
            {
                return refusal;
            }
        }

        return null;
    }
}
