namespace Tansu.Broker.Network;

/// <summary>
/// The byte stream of one client: a socket in the host, a model in the simulation. One loop receives and another sends.
/// The other members are thread-safe and never throw. Disposing closes the stream and ends both loops' waits.
/// </summary>
internal interface ITransport : IReceiver, IPeerState, IDisposable
{
    /// <summary>The encryption, which the caller disposes after both loops have ended; null without TLS.</summary>
    ITlsSession? Tls { get; }

    /// <summary>Whether the client has closed the connection and all its bytes have been read.</summary>
    bool IsDrained { get; }

    /// <summary>Whether a receive or a send would complete without waiting for the client.</summary>
    bool IsReady(Flow flow);

    /// <summary>Sends all pieces, and may change the list.</summary>
    /// <param name="pieces">Pieces of at most <see cref="ReplySender.MaxPieceBytes"/>.</param>
    /// <param name="onProgress">Called whenever the client has accepted about that many bytes, or the rest.</param>
    ValueTask SendAsync(List<ArraySegment<byte>> pieces, Action onProgress);

    /// <summary>Ends a waiting receive as if the client had closed its side. Sending still works.</summary>
    void StopReceiving();

    /// <summary>Whether an exception is this transport's own way to report a broken connection.</summary>
    bool IsDisconnect(Exception error) => false;
}
