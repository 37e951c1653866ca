using System.Collections.Concurrent;
using System.Net;
using Npgsql;
using Tansu.Codec.Network;

namespace Tansu.Adapters.Stores;

/// <summary>Opens unpooled connections to a server, at the address that <see cref="Dialer"/> finds alive.</summary>
/// <param name="settings">The settings from the URL.</param>
/// <param name="host">The server.</param>
/// <param name="change">Changes the driver's settings for these connections.</param>
internal sealed class PostgresSource(
    PostgresSettings settings, PostgresHost host, Action<NpgsqlConnectionStringBuilder>? change = null)
    : IAsyncDisposable
{
    /// <summary>Shorter than the request timeout, so that a silent resolver is not reported as a slow server.</summary>
    private const int MaxLookupSeconds = 8;

    private readonly ConcurrentDictionary<string, Lazy<NpgsqlDataSource>> _byAddress = new();

    /// <summary>Opens a connection. All errors on the way become errors of the driver.</summary>
    /// <remarks>
    /// The driver throws other exceptions if a client certificate is just being replaced and cannot be read or does not
    /// fit its key. The same happens if the server wants a way of authentication that the driver does not know.
    /// </remarks>
    public async ValueTask<NpgsqlConnection> OpenAsync(CancellationToken cancellationToken)
    {
        try
        {
            var address = host.IsSocket ? host.Name : await FindAddressAsync(cancellationToken).ConfigureAwait(false);
            var source = _byAddress.GetOrAdd(address, _ => new(() => settings.SourceOf(host, address, change)));
            return await source.Value.OpenConnectionAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error) when (PostgresErrors.IsOfFile(error)
            || (!PostgresErrors.IsOfDriver(error) && error is not (StoreException or ObjectDisposedException)))
        {
            throw new NpgsqlException(error.Message, error);
        }
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var source in _byAddress.Values.Where(static source => source.IsValueCreated))
        {
            await source.Value.DisposeAsync().ConfigureAwait(false);
        }
    }

    private async Task<string> FindAddressAsync(CancellationToken cancellationToken)
    {
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        limit.CancelAfter(TimeSpan.FromSeconds(settings.Driver.Timeout));
        try
        {
            var timeout = TimeSpan.FromSeconds(Math.Min(settings.Driver.Timeout * 0.8, MaxLookupSeconds));
            var lookup = HostResolver.OfSystem.Start(host.Address ?? host.Name, timeout);
            await ((Task)lookup.Answer).WaitAsync(lookup.Wait, limit.Token)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (lookup.Answer is { IsCompletedSuccessfully: true, Result: [var only] })
            {
                return only.ToString();
            }

            // The driver cannot adopt a socket. PostgreSQL logs no error for a connection that sends nothing.
            using var probe = await Dialer.ConnectAsync(lookup with { Wait = TimeSpan.Zero }, host.Port, limit.Token)
                .ConfigureAwait(false);
            return ((IPEndPoint)probe.RemoteEndPoint!).Address.ToString();
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            throw new NpgsqlException($"Failed to connect to {host}", new TimeoutException());
        }
    }
}
