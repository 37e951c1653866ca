using Tansu.Broker.Access;
using Tansu.Broker.Aliases;
using Tansu.Broker.Core;
using Tansu.Broker.Leaders;
using Tansu.Broker.Operations;
using Tansu.Broker.Requests;
using Tansu.Broker.Shares;

namespace Tansu.Broker.Handlers;

/// <summary>Lists the handlers of all APIs. A new handler is added here.</summary>
internal static class HandlerList
{
    /// <summary>Creates all handlers of a broker. Without a surveyor they reject surveys.</summary>
    public static ApiTable Create(BrokerCore broker, ISurveyor? surveyor = null)
    {
        var access = AccessWiring.CommonOf(broker);
        var topics = new TopicAccess(access);
        var records = AccessWiring.RecordsOf(broker);
        var cluster = AccessWiring.ClusterOf(broker);
        var leaders = new LeaderWatch(cluster, topics);
        var groups = new GroupAccess(access, leaders.MovesCoordinator);
        var subscriptions = new SubscriptionAccess(access);
        var shares = new ShareAccess(access, broker.Cluster.Shares);
        var transactions = new TransactionAccess(access, leaders.MovesCoordinator);
        var operations = AccessWiring.OperationsOf(broker, surveyor);
        var watches = new ProducerWatches(
            broker.Settings, broker.AliasGrants, broker.Advice, cluster.NodesFor, broker.IsStoreSlow);
        var hints = new LeaderHints(cluster, topics);
        broker.DetachConnections += watches.DetachConnections;
        broker.DetachConnections += shares.Sessions.DetachConnections;
        var apiVersions = new ApiVersionsHandler(
            (clusterId, nodeId) => clusterId == broker.Cluster.ClusterId && broker.Cluster.AnswersFor(nodeId))
        {
            Level = () => broker.Cluster.Catalog.Level,
            ShardCount = () => broker.Cluster.Shards.Count,
        };
        var table = new ApiTable(
        [
            new ProduceHandler(records, transactions, watches, leaders, hints),
            new FetchHandler(records, cluster, leaders, hints),
            new ListOffsetsHandler(topics),
            new MetadataHandler(topics, cluster, watches),
            new OffsetCommitHandler(groups, topics, broker.CommitRetries),
            new OffsetFetchHandler(groups, topics),
            new FindCoordinatorHandler(cluster),
            new JoinGroupHandler(groups),
            new HeartbeatHandler(groups),
            new LeaveGroupHandler(groups),
            new SyncGroupHandler(groups),
            new DescribeGroupsHandler(groups),
            new ListGroupsHandler(groups),
            new SaslHandshakeHandler(broker.Logins),
            apiVersions,
            new CreateTopicsHandler(topics, cluster),
            new DeleteTopicsHandler(topics),
            new DeleteRecordsHandler(topics),
            new InitProducerIdHandler(transactions),
            new OffsetForLeaderEpochHandler(topics),
            new AddPartitionsToTxnHandler(transactions, topics, cluster),
            new AddOffsetsToTxnHandler(groups, transactions),
            new EndTxnHandler(transactions),
            new WriteTxnMarkersHandler(cluster),
            new TxnOffsetCommitHandler(groups, transactions, topics),
            new DescribeAclsHandler(cluster),
            new CreateAclsHandler(cluster),
            new DeleteAclsHandler(cluster),
            new DescribeConfigsHandler(topics, groups, cluster, operations),
            new AlterConfigsHandler(cluster),
            new AlterReplicaLogDirsHandler(cluster),
            new DescribeLogDirsHandler(cluster, topics),
            new SaslAuthenticateHandler(broker.Logins),
            new CreatePartitionsHandler(topics, cluster),
            new CreateDelegationTokenHandler(),
            new RenewDelegationTokenHandler(),
            new ExpireDelegationTokenHandler(),
            new DescribeDelegationTokenHandler(),
            new DeleteGroupsHandler(groups),
            new ElectLeadersHandler(cluster),
            new IncrementalAlterConfigsHandler(cluster, operations),
            new AlterPartitionReassignmentsHandler(cluster),
            new ListPartitionReassignmentsHandler(access),
            new OffsetDeleteHandler(groups, topics),
            new DescribeClientQuotasHandler(cluster),
            new AlterClientQuotasHandler(cluster),
            new DescribeUserScramCredentialsHandler(cluster),
            new AlterUserScramCredentialsHandler(cluster),
            new UpdateFeaturesHandler(cluster),
            new DescribeClusterHandler(cluster),
            new DescribeProducersHandler(records),
            new DescribeTransactionsHandler(transactions, topics),
            new ListTransactionsHandler(transactions),
            new ConsumerGroupHeartbeatHandler(groups, subscriptions),
            new ConsumerGroupDescribeHandler(groups, topics),
            new GetTelemetrySubscriptionsHandler(access),
            new PushTelemetryHandler(access),
            new ListConfigResourcesHandler(cluster),
            new DescribeTopicPartitionsHandler(topics, cluster),
            new ShareGroupHeartbeatHandler(shares, groups),
            new ShareGroupDescribeHandler(groups),
            new ShareFetchHandler(shares, records, hints),
            new ShareAcknowledgeHandler(shares),
            new StreamsGroupHeartbeatHandler(groups, subscriptions),
            new StreamsGroupDescribeHandler(groups, topics),
            new DescribeShareGroupOffsetsHandler(groups, topics),
            new AlterShareGroupOffsetsHandler(groups, topics),
            new DeleteShareGroupOffsetsHandler(groups, topics),
            new StreamsGroupTopologyDescriptionUpdateHandler(groups),
        ])
        {
            Messages = broker.Messages,
            RenewPermissions = cluster.RenewConfigsAndAclsAsync,
        };
        apiVersions.Describe(table);
        return table;
    }
}
