namespace Tansu.Host.Http;

/// <summary>The limits of one HTTP port, which together bound the memory that no budget covers.</summary>
/// <param name="MaxConnections">The most connections that are served. Others wait.</param>
internal sealed record HttpLimits(int MaxConnections)
{
    /// <summary>The longest first line of a request, in bytes.</summary>
    public int MaxLineBytes { get; private init; } = HttpServer.MaxLineBytes;

    /// <summary>The most bytes in the headers of a request.</summary>
    public int MaxHeaderBytes { get; private init; } = HttpServer.MaxHeaderBytes;

    /// <summary>The largest body that needs no budget.</summary>
    public int FreeBodyBytes { get; private init; } = HttpExchange.FreeBytes;

    /// <summary>How long a slow client may hold memory that others wait for, beyond the time for its bytes.</summary>
    public TimeSpan Grace { get; private init; } = TimeSpan.FromSeconds(2);

    /// <summary>The most connections that stay open after a success. After an error, only a few do.</summary>
    public int MaxKeptConnections { get; private init; } = HttpServer.MaxKeptConnections;

    /// <summary>
    /// Returns the limits for producing, where hundreds of senders wait for one commit and then reuse their
    /// connections. Headers get the 8 KiB of Confluent's REST Proxy. Senders on the internet are slow, but the grace
    /// period ends before the 10 s that others wait for memory.
    /// </summary>
    public static HttpLimits ForProducing(int maxConnections) => new(maxConnections)
    {
        MaxLineBytes = 2 * 1024,
        MaxHeaderBytes = 8 * 1024,
        FreeBodyBytes = 4 * 1024,
        Grace = TimeSpan.FromSeconds(8),
        MaxKeptConnections = maxConnections / 8 * 7,
    };
}
