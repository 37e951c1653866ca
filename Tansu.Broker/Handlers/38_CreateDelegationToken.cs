using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Broker.Handlers;

/// <summary>
/// CreateDelegationToken (API key 38, KIP-48). As in Kafka, only clients with a login may use tokens.
/// </summary>
internal sealed class CreateDelegationTokenHandler : Handler<CreateDelegationTokenRequest, CreateDelegationTokenResponse>
{
    public override ValueTask<CreateDelegationTokenResponse?> HandleAsync(
        RequestContext context,
        CreateDelegationTokenRequest request) => new(new CreateDelegationTokenResponse
        {
            ErrorCode = ErrorCode.DelegationTokenRequestNotAllowed,
            PrincipalType = string.IsNullOrEmpty(request.OwnerPrincipalName) ? "User" : request.OwnerPrincipalType ?? "",
            PrincipalName = string.IsNullOrEmpty(request.OwnerPrincipalName) ? "ANONYMOUS" : request.OwnerPrincipalName,
            TokenRequesterPrincipalType = "User",
            TokenRequesterPrincipalName = "ANONYMOUS",
        });
}
