using Microsoft.FSharp.Collections;
using Tansu.Domain;

namespace Tansu.Broker.Requests;

/// <summary>The settings of one broker about permissions.</summary>
internal sealed record AclSettings
{
    /// <summary>The users who may do everything (<c>--super-users</c>).</summary>
    public FSharpSet<string> SuperUsers { get; init; } = SetModule.Empty<string>();

    /// <summary>
    /// Whether everybody may do everything with a resource that no permission is about
    /// (<c>--allow-everyone-if-no-acl-found</c>); null if the user has not said.
    /// </summary>
    public bool? AllowsWithoutAcl { get; init; }

    /// <summary>Whether clients log in at one of the broker's listeners.</summary>
    public bool HasLogin { get; init; }

    /// <summary>Whether a client can authenticate with a certificate.</summary>
    public bool AcceptsCertificates { get; init; }

    /// <summary>Whether no client gets in without a certificate.</summary>
    public bool RequiresCertificates { get; init; }

    /// <summary>Whether the operator wants a closed cluster to be open again (<c>--open-cluster</c>).</summary>
    public bool OpensCluster { get; init; }

    /// <summary>Whether these settings keep out clients that do not authenticate.</summary>
    public bool ClosesCluster => HasLogin || RequiresCertificates || (!IsOpenWithoutAcls && !SuperUsers.Contains("User:ANONYMOUS"));

    /// <summary>
    /// The most memory for remembered verdicts. Beyond that the broker forgets all, since clients choose the names.
    /// </summary>
    public long VerdictBytes { get; init; } = 16 * 1024 * 1024;

    /// <summary>
    /// Whether everybody may do everything as long as the cluster has no permission: nobody has begun to close it.
    /// </summary>
    public bool IsOpenWithoutAcls => AllowsWithoutAcl ?? (!HasLogin && SuperUsers.IsEmpty);

    /// <summary>The sentence that says how to end <see cref="IsOpenWithoutAcls"/>.</summary>
    public string RemedyIfOpen => "To restrict access, " + (AllowsWithoutAcl, SuperUsers.IsEmpty) switch
    {
        (true, true) => "restart the brokers with SUPER_USERS and ALLOW_EVERYONE_IF_NO_ACL_FOUND=false",
        (true, false) => "restart the brokers with ALLOW_EVERYONE_IF_NO_ACL_FOUND=false",
        _ => "create an ACL, or restart the brokers with SUPER_USERS",
    };

    /// <summary>The settings in force. A broker that lacks those which closed the cluster does not open it.</summary>
    public AclSettings Within(SecurityState security) =>
        Security.isClosed(security) && !ClosesCluster && !OpensCluster ? this with { AllowsWithoutAcl = false } : this;

    /// <summary>The policy in force for a cluster with ACLs.</summary>
    public AclPolicy PolicyOf(SecurityState security) => new(SuperUsers, Within(security).AllowsWithoutAcl ?? false);
}

/// <summary>
/// Judges requests by the permissions in the catalog. A change counts as soon as this broker has read it. Safe to use
/// from many threads.
/// </summary>
/// <param name="settings">The broker's settings.</param>
/// <param name="catalog">Returns the newest catalog that this broker knows.</param>
internal sealed class AclAuthorizer(AclSettings settings, Func<CatalogState> catalog) : IAuthorizer
{
    private readonly Lock _lock = new();
    private AclVerdicts? _current;

    /// <summary>Gets a warning when a change, at any broker, lets everybody in where ACLs kept clients out.</summary>
    public Action<string>? OnOpened { get; init; }

    public bool IsOpenToAll => Current().IsOpen;

    /// <summary>Whether nobody may do anything, since there are no super users and no permissions.</summary>
    public bool IsClosedToAll => settings.SuperUsers.IsEmpty && Current() is { IsOpen: false, HasAcls: false };

    // The tool and the console warn the operator before the ACL that closes an open cluster.
    public bool WouldLockOut(RequestContext context, SecurityCommand[] changes) =>
        !(context.Connection.IsOwnTool && IsOpenToAll && settings.AllowsWithoutAcl is null) && WouldLockOut(changes);

    /// <summary>Whether no client could administer the cluster after these changes.</summary>
    public bool WouldLockOut(SecurityCommand[] changes)
    {
        var after = Lockout.after(catalog().Security, changes);
        var inForce = settings.Within(after);
        var policy = new AclPolicy(
            inForce.SuperUsers, after.Acls.IsEmpty ? inForce.IsOpenWithoutAcls : inForce.AllowsWithoutAcl ?? false);

        // In a closed cluster, other brokers may have the listeners for authentication.
        var canAuthenticate = settings.HasLogin || settings.AcceptsCertificates || Security.isClosed(after);
        return !Lockout.hasAdministrator(policy, canAuthenticate, after);
    }

    public bool Allows(RequestContext context, Operation operation, ResourceType type, string? name)
    {
        var current = Current();
        return current.IsOpen || current.Allows(
            RequesterOf(context), context.Connection.Groups, operation, type, name ?? AclModule.ClusterName);
    }

    public bool AllowsSome(RequestContext context, Operation operation, ResourceType type)
    {
        var current = Current();
        return current.IsOpen || current.AllowsSome(RequesterOf(context), context.Connection.Groups, operation, type);
    }

    private static Requester RequesterOf(RequestContext context) =>
        new(context.Connection.Principal, context.Connection.Address);

    private AclVerdicts Current()
    {
        var security = catalog().Security;
        var current = Volatile.Read(ref _current);
        return current is not null && current.AreBy(security) && !current.IsFull ? current : Renew();
    }

    private AclVerdicts Renew()
    {
        lock (_lock)
        {
            // Another thread may have done it, perhaps by a newer catalog.
            var security = catalog().Security;
            if (_current is null || !_current.AreBy(security) || _current.IsFull)
            {
                var next = AclVerdicts.By(settings, security, _current);
                if (_current is not null && next.DescribeOpening(_current, settings) is { } opening)
                {
                    OnOpened?.Invoke(opening);
                }

                Volatile.Write(ref _current, next);
            }

            return _current;
        }
    }
}
