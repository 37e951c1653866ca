namespace Tansu.Broker.Requests;

/// <summary>
/// The permissions that each API asks for, as in Kafka's <c>KafkaApis</c> and <c>ControllerApis</c>. A broker does not
/// start if a handler's API is missing here. A handler cannot ask for a permission that its API does not have here.
/// </summary>
internal sealed class ApiPermissions
{
    /// <summary>For APIs that everybody may use.</summary>
    public static readonly ApiPermissions None = new([]);

    private static readonly Dictionary<string, ApiPermissions> All = new(StringComparer.Ordinal)
    {
        // Only the copies of `tansu mirror` need Alter.
        ["Produce"] = Of(Topic(Operation.Write), TransactionalId(Operation.Write), Cluster(Operation.Alter)),
        ["Fetch"] = Of(Topic(Operation.Read)),
        ["ListOffsets"] = Of(Topic(Operation.Describe)),
        ["Metadata"] = Of(Topic(Operation.Describe), Topic(Operation.Create) with { OrOnCluster = Operation.Create }),
        ["OffsetCommit"] = Of(Group(Operation.Read), Topic(Operation.Read)),
        ["OffsetFetch"] = Of(Group(Operation.Describe), Topic(Operation.Describe)),
        ["FindCoordinator"] = Of(Group(Operation.Describe), TransactionalId(Operation.Describe)),
        ["JoinGroup"] = Of(Group(Operation.Read)),
        ["Heartbeat"] = Of(Group(Operation.Read)),
        ["LeaveGroup"] = Of(Group(Operation.Read)),
        ["SyncGroup"] = Of(Group(Operation.Read)),
        ["ConsumerGroupHeartbeat"] = Of(Group(Operation.Read), Topic(Operation.Describe)),
        ["ConsumerGroupDescribe"] = Of(Group(Operation.Describe), Topic(Operation.Describe)),
        ["DescribeGroups"] = Of(Group(Operation.Describe)),
        ["ListGroups"] = Of(Group(Operation.Describe) with { OrOnCluster = Operation.Describe }),
        ["CreateTopics"] = Of(Topic(Operation.Create) with { OrOnCluster = Operation.Create }, Topic(Operation.DescribeConfigs)),
        ["DeleteTopics"] = Of(
            Topic(Operation.Delete) with { OrOnCluster = Operation.Delete },
            Topic(Operation.Describe) with { OrOnCluster = Operation.Delete }),
        ["DeleteRecords"] = Of(Topic(Operation.Delete)),
        ["InitProducerId"] = Of(
            TransactionalId(Operation.Write),
            Cluster(Operation.IdempotentWrite) with { OrOnSomeTopic = Operation.Write }),
        ["OffsetForLeaderEpoch"] = Of(Topic(Operation.Describe) with { OrOnCluster = Operation.ClusterAction }),

        // Only brokers send version 4 and later, so it needs ClusterAction instead.
        ["AddPartitionsToTxn"] = Of(TransactionalId(Operation.Write), Topic(Operation.Write), Cluster(Operation.ClusterAction)),
        ["AddOffsetsToTxn"] = Of(TransactionalId(Operation.Write), Group(Operation.Read)),
        ["EndTxn"] = Of(TransactionalId(Operation.Write)),
        ["WriteTxnMarkers"] = Of(Cluster(Operation.Alter) with { OrOnCluster = Operation.ClusterAction }),
        ["TxnOffsetCommit"] = Of(TransactionalId(Operation.Write), Group(Operation.Read), Topic(Operation.Read)),
        ["DescribeAcls"] = Of(Cluster(Operation.Describe)),
        ["CreateAcls"] = Of(Cluster(Operation.Alter)),
        ["DeleteAcls"] = Of(Cluster(Operation.Alter)),

        // Only Tansu's own operations need Alter or Read, here and in IncrementalAlterConfigs.
        ["DescribeConfigs"] = Of(
            Topic(Operation.DescribeConfigs),
            Topic(Operation.Read),
            Topic(Operation.Describe),
            Group(Operation.DescribeConfigs),
            Group(Operation.Read),
            Group(Operation.Describe),
            TransactionalId(Operation.Describe),
            Cluster(Operation.Describe),
            Cluster(Operation.DescribeConfigs),
            Cluster(Operation.Alter)),
        ["AlterConfigs"] = Of(Topic(Operation.AlterConfigs), Group(Operation.AlterConfigs), Cluster(Operation.AlterConfigs)),
        ["IncrementalAlterConfigs"] = Of(
            Topic(Operation.AlterConfigs),
            Topic(Operation.Read),
            Group(Operation.AlterConfigs),
            Group(Operation.Read),
            Group(Operation.Describe),
            Cluster(Operation.AlterConfigs),
            Cluster(Operation.Alter)),
        ["AlterReplicaLogDirs"] = Of(Cluster(Operation.Alter)),
        ["DescribeLogDirs"] = Of(Cluster(Operation.Describe)),
        ["CreatePartitions"] = Of(Topic(Operation.Alter)),
        ["DeleteGroups"] = Of(Group(Operation.Delete)),
        ["ElectLeaders"] = Of(Cluster(Operation.Alter)),
        ["AlterPartitionReassignments"] = Of(Cluster(Operation.Alter)),
        ["ListPartitionReassignments"] = Of(Cluster(Operation.Describe)),
        ["OffsetDelete"] = Of(Group(Operation.Delete), Topic(Operation.Read)),
        ["DescribeClientQuotas"] = Of(Cluster(Operation.DescribeConfigs)),
        ["AlterClientQuotas"] = Of(Cluster(Operation.AlterConfigs)),
        ["DescribeUserScramCredentials"] = Of(Cluster(Operation.Describe)),
        ["AlterUserScramCredentials"] = Of(Cluster(Operation.Alter)),
        ["UpdateFeatures"] = Of(Cluster(Operation.Alter)),
        ["DescribeProducers"] = Of(Topic(Operation.Read)),
        ["DescribeTransactions"] = Of(TransactionalId(Operation.Describe), Topic(Operation.Describe)),
        ["ListTransactions"] = Of(TransactionalId(Operation.Describe)),
        ["ListConfigResources"] = Of(Cluster(Operation.DescribeConfigs)),
        ["DescribeTopicPartitions"] = Of(Topic(Operation.Describe)),
        ["ShareGroupHeartbeat"] = Of(Group(Operation.Read), Topic(Operation.Describe)),
        ["ShareGroupDescribe"] = Of(Group(Operation.Describe), Topic(Operation.Describe)),
        ["ShareFetch"] = Of(Group(Operation.Read), Topic(Operation.Read)),
        ["ShareAcknowledge"] = Of(Group(Operation.Read), Topic(Operation.Read)),
        ["StreamsGroupHeartbeat"] = Of(
            Group(Operation.Read), Topic(Operation.Describe), Topic(Operation.Create) with { OrOnCluster = Operation.Create }),
        ["StreamsGroupDescribe"] = Of(Group(Operation.Describe), Topic(Operation.Describe)),
        ["StreamsGroupTopologyDescriptionUpdate"] = Of(Group(Operation.Read)),
        ["DescribeShareGroupOffsets"] = Of(Group(Operation.Describe), Topic(Operation.Describe)),
        ["AlterShareGroupOffsets"] = Of(Group(Operation.Read), Topic(Operation.Read)),
        ["DeleteShareGroupOffsets"] = Of(Group(Operation.Delete), Topic(Operation.Read)),

        // Clients find the cluster and log in by these. DescribeCluster shows the allowed operations only to clients
        // with Describe on the cluster.
        ["ApiVersions"] = None,
        ["SaslHandshake"] = None,
        ["SaslAuthenticate"] = None,
        ["DescribeCluster"] = None,
        ["GetTelemetrySubscriptions"] = None,
        ["PushTelemetry"] = None,

        // The broker refuses these to everybody.
        ["CreateDelegationToken"] = None,
        ["RenewDelegationToken"] = None,
        ["ExpireDelegationToken"] = None,
        ["DescribeDelegationToken"] = None,
    };

