using Tansu.Broker.Access;
using Tansu.Broker.Login;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Result = Tansu.Codec.Messages.DescribeUserScramCredentialsResponse.DescribeUserScramCredentialsResult;

namespace Tansu.Broker.Handlers;

/// <summary>
/// DescribeUserScramCredentials (API key 50, KIP-554) lists users with their mechanisms, never with their keys.
/// </summary>
internal sealed class DescribeUserScramCredentialsHandler(ClusterAccess broker)
    : Handler<DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse>
{
    public override async ValueTask<DescribeUserScramCredentialsResponse?> HandleAsync(
        RequestContext context,
        DescribeUserScramCredentialsRequest request)
    {
        if (broker.Check(context, Operation.Describe, ResourceType.Cluster, null) is var denied and not ErrorCode.None)
        {
            return new DescribeUserScramCredentialsResponse { ErrorCode = denied, ErrorMessage = "Cluster authorization failed." };
        }

        await broker.RenewCatalogAsync();
        if (request.Users is not { Length: > 0 })
        {
            await broker.Messages.HoldResponseAsync(
                context,
                broker.Logins.Users.All.Select(static user => 2 * MessageBudget.ItemOf(user.Name)));
        }

        return new DescribeUserScramCredentialsResponse
        {
            Results = request.Users is { Length: > 0 } users
                ? [.. users.GroupBy(static user => user.Name, StringComparer.Ordinal).Select(user => Describe(user.Key, user.Count() > 1))]
                : [.. broker.Logins.Users.All.Select(static user => Describe(user.Name, user.Keys))],
        };
    }

    private Result Describe(string user, bool isRepeated)
    {
        var keys = broker.Logins.Users.KeysOf(user);
        return isRepeated ? Refuse(user, ErrorCode.DuplicateResource, "Cannot describe SCRAM credentials for the same user twice in a single request: ")
            : keys.Length == 0 ? Refuse(user, ErrorCode.ResourceNotFound, "Attempt to describe a user credential that does not exist: ")
            : Describe(user, keys);
    }

    private static Result Refuse(string user, ErrorCode error, string why) => new() { User = user, ErrorCode = error, ErrorMessage = why + user };

    private static Result Describe(string user, (ScramMechanism Mechanism, ScramKeys Keys)[] keys) => new()
    {
        User = user,
        CredentialInfos = Array.ConvertAll(keys, static one => new DescribeUserScramCredentialsResponse.CredentialInfo
        {
            Mechanism = one.Mechanism.Number,
            Iterations = one.Keys.Iterations,
        }),
    };
}
