namespace Tansu.Client;

/// <summary>The address at which a client reaches a broker.</summary>
/// <param name="Host">A host name or an IP address, an IPv6 one without its brackets.</param>
/// <param name="Port">The TCP port.</param>
internal sealed record BrokerAddress(string Host, int Port)
{
    /// <summary>The address as <c>host:port</c>.</summary>
    public string Text => Host.Contains(':', StringComparison.Ordinal) ? $"[{Host}]:{Port}" : $"{Host}:{Port}";
}
