using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Broker.Handlers;

/// <summary>
/// ElectLeaders (API key 43, KIP-183). Version 1 brought kinds of elections (KIP-460), 2 is flexible. Brokers compute
/// the leader of a partition from the live nodes, so it always is the preferred one.
/// </summary>
internal sealed class ElectLeadersHandler(ClusterAccess access) : Handler<ElectLeadersRequest, ElectLeadersResponse>
{
    private const sbyte Unclean = 1;

    public override async ValueTask<ElectLeadersResponse?> HandleAsync(
        RequestContext context,
        ElectLeadersRequest request)
    {
        if (request.ElectionType is < 0 or > Unclean)
        {
            return new ElectLeadersResponse { ErrorCode = ErrorCode.InvalidRequest };
        }

        var (admin, denied) = access.EnterCluster(context, Operation.Alter);
        if (admin is null)
        {
            // Version 0 has no error for the whole request.
            return new ElectLeadersResponse
            {
                ErrorCode = denied,
                ReplicaElectionResults = Array.ConvertAll(request.TopicPartitions ?? [], wanted => new ElectLeadersResponse.ReplicaElectionResult
                {
                    Topic = wanted.Topic,
                    PartitionResult = Array.ConvertAll(wanted.Partitions, partition =>
                        new ElectLeadersResponse.PartitionResult { PartitionId = partition, ErrorCode = denied }),
                }),
            };
        }

        if (request.TopicPartitions is null)
        {
            var names = admin.Cluster.Catalog.TopicsByName.Keys;
            await access.Messages.HoldResponseAsync(context, names.Select(MessageBudget.ItemOf));

            // A response about all partitions leaves out those that need no election.
            return new ElectLeadersResponse
            {
                ReplicaElectionResults = [.. names.Select(static name =>
                    new ElectLeadersResponse.ReplicaElectionResult { Topic = name })],
            };
        }

        await access.CatchUpCatalogForAsync(
            from wanted in request.TopicPartitions
            from partition in wanted.Partitions
            select (wanted.Topic, partition));
        return new ElectLeadersResponse { ReplicaElectionResults = Array.ConvertAll(request.TopicPartitions, wanted => Judge(admin, wanted)) };
    }

    private static ElectLeadersResponse.ReplicaElectionResult Judge(
        AdminScope admin, ElectLeadersRequest.ElectedTopic wanted)
    {
        var isKnown = admin.Topics.Find(wanted.Topic) is not null;
        return new ElectLeadersResponse.ReplicaElectionResult
        {
            Topic = wanted.Topic,
            PartitionResult = Array.ConvertAll(wanted.Partitions, partition =>
            {
                var result = new ElectLeadersResponse.PartitionResult { PartitionId = partition };
                (result.ErrorCode, result.ErrorMessage) = admin.Topics.HasPartition(wanted.Topic, partition)
                    ? (ErrorCode.ElectionNotNeeded, "Leader election not needed for topic partition.")
                    : (ErrorCode.UnknownTopicOrPartition, isKnown ? $"No such partition as {wanted.Topic}-{partition}" : $"No such topic as {ErrorText.FitTopic(wanted.Topic)}");
                return result;
            }),
        };
    }
}
