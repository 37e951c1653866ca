using System.Net;
using System.Net.Sockets;
using System.Threading.Channels;

namespace Tansu.Benchmarks;

/// <summary>
/// A TCP proxy that delays the bytes from the client, so that every request takes longer. Bytes keep flowing, so the
/// proxy adds latency but limits the bandwidth only on request.
/// </summary>
internal sealed class DelayingProxy : IDisposable
{
    private const int BufferBytes = 256 * 1024;
    private const int PiecesPerSecond = 25;

    private readonly TcpListener _listener = new(IPAddress.Loopback, 0);
    private readonly int _targetPort;
    private readonly TimeSpan _delay;
    private readonly SharedLink _up = new();
    private readonly SharedLink _down = new();
    private long _bytesUp;
    private long _bytesDown;
    private int _drops;

    public DelayingProxy(int targetPort, TimeSpan delay)
    {
        _targetPort = targetPort;
        _delay = delay;
        _listener.Start();
        _ = AcceptAsync();
    }

    public int Port => ((IPEndPoint)_listener.LocalEndpoint).Port;

    /// <summary>The bandwidth that all connections share in each direction; 0 for no limit.</summary>
    public double BytesPerSecond { get; set; }

    public long BytesUp => Interlocked.Read(ref _bytesUp);

    public long BytesDown => Interlocked.Read(ref _bytesDown);

    /// <summary>Silently discards all further bytes of the open connections.</summary>
    public void DropConnections() => Interlocked.Increment(ref _drops);

    public void Dispose() => _listener.Dispose();

    /// <summary>Yields a socket's bytes as they cross the link. A piece is valid until the next one.</summary>
    private async IAsyncEnumerable<Memory<byte>> CarryAsync(Socket from, SharedLink link)
    {
        var buffer = new byte[BufferBytes];
        var drops = _drops;
        while (await from.ReceiveAsync(buffer) is var read and > 0)
        {
            for (var rest = buffer.AsMemory(0, read); !rest.IsEmpty && drops == _drops;)
            {
                var count = rest.Length;
                if (BytesPerSecond > 0)
                {
                    count = (int)Math.Min(BytesPerSecond / PiecesPerSecond, count);
                    await link.CarryAsync(count, BytesPerSecond, slackSeconds: 0.1);
                }

                Interlocked.Add(ref link == _up ? ref _bytesUp : ref _bytesDown, count);
                yield return rest[..count];
                rest = rest[count..];
            }
        }
    }

    private async Task AcceptAsync()
    {
        try
        {
            while (true)
            {
                _ = ServeAsync(await _listener.AcceptSocketAsync());
            }
        }
        catch (Exception ended) when (ended is SocketException or ObjectDisposedException)
        {
            // The proxy was disposed.
        }
    }

    private async Task ServeAsync(Socket client)
    {
        using var scope = client;
        using var server = new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        client.NoDelay = true;
        try
        {
            await server.ConnectAsync(IPAddress.Loopback, _targetPort);
            await Task.WhenAny(CopyDelayedAsync(client, server), CopyAsync(server, client));
        }
        catch (SocketException)
        {
            // The client or the server has closed its connection.
        }
    }

    private async Task CopyDelayedAsync(Socket from, Socket to)
    {
        var line = Channel.CreateUnbounded<(DateTime Due, byte[] Bytes)>();
        var sending = SendAsync(line.Reader, to);
        await foreach (var piece in CarryAsync(from, _up))
        {
            line.Writer.TryWrite((DateTime.UtcNow + _delay, piece.ToArray()));
        }

        line.Writer.Complete();
        await sending;
    }

    private static async Task SendAsync(ChannelReader<(DateTime Due, byte[] Bytes)> line, Socket to)
    {
        await foreach (var (due, bytes) in line.ReadAllAsync())
        {
            var left = due - DateTime.UtcNow;
            if (left > TimeSpan.Zero)
            {
                await Task.Delay(left);
            }

            await SendAllAsync(to, bytes);
        }
    }

    private async Task CopyAsync(Socket from, Socket to)
    {
        await foreach (var piece in CarryAsync(from, _down))
        {
            await SendAllAsync(to, piece);
        }
    }

    private static async Task SendAllAsync(Socket to, ReadOnlyMemory<byte> bytes)
    {
        while (!bytes.IsEmpty)
        {
            bytes = bytes[await to.SendAsync(bytes)..];
        }
    }
}
