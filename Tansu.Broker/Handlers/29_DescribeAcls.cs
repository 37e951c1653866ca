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
        await access.Messages.HoldResponseAsync(context, [Matching().Sum(Acls.BytesOf)]);
        return new DescribeAclsResponse
        {
            Resources = [.. Matching()
                .GroupBy(static acl => acl.Resource)
                .Select(static resource => new DescribeAclsResponse.DescribeAclsResource
                {
                    ResourceType = (sbyte)resource.Key.Type,
                    ResourceName = resource.Key.Name,
                    PatternType = (sbyte)resource.Key.Pattern,
                    Acls = [.. resource.Select(static acl => new DescribeAclsResponse.AclDescription
                    {
                        Principal = acl.Entry.Principal,
                        Host = acl.Entry.Host,
                        Operation = (sbyte)acl.Entry.Operation,
                        PermissionType = (sbyte)acl.Entry.Permission,
                    })],
                })],
        };

        IEnumerable<Acl> Matching() => Security.acls(admin.Cluster.Catalog.Security).Where(acl => AclModule.matches(filter, acl));
    }
}
