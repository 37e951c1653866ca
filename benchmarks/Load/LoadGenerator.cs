using System.Buffers.Binary;
using System.Diagnostics;
using System.Net;
using System.Net.Sockets;

namespace Tansu.Benchmarks;

/// <summary>
/// Sends prepared request frames over several connections, with a fixed number in flight, and reads the replies. The
/// generator needs hardly any processor time, so that the measurement shows the server.
/// </summary>
internal static class LoadGenerator
{
    /// <summary>Opens a connection for each frame, and sends the frame again and again.</summary>
    /// <returns>The bytes of the requests that were answered in time, and the duration in seconds.</returns>
    public static async Task<(long Bytes, double Seconds)> RunAsync(int port, byte[][] frames, int inFlight, TimeSpan duration)
    {
        var load = await RunAsync(port, Array.ConvertAll<byte[], byte[][]>(frames, static frame => [frame]), inFlight, duration);
        return (load.Sent, load.Seconds);
    }

    /// <summary>Does the same with a server that is not on loopback.</summary>
    public static async Task<(long Bytes, double Seconds)> RunAsync(IPEndPoint server, byte[][] frames, int inFlight, TimeSpan duration)
    {
        var clock = Stopwatch.StartNew();
        var bytes = await Task.WhenAll(frames.Select(frame => Task.Run(() => DriveAsync(server.Port, [frame], inFlight, clock, duration, server.Address))));
        return (bytes.Sum(static load => load.Sent), clock.Elapsed.TotalSeconds);
    }

    /// <summary>Opens a connection for each list of frames, and sends the frames of a list in turn.</summary>
    /// <returns>
    /// The bytes of the requests that were answered in time and of their replies, and the duration in seconds.
    /// </returns>
    public static async Task<(long Sent, long Received, double Seconds)> RunAsync(int port, byte[][][] frames, int inFlight, TimeSpan duration)
    {
        var clock = Stopwatch.StartNew();
        var bytes = await Task.WhenAll(frames.Select(ofOne => Task.Run(() => DriveAsync(port, ofOne, inFlight, clock, duration))));
        return (bytes.Sum(static load => load.Sent), bytes.Sum(static load => load.Received), clock.Elapsed.TotalSeconds);
    }

    /// <summary>Opens a connection for each list of frames, and sends every frame once.</summary>
    public static async Task<(long Sent, long Received, double Seconds)> RunOnceAsync(int port, byte[][][] frames, int inFlight)
    {
        var clock = Stopwatch.StartNew();
        var bytes = await Task.WhenAll(frames.Select(ofOne => Task.Run(() => DriveAsync(port, ofOne, inFlight, clock, duration: null))));
        return (bytes.Sum(static load => load.Sent), bytes.Sum(static load => load.Received), clock.Elapsed.TotalSeconds);
    }

    private static async Task<(long Sent, long Received)> DriveAsync(
        int port, byte[][] frames, int inFlight, Stopwatch clock, TimeSpan? duration, IPAddress? host = null)
    {
        using var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        await socket.ConnectAsync(host ?? IPAddress.Loopback, port);
        using var window = new SemaphoreSlim(inFlight);
        var sent = 0L;
        var receiving = ReceiveAsync(socket, window);
        for (var next = 0; duration is { } limit ? clock.Elapsed < limit : next < frames.Length; next++)
        {
            await window.WaitAsync();
            var frame = frames[next % frames.Length];
            for (var position = 0; position < frame.Length;)
            {
                position += await socket.SendAsync(frame.AsMemory(position));
            }

            sent += frame.Length;
        }

        for (var left = 0; left < inFlight; left++)
        {
            await window.WaitAsync();
        }

        socket.Shutdown(SocketShutdown.Both);
        return (sent, await receiving);
    }

    /// <summary>Reads replies of any size and drops them.</summary>
    private static async Task<long> ReceiveAsync(Socket socket, SemaphoreSlim window)
    {
        var buffer = new byte[256 * 1024];
        var filled = 0;
        var skip = 0L;
        var total = 0L;
        try
        {
            while (await socket.ReceiveAsync(buffer.AsMemory(filled)) is var received and > 0)
            {
                total += received;
                filled += received;
                var start = (int)Math.Min(skip, filled);
                skip -= start;
                while (skip == 0 && filled - start >= 4)
                {
                    skip = BinaryPrimitives.ReadInt32BigEndian(buffer.AsSpan(start)) + 4L;
                    window.Release();
                    var step = (int)Math.Min(skip, filled - start);
                    start += step;
                    skip -= step;
                }

                buffer.AsSpan(start, filled - start).CopyTo(buffer);
                filled -= start;
            }
        }
        catch (SocketException)
        {
            // The server may close the connection first.
        }

        return total;
    }
}
