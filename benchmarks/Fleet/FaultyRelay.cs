using System.Net;
using System.Net.Sockets;
using System.Threading.Channels;

namespace Tansu.Benchmarks;

/// <summary>Passes TCP connections on, and can delay, lose or reject their bytes.</summary>
internal sealed class FaultyRelay : IDisposable
{
    /// <summary>S3 reports an error's code in the body, and Azure in a header.</summary>
    private static readonly byte[] SlowDown =
    [
        .. "HTTP/1.1 503 Slow Down\r\nx-ms-error-code: ServerBusy\r\nConnection: close\r\nContent-Length: 36\r\n\r\n"u8,
        .. "<Error><Code>SlowDown</Code></Error>"u8,
    ];

    private readonly TcpListener _listener = new(IPAddress.Loopback, 0);

    public FaultyRelay(int targetPort)
    {
        _listener.Start();
        Address = _listener.LocalEndpoint;
        _ = AcceptAsync(targetPort);
    }

    public EndPoint Address { get; }

    /// <summary>The time that bytes take in each direction. With an infinite time they never arrive.</summary>
    public TimeSpan Delay { get; set; }

    /// <summary>Whether new connections get no answer. Open ones are not affected.</summary>
    public bool IgnoresNew { get; set; }

    /// <summary>Holds back all bytes until it completes. They then arrive, even if their sender is gone.</summary>
    public Task Hang { get; set; } = Task.CompletedTask;

    /// <summary>Whether a connection is reset as soon as it carries bytes, in either direction.</summary>
    public bool Resets { get; set; }

    /// <summary>Whether half of all HTTP requests get status 503.</summary>
    public bool Throttles { get; set; }

    public void Dispose() => _listener.Dispose();

    private static bool BeginsRequest(ReadOnlySpan<byte> bytes) =>
        bytes.IndexOf("\r\n"u8) is > 0 and var end && bytes[..end].EndsWith(" HTTP/1.1"u8);

    private async Task AcceptAsync(int targetPort)
    {
        // Disposing the listener ends the loop with an exception, which nothing awaits.
        while (true)
        {
            _ = ServeAsync(await _listener.AcceptTcpClientAsync(), targetPort);
        }
    }

    private async Task ServeAsync(TcpClient caller, int targetPort)
    {
        caller.NoDelay = true;
        await using var near = caller.GetStream();
        if (IgnoresNew || Delay == Timeout.InfiniteTimeSpan)
        {
            await near.CopyToAsync(Stream.Null);
            return;
        }

        using var target = new TcpClient { NoDelay = true };
        await target.ConnectAsync(IPAddress.Loopback, targetPort);
        await Task.WhenAny(CarryAsync(near, target.GetStream()), CarryAsync(target.GetStream(), near));
    }

    private async Task CarryAsync(NetworkStream from, NetworkStream to)
    {
        var underWay = Channel.CreateUnbounded<(Task Arrival, byte[] Bytes)>();
        var delivering = DeliverAsync();
        var buffer = new byte[64 * 1024];
        while (await from.ReadAsync(buffer) is > 0 and var count)
        {
            await Hang;
            if (Resets)
            {
                from.Socket.Close(timeout: 0);
                to.Socket.Close(timeout: 0);
                break;
            }

            if (Throttles && BeginsRequest(buffer.AsSpan(0, count)) && Random.Shared.Next(2) == 0)
            {
                await from.WriteAsync(SlowDown);
                await from.CopyToAsync(Stream.Null);
                break;
            }

            underWay.Writer.TryWrite((Task.Delay(Delay), buffer[..count]));
        }

        underWay.Writer.Complete();
        await delivering;

        async Task DeliverAsync()
        {
            await foreach (var (arrival, bytes) in underWay.Reader.ReadAllAsync())
            {
                await arrival;
                await to.WriteAsync(bytes);
            }
        }
    }
}
