using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>
/// DeleteAcls (API key 31, KIP-140) removes the permissions that pass a filter, and answers with them. Version 2 is
/// flexible, 3 brought users (KIP-373).
/// </summary>
internal sealed class DeleteAclsHandler(ClusterAccess access) : Handler<DeleteAclsRequest, DeleteAclsResponse>
{
    public override async ValueTask<DeleteAclsResponse?> HandleAsync(
        RequestContext context,
        DeleteAclsRequest request)
    {
        var (admin, denied) = access.EnterCluster(context, Operation.Alter);
        if (admin is null)
        {
            return new DeleteAclsResponse
            {
                FilterResults = Array.ConvertAll(request.Filters, _ => new DeleteAclsResponse.DeleteAclsFilterResult { ErrorCode = denied }),
            };
        }

        // Another broker may have added permissions that pass.
        await admin.Topics.CatchUpCatalogAsync();
        var all = Security.acls(admin.Cluster.Catalog.Security);
        await access.Messages.HoldResponseAsync(context, request.Filters.SelectMany(filter => Find(all, filter).Acls).Select(Acls.BytesOf));
        var found = Array.ConvertAll(request.Filters, filter => Find(all, filter));
        var results = await Acls.ChangeAsync(access, context, [.. found.SelectMany(static one => one.Acls).Distinct()], SecurityCommand.NewRemoveAcls);
        return new DeleteAclsResponse
        {
            FilterResults = Array.ConvertAll(found, one => new DeleteAclsResponse.DeleteAclsFilterResult
            {
                ErrorCode = one.Problem is null ? ErrorCode.None : ErrorCode.InvalidRequest,
                ErrorMessage = one.Problem,
                MatchingAcls = Array.ConvertAll(one.Acls, acl => Describe(acl, results[acl.Resource])),
            }),
        };
    }

    private static (Acl[] Acls, string? Problem) Find(Acl[] all, DeleteAclsRequest.DeleteAclsFilter wanted)
    {
        var (filter, problem) = Acls.FilterOf(
            wanted.ResourceTypeFilter,
            wanted.ResourceNameFilter,
            wanted.PatternTypeFilter,
            wanted.PrincipalFilter,
            wanted.HostFilter,
            wanted.Operation,
            wanted.PermissionType);
        return (filter is null ? [] : Array.FindAll(all, acl => AclModule.matches(filter, acl)), problem);
    }

    private static DeleteAclsResponse.DeleteAclsMatchingAcl Describe(Acl acl, AlteredResult result) => new()
    {
        ErrorCode = result.Error,
        ErrorMessage = result.Message,
        ResourceType = (sbyte)acl.Resource.Type,
        ResourceName = acl.Resource.Name,
        PatternType = (sbyte)acl.Resource.Pattern,
        Principal = acl.Entry.Principal,
        Host = acl.Entry.Host,
        Operation = (sbyte)acl.Entry.Operation,
        PermissionType = (sbyte)acl.Entry.Permission,
    };
}
