using Tansu.Broker.Login;
using Tansu.Broker.Requests;
using Tansu.Codec.Messages;

namespace Tansu.Broker.Handlers;

/// <summary>
/// SaslHandshake (API key 17) begins a login by one mechanism. After version 1 the client sends SaslAuthenticate
/// requests (KIP-152), after version 0 the mechanism's bytes without a request around them. A listener without logins
/// answers ILLEGAL_SASL_STATE, so that a client with a login fails at once.
/// </summary>
internal sealed class SaslHandshakeHandler(Authenticator logins) : Handler<SaslHandshakeRequest, SaslHandshakeResponse>
{
    public override async ValueTask<SaslHandshakeResponse?> HandleAsync(
        RequestContext context,
        SaslHandshakeRequest request) => await logins.HandshakeAsync(context, request.Mechanism, context.ClientGone);
}
