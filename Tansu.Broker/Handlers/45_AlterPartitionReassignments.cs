using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;
using Tansu.Engine.Groups;

namespace Tansu.Broker.Handlers;

/// <summary>
/// AlterPartitionReassignments (API key 45, KIP-455). Version 1 brought AllowReplicationFactorChange (KIP-860). Every
/// broker may serve every partition, so a reassignment is complete at once and cannot be cancelled. The number of
/// replicas applies to the whole topic.
/// </summary>
internal sealed class AlterPartitionReassignmentsHandler(ClusterAccess access)
    : Handler<AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse>
{
    public override async ValueTask<AlterPartitionReassignmentsResponse?> HandleAsync(
        RequestContext context,
        AlterPartitionReassignmentsRequest request)
    {
        var (admin, denied) = access.EnterCluster(context, Operation.Alter);
        if (admin is null)
        {
            return new AlterPartitionReassignmentsResponse
            {
                AllowReplicationFactorChange = request.AllowReplicationFactorChange,
                ErrorCode = denied,
                Responses = Array.ConvertAll(request.Topics, topic => new AlterPartitionReassignmentsResponse.ReassignableTopicResponse
                {
                    Name = topic.Name,
                    Partitions = Array.ConvertAll(topic.Partitions, partition => new AlterPartitionReassignmentsResponse.ReassignablePartitionResponse
                    {
                        PartitionIndex = partition.PartitionIndex,
                        ErrorCode = denied,
                    }),
                }),
            };
        }

        await access.CatchUpCatalogForAsync(
            from topic in request.Topics
            from partition in topic.Partitions
            select (topic.Name, partition.PartitionIndex));
        var responses = Array.ConvertAll(request.Topics, topic => new AlterPartitionReassignmentsResponse.ReassignableTopicResponse
        {
            Name = topic.Name,
            Partitions = Array.ConvertAll(topic.Partitions, partition =>
            {
                var (error, message) = Judge(admin, topic.Name, partition, request.AllowReplicationFactorChange);
                return new AlterPartitionReassignmentsResponse.ReassignablePartitionResponse
                {
                    PartitionIndex = partition.PartitionIndex,
                    ErrorCode = error,
                    ErrorMessage = message,
                };
            }),
        });
        await ReassignAsync(context, request, responses);
        return new AlterPartitionReassignmentsResponse
        {
            AllowReplicationFactorChange = request.AllowReplicationFactorChange,
            Responses = responses,
        };
    }

    private (ErrorCode Error, string? Message) Judge(
        AdminScope admin,
        string name,
        AlterPartitionReassignmentsRequest.ReassignablePartition partition,
        bool mayChangeReplicationFactor)
    {
        if (admin.Topics.Find(name) is not { } topic)
        {
            return (ErrorCode.UnknownTopicOrPartition, $"Unable to find a topic named {ErrorText.FitTopic(name)}.");
        }

        if (!topic.Has(partition.PartitionIndex))
        {
            return (ErrorCode.UnknownTopicOrPartition, $"Unable to find partition {name}:{partition.PartitionIndex}.");
        }

        if (partition.Replicas is null)
        {
            return (ErrorCode.NoReassignmentInProgress, "No partition reassignment is in progress.");
        }

        if (Assignments.Check(access, partition.Replicas) is { } refusal)
        {
            return (Errors.Of(refusal), Errors.Describe(refusal));
        }

        return mayChangeReplicationFactor || partition.Replicas.Length == topic.ReplicationFactor
            ? (ErrorCode.None, null)
            : (ErrorCode.InvalidReplicationFactor,
                $"The replication factor is changed from {topic.ReplicationFactor} to {partition.Replicas.Length}");
    }

    /// <summary>Stores the valid assignments. The last one of each topic sets its replication factor.</summary>
    private async ValueTask ReassignAsync(
        RequestContext context,
        AlterPartitionReassignmentsRequest request,
        AlterPartitionReassignmentsResponse.ReassignableTopicResponse[] responses)
    {
        var changed = new List<(int Index, ReplicationFactorChange Change)>();
        for (var index = 0; index < responses.Length; index++)
        {
            var last = Array.FindLastIndex(responses[index].Partitions, static partition => partition.ErrorCode == ErrorCode.None);
            if (last >= 0 && !InternalTopics.IsInternal(request.Topics[index].Name))
            {
                changed.Add((index, new ReplicationFactorChange(request.Topics[index].Name, request.Topics[index].Partitions[last].Replicas!.Length)));
            }
        }

        var command = CatalogCommand.NewChangeReplicationFactors([.. changed.Select(static item => item.Change)]);
        command = Assignments.AddTo(command, validateOnly: false, changed.Select(item => request.Topics[item.Index]
            .Partitions.Where((_, place) => responses[item.Index].Partitions[place].ErrorCode == ErrorCode.None)
            .Select(static one => (one.PartitionIndex, one.Replicas!))));
        var outcomes = await access.JudgeTopicsAsync(context, command, changed.Count, request.TimeoutMs);
        for (var place = 0; place < changed.Count; place++)
        {
            foreach (var partition in responses[changed[place].Index].Partitions)
            {
                if (partition.ErrorCode == ErrorCode.None)
                {
                    partition.ErrorCode = outcomes[place].Error;
                    partition.ErrorMessage = outcomes[place].Message;
                }
            }
        }
    }
}
