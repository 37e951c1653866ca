namespace Tansu.Broker.Requests;

/// <summary>Decides which client may do what, as an authorizer of Kafka does.</summary>
/// <remarks>
/// <see cref="ApiPermissions"/> says which permissions an API needs, and <c>BrokerAccess</c> asks for them.
/// </remarks>
internal interface IAuthorizer
{
    /// <summary>Whether everybody may do everything, since nobody has begun to close the cluster.</summary>
    bool IsOpenToAll => false;

    /// <summary>Whether these changes would leave no client that may change ACLs, without a warning before.</summary>
    bool WouldLockOut(RequestContext context, Domain.SecurityCommand[] changes) => false;

    /// <summary>Whether the client that sent a request may do this.</summary>
    /// <param name="context">The request.</param>
    /// <param name="operation">Kafka's operation for the request's API.</param>
    /// <param name="type">The kind of the resource.</param>
    /// <param name="name">The topic's name, the group's or the transactional id; null for the cluster.</param>
    bool Allows(RequestContext context, Operation operation, ResourceType type, string? name);

    /// <summary>
    /// Whether the client that sent a request may do this to at least one resource, which need not exist.
    /// </summary>
    bool AllowsSome(RequestContext context, Operation operation, ResourceType type);
}

/// <summary>Lets every client do everything.</summary>
internal sealed class AllowEverything : IAuthorizer
{
    public bool Allows(RequestContext context, Operation operation, ResourceType type, string? name) => true;

    public bool AllowsSome(RequestContext context, Operation operation, ResourceType type) => true;
}
