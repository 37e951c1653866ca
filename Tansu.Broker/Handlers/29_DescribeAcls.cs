using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>
/// DescribeAcls (API key 29, KIP-140) lists permissions. Version 2 is flexible, 3 brought users (KIP-373).
/// </summary>
internal sealed class DescribeAclsHandler(ClusterAccess access) : Handler<DescribeAclsRequest, DescribeAclsResponse>
{
    /// <summary>The memory of an ACL and of a resource in the response. Their strings belong to the state.</summary>
    private const int AclBytes = 56;
    private const int ResourceBytes = 96;

    public override async ValueTask<DescribeAclsResponse?> HandleAsync(
        RequestContext context,
        DescribeAclsRequest request)
    {
        var (admin, denied) = access.EnterCluster(context, Operation.Describe);
        if (admin is null)
        {
            return new DescribeAclsResponse { ErrorCode = denied };
        }

        var (filter, problem) = Acls.FilterOf(
            request.ResourceTypeFilter,
            request.ResourceNameFilter,
            request.PatternTypeFilter,
            request.PrincipalFilter,
            request.HostFilter,
            request.Operation,
            request.PermissionType);
        if (filter is null)
        {
            return new DescribeAclsResponse { ErrorCode = ErrorCode.InvalidRequest, ErrorMessage = problem };
        }

        // Tools read back what they have written, perhaps through another broker.
        await admin.Topics.CatchUpCatalogAsync();
        var matching =
            from pattern in admin.Cluster.Catalog.Security.Acls
            let entries = pattern.Value.Where(entry => AclModule.matches(filter, new Acl(pattern.Key, entry)))
            where entries.Any()
            select (Resource: pattern.Key, Entries: entries);
        await access.Messages.HoldResponseAsync(context, matching.Select(static one =>
            ResourceBytes + MessageBudget.BytesOf(one.Resource.Name) + one.Entries.Sum(BytesOf)));
        return new DescribeAclsResponse
        {
            Resources = [.. matching.Select(static one => new DescribeAclsResponse.DescribeAclsResource
            {
                ResourceType = (sbyte)one.Resource.Type,
                ResourceName = one.Resource.Name,
                PatternType = (sbyte)one.Resource.Pattern,
                Acls = [.. one.Entries.Select(static entry => new DescribeAclsResponse.AclDescription
                {
                    Principal = entry.Principal,
                    Host = entry.Host,
                    Operation = (sbyte)entry.Operation,
                    PermissionType = (sbyte)entry.Permission,
                })],
            })],
        };
    }

    private static long BytesOf(AclEntry entry) =>
        AclBytes + MessageBudget.BytesOf(entry.Principal) + MessageBudget.BytesOf(entry.Host);
}
