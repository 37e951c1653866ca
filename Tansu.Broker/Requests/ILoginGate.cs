using Tansu.Broker.Network;
using Tansu.Codec;

namespace Tansu.Broker.Requests;

/// <summary>The handler of SaslAuthenticate, which sees each frame of a connection that must authenticate.</summary>
internal interface ILoginGate
{
    /// <summary>Lets a request pass if the state of the connection's login allows its API.</summary>
    /// <exception cref="CloseConnectionException">The API is not allowed now: the connection is closed.</exception>
    void Require(ClientLogin login, Handler handler);

    /// <summary>Closes a connection that has authenticated before a switch, once its user is deleted.</summary>
    void Watch(ConnectionInfo connection, string user);

    /// <summary>Answers the bytes of a mechanism that came without a request around them.</summary>
    ValueTask<Reply?> AnswerTokenAsync(
        ConnectionInfo connection, ReadOnlyMemory<byte> message, CancellationToken cancellationToken);
}
