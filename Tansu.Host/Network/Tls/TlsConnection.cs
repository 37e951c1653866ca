using System.Buffers;
using System.Net.Security;
using System.Net.Sockets;
using System.Runtime.CompilerServices;
using System.Security.Cryptography.X509Certificates;
using Tansu.Broker.Network;
using Tansu.Codec;

namespace Tansu.Host.Network;

/// <summary>
/// Encrypts one connection. One loop receives and another one sends, after <see cref="HandshakeAsync"/>.
/// </summary>
internal sealed class TlsConnection : IReceiver, ITlsSession
{
    /// <summary>The most bytes in one TLS record.</summary>
    private const int RecordBytes = 16 * 1024;

    private readonly ServerTls _tls;
    private readonly TlsTransport _transport;
    private readonly SslStream _stream;
    private ServerCertificate? _certificate;
    private string? _refusal;
    private volatile bool _isInHandshake = true;

    /// <summary>Creates the server's side of a connection that was just accepted.</summary>
    public TlsConnection(ServerTls tls, Socket socket, Receiver receiver, TimeProvider timeProvider)
    {
        _tls = tls;
        _transport = new TlsTransport(socket, receiver, tls.Handshakes, timeProvider);
        _stream = new SslStream(_transport);
    }

    /// <summary>Whether the handshake has not ended yet.</summary>
    public bool IsInHandshake => _isInHandshake;

    /// <summary>
    /// The time for which the handshake, or the rest of a TLS record, has waited for the client. Zero if neither is
    /// under way.
    /// </summary>
    public TimeSpan WaitedForClient => _isInHandshake || _transport.IsWithinRecord ? _transport.WaitedForClient : TimeSpan.Zero;

    /// <summary>
    /// Agrees on keys with the client, and checks its certificate. Returns the client's principal; null if it has shown
    /// no certificate.
    /// </summary>
    /// <exception cref="TlsRefusedException">The handshake has failed. The message names the cause.</exception>
    public async Task<string?> HandshakeAsync()
    {
        await _tls.Handshakes.WaitAsync(CancellationToken.None).ConfigureAwait(false);
        try
        {
            await _stream.AuthenticateAsServerAsync(Choose, null, CancellationToken.None).ConfigureAwait(false);
            return _stream.RemoteCertificate is X509Certificate2 shown ? _tls.Clients.PrincipalOf(shown) : null;
        }
        catch (Exception error) when (error is not TlsRefusedException)
        {
            throw new TlsRefusedException(TlsFailure.Describe(error, _transport, _certificate, _refusal), error);
        }
        finally
        {
            _transport.EndHandshake();
            _isInHandshake = false;
            _tls.Handshakes.Release();
        }
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    public async ValueTask WaitAsync()
    {
        try
        {
            await _stream.ReadAsync(Memory<byte>.Empty).ConfigureAwait(false);
        }
        catch (IOException error)
        {
            throw Unwrapped(error);
        }
    }

    public bool TryReceive(Span<byte> destination, out int received)
    {
        try
        {
            // SslStream has decrypted bytes, or knows that the client has closed the connection, so this cannot block.
            received = _stream.Read(destination);
            return true;
        }
        catch (IOException error)
        {
            throw Unwrapped(error);
        }
    }

    /// <summary>Sends pieces of replies in full TLS records.</summary>
    /// <param name="pieces">The pieces.</param>
    /// <param name="progressBytes">The number of bytes after which the client has shown a sign of life.</param>
    /// <param name="onProgress">Called after each such number of bytes.</param>
    /// <exception cref="IOException">The connection is broken.</exception>
    public async ValueTask SendAsync(List<ArraySegment<byte>> pieces, int progressBytes, Action onProgress)
    {
        var record = ArrayPool<byte>.Shared.Rent(RecordBytes);
        try
        {
            var filled = 0;
            var sinceProgress = 0;
            for (var i = 0; i < pieces.Count; i++)
            {
                for (ReadOnlyMemory<byte> rest = pieces[i]; !rest.IsEmpty;)
                {
                    // Copy the pieces of small replies into one record, and encrypt full records where they are.
                    var whole = filled == 0 ? rest.Length / RecordBytes * RecordBytes : 0;
                    if (whole > 0)
                    {
                        await _stream.WriteAsync(rest[..whole]).ConfigureAwait(false);
                        sinceProgress += whole;
                        rest = rest[whole..];
                    }
                    else
                    {
                        var count = Math.Min(rest.Length, RecordBytes - filled);
                        rest.Span[..count].CopyTo(record.AsSpan(filled));
                        rest = rest[count..];
                        filled += count;
                        if (filled == RecordBytes)
                        {
                            await _stream.WriteAsync(record.AsMemory(0, filled)).ConfigureAwait(false);
                            sinceProgress += filled;
                            filled = 0;
                        }
                    }

                    if (sinceProgress >= progressBytes)
                    {
                        onProgress();
                        sinceProgress = 0;
                    }
                }
            }

            if (filled > 0)
            {
                await _stream.WriteAsync(record.AsMemory(0, filled)).ConfigureAwait(false);
            }

            onProgress();
        }
        catch (IOException error)
        {
            throw Unwrapped(error);
        }
        finally
        {
            ArrayPool<byte>.Shared.Return(record);
        }
    }

    /// <summary>
    /// Tells the client that the connection ends in order. Without that, OpenSSL reports an error. To be called when
    /// both loops have ended.
    /// </summary>
    public async Task CloseAsync()
    {
        try
        {
            await _stream.ShutdownAsync().ConfigureAwait(false);
        }
#pragma warning disable CA1031 // The connection ends anyway. OpenSSL also throws after a TLS record that made no sense.
        catch (Exception)
#pragma warning restore CA1031
        {
        }
    }

    /// <inheritdoc cref="TlsTransport.IsNextAnAlert"/>
    public bool IsNextAnAlert => _transport.IsNextAnAlert();

    public void Dispose() => _stream.Dispose();

    private ValueTask<SslServerAuthenticationOptions> Choose(SslStream stream, SslClientHelloInfo hello, object? state, CancellationToken cancellationToken)
    {
        _certificate = _tls.Certificates.For(hello.ServerName);
        return ValueTask.FromResult(_tls.Clients.Options(_certificate, IsClientAccepted));
    }

    private bool IsClientAccepted(object sender, X509Certificate? certificate, X509Chain? chain, SslPolicyErrors errors)
    {
        _refusal = _tls.Clients.Judge(certificate as X509Certificate2, chain, errors);
        return _refusal is null;
    }

    // SslStream wraps the exceptions of the socket. Connections that end have no other cause.
    private Exception Unwrapped(IOException error) => error.InnerException switch
    {
        SocketException or ObjectDisposedException => error.InnerException,
        _ when _transport.IsEnded => new EndOfStreamException(error.Message, error),
        _ => new KafkaFormatException($"invalid TLS record ({TlsFailure.Innermost(error).Message})"),
    };
}
