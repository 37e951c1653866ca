using Tansu.Broker.Core;
using Tansu.Broker.Login;
using Tansu.Broker.Network;
using Tansu.Broker.Quotas;
using Tansu.Broker.Requests;
using Tansu.Broker.Securing;
using Tansu.Codec;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Nodes;
using Tansu.Log;

namespace Tansu.Broker.Access;

/// <summary>The nodes, users and quotas of the cluster, and all its state for a request that may have it.</summary>
internal sealed class ClusterAccess(
    BrokerAccess common,
    Authenticator logins,
    QuotaManager quotas,
    LocalhostWarning localhostWarning,
    string storeDescription) : CatalogAccess(common)
{
    /// <summary>The time after its start for which a broker waits for its connections to other brokers.</summary>
    private static readonly TimeSpan ConnectingTime = TimeSpan.FromSeconds(2);

    private readonly long _createdAt = common.TimeProvider.GetTimestamp();

    /// <summary>Gives all topics and groups to a request that may do this to the cluster.</summary>
    public (AdminScope? Scope, ErrorCode Error) EnterCluster(RequestContext context, Operation operation) =>
        Check(context, operation, ResourceType.Cluster, name: null) is var error and not ErrorCode.None
            ? (null, error)
            : (new AdminScope(Cluster, TopicDirectory, storeDescription), ErrorCode.None);

    /// <inheritdoc cref="IAuthorizer.IsOpenToAll"/>
    public bool IsOpenToAll => Authorizer.IsOpenToAll;

    /// <inheritdoc cref="IAuthorizer.WouldLockOut"/>
    public async Task<bool> WouldLockOutAsync(RequestContext context, SecurityCommand[] changes)
    {
        if (changes.Length == 0 || !Authorizer.WouldLockOut(context, changes))
        {
            return false;
        }

        // Another broker may just have stored an administrator's ACL.
        await CatchUpCatalogAsync();
        return Authorizer.WouldLockOut(context, changes);
    }

    /// <summary>Whether a user other than these may alter the cluster, from the address of a request.</summary>
    public async Task<bool> HasAdministratorBesideAsync(RequestContext context, IEnumerable<string> users)
    {
        await CatchUpCatalogAsync();
        return logins.Users.All.Select(static user => user.Name).Except(users).Any(name => Authorizer.Allows(
            RequestContext.OfHttp($"User:{name}", context.Connection.Address, UserGroups.None, TimeProvider),
            Operation.Alter,
            ResourceType.Cluster,
            name: null));
    }

    /// <inheritdoc cref="Cluster.ClusterId"/>
    public string ClusterId => Cluster.ClusterId;

    /// <summary>The time for which the cluster keeps its past.</summary>
    public TimeSpan HistoryLength => Cluster.History.Length;

    /// <inheritdoc cref="Cluster.Self"/>
    public Node Self => Cluster.Self;

    /// <inheritdoc cref="Cluster.Nodes"/>
    public LiveNodes Nodes => Cluster.Nodes;

    /// <summary>Whether this broker leaves its roles to brokers near the store.</summary>
    public bool IsDistant => Cluster.Peers is { IsDistant: true };

    /// <inheritdoc cref="Cluster.NodesBehind"/>
    public LiveNodes NodesBehind(string listener) => Cluster.NodesBehind(listener);

    /// <inheritdoc cref="Cluster.IsOnlyAddress"/>
    public bool IsOnlyAddress(string listener) => Cluster.IsOnlyAddress(listener);

    /// <inheritdoc cref="Cluster.OwnIdBehind"/>
    public int OwnIdBehind(string listener) => Cluster.OwnIdBehind(listener);

    /// <summary>
    /// Completes once the roles are fit to tell. A broker that has just started waits for its first connections, since
    /// it would send all clients to one node without them.
    /// </summary>
    public async Task RenewRolesAsync()
    {
        await RenewCatalogAsync();
        while (TimeProvider.GetElapsedTime(_createdAt) < ConnectingTime
            && Cluster.Peers is { IsConnecting: true }
            && Nodes.Maintainers.Length > 1)
        {
            await Task.Delay(TimeSpan.FromMilliseconds(10), TimeProvider);
        }
    }

    /// <summary>The live nodes with the addresses and roles that the client of a request is told.</summary>
    public LiveNodes NodesFor(RequestContext context)
    {
        var nodes = NodesBehind(context.Connection.Listener);
        localhostWarning.Check(context.Connection, nodes);
        return ClientZone.Narrow(nodes, context, Settings);
    }

    /// <summary>The live nodes with the roles that the client of a request is told.</summary>
    public LiveNodes RolesFor(RequestContext context) =>
        ClientZone.Narrow(Cluster.NodesBehind(context.Connection.Listener), context, Settings);

    /// <summary>The node whose groups, transactions and partitions a request lists.</summary>
    public int ListedNodeId(RequestContext context) =>
        context.Connection.ListedNodeId ?? Cluster.OwnIdBehind(context.Connection.Listener);

    /// <inheritdoc cref="Tansu.Engine.Cluster.AnswersFor"/>
    public bool AnswersFor(int nodeId) => Cluster.AnswersFor(nodeId);

    /// <summary>
    /// The node that has all roles for a client that would lose records with several leaders; null for other clients.
    /// Each send is then one request, which is retried as a whole. All brokers choose the same node (decision 0091).
    /// </summary>
    public static Node? OnlyNodeFor(RequestContext context, LiveNodes nodes) =>
        context.Connection.Has(Quirk.LosesPartialSends)
            ? nodes.CoordinatorOf($"{context.Connection.Address} {context.ClientId}", shard: 0)
            : null;

    /// <summary>The node to name as the coordinator of a group or a transactional id.</summary>
    public Node CoordinatorOf(RequestContext context, LiveNodes nodes, string key) =>
        OnlyNodeFor(context, nodes) ?? nodes.CoordinatorOf(key, Cluster.ShardOf(key).Index);

    /// <summary>Logs clients in.</summary>
    public Authenticator Logins => logins;

    /// <inheritdoc cref="QuotaManager.Index"/>
    public QuotaIndex Quotas => quotas.Index;

    /// <summary>The settings that a group has for itself, to check a change of them.</summary>
    public IReadOnlyDictionary<string, string> OwnConfigsOfGroup(string groupId) =>
        Catalog.ownerConfigs(Cluster.Catalog, ConfigOwner.NewOneGroup(groupId));

    /// <summary>The settings of a topic, with the cluster's defaults; null if there is no such topic.</summary>
    public IReadOnlyDictionary<string, string>? ConfigsOfTopic(string name) =>
        TopicDirectory.Find(name) is { } topic ? Catalog.configsOf(Cluster.Catalog, topic) : null;

    /// <summary>Checks the current request before work that does not pass through a log as its command.</summary>
    public async Task<bool> IsRequestStaleAsync()
    {
        if (RequestTicket.Current is not { } ticket)
        {
            return false;
        }

        var isUnsure = ticket.IsDelayed && !await TopicDirectory.CatchUpAsync(TimeSpan.Zero, Cluster.Shards);
        return ticket.MustDrop(hasOtherWriter: isUnsure);
    }
}
