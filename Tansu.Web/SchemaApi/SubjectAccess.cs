using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Domain;
using Tansu.Domain.Schemas;
using Tansu.Engine.Schemas;

namespace Tansu.Web.SchemaApi;

/// <summary>
/// Judges what one client may do with subjects. The ACLs of a topic cover its subjects, and those of the cluster cover
/// contexts and the whole registry. Kafka's protocol has no resource type for subjects (decision 0027).
/// </summary>
internal sealed class SubjectAccess(IAuthorizer authorizer, Requester sender, UserGroups groups, TimeProvider clock)
{
    private readonly RequestContext _context = RequestContext.OfHttp(sender.Principal, sender.Address, groups, clock);

    /// <summary>Whether the client may do this in a scope.</summary>
    public bool Allows(Operation operation, string scope) => SubjectName.isSubject(scope)
        ? authorizer.Allows(_context, operation, ResourceType.Topic, SubjectName.topicOf(scope))
        : authorizer.Allows(_context, operation, ResourceType.Cluster, null);

    /// <summary>Whether the client may read a subject's schemas.</summary>
    public bool MayRead(string subject) => Allows(Operation.Describe, subject);

    /// <summary>Refuses the request unless the client may do this in a scope. Returns the scope.</summary>
    /// <exception cref="RegistryException">The client lacks the ACL.</exception>
    public string Require(Operation operation, string scope) => Allows(operation, scope)
        ? scope
        : throw Refusal(operation, SubjectName.isSubject(scope) ? $"the topic {SubjectName.topicOf(scope)}" : "the cluster");

    /// <summary>Makes the refusal for a missing ACL.</summary>
    public RegistryException Refusal(Operation operation, string resource) =>
        new(RegistryError.Forbidden, $"{sender.Principal} needs an ACL for {operation} on {resource}.");
}
