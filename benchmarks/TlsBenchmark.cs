using System.Buffers.Binary;
using System.Diagnostics;
using System.Globalization;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;
using Serilog;
using Tansu.Broker.Network;
using Tansu.Codec;
using Tansu.CommandLine;
using Tansu.Host.Network;

namespace Tansu.Benchmarks;

/// <summary>
/// Measures what connections with TLS move, beside SslStream alone in the same run. A client sends requests with small
/// replies, and then small requests with large replies. Connections without TLS are measured in the same way.
/// </summary>
internal static class TlsBenchmark
{
    private const int Rounds = 5;
    private const int InFlight = 4;
    private const int SmallBytes = 100;

    public static async Task<int> RunAsync(string[] arguments)
    {
        var seconds = arguments.Length > 0 ? double.Parse(arguments[0], CultureInfo.InvariantCulture) : 2;
        var directory = Directory.CreateTempSubdirectory("tansu-bench-").FullName;
        try
        {
            var log = new LoggerConfiguration().CreateLogger();
            var options = new TlsOptions(null, null, directory, TlsClientAuth.None, null, "DEFAULT");
            using var tls = ServerTls.From(options, ["localhost"], log, TimeProvider.System)!;
            using var authority = X509CertificateLoader.LoadCertificateFromFile(Path.Combine(directory, "ca.crt"));
            Console.WriteLine($"{Environment.ProcessorCount} cores, one connection, medians of {Rounds} rounds of {seconds} s");
            Console.WriteLine();
            Console.WriteLine("| | frames | listener, MB/s | alone, MB/s | share |");
            Console.WriteLine("|---|---|---|---|---|");
            foreach (var used in new[] { tls, null })
            {
                foreach (var bytes in new[] { 16 * 1024, 1024 * 1024 })
                {
                    await MeasureAsync(used, authority, log, bytes, SmallBytes, TimeSpan.FromSeconds(seconds));
                    await MeasureAsync(used, authority, log, SmallBytes, bytes, TimeSpan.FromSeconds(seconds));
                }
            }

            return 0;
        }
        finally
        {
            Directory.Delete(directory, recursive: true);
        }
    }

    private static async Task MeasureAsync(ServerTls? tls, X509Certificate2 authority, ILogger log, int requestBytes, int replyBytes, TimeSpan duration)
    {
        var trusted = tls is null ? null : authority;
        var results = new List<(double Listener, double Alone)>();
        for (var round = 0; round < Rounds; round++)
        {
            double listened;
            await using (var listener = SocketAcceptor.Bind(new Endpoint("127.0.0.1", 0), new NetworkOptions { Tls = tls }, log))
            {
                listener.Start(new SameReply(replyBytes));
                listened = await DriveAsync(listener.Endpoint.Port, trusted, requestBytes, replyBytes, duration);
            }

            await using var alone = LoopbackServer.Start(socket => ServeAsync(socket, tls, replyBytes));
            results.Add((listened, await DriveAsync(alone.Port, trusted, requestBytes, replyBytes, duration)));
        }

        Console.WriteLine(
            $"| {(tls is null ? "plain" : "TLS")}, {(requestBytes > replyBytes ? "receives" : "sends")} | {Math.Max(requestBytes, replyBytes) / 1024} KiB "
            + $"| {Medians.Of(results, static result => result.Listener) / 1e6:F0} | {Medians.Of(results, static result => result.Alone) / 1e6:F0} "
            + $"| {Medians.Percent(Medians.Of(results, static result => result.Listener / result.Alone))} |");
    }

    /// <summary>Serves one client with nothing but a stream, and memory that is used again.</summary>
    private static async Task ServeAsync(Socket socket, ServerTls? tls, int replyBytes)
    {
        await using var stream = new NetworkStream(socket);
        if (tls is null)
        {
            await AnswerAsync(stream, replyBytes);
            return;
        }

        await using var encrypted = new SslStream(stream);
        await encrypted.AuthenticateAsServerAsync(new SslServerAuthenticationOptions { ServerCertificateContext = tls.Certificates.For(null).Context });
        await AnswerAsync(encrypted, replyBytes);
    }

    private static async Task AnswerAsync(Stream stream, int replyBytes)
    {
        var reply = Frame(replyBytes);
        var length = new byte[4];
        var request = new byte[2 * 1024 * 1024];
        try
        {
            while (true)
            {
                await stream.ReadExactlyAsync(length);
                await stream.ReadExactlyAsync(request.AsMemory(0, BinaryPrimitives.ReadInt32BigEndian(length)));
                await stream.WriteAsync(reply);
            }
        }
        catch (Exception ended) when (ended is EndOfStreamException or IOException)
        {
            // The client has closed the connection.
        }
    }

    /// <summary>Sends requests with a few in flight, and returns the bytes moved in a second.</summary>
    private static async Task<double> DriveAsync(int port, X509Certificate2? trusted, int requestBytes, int replyBytes, TimeSpan duration)
    {
        using var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        await socket.ConnectAsync(IPAddress.Loopback, port);
        Stream stream = new NetworkStream(socket);
        if (trusted is not null)
        {
            var policy = new X509ChainPolicy { TrustMode = X509ChainTrustMode.CustomRootTrust, RevocationMode = X509RevocationMode.NoCheck };
            policy.CustomTrustStore.Add(trusted);
            var encrypted = new SslStream(stream);
            await encrypted.AuthenticateAsClientAsync(new SslClientAuthenticationOptions { TargetHost = "localhost", CertificateChainPolicy = policy });
            stream = encrypted;
        }

        await using var disposed = stream;
        var clock = Stopwatch.StartNew();
        var request = Frame(requestBytes);
        var reply = new byte[replyBytes + 4];
        for (var sent = 0; sent < InFlight; sent++)
        {
            await stream.WriteAsync(request);
        }

        var answered = 0L;
        for (var waiting = InFlight; waiting > 0; answered++)
        {
            await stream.ReadExactlyAsync(reply);
            if (clock.Elapsed < duration)
            {
                await stream.WriteAsync(request);
            }
            else
            {
                waiting--;
            }
        }

        return answered * (double)(requestBytes + replyBytes) / clock.Elapsed.TotalSeconds;
    }

    private static byte[] Frame(int bytes)
    {
        var frame = new byte[bytes + 4];
        BinaryPrimitives.WriteInt32BigEndian(frame, bytes);
        return frame;
    }

    /// <summary>Answers every request with the same bytes.</summary>
    private sealed class SameReply(int bytes) : IRequestProcessor
    {
        private readonly byte[] _reply = new byte[bytes - 4];

        public ValueTask<Reply?> ProcessAsync(ConnectionInfo connection, FrameBuffer frame, CancellationToken cancellationToken)
        {
            var writer = new KafkaWriter();
            writer.WriteRecords(new RecordBytes(_reply), false);
            return ValueTask.FromResult<Reply?>(new Reply(writer));
        }
    }
}
