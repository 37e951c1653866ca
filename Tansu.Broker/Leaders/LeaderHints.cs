using Tansu.Broker.Access;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Leaders;

/// <summary>
/// Adds the new leaders and their addresses to the partitions of a response that have NOT_LEADER_OR_FOLLOWER (KIP-951).
/// The leader epoch stays the same, so Java ignores the hint and refreshes its metadata.
/// </summary>
internal sealed class LeaderHints(ClusterAccess cluster, TopicAccess topics)
{
    /// <summary>Adds a hint to a partition of a Produce response.</summary>
    public static void Add(
        ProduceResponse response, ProduceResponse.PartitionProduceResponse partition, LeaderHint hint)
    {
        var node = hint.Node;
        partition.CurrentLeader = new() { LeaderId = node.Id, LeaderEpoch = hint.Epoch };
        if (!Array.Exists(response.NodeEndpoints, one => one.NodeId == node.Id))
        {
            response.NodeEndpoints =
            [
                .. response.NodeEndpoints,
                new() { NodeId = node.Id, Host = node.Host, Port = node.Port, Rack = hint.Rack },
            ];
        }
    }

    /// <summary>Completes a Produce response, whose topics have ids or names.</summary>
    public void AddTo(RequestContext context, ProduceResponse response, bool byId)
    {
        Search? search = null;
        foreach (var topic in response.Responses)
        {
            foreach (var partition in topic.PartitionResponses)
            {
                if (Needs(context, partition.ErrorCode))
                {
                    search ??= new(cluster, topics, context, Operation.Write, byId);
                    if (search.Find(topic.TopicId, topic.Name, partition.Index) is { } hint)
                    {
                        Add(response, partition, hint);
                    }
                }
            }
        }
    }

    /// <summary>Completes a Fetch response, whose topics have ids or names.</summary>
    public void AddTo(RequestContext context, FetchResponse response, bool byId)
    {
        Search? search = null;
        foreach (var topic in response.Responses)
        {
            foreach (var partition in topic.Partitions)
            {
                if (Needs(context, partition.ErrorCode))
                {
                    search ??= new(cluster, topics, context, Operation.Read, byId);
                    if (search.Find(topic.TopicId, topic.Topic, partition.PartitionIndex) is { } hint)
                    {
                        partition.CurrentLeader = new() { LeaderId = hint.Node.Id, LeaderEpoch = hint.Epoch };
                    }
                }
            }
        }

        response.NodeEndpoints = search?.Endpoints<FetchResponse.NodeEndpoint>(static (node, rack) =>
            new() { NodeId = node.Id, Host = node.Host, Port = node.Port, Rack = rack }) ?? [];
    }

    /// <summary>Completes a ShareFetch response. Acknowledgements are never redirected, so they need no hint.</summary>
    public void AddTo(RequestContext context, ShareFetchResponse response)
    {
        Search? search = null;
        foreach (var topic in response.Responses)
        {
            foreach (var partition in topic.Partitions)
            {
                if (Needs(context, partition.ErrorCode))
                {
                    search ??= new(cluster, topics, context, Operation.Read, byId: true);
                    if (search.Find(topic.TopicId, name: null, partition.PartitionIndex) is { } hint)
                    {
                        partition.CurrentLeader = new() { LeaderId = hint.Node.Id, LeaderEpoch = hint.Epoch };
                    }
                }
            }
        }

        response.NodeEndpoints = search?.Endpoints<ShareFetchResponse.NodeEndpoint>(static (node, rack) =>
            new() { NodeId = node.Id, Host = node.Host, Port = node.Port, Rack = rack }) ?? [];
    }

    private static bool Needs(RequestContext context, ErrorCode error) =>
        error == ErrorCode.NotLeaderOrFollower && !context.Connection.Has(Quirk.SkipsRefreshAfterHint);

    /// <summary>Finds the leaders for one response, and remembers their nodes.</summary>
    private sealed class Search(
        ClusterAccess cluster, TopicAccess topics, RequestContext context, Operation operation, bool byId)
    {
        private readonly PartitionLeaders _leaders = new(topics, cluster.RolesFor(context));
        private readonly int _ownId = cluster.OwnIdBehind(context.Connection.Listener);
        private readonly HashSet<LeaderHint> _found = [];

        /// <summary>A partition's leader; null if that would lead back to this broker.</summary>
        public LeaderHint? Find(Guid topicId, string? name, int partition)
        {
            var (topic, _) = topics.FindTopic(context, operation, byId, topicId, name);
            if (topic is null || !topic.Has(partition) || _leaders.Of(topic, partition) == _ownId)
            {
                return null;
            }

            var hint = _leaders.HintOf(topic, partition);
            _found.Add(hint);
            return hint;
        }

        public T[] Endpoints<T>(Func<Node, string?, T> describe) =>
            [.. _found.Select(hint => describe(hint.Node, hint.Rack))];
    }
}
