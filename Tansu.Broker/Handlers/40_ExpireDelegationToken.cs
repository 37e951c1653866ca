using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Broker.Handlers;

/// <summary>
/// ExpireDelegationToken (API key 40, KIP-48). As in Kafka, only clients with a login may use tokens.
/// </summary>
internal sealed class ExpireDelegationTokenHandler : Handler<ExpireDelegationTokenRequest, ExpireDelegationTokenResponse>
{
    public override ValueTask<ExpireDelegationTokenResponse?> HandleAsync(
        RequestContext context,
        ExpireDelegationTokenRequest request) => new(new ExpireDelegationTokenResponse { ErrorCode = ErrorCode.DelegationTokenRequestNotAllowed });
}
