using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Broker.Handlers;

/// <summary>RenewDelegationToken (API key 39, KIP-48). As in Kafka, only clients with a login may use tokens.</summary>
internal sealed class RenewDelegationTokenHandler : Handler<RenewDelegationTokenRequest, RenewDelegationTokenResponse>
{
    public override ValueTask<RenewDelegationTokenResponse?> HandleAsync(
        RequestContext context,
        RenewDelegationTokenRequest request) => new(new RenewDelegationTokenResponse { ErrorCode = ErrorCode.DelegationTokenRequestNotAllowed });
}
