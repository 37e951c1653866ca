using Tansu.Client;
using Tansu.Client.Operations;
using Tansu.CommandLine;
using Tansu.Domain;
using ConfigChange = Tansu.CommandLine.ConfigChange;

namespace Tansu.Tool.Connecting;

/// <summary>Translates between the program's own types and those of the client, which knows only Kafka's.</summary>
internal static class ClientValues
{
    /// <summary>The address for a client.</summary>
    public static BrokerAddress ToAddress(this Endpoint endpoint) => new(endpoint.Host, endpoint.Port);

    /// <summary>The changes for a client.</summary>
    public static (string Name, string? Value)[] ToPairs(this ConfigChange[] changes) =>
        Array.ConvertAll(changes, static change => (change.Name, change.Value));

    /// <summary>The ACL for a client.</summary>
    public static AclBinding ToBinding(this Acl acl) => new(
        (sbyte)acl.Resource.Type,
        acl.Resource.Name,
        (sbyte)acl.Resource.Pattern,
        acl.Entry.Principal,
        acl.Entry.Host,
        (sbyte)acl.Entry.Operation,
        (sbyte)acl.Entry.Permission);

    /// <summary>The hold for a client.</summary>
    public static HoldReport ToReport(this Hold hold) => new(
        hold.HoldId, hold.IsOfFork, hold.HeldFor, hold.HeldBy.ActingPrincipal, hold.HeldMomentMs, hold.HeldUntilMs);

    /// <summary>The ACL that a cluster has sent.</summary>
    public static Acl ToAcl(this AclBinding acl) => new(
        new ResourcePattern((ResourceType)acl.ResourceType, acl.ResourceName, (PatternType)acl.PatternType),
        new AclEntry(acl.Principal, acl.Host, (Operation)acl.Operation, (PermissionType)acl.PermissionType));
}
