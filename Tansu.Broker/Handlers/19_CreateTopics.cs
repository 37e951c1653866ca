using Microsoft.FSharp.Collections;
using Tansu.Adapters.Threads;
using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Broker.Settings;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Engine.Groups;

namespace Tansu.Broker.Handlers;

/// <summary>
/// CreateTopics (API key 19). Since version 4 partitions and replication factor may be the broker's defaults (-1).
/// Version 5 is flexible and answers with configurations (KIP-525), 7 with the topic id. The replication factor is only
/// stored for tools, since the store keeps the records.
/// </summary>
internal sealed class CreateTopicsHandler(TopicAccess topicAccess, ClusterAccess clusterAccess)
    : Handler<CreateTopicsRequest, CreateTopicsResponse>
{
    /// <summary>The first version in which a topic may be refused because of a quota (KIP-599).</summary>
    private const short FirstVersionWithQuota = 6;

    public override async ValueTask<CreateTopicsResponse?> HandleAsync(
        RequestContext context,
        CreateTopicsRequest request)
    {
        var results = new CreateTopicsResponse.CreatableTopicResult[request.Topics.Length];
        var sound = new List<(int Index, NewTopic Topic)>();
        var repeated = Repeated.In(request.Topics, static topic => topic.Name);
        var isCaughtUp = false;
        for (var index = 0; index < results.Length; index++)
        {
            var wanted = request.Topics[index];
            results[index] = new CreateTopicsResponse.CreatableTopicResult { Name = wanted.Name };
            if (repeated.Contains(wanted.Name))
            {
                Refuse(results[index], ErrorCode.InvalidRequest, "Duplicate topic name.");
            }
            else if (topicAccess.Check(context, Operation.Create, ResourceType.Topic, wanted.Name) is var denied and not ErrorCode.None)
            {
                Refuse(results[index], denied, "Authorization failed.");
            }
            else if (Check(wanted) is { } refusal)
            {
                // An existing topic is reported before all other errors but an invalid name, as in Kafka. Another
                // broker may have created it.
                if (!isCaughtUp && !refusal.IsInvalidTopicName)
                {
                    await topicAccess.CatchUpCatalogAsync();
                    isCaughtUp = true;
                }

                var found = !topicAccess.Knows(byId: false, default, wanted.Name) ? refusal : Refusal.NewTopicAlreadyExists(wanted.Name);
                Refuse(results[index], Errors.Of(found), Errors.Describe(found));
            }
            else if (DenySettings(context, wanted) is { } denial)
            {
                // Applications create their topics at each start, and expect to hear that these exist.
                var exists = topicAccess.Knows(byId: false, default, wanted.Name);
                Refuse(
                    results[index],
                    exists ? ErrorCode.TopicAlreadyExists : ErrorCode.TopicAuthorizationFailed,
                    exists ? Errors.Describe(Refusal.NewTopicAlreadyExists(wanted.Name)) : denial);
            }
            else if (!topicAccess.Knows(byId: false, default, wanted.Name)
                && !context.TryMutate(PartitionCountOf(wanted), context.Version >= FirstVersionWithQuota))
            {
                Refuse(results[index], ErrorCode.ThrottlingQuotaExceeded, Errors.QuotaExceeded);
            }
            else
            {
                sound.Add((index, ToNewTopic(wanted)));
            }
        }

        await CreateAsync(context, request, sound, results);
        return new CreateTopicsResponse { Topics = results };
    }

    private async ValueTask CreateAsync(
        RequestContext context,
        CreateTopicsRequest request,
        List<(int Index, NewTopic Topic)> sound,
        CreateTopicsResponse.CreatableTopicResult[] results)
    {
        var command = CatalogCommand.NewCreateTopics([.. sound.Select(static item => item.Topic)], request.ValidateOnly);
        command = Assignments.AddTo(command, request.ValidateOnly, sound.Select(item =>
            request.Topics[item.Index].Assignments.Select(static one => (one.PartitionIndex, one.BrokerIds))));
        var outcomes = await topicAccess.JudgeTopicsAsync(context, command, sound.Count, request.TimeoutMs);
        for (var place = 0; place < sound.Count; place++)
        {
            var result = results[sound[place].Index];
            if (outcomes[place].Topic is { } topic)
            {
                Fill(context, result, topic);
            }
            else
            {
                Refuse(result, outcomes[place].Error, outcomes[place].Message);
            }
        }
    }

    private string? DenySettings(RequestContext context, CreateTopicsRequest.CreatableTopic wanted) =>
        topicAccess.DenyTopicSettings(
            context, wanted.Name, wanted.Configs.Select(static one => KeyValuePair.Create(one.Name, one.Value!)));

    /// <summary>Checks the request for one topic without the catalog; null if it is valid.</summary>
    private Refusal? Check(CreateTopicsRequest.CreatableTopic wanted)
    {
        var validName = TopicName.validate(wanted.Name);
        if (validName.IsError)
        {
            return Refusal.NewInvalidTopicName($"Topic name is invalid: {validName.ErrorValue}");
        }

        if (InternalTopics.IsInternal(wanted.Name))
        {
            return Refusal.NewTopicAlreadyExists(wanted.Name);
        }

        if (Array.Exists(wanted.Configs, static config => config.Value is null))
        {
            return Refusal.NewInvalidConfig(
                $"Null value not supported for topic configs: {string.Join(",", wanted.Configs.Where(static config => config.Value is null).Select(static config => config.Name))}");
        }

        if (wanted.Assignments.Length > 0)
        {
            return CheckAssignments(wanted);
        }

        return wanted switch
        {
            { ReplicationFactor: < -1 or 0 } => Refusal.NewInvalidReplicationFactor(
                "Replication factor must be larger than 0, or -1 to use the default value."),
            { NumPartitions: < -1 or 0 } => Refusal.NewInvalidPartitions("Number of partitions was set to an invalid non-positive value."),
            _ => null,
        };
    }

    private Refusal? CheckAssignments(CreateTopicsRequest.CreatableTopic wanted)
    {
        if (wanted.ReplicationFactor != -1)
        {
            return Refusal.NewInvalidRequest("A manual partition assignment was specified, but replication factor was not set to -1.");
        }

        if (wanted.NumPartitions != -1)
        {
            return Refusal.NewInvalidRequest("A manual partition assignment was specified, but numPartitions was not set to -1.");
        }

        var assigned = new HashSet<int>();
        foreach (var assignment in wanted.Assignments)
        {
            if (!assigned.Add(assignment.PartitionIndex))
            {
                return Refusal.NewInvalidReplicaAssignment(
                    $"Found multiple manual partition assignments for partition {assignment.PartitionIndex}");
            }

            if (Assignments.Check(clusterAccess, assignment.BrokerIds, wanted.Assignments[0].BrokerIds.Length) is { } refusal)
            {
                return refusal;
            }
        }

        return Enumerable.Range(0, assigned.Count).All(assigned.Contains)
            ? null
            : Refusal.NewInvalidReplicaAssignment("partitions should be a consecutive 0-based integer sequence");
    }

    private int PartitionCountOf(CreateTopicsRequest.CreatableTopic wanted) => wanted.Assignments.Length > 0 ? wanted.Assignments.Length
        : wanted.NumPartitions == -1 ? topicAccess.Settings.Get(BrokerFlags.DefaultPartitions)
        : wanted.NumPartitions;

    private NewTopic ToNewTopic(CreateTopicsRequest.CreatableTopic wanted)
    {
        var replicationFactor = wanted.Assignments.Length > 0 ? wanted.Assignments[0].BrokerIds.Length
            : wanted.ReplicationFactor == -1 ? BrokerSettings.DefaultReplicationFactor
            : wanted.ReplicationFactor;
        var configs = MapModule.Empty<string, string>();
        foreach (var config in wanted.Configs)
        {
            configs = configs.Add(config.Name, config.Value!);
        }

        return new NewTopic(wanted.Name, TopicId.NewTopicId(RandomGuid.Next()), PartitionCountOf(wanted), replicationFactor, configs);
    }

    private static void Refuse(CreateTopicsResponse.CreatableTopicResult result, ErrorCode error, string? message)
    {
        result.ErrorCode = error;
        result.ErrorMessage = message;
    }

    private void Fill(RequestContext context, CreateTopicsResponse.CreatableTopicResult result, Topic topic)
    {
        result.TopicId = topic.Id.Value;
        if (topicAccess.Check(context, Operation.DescribeConfigs, ResourceType.Topic, topic.Name) is var denied and not ErrorCode.None)
        {
            result.TopicConfigErrorCode = denied;
            return;
        }

        result.NumPartitions = topic.PartitionCount;
        result.ReplicationFactor = (short)topic.ReplicationFactor;
        result.Configs = [.. topicAccess.DescribeConfigs(topic).Select(static config => new CreateTopicsResponse.CreatableTopicConfigs
        {
            Name = config.Name,
            Value = config.Value,
            ConfigSource = (sbyte)config.Source,
        })];
    }
}
