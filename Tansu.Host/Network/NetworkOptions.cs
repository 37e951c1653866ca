using System.Net;
using Tansu.Broker.Network;

namespace Tansu.Host.Network;

/// <summary>The options of connections over real sockets.</summary>
public sealed record NetworkOptions() : ConnectionOptions(TimeProvider.System)
{
    /// <summary>The certificates and rules of TLS; null for connections without TLS.</summary>
    public ServerTls? Tls { get; init; }

    /// <summary>The addresses of proxies, whose connections must begin with a PROXY header. No other may.</summary>
    public IReadOnlyList<IPNetwork> Proxies { get; init; } = [];

    /// <summary>The most connections that the operating system holds until they are accepted.</summary>
    public int Backlog { get; init; } = 512;

    /// <summary>Whether <see cref="ReceiverThreads"/> wait for clients. Otherwise .NET does.</summary>
    public bool HasReceiverThreads { get; init; } = true;
}
