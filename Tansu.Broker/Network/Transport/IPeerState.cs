namespace Tansu.Broker.Network;

/// <summary>A direction of a connection, as the broker sees it.</summary>
internal enum Flow
{
    /// <summary>From the client to the broker.</summary>
    Inbound,

    /// <summary>From the broker to the client.</summary>
    Outbound,
}

/// <summary>The kernel's view of a connection. Members are thread-safe and never throw.</summary>
internal interface IPeerState
{
    /// <summary>Whether the client has closed its side, even if some of its bytes are still unread.</summary>
    bool HasHungUp { get; }

    /// <summary>The time since a byte last moved, or since the connection was opened; null if unknown.</summary>
    TimeSpan? Silence(Flow flow);
}
