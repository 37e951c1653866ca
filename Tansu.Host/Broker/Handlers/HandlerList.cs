using Tansu.Host.Requests;

namespace Tansu.Host.Handlers;

/// <summary>Lists the handlers of all APIs. A new handler is added here.</summary>
internal static class HandlerList
{
    /// <summary>Creates all handlers of a broker.</summary>
    public static ApiTable Create(Broker broker)
    {
        ArgumentNullException.ThrowIfNull(broker);
        var access = new BrokerAccess(broker);
        var apiVersions = new ApiVersionsHandler(() => (broker.Cluster.ClusterId, broker.Cluster.Self.Id));
        var table = new ApiTable(
        [
            new ProduceHandler(access),
            new FetchHandler(access),
            new ListOffsetsHandler(access),
            new MetadataHandler(access),
            new OffsetCommitHandler(access),
            new OffsetFetchHandler(access),
            new FindCoordinatorHandler(access),
            new JoinGroupHandler(access),
            new HeartbeatHandler(access),
            new LeaveGroupHandler(access),
            new SyncGroupHandler(access),
            new DescribeGroupsHandler(access),
            new ListGroupsHandler(access),
            new SaslHandshakeHandler(broker.Logins),
            apiVersions,
            new CreateTopicsHandler(access),
            new DeleteTopicsHandler(access),
            new DeleteRecordsHandler(access),
            new InitProducerIdHandler(access),
            new OffsetForLeaderEpochHandler(access),
            new AddPartitionsToTxnHandler(access),
            new AddOffsetsToTxnHandler(access),
            new EndTxnHandler(access),
            new WriteTxnMarkersHandler(access),
            new TxnOffsetCommitHandler(access),
            new DescribeAclsHandler(access),
            new CreateAclsHandler(access),
            new DeleteAclsHandler(access),
            new DescribeConfigsHandler(access),
            new AlterConfigsHandler(access),
            new AlterReplicaLogDirsHandler(access),
            new DescribeLogDirsHandler(access),
            new SaslAuthenticateHandler(broker.Logins),
            new CreatePartitionsHandler(access),
            new CreateDelegationTokenHandler(),
            new RenewDelegationTokenHandler(),
            new ExpireDelegationTokenHandler(),
            new DescribeDelegationTokenHandler(),
            new DeleteGroupsHandler(access),
            new ElectLeadersHandler(access),
            new IncrementalAlterConfigsHandler(access),
            new AlterPartitionReassignmentsHandler(access),
            new ListPartitionReassignmentsHandler(access),
            new OffsetDeleteHandler(access),
            new DescribeClientQuotasHandler(access),
            new AlterClientQuotasHandler(access),
            new DescribeUserScramCredentialsHandler(access),
            new AlterUserScramCredentialsHandler(access),
            new UpdateFeaturesHandler(access),
            new DescribeClusterHandler(access),
            new DescribeProducersHandler(access),
            new DescribeTransactionsHandler(access),
            new ListTransactionsHandler(access),
            new ConsumerGroupHeartbeatHandler(),
            new ConsumerGroupDescribeHandler(),
            new GetTelemetrySubscriptionsHandler(access),
            new PushTelemetryHandler(access),
            new ListConfigResourcesHandler(access),
            new DescribeTopicPartitionsHandler(access),
            .. NewGroupProtocols.Refused,
        ]);
        foreach (var handler in table.All)
        {
            handler.RenewPermissions = access.RenewTopicConfigsAsync;
        }

        table.Messages = broker.Messages;
        apiVersions.Describe(table);
        return table;
    }
}
