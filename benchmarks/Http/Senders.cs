using System.Buffers.Binary;
using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text;

namespace Tansu.Benchmarks;

/// <summary>Senders that each repeat one request, of HTTP or of Kafka, as soon as it has its response.</summary>
internal static class Senders
{
    /// <summary>Returns the sorted latencies in milliseconds. Throws for any HTTP status but 200.</summary>
    public static async Task<double[]> RunAsync(int port, byte[] request, int count, TimeSpan time)
    {
        var latencies = new ConcurrentQueue<double>();
        var clock = Stopwatch.StartNew();
        await Task.WhenAll(Enumerable.Range(0, count).Select(async _ =>
        {
            using var socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
            await socket.ConnectAsync(IPAddress.Loopback, port);
            await using var stream = new NetworkStream(socket);
            var buffer = new byte[Math.Max(4096, request.Length)];
            while (clock.Elapsed is var begun && begun < time)
            {
                await stream.WriteAsync(request);
                var filled = await stream.ReadAtLeastAsync(buffer, sizeof(int));
                var length = LengthOf(buffer.AsSpan(0, filled));
                await stream.ReadExactlyAsync(buffer.AsMemory(filled..length));
                latencies.Enqueue((clock.Elapsed - begun).TotalMilliseconds);
            }
        }));
        return [.. latencies.Order()];
    }

    /// <summary>Finds the length of a response. On loopback, the head of one arrives in a single piece.</summary>
    private static int LengthOf(ReadOnlySpan<byte> start)
    {
        if (!start.StartsWith("HTTP"u8))
        {
            return sizeof(int) + BinaryPrimitives.ReadInt32BigEndian(start);
        }

        if (!start.StartsWith("HTTP/1.1 200"u8))
        {
            throw new InvalidOperationException($"a post failed: {Encoding.UTF8.GetString(start)}");
        }

        var name = "Content-Length: "u8;
        var digits = start[(start.IndexOf(name) + name.Length)..];
        return start.IndexOf("\r\n\r\n"u8) + 4
            + int.Parse(digits[..digits.IndexOf((byte)'\r')], CultureInfo.InvariantCulture);
    }
}
