using System.Net;
using System.Net.Sockets;
using Tansu.CommandLine;

namespace Tansu.Host.Network;

/// <summary>
/// A port that accepts connections on one address, or for <c>localhost</c> on both 127.0.0.1 and ::1. Clients resolve
/// that name to either address. One caller accepts at a time.
/// </summary>
internal sealed class ListeningPort : IDisposable
{
    private readonly Socket[] _sockets;
    private readonly Task<Socket>?[] _accepting = new Task<Socket>?[2];

    /// <inheritdoc cref="ListenSocket.Bind"/>
    public ListeningPort(Endpoint endpoint, int backlog, string flag)
    {
        var first = ListenSocket.Bind(endpoint, backlog, flag);
        _sockets = [first];
        Address = (IPEndPoint)first.LocalEndPoint!;
        if (!Endpoint.NamesLoopback(endpoint.Host))
        {
            return;
        }

        try
        {
            _sockets = [first, ListenSocket.Bind(new Endpoint("::1", Address.Port), backlog, flag)];
        }
        catch (ListenException failure) when (endpoint.Port != 0
            && failure.InnerException is SocketException { SocketErrorCode: SocketError.AddressAlreadyInUse })
        {
            first.Dispose();
            throw;
        }
        catch (ListenException)
        {
            // The machine has no IPv6.
        }
    }

    /// <summary>The first address, with the port that was bound.</summary>
    public IPEndPoint Address { get; }

    /// <summary>The address that binds the same port again, without a DNS lookup that could change it.</summary>
    public Endpoint Bound => new(_sockets.Length > 1 ? Endpoint.Loopback : $"{Address.Address}", Address.Port);

    /// <summary>Waits for a connection. Every call must pass the same token.</summary>
    public ValueTask<Socket> AcceptAsync(CancellationToken stopping) =>
        _sockets is [var only] ? only.AcceptAsync(stopping) : AcceptEitherAsync(stopping);

    public void Dispose()
    {
        Array.ForEach(_sockets, static socket => socket.Dispose());
        for (var index = 0; index < _accepting.Length; index++)
        {
            _ = Interlocked.Exchange(ref _accepting[index], null)?.ContinueWith(CloseUnclaimed, TaskScheduler.Default);
        }
    }

    private static void CloseUnclaimed(Task<Socket> accepting)
    {
        if (accepting is { Exception: null, IsCanceled: false })
        {
            accepting.Result.Dispose();
        }
    }

    private async ValueTask<Socket> AcceptEitherAsync(CancellationToken stopping)
    {
        var first = _accepting[0] ??= _sockets[0].AcceptAsync(stopping).AsTask();
        var second = _accepting[1] ??= _sockets[1].AcceptAsync(stopping).AsTask();
        await Task.WhenAny(first, second).ConfigureAwait(false);

        // A flood on IPv4, which most clients use, must not keep the other address waiting.
        var accepted = Interlocked.Exchange(ref _accepting[second.IsCompleted ? 1 : 0], null);
        ObjectDisposedException.ThrowIf(accepted is null, this);
        return await accepted.ConfigureAwait(false);
    }
}
