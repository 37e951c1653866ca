using System.Net;
using System.Net.Sockets;

namespace Tansu.Codec.Network;

/// <summary>Opens outgoing TCP connections to whichever address of a host responds (RFC 8305).</summary>
/// <remarks>.NET tries one address at a time, so an address that drops packets would use up the timeout.</remarks>
public static class Dialer
{
    /// <summary>The head start of each address over the next, as the RFC recommends.</summary>
    private static readonly TimeSpan AttemptDelay = TimeSpan.FromMilliseconds(250);

    /// <summary>The time that earlier addresses get before the resolver's failure is reported.</summary>
    private static readonly TimeSpan KnownAddressTime = TimeSpan.FromSeconds(3);

    /// <summary>Creates an HTTP handler that connects through this class, and follows no redirects.</summary>
    public static SocketsHttpHandler CreateHttpHandler(bool usesProxy = true) => new()
    {
        AllowAutoRedirect = false,
        UseProxy = usesProxy,
        ConnectCallback = static async (context, token) => new NetworkStream(
            await ConnectAsync(context.DnsEndPoint.Host, context.DnsEndPoint.Port, token).ConfigureAwait(false),
            ownsSocket: true),
    };

    /// <summary>Connects to a host name or IP literal, with Nagle's algorithm disabled.</summary>
    /// <exception cref="SocketException">The name cannot be resolved, or all of its addresses failed.</exception>
    public static Task<Socket> ConnectAsync(string host, int port, CancellationToken token) =>
        ConnectAsync(HostResolver.OfSystem.Start(host), port, token);

    /// <inheritdoc cref="ConnectAsync(string, int, CancellationToken)"/>
    public static Task<Socket> ConnectAsync(HostLookup lookup, int port, CancellationToken token) =>
        DialAsync(lookup, (address, ended) => AttemptAsync(address, port, ended), TimeProvider.System, token);

    /// <summary>
    /// Connects to the addresses of a lookup. While the resolver is late or failing, tries those that it gave before.
    /// </summary>
    public static async Task<Socket> DialAsync(
        HostLookup lookup,
        Func<IPAddress, CancellationToken, Task<Socket>> connect,
        TimeProvider time,
        CancellationToken token)
    {
        Task answer = lookup.Answer;
        if (lookup.Known.Length > 0)
        {
            await answer.WaitAsync(lookup.Wait, time, token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        if (lookup.Known.Length > 0 && (!answer.IsCompleted || HostResolver.HasFailed(answer)))
        {
            using var ended = CancellationTokenSource.CreateLinkedTokenSource(token);
            var minimum = Task.Delay(KnownAddressTime, time, ended.Token);
            var known = RaceAsync(lookup.Known, connect, time, ended.Token);
            await Task.WhenAny(known, answer).ConfigureAwait(false);
            if (HostResolver.HasFailed(answer))
            {
                await Task.WhenAny(known, minimum).ConfigureAwait(false);
            }

            var isConnected = known.IsCompletedSuccessfully;
            await ended.CancelAsync().ConfigureAwait(false);
            if (isConnected)
            {
                return await known.ConfigureAwait(false);
            }

            await CloseAsync(known).ConfigureAwait(false);
        }

        var addresses = await lookup.Answer.WaitAsync(token).ConfigureAwait(false);
        return await RaceAsync(addresses, connect, time, token).ConfigureAwait(false);
    }

    /// <summary>
    /// Starts the next attempt whenever one fails or the delay passes. Earlier attempts continue, because their
    /// address may only be distant. Returns the first connection, and closes all others.
    /// </summary>
    public static async Task<Socket> RaceAsync(
        IPAddress[] addresses,
        Func<IPAddress, CancellationToken, Task<Socket>> connect,
        TimeProvider time,
        CancellationToken token)
    {
        var untried = new Queue<IPAddress>(AlternateFamilies(addresses));
        var attempts = new List<Task<Socket>>();
        SocketException? failure = null;
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(token);
        try
        {
            while (untried.Count + attempts.Count > 0)
            {
                token.ThrowIfCancellationRequested();
                var delay = Task.Delay(untried.Count > 1 ? AttemptDelay : Timeout.InfiniteTimeSpan, time, ended.Token);
                if (untried.TryDequeue(out var address))
                {
                    attempts.Add(connect(address, ended.Token));
                }

                if (await Task.WhenAny(attempts.Append(delay)).ConfigureAwait(false) is not Task<Socket> finished)
                {
                    continue;
                }

                attempts.Remove(finished);
                try
                {
                    return await finished.ConfigureAwait(false);
                }
                catch (SocketException error)
                {
                    // A refusal comes from the host itself, so it explains more than a missing IPv6 route.
                    failure = failure?.SocketErrorCode == SocketError.ConnectionRefused ? failure : error;
                }
            }

            throw failure ?? new SocketException((int)SocketError.HostNotFound);
        }
        finally
        {
            await ended.CancelAsync().ConfigureAwait(false);
            await Task.WhenAll(attempts.Select(CloseAsync)).ConfigureAwait(false);
        }
    }

    /// <summary>Interleaves IPv6 and IPv4, so that a broken family costs a single delay.</summary>
    private static IEnumerable<IPAddress> AlternateFamilies(IPAddress[] addresses)
    {
        var preferred = Array.FindAll(addresses, address => address.AddressFamily == addresses[0].AddressFamily);
        var others = Array.FindAll(addresses, address => address.AddressFamily != addresses[0].AddressFamily);
        for (var i = 0; i < addresses.Length; i++)
        {
            if (i < preferred.Length)
            {
                yield return preferred[i];
            }

            if (i < others.Length)
            {
                yield return others[i];
            }
        }
    }

    private static async Task<Socket> AttemptAsync(IPAddress address, int port, CancellationToken token)
    {
        var socket = new Socket(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        try
        {
            await socket.ConnectAsync(address, port, token).ConfigureAwait(false);
            return socket;
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    private static async Task CloseAsync(Task<Socket> attempt)
    {
        try
        {
            (await attempt.ConfigureAwait(false)).Dispose();
        }
        catch (Exception error) when (error is SocketException or OperationCanceledException)
        {
            // A failed attempt has closed its own socket.
        }
    }
}
