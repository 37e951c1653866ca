using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Broker.Handlers;

/// <summary>
/// DescribeDelegationToken (API key 41, KIP-48). As in Kafka, only clients with a login may use tokens.
/// </summary>
internal sealed class DescribeDelegationTokenHandler : Handler<DescribeDelegationTokenRequest, DescribeDelegationTokenResponse>
{
    public override ValueTask<DescribeDelegationTokenResponse?> HandleAsync(
        RequestContext context,
        DescribeDelegationTokenRequest request) => new(new DescribeDelegationTokenResponse { ErrorCode = ErrorCode.DelegationTokenRequestNotAllowed });
}
