using System.IO.Pipelines;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http.Features;
using Tansu.Broker.Http;
using Tansu.Broker.Network;
using Tansu.Host.Network;
using Tansu.Log;

namespace Tansu.Host.Http;

/// <summary>A client's connection as Kestrel sees it, with TLS and a deadline.</summary>
/// <remarks>
/// Kestrel's own transport gives no answer to a client that closes its sending side after the request, as simple health
/// checks do.
/// </remarks>
#pragma warning disable CA1001, CA2213 // Kestrel may abort late, so the deadline is cancelled and never disposed.
internal sealed class HttpConnection(Socket socket, HttpSlot slot, TimeProvider timeProvider, Disruptions? disruptions)
    : ConnectionContext
{
    /// <summary>The time for the head of a request, and again for the body and the answer.</summary>
    public static readonly TimeSpan Patience = TimeSpan.FromSeconds(5);

    /// <summary>The time for a TLS handshake.</summary>
    public static readonly TimeSpan HandshakeTime = TimeSpan.FromSeconds(10);

    /// <summary>The time for an evicted client to finish its request, after its response has been sent.</summary>
    public static readonly TimeSpan EvictionTime = TimeSpan.FromMilliseconds(50);

    // Read and drop the bytes after the last request, up to this limit. Closing a socket with unread bytes would
    // discard the response.
    private const int MaxIgnoredBytes = 64 * 1024;

    private static readonly TimeSpan ClosingTime = TimeSpan.FromSeconds(1);

    private readonly CancellationTokenSource _deadline = new(Patience, timeProvider);
#pragma warning restore CA1001, CA2213
    private readonly TaskCompletionSource _served = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>The client's address.</summary>
    public IPEndPoint Client { get; } = ClientOf(socket);

    /// <summary>The connection's share of the port.</summary>
    public HttpSlot Slot => slot;

    /// <summary>The clock of the deadlines.</summary>
    public TimeProvider TimeProvider => timeProvider;

    /// <summary>The principal of the client's certificate; null if it has shown none.</summary>
    public string? Principal { get; private set; }

    /// <summary>Issues the requests' permissions to write; null if no request is dropped as stale.</summary>
    public ConnectionTickets? Tickets { get; private set; }

    public override string ConnectionId { get; set; } = "";

    public override IFeatureCollection Features { get; } = new FeatureCollection();

    public override IDictionary<object, object?> Items { get; set; } = new ConnectionItems();

    public override IDuplexPipe Transport { get; set; } = null!;

    /// <summary>Finds a client's address as ACLs have it, never an IPv4 address in the form of IPv6.</summary>
    public static IPEndPoint ClientOf(Socket accepted) => accepted.RemoteEndPoint is IPEndPoint { Address.IsIPv4MappedToIPv6: true } mapped
        ? new IPEndPoint(mapped.Address.MapToIPv4(), mapped.Port)
        : (IPEndPoint)accepted.RemoteEndPoint!;

    /// <summary>Whether an error only says that a connection has ended.</summary>
    public static bool IsEnd(Exception error) =>
        error is SocketException or IOException or OperationCanceledException or ObjectDisposedException;

    /// <summary>Lets the server answer requests until one side ends the connection.</summary>
    /// <exception cref="TlsRefusedException">The handshake has failed. The message names the cause.</exception>
    public async Task RunAsync(HttpServer server, ServerTls? tls, CancellationToken stopping)
    {
        ConnectionClosed = _deadline.Token;
        Features.Set(this);
        Tickets = disruptions is null ? null : new(new SocketState(socket), disruptions, timeProvider, Abort);
        using var stop = stopping.Register(Abort);
        using var late = ConnectionClosed.Register(Shut);
        try
        {
            socket.NoDelay = true;
            await using var plain = new NetworkStream(socket, ownsSocket: false);
            await using var encrypted = tls is null ? null : new SslStream(plain, leaveInnerStreamOpen: true);
            if (encrypted is not null)
            {
                slot.Begin(HttpWait.Handshake);
                CloseAfter(HandshakeTime);
                await HandshakeAsync(encrypted, tls!);
                CloseAfter(Patience);
                _ = await encrypted.ReadAsync(Memory<byte>.Empty, ConnectionClosed);
            }

            slot.Begin(HttpWait.Client);
            var pipes = new Pipes(encrypted ?? (Stream)plain);
            Transport = pipes;
            await ForgiveMissingHostAsync(pipes.Input);
            await server.ServeAsync(this, _served.Task);
            CloseAfter(slot.IsEvicted ? EvictionTime : ClosingTime);
            await pipes.Input.CompleteAsync();
            await pipes.Output.CompleteAsync();
            await (encrypted?.ShutdownAsync() ?? Task.CompletedTask).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            socket.Shutdown(SocketShutdown.Send);
            await IgnoreRestAsync();
        }
        finally
        {
            Abort();
        }
    }

    /// <summary>Moves the deadline.</summary>
    public void CloseAfter(TimeSpan time) => _deadline.CancelAfter(time);

    public override void Abort(ConnectionAbortedException abortReason) => _ = _deadline.CancelAsync();

    /// <summary>Notes that Kestrel has finished with the connection.</summary>
    public override ValueTask DisposeAsync()
    {
        _served.TrySetResult();
        return base.DisposeAsync();
    }

    // Health checks have no certificate, so the handshake requires none. Each site decides what such a client may do.
    private async Task HandshakeAsync(SslStream stream, ServerTls tls)
    {
        string? refusal = null;
        bool IsAccepted(object sender, X509Certificate? shown, X509Chain? chain, SslPolicyErrors errors) =>
            shown is null || (refusal = tls.Clients.Judge(shown as X509Certificate2, chain, errors)) is null;

        try
        {
            await stream.AuthenticateAsServerAsync(
                (_, hello, _, _) => new(tls.Clients.Options(tls.Certificates.For(hello.ServerName), IsAccepted)),
                null,
                ConnectionClosed);
            Principal = stream.RemoteCertificate is X509Certificate2 shown ? tls.Clients.PrincipalOf(shown) : null;
        }
        catch (AuthenticationException failure)
        {
            var reason = refusal ?? "the TLS handshake failed; does the client use https://, and trust the broker's CA? "
                + TlsFailure.Innermost(failure).Message;
            throw new TlsRefusedException($"{Client}: {reason}", failure);
        }
    }

    /// <summary>
    /// Makes a first request without the header <c>Host</c> one of HTTP/1.0, which needs none. Scripts send such health
    /// checks, and Kestrel would refuse them.
    /// </summary>
    private async Task ForgiveMissingHostAsync(PipeReader input)
    {
        for (var isWaiting = true; isWaiting;)
        {
            var read = await input.ReadAsync(ConnectionClosed);
            var text = Encoding.Latin1.GetString(read.Buffer.FirstSpan);
            var line = text[..Math.Max(0, text.IndexOf('\n', StringComparison.Ordinal))].TrimEnd('\r');
            var isWhole = text.Replace("\r", "", StringComparison.Ordinal).Contains("\n\n", StringComparison.Ordinal);
            var lacksHost = line.EndsWith(" HTTP/1.1", StringComparison.Ordinal)
                && !text.Contains("\nHost:", StringComparison.OrdinalIgnoreCase);
            if (lacksHost && isWhole)
            {
                MemoryMarshal.AsMemory(read.Buffer.First).Span[line.Length - 1] = (byte)'0';
            }

            isWaiting = lacksHost && !isWhole && read is { IsCompleted: false, Buffer.IsSingleSegment: true };
            input.AdvanceTo(read.Buffer.Start, isWaiting ? read.Buffer.End : read.Buffer.Start);
        }
    }

    private async Task IgnoreRestAsync()
    {
        var buffer = new byte[4096];
        var ignored = 0;
        int received;
        do
        {
            received = await socket.ReceiveAsync(buffer, SocketFlags.None, ConnectionClosed);
            ignored += received;
        }
        while (received > 0 && ignored < MaxIgnoredBytes);
    }

    /// <summary>Ends the reading and the writing that are under way.</summary>
    private void Shut()
    {
        try
        {
            socket.Shutdown(SocketShutdown.Both);
        }
        catch (Exception error) when (IsEnd(error))
        {
        }
    }

    private sealed class Pipes(Stream stream) : IDuplexPipe
    {
        public PipeReader Input { get; } = PipeReader.Create(stream, new(leaveOpen: true, useZeroByteReads: true));

        public PipeWriter Output { get; } = PipeWriter.Create(stream, new(minimumBufferSize: 16 * 1024, leaveOpen: true));
    }
}