    private readonly Need[] _needs;

    private ApiPermissions(Need[] needs) => _needs = needs;

    /// <summary>The permissions; empty for an API that everybody may use.</summary>
    public ReadOnlySpan<Need> Needs => _needs;

    /// <summary>Finds the permissions of an API.</summary>
    /// <exception cref="InvalidOperationException">The table has no such API.</exception>
    public static ApiPermissions For(string api) => All.TryGetValue(api, out var found)
        ? found
        : throw new InvalidOperationException($"{api} has no entry in {nameof(ApiPermissions)}: add the permissions that Kafka asks for");

    /// <summary>Finds the permission for an operation.</summary>
    /// <exception cref="InvalidOperationException">The API does not ask for it.</exception>
    public Need Find(Operation operation, ResourceType type)
    {
        foreach (var need in _needs)
        {
            if (need.Operation == operation && need.Type == type)
            {
                return need;
            }
        }

        throw new InvalidOperationException($"the API's entry in {nameof(ApiPermissions)} does not have {operation} on {type}");
    }

    private static ApiPermissions Of(params Need[] needs) => new(needs);

    private static Need Topic(Operation operation) => new(operation, ResourceType.Topic);

    private static Need Group(Operation operation) => new(operation, ResourceType.Group);

    private static Need Cluster(Operation operation) => new(operation, ResourceType.Cluster);

    private static Need TransactionalId(Operation operation) => new(operation, ResourceType.TransactionalId);
}
