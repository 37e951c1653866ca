using System.Net;
using System.Net.Sockets;

namespace Tansu.Codec.Network;

/// <summary>A query for the addresses of a host.</summary>
/// <param name="Answer">The addresses in the system's order of preference, or a <see cref="SocketException"/>.</param>
/// <param name="Known">The previous answer, for use while the resolver fails; empty if there is none.</param>
/// <param name="Wait">The time after which <paramref name="Known"/> is worth a try.</param>
public sealed record HostLookup(Task<IPAddress[]> Answer, IPAddress[] Known, TimeSpan Wait);

/// <summary>
/// Resolves host names, and remembers each one's last answer for outages of the resolver (RFC 8767). Every lookup asks
/// the resolver, so that a change of address is followed at once. Thread-safe.
/// </summary>
/// <param name="resolve">Starts a query.</param>
/// <param name="time">The clock.</param>
public sealed class HostResolver(Func<string, Task<IPAddress[]>> resolve, TimeProvider time)
{
    private const int MaxHosts = 1024;

    /// <summary>The RFC's client response timer.</summary>
    private static readonly TimeSpan Wait = TimeSpan.FromSeconds(1.8);

    private static readonly TimeSpan WaitAfterFailure = TimeSpan.FromMilliseconds(250);

    private readonly Dictionary<string, (HostLookup Lookup, long StartedAt)> _latest = [];

    /// <summary>The system's resolver. Each call gets a thread, since .NET would block one of the pool.</summary>
    public static HostResolver OfSystem { get; } = new(
        static host => Task.Factory.StartNew(
            () => Dns.GetHostAddresses(host),
            CancellationToken.None,
            TaskCreationOptions.LongRunning | TaskCreationOptions.RunContinuationsAsynchronously,
            TaskScheduler.Default),
        TimeProvider.System);

    /// <summary>Starts to resolve a host name or IP literal, or joins the query that is in flight.</summary>
    /// <param name="host">The name or address.</param>
    /// <param name="timeout">Lets the answer fail before the caller's own timeout would hide the cause.</param>
    public HostLookup Start(string host, TimeSpan? timeout = null)
    {
        if (IPAddress.TryParse(host, out var literal))
        {
            IPAddress[] only = [literal.IsIPv4MappedToIPv6 ? literal.MapToIPv4() : literal];
            return new(Task.FromResult(only), [], TimeSpan.Zero);
        }

        lock (_latest)
        {
            if (!_latest.TryGetValue(host, out var query) || query.Lookup.Answer.IsCompleted)
            {
                if (_latest.Count == MaxHosts)
                {
                    _latest.Clear();
                }

                query = (Ask(host, query.Lookup?.Answer, query.Lookup?.Known ?? []), time.GetTimestamp());
                _latest[host] = query;
            }

            var (answer, known, wait) = query.Lookup;
            wait -= time.GetElapsedTime(query.StartedAt);
            return new(
                timeout is { } limit ? LimitAsync(answer, limit) : answer,
                known,
                wait > TimeSpan.Zero ? wait : TimeSpan.Zero);
        }
    }

    /// <summary>Whether the resolver has failed, as opposed to answering that the name does not exist.</summary>
    internal static bool HasFailed(Task answer) => answer.Exception?.InnerException
        is SocketException { SocketErrorCode: SocketError.TryAgain or SocketError.NoRecovery };

    private HostLookup Ask(string host, Task<IPAddress[]>? previous, IPAddress[] known) => previous switch
    {
        { IsCompletedSuccessfully: true } => new(resolve(host), previous.Result, Wait),
        not null when HasFailed(previous) => new(resolve(host), known, WaitAfterFailure),
        _ => new(resolve(host), [], Wait),
    };

    private async Task<IPAddress[]> LimitAsync(Task<IPAddress[]> answer, TimeSpan timeout)
    {
        try
        {
            return await answer.WaitAsync(timeout, time).ConfigureAwait(false);
        }
        catch (TimeoutException)
        {
            throw new SocketException((int)SocketError.TryAgain, "The DNS lookup timed out");
        }
    }
}
