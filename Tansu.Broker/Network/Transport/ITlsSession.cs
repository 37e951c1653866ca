namespace Tansu.Broker.Network;

/// <summary>The steps of TLS that a connection drives and sets deadlines for.</summary>
internal interface ITlsSession : IDisposable
{
    /// <summary>Whether the handshake is still in progress.</summary>
    bool IsInHandshake { get; }

    /// <summary>How long the handshake, or the rest of a TLS record, has waited for the client; else zero.</summary>
    TimeSpan WaitedForClient { get; }

    /// <summary>Runs the handshake. Returns the principal of the client's certificate; null without one.</summary>
    /// <exception cref="TlsRefusedException">The handshake failed. The message has the cause.</exception>
    Task<string?> HandshakeAsync();

    /// <summary>Sends close_notify, after both loops have ended. Never throws.</summary>
    Task CloseAsync();
}
