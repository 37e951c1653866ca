using Serilog;
using Serilog.Events;
using Tansu.Adapters.Stores;
using Tansu.Broker.Core;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Broker.Settings;
using Tansu.Codec;
using Tansu.Domain;
using Tansu.Domain.Schemas;
using Tansu.Engine;

namespace Tansu.Broker.Access;

/// <summary>
/// The broker as handlers reach it. This class has the settings and the check of ACLs. A handler takes the parts that
/// it needs: <see cref="TopicAccess"/>, <see cref="RecordAccess"/>, <see cref="GroupAccess"/>,
/// <see cref="TransactionAccess"/> or <see cref="ClusterAccess"/>.
/// </summary>
/// <remarks>
/// A part gives a topic, a group, a transactional id or the whole cluster only for a request, and the handler names the
/// request's operation. So no API can forget to ask the <see cref="IAuthorizer"/>. Methods that find a resource return
/// it, or the error to answer. Methods that list resources leave out those that the client may not see.
/// <see cref="ApiPermissions"/> has the operations of each API.
/// </remarks>
internal class BrokerAccess(
    Cluster cluster,
    TopicDirectory topics,
    BrokerSettings settings,
    IAuthorizer authorizer,
    Auditor auditor,
    MessageBudget messages,
    ILogger log,
    RateLimitedLog refusals,
    TimeProvider clock)
{
    /// <summary>Creates a part on the services that all parts share.</summary>
    protected BrokerAccess(BrokerAccess common)
        : this(
            common.Cluster,
            common.TopicDirectory,
            common.Settings,
            common.Authorizer,
            common.Auditor,
            common.Messages,
            common.Log,
            common.Refusals,
            common.TimeProvider)
    {
    }

    /// <summary>The broker's settings.</summary>
    public BrokerSettings Settings => settings;

    /// <summary>The broker's log.</summary>
    public ILogger Log => log;

    /// <summary>The clock.</summary>
    public TimeProvider TimeProvider => clock;

    /// <summary>The time in milliseconds since 1970.</summary>
    public long NowMs => clock.NowMs();

    /// <summary>The memory budget for the objects of requests and responses.</summary>
    public MessageBudget Messages => messages;

    /// <summary>The cluster, which only the parts reach without an ACL check.</summary>
    protected Cluster Cluster => cluster;

    /// <summary>Looks up topics without an ACL check.</summary>
    protected TopicDirectory TopicDirectory => topics;

    /// <summary>Decides which client may do what.</summary>
    protected IAuthorizer Authorizer => authorizer;

    /// <summary>Records administrative changes.</summary>
    protected Auditor Auditor => auditor;

    /// <summary>Limits the log lines about rejected requests.</summary>
    protected RateLimitedLog Refusals => refusals;

    /// <summary>Asks whether a request may do this to a resource, which need not exist.</summary>
    /// <returns>NONE, or the error to answer.</returns>
    public ErrorCode Check(RequestContext context, Operation operation, ResourceType type, string? name)
    {
        if (Allows(context, operation, type, name))
        {
            return ErrorCode.None;
        }

        if (Log.IsEnabled(LogEventLevel.Information) && Refusals.MayWrite())
        {
            Log.Event("acl.denied").Information(
                "{Principal} from {Address} has no ACL for {Operation} on {ResourceType} {Name}",
                context.Connection.Principal, context.Connection.Address, operation.ToString(), type.ToString(), name ?? AclModule.ClusterName);
        }

        return type switch
        {
            ResourceType.Topic => ErrorCode.TopicAuthorizationFailed,
            ResourceType.Group => ErrorCode.GroupAuthorizationFailed,
            ResourceType.TransactionalId => ErrorCode.TransactionalIdAuthorizationFailed,
            _ => ErrorCode.ClusterAuthorizationFailed,
        };
    }

    /// <summary>
    /// The operations that the client may do on a resource: bit n stands for operation n. Those on the cluster are only
    /// for clients that may describe it.
    /// </summary>
    public int AllowedOperations(RequestContext context, ResourceType type, string? name)
    {
        var allowed = 0;
        if (type == ResourceType.Cluster && !Authorizer.Allows(context, Operation.Describe, type, name))
        {
            return allowed;
        }

        foreach (var operation in AuthorizedOperations.On(type))
        {
            allowed |= Authorizer.Allows(context, operation, type, name) ? 1 << (int)operation : 0;
        }

        return allowed;
    }

    /// <summary>Whether the schema registry would show the client this subject.</summary>
    public bool MayReadSubject(RequestContext context, string subject) =>
        Authorizer.Allows(context, Operation.Describe, ResourceType.Topic, SubjectName.topicOf(subject));

    /// <summary>Whether the client may read, write or configure a topic.</summary>
    public bool MayUseTopic(RequestContext context, string topic) =>
        Authorizer.Allows(context, Operation.Read, ResourceType.Topic, topic)
        || Authorizer.Allows(context, Operation.Write, ResourceType.Topic, topic)
        || Authorizer.Allows(context, Operation.AlterConfigs, ResourceType.Topic, topic);

    /// <summary>Logs changes that a request has made in shards, and adds them to the audit trail.</summary>
    /// <remarks>
    /// For a change that the history can undo, <paramref name="begunAtMs"/> is <see cref="NowMs"/> from before it.
    /// </remarks>
    public Task AuditAsync(
        RequestContext context,
        string action,
        IEnumerable<(string Subject, string Details)> changes,
        long begunAtMs = long.MaxValue) =>
        Auditor.RecordAsync(
            ActorOf(context),
            [.. changes.Select(change => new AuditedChange(AuditArea.Data, action, change.Subject, change.Details))],
            begunAtMs);

    /// <inheritdoc cref="RateLimitedLog.IsFirstAbout"/>
    public bool MayLog(string cause) => Refusals.IsFirstAbout(cause);

    /// <summary>Whether to log a failed read. An outage is one cause, and each corrupt partition is another.</summary>
    public bool MayLogRead(Exception failure, string? topic, int partition) => MayLog(failure switch
    {
        StoreUnavailableException or TimeoutException => "reads from an unavailable store",
        StoreRefusedException { IsDamage: false } => "reads that the store rejected",
        _ => $"unreadable records in {topic}-{partition}",
    });

    /// <summary>The author of a request's changes.</summary>
    protected static Actor ActorOf(RequestContext context) => new(context.Connection.Principal, context.Connection.Address.ToString());

    /// <summary>Judges every request: by the permission that the API needs, or by one that serves as well.</summary>
    protected bool Allows(RequestContext context, Operation operation, ResourceType type, string? name)
    {
        var need = context.Permissions.Find(operation, type);
        var isAllowed = Authorizer.Allows(context, operation, type, name)
            || (need.OrOnCluster is { } wider && Authorizer.Allows(context, wider, ResourceType.Cluster, name: null))
            || (need.OrOnSomeTopic is { } some && Authorizer.AllowsSome(context, some, ResourceType.Topic));
        context.MayChange |= isAllowed && operation is not (Operation.Read or Operation.Describe or Operation.DescribeConfigs);
        return isAllowed;
    }

    /// <summary>Stops a handler that has forgotten to ask for a permission, or to heed the answer.</summary>
    protected static void RequireChange(RequestContext context)
    {
        if (!context.MayChange)
        {
            throw new InvalidOperationException("the handler changes the cluster for a request without permission to change anything");
        }
    }
}
