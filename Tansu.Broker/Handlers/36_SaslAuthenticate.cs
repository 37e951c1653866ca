using Tansu.Broker.Login;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Codec.Messages;

namespace Tansu.Broker.Handlers;

/// <summary>
/// SaslAuthenticate (API key 36, KIP-152) carries one message of a login. Version 1 tells the client when it must log
/// in again (KIP-368), and version 2 is flexible.
/// </summary>
internal sealed class SaslAuthenticateHandler(Authenticator logins)
    : Handler<SaslAuthenticateRequest, SaslAuthenticateResponse>, ILoginGate
{
    public void Require(ClientLogin login, Handler handler) => logins.Require(login, handler);

    public void Watch(ConnectionInfo connection, string user) => logins.Watch(connection, user);

    public ValueTask<Reply?> AnswerTokenAsync(
        ConnectionInfo connection, ReadOnlyMemory<byte> message, CancellationToken cancellationToken) =>
        logins.AnswerTokenAsync(connection, message, cancellationToken);

    public override async ValueTask<SaslAuthenticateResponse?> HandleAsync(
        RequestContext context,
        SaslAuthenticateRequest request) => await logins.AuthenticateAsync(context, request.AuthBytes, context.ClientGone);
}
