using Microsoft.FSharp.Collections;
using Tansu.Broker.Access;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>Manual assignments of replicas to nodes. They decide only the nodes that Metadata reports.</summary>
internal static class Assignments
{
    /// <summary>Adds assignments to a command about topics, if there are any to store.</summary>
    /// <param name="command">The command.</param>
    /// <param name="validateOnly">Whether the command changes nothing.</param>
    /// <param name="topics">The assigned partitions for each item of the command.</param>
    public static CatalogCommand AddTo(
        CatalogCommand command, bool validateOnly, IEnumerable<IEnumerable<(int Partition, int[] NodeIds)>> topics)
    {
        var maps = topics.Select(static topic => MapModule.OfSeq(topic.Select(static one => one.ToTuple()))).ToArray();
        return validateOnly || Array.TrueForAll(maps, static map => map.IsEmpty)
            ? command
            : CatalogCommand.NewWithReplicas(maps, command);
    }

    /// <summary>Checks the replicas assigned to one partition; null if they are valid.</summary>
    /// <param name="cluster">The live nodes.</param>
    /// <param name="brokerIds">The nodes named for the replicas.</param>
    /// <param name="replicationFactor">The number of replicas that the topic's other partitions have; null for
    /// any.</param>
    public static Refusal? Check(ClusterAccess cluster, int[] brokerIds, int? replicationFactor = null)
    {
        if (brokerIds.Length == 0)
        {
            return Refusal.NewInvalidReplicaAssignment("The manual partition assignment includes an empty replica list.");
        }

        var nodes = cluster.Nodes;
        var seen = new HashSet<int>();
        foreach (var id in brokerIds.Order())
        {
            if (!nodes.Contains(id) && !cluster.AnswersFor(id))
            {
                return Refusal.NewInvalidReplicaAssignment($"The manual partition assignment includes broker {id}, but no such broker is registered.");
            }

            if (!seen.Add(id))
            {
                return Refusal.NewInvalidReplicaAssignment($"The manual partition assignment includes the broker {id} more than once.");
            }
        }

        return replicationFactor is { } others && others != brokerIds.Length
            ? Refusal.NewInvalidReplicaAssignment(
                $"The manual partition assignment includes a partition with {brokerIds.Length} replica(s), but this is not consistent with previous "
                + $"partitions, which have {others} replica(s).")
            : null;
    }
}
