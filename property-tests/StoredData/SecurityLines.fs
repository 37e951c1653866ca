/// Writes a broker's answers about ACLs, users, quotas and its own configurations as text.
module Tansu.PropertyTests.StoredData.SecurityLines

open System
open Tansu.Codec.Messages
open Tansu.PropertyTests.StoredData.Asking

/// Returns a line for each ACL, credential, quota and configuration of a node, sorted.
let securityLines (broker: IBroker) (nodeId: int) =
    task {
        // The number 1 stands for any value.
        let anyAcl =
            DescribeAclsRequest(
                ResourceTypeFilter = 1y,
                ResourceNameFilter = null,
                PatternTypeFilter = 1y,
                PrincipalFilter = null,
                HostFilter = null,
                Operation = 1y,
                PermissionType = 1y
            )

        let node =
            DescribeConfigsRequest.DescribeConfigsResource(ResourceType = 4y, ResourceName = string nodeId)

        let! acls = broker.Ask<_, DescribeAclsResponse>(anyAcl, 3)

        let! users =
            broker.Ask<_, DescribeUserScramCredentialsResponse>(DescribeUserScramCredentialsRequest(), 0)

        let! quotas =
            broker.Ask<_, DescribeClientQuotasResponse>(DescribeClientQuotasRequest(), 1)

        let! configs =
            broker.Ask<_, DescribeConfigsResponse>(DescribeConfigsRequest(Resources = [| node |]), 4)

        return
            List.sort [
                for resource in acls.Resources do
                    for acl in resource.Acls do
                        $"ACL of {resource.ResourceType} {resource.PatternType} '{resource.ResourceName}': "
                        + $"{acl.PermissionType} {acl.Operation} '{acl.Host}' '{acl.Principal}'"

                for user in users.Results do
                    for credential in user.CredentialInfos do
                        $"user '{user.User}': mechanism {credential.Mechanism}, {credential.Iterations} iterations"

                for entry in quotas.Entries do
                    let entity =
                        String.Join(", ", [ for part in entry.Entity -> $"{part.EntityType} '{part.EntityName}'" ])

                    for quota in entry.Values do
                        $"quota of {entity}: {quota.Key} {quota.Value}"

                // Source 2 is DYNAMIC_BROKER_CONFIG.
                for config in configs.Results[0].Configs do
                    if config.ConfigSource = 2y then
                        $"node {nodeId}: {config.Name}={config.Value}"
            ]
    }
