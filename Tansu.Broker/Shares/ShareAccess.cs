using Tansu.Broker.Access;
using Tansu.Broker.Core;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Groups;
using Tansu.Engine.Shares;

namespace Tansu.Broker.Shares;

/// <summary>Finds the topics, locks and sessions of share groups for a request.</summary>
internal sealed class ShareAccess(BrokerAccess common, ShareCoordinator shares) : TopicAccess(common)
{
    /// <summary>The share sessions of this broker's clients.</summary>
    public ShareSessions Sessions { get; } =
        new(shares, common.Settings.MaxFetchSessionPartitions / 4)
        {
            MaxSessions = common.Settings.Get(BrokerFlags.GroupShareMaxSessions),
        };

    /// <summary>The settings of a group, which need not exist.</summary>
    public ShareSettings SettingsOf(string groupId) => Cluster.Shares.SettingsOf(groupId);

    /// <summary>The shard of a session's group. A request was allowed to use the session before.</summary>
    public ClusterShard ShardOf(ShareSession session) => Cluster.ShardOf(session.GroupId);

    /// <summary>Finds the topic of a partition, if the client may read it and a share group can.</summary>
    public (Topic? Topic, ErrorCode Error) FindPartition(RequestContext context, TopicPartition key) =>
        FindTopic(context, Operation.Read, byId: true, key.TopicId.Value, name: null) switch
        {
            (null, var error) => (null, error),
            var (topic, _) when topic.Has(key.Partition) && !InternalTopics.IsInternal(topic.Name) => (topic, ErrorCode.None),
            _ => (null, ErrorCode.UnknownTopicOrPartition),
        };

    /// <summary>The topics of a subscription that exist. A request was allowed to subscribe to them before.</summary>
    public ShareTopic[] TopicsOf(string[] subscription) =>
    [
        .. from name in subscription
           let topic = TopicDirectory.Find(name)
           where topic is not null && !InternalTopics.IsInternal(name)
           select new ShareTopic(name, topic.Id.Value, topic.PartitionCount),
    ];
}
