using Tansu.Codec.Messages;

namespace Tansu.Client;

/// <content>Permissions (Kafka's ACLs).</content>
internal sealed partial class KafkaAdmin
{
    /// <summary>Creates permissions. Those that exist count as created.</summary>
    public Task<Outcome<AclBinding>[]> CreateAclsAsync(
        AclBinding[] acls, CancellationToken cancellationToken) => ForEachAsync(
        acls,
        async (left, token) =>
        {
            var connection = await client.ControllerAsync(token);
            var request = new CreateAclsRequest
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
            };
            var response = await connection.AskAsync<CreateAclsRequest, CreateAclsResponse>(
                request, connection.VersionOf<CreateAclsRequest>(), token);
            return [.. left.Zip(response.Results, static (acl, result) => new Outcome<AclBinding>(acl, KafkaError.Of(result.ErrorCode, result.ErrorMessage)))];
        },
        cancellationToken);

    /// <summary>Lists the permissions that pass a filter.</summary>
    public Task<AclBinding[]> DescribeAclsAsync(DescribeAclsRequest filter, CancellationToken cancellationToken)
    {
        return client.RetryAsync(DescribeAsync, cancellationToken);

        async Task<AclBinding[]> DescribeAsync(CancellationToken token)
        {
            var connection = await client.AnyAsync(token);
            var response = await connection.AskAsync<DescribeAclsRequest, DescribeAclsResponse>(
                filter, connection.VersionOf<DescribeAclsRequest>(), token);
            KafkaError.ThrowIf(response.ErrorCode, response.ErrorMessage);
            return
            [
                .. from resource in response.Resources
                   from acl in resource.Acls
                   select new AclBinding(
                       resource.ResourceType, resource.ResourceName, resource.PatternType, acl.Principal, acl.Host, acl.Operation, acl.PermissionType),
            ];
        }
    }

    /// <summary>Deletes the permissions that pass one of the filters, and returns them.</summary>
    public Task<Outcome<AclBinding>[]> DeleteAclsAsync(
        DeleteAclsRequest.DeleteAclsFilter[] filters, CancellationToken cancellationToken)
    {
        return client.RetryAsync(DeleteAsync, cancellationToken);

        async Task<Outcome<AclBinding>[]> DeleteAsync(CancellationToken token)
        {
            var connection = await client.ControllerAsync(token);
            var response = await connection.AskAsync<DeleteAclsRequest, DeleteAclsResponse>(
                new DeleteAclsRequest { Filters = filters }, connection.VersionOf<DeleteAclsRequest>(), token);
            foreach (var result in response.FilterResults)
            {
                KafkaError.ThrowIf(result.ErrorCode, result.ErrorMessage);
            }

            return
            [
                .. from result in response.FilterResults
                   from acl in result.MatchingAcls
                   select new Outcome<AclBinding>(
                       new AclBinding(acl.ResourceType, acl.ResourceName, acl.PatternType, acl.Principal, acl.Host, acl.Operation, acl.PermissionType),
                       KafkaError.Of(acl.ErrorCode, acl.ErrorMessage)),
            ];
        }
    }
}
