using Tansu.Broker.Access;
using Tansu.Broker.Core;
using Tansu.Broker.Operations;

namespace Tansu.Broker.Handlers;

/// <summary>Connects the access classes to a broker's services.</summary>
internal static class AccessWiring
{
    /// <summary>Creates the ACL check, with the services that all access classes share.</summary>
    public static BrokerAccess CommonOf(BrokerCore broker) => new(
        broker.Cluster,
        broker.Topics,
        broker.Settings,
        broker.Authorizer,
        broker.Auditor,
        broker.Messages,
        broker.Log,
        broker.Refusals,
        broker.TimeProvider);

    /// <summary>Creates the access for producing and fetching.</summary>
    public static RecordAccess RecordsOf(BrokerCore broker) => new(
        CommonOf(broker),
        broker.FetchMemory,
        broker.Produced,
        broker.Fetched,
        broker.Usage,
        broker.Cluster.ProducerIds.NextIdAtStart ?? broker.Cluster.Catalog.NextProducerId);

    /// <summary>Creates the access to nodes, users and quotas.</summary>
    public static ClusterAccess ClusterOf(BrokerCore broker) =>
        new(CommonOf(broker), broker.Logins, broker.Quotas, broker.LocalhostWarning, broker.StoreDescription);

    /// <summary>Creates the entry point of Tansu's own operations.</summary>
    public static OperationRequests OperationsOf(BrokerCore broker, ISurveyor? surveyor) =>
        new(ClusterOf(broker), new(CommonOf(broker)), new(CommonOf(broker)), broker.Lags, broker.Jobs, surveyor);
}
