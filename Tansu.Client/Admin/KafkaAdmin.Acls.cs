using Tansu.Codec.Messages;

namespace Tansu.Client;

/// <content>Permissions (Kafka's ACLs).</content>
internal sealed partial class KafkaAdmin
{
    /// <summary>Creates permissions. Those that exist count as created.</summary>
    public Task<Outcome<AclBinding>[]> CreateAclsAsync(AclBinding[] acls, CancellationToken token) => ForEachAsync(
        RequestBatches.Of(acls).Skip(1).Any() ? [.. acls.OrderBy(RankOf)] : acls,
        client.ControllerAsync,
        left => new CreateAclsRequest
        {
            Creations = Array.ConvertAll(left, static acl => new CreateAclsRequest.AclCreation
            {
                ResourceType = acl.ResourceType,
                ResourceName = acl.ResourceName,
                ResourcePatternType = acl.PatternType,
                Principal = acl.Principal,
                Host = acl.Host,
                Operation = acl.Operation,
                PermissionType = acl.PermissionType,
            }),
        },
        (left, response) => left.Zip(response.Results, (acl, one) => OutcomeOf(acl, one.ErrorCode, one.ErrorMessage)),
        token);

    /// <summary>Lists the permissions that pass a filter.</summary>
    public async Task<AclBinding[]> DescribeAclsAsync(DescribeAclsRequest filter, CancellationToken token)
    {
        var response = await client.AskAsync(
            client.AnyAsync, filter, answer => KafkaError.Of(answer.ErrorCode, answer.ErrorMessage), token);
        return [.. response.Resources.SelectMany(resource => resource.Acls, (resource, acl) => new AclBinding(
            resource.ResourceType, resource.ResourceName, resource.PatternType,
            acl.Principal, acl.Host, acl.Operation, acl.PermissionType))];
    }

    /// <summary>Deletes the permissions that pass one of the filters, and returns them.</summary>
    public async Task<Outcome<AclBinding>[]> DeleteAclsAsync(
        DeleteAclsRequest.DeleteAclsFilter[] filters, CancellationToken token)
    {
        var response = await client.AskAsync(
            client.ControllerAsync,
            new DeleteAclsRequest { Filters = filters },
            answer => KafkaError.First(answer.FilterResults, one => KafkaError.Of(one.ErrorCode, one.ErrorMessage)),
            token);
        return [.. response.FilterResults.SelectMany(result => result.MatchingAcls).Select(acl => OutcomeOf(
            new AclBinding(
                acl.ResourceType, acl.ResourceName, acl.PatternType,
                acl.Principal, acl.Host, acl.Operation, acl.PermissionType),
            acl.ErrorCode,
            acl.ErrorMessage))];
    }

    /// <summary>Orders the ACLs of several requests, so that the client keeps its own access until the last.</summary>
    private static int RankOf(AclBinding acl)
    {
        const sbyte cluster = 4;
        const sbyte allow = 3;
        return acl.ResourceType != cluster ? 0 : acl.PermissionType == allow ? -1 : 1;
    }
}
