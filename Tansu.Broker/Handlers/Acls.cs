using Microsoft.FSharp.Core;
using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>Reads filters and changes permissions, for all APIs about permissions.</summary>
internal static class Acls
{
    /// <summary>The memory of a permission in a response.</summary>
    public static long BytesOf(Acl acl) =>
        MessageBudget.ItemBytes + MessageBudget.BytesOf(acl.Resource.Name) + MessageBudget.BytesOf(acl.Entry.Principal);

    /// <summary>The number of "any" in a filter.</summary>
    private const sbyte Any = 1;

    /// <summary>The number of "match" in a filter: every kind of pattern that covers the resource.</summary>
    private const sbyte Match = 2;

    /// <summary>Kafka without an authorizer rejects ACLs with this code, and MirrorMaker continues after it.</summary>
    private static readonly AlteredResult LockoutResult = new(
        ErrorCode.SecurityDisabled,
        "No ACL was changed, because nobody could administer the cluster afterwards. Set SUPER_USERS, or first allow "
        + "Alter on the cluster to a user who can connect (User:ANONYMOUS without authentication).");

    /// <summary>Reads a filter. An error names the field that this broker does not know.</summary>
    public static (AclFilter? Filter, string? Problem) FilterOf(
        sbyte type, string? name, sbyte pattern, string? principal, string? host, sbyte operation, sbyte permission)
    {
        if (!(type == Any || Enum.IsDefined((ResourceType)type)) || !(pattern is Any or Match || Enum.IsDefined((PatternType)pattern)))
        {
            return (null, "Unknown patternFilter.");
        }

        if (!(operation == Any || Enum.IsDefined((Operation)operation)) || !(permission == Any || Enum.IsDefined((PermissionType)permission)))
        {
            return (null, "Unknown entryFilter.");
        }

        return (new AclFilter(
            Optional((ResourceType)type, type != Any),
            Optional(name!, name is not null),
            Optional((PatternType)pattern, pattern is not (Any or Match)),
            matchesResource: pattern == Match,
            Optional(principal!, principal is not null),
            Optional(host!, host is not null),
            Optional((Operation)operation, operation != Any),
            Optional((PermissionType)permission, permission != Any)), null);
    }

    /// <summary>
    /// Submits changes side by side, so that they share a commit. Warns in the log if the client may change no more
    /// permissions afterwards. Rejects all changes if no client could.
    /// </summary>
    /// <returns>The results by resource pattern.</returns>
    public static async Task<Dictionary<ResourcePattern, AlteredResult>> ChangeAsync(
        ClusterAccess access,
        RequestContext context,
        Acl[] acls,
        Func<ResourcePattern, AclEntry[], SecurityCommand> toCommand)
    {
        var patterns = acls.GroupBy(static acl => acl.Resource).ToArray();
        var changes = Array.ConvertAll(
            patterns, pattern => toCommand(pattern.Key, [.. pattern.Select(static acl => acl.Entry)]));
        if (await access.WouldLockOutAsync(context, changes))
        {
            return patterns.ToDictionary(static pattern => pattern.Key, static _ => LockoutResult);
        }

        var results = await SideBySide.RunAsync(
            changes, change => access.AlterAsync(context, CatalogCommand.NewAlterSecurity(change, false)));
        if (acls.Length > 0 && access.Check(context, Operation.Alter, ResourceType.Cluster, name: null) != ErrorCode.None)
        {
            access.Log.Warning(
                "{Principal:l} from {Address} changed ACLs and is no longer authorized to change them. To recover "
                + "access, restart the brokers with SUPER_USERS={SuperUser:l}",
                context.Connection.Principal, context.Connection.Address, context.Connection.Principal);
        }

        return patterns.Zip(results).ToDictionary(static item => item.First.Key, static item => item.Second);
    }

    private static FSharpValueOption<T> Optional<T>(T value, bool isThere) =>
        isThere ? FSharpValueOption<T>.NewValueSome(value) : FSharpValueOption<T>.ValueNone;
}
