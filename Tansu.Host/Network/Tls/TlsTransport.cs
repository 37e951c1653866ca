using System.Buffers.Binary;
using System.Net.Sockets;
using System.Runtime.CompilerServices;

namespace Tansu.Host.Network;

/// <summary>
/// Carries encrypted bytes between a socket and its <see cref="System.Net.Security.SslStream"/>. The thread that was
/// woken for the client also decrypts its request and starts it, as on connections without TLS.
/// </summary>
/// <param name="socket">The socket.</param>
/// <param name="receiver">Receives from the socket.</param>
/// <param name="handshakes">Limits the handshakes that compute at a time. The caller holds a place.</param>
/// <param name="timeProvider">The clock of the handshake's timeout.</param>
internal sealed class TlsTransport(Socket socket, Receiver receiver, SemaphoreSlim handshakes, TimeProvider timeProvider) : Stream
{
    /// <summary>The first byte of a handshake.</summary>
    public const byte Handshake = 22;
    private const int HeaderBytes = 5;
    private const long NotWaiting = -1;

    private readonly byte[] _header = new byte[HeaderBytes];
    private int _headerBytes;
    private int _recordBytesLeft;
    private bool _isReadable;
    private bool _hasAnswered;
    private volatile bool _isWithinRecord;
    private volatile bool _isHandshakeOver;
    private long _waitedTicks;
    private long _waitsSince = NotWaiting;

    /// <summary>The first bytes of the client; none before they have arrived.</summary>
    public byte[] FirstBytes { get; private set; } = [];

    /// <summary>Whether the client has closed its side of the connection.</summary>
    public bool IsEnded { get; private set; }

    /// <summary>
    /// Whether the client had left before the broker sent its certificate, as when it timed out during a stall.
    /// </summary>
    public bool HasLeftUnanswered { get; private set; }

    /// <summary>Whether the client has sent a part of a TLS record.</summary>
    public bool IsWithinRecord => _isWithinRecord;

    /// <summary>The time for which the handshake, or the newest record, has waited for the client.</summary>
    public TimeSpan WaitedForClient
    {
        get
        {
            var since = Volatile.Read(ref _waitsSince);
            var waited = TimeSpan.FromTicks(Volatile.Read(ref _waitedTicks));
            return since == NotWaiting ? waited : waited + timeProvider.GetElapsedTime(since);
        }
    }

    public override bool CanRead => true;

    public override bool CanWrite => true;

    public override bool CanSeek => false;

    public override long Length => throw new NotSupportedException();

    public override long Position
    {
        get => throw new NotSupportedException();
        set => throw new NotSupportedException();
    }

    /// <summary>Ends the handshake: from now on the connection needs no place among the handshakes.</summary>
    public void EndHandshake()
    {
        _isHandshakeOver = true;
        Volatile.Write(ref _waitedTicks, 0);
    }

    /// <summary>
    /// Whether the next record is an alert, with which a client announces that it closes the connection. Since TLS 1.3
    /// only the length tells it from requests.
    /// </summary>
    public bool IsNextAnAlert()
    {
        const int alert = 21;
        const int maxAlertBytes = 2 + 1 + 16;

        // Within a record the next bytes are data, which may look like an alert.
        Span<byte> header = stackalloc byte[HeaderBytes];
        return !_isWithinRecord
            && socket.Receive(header, SocketFlags.Peek, out var error) == header.Length && error == SocketError.Success
            && (header[0] == alert || BinaryPrimitives.ReadUInt16BigEndian(header[3..]) <= maxAlertBytes)

            // Another thread may have begun to receive this record meanwhile.
            && !_isWithinRecord;
    }

    public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default) =>
        _isHandshakeOver ? ReceiveAsync(buffer) : ReceiveInHandshakeAsync(buffer);

    public override async ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
    {
        if (!_hasAnswered)
        {
            // A client sends nothing between its hello and the response, except to end the connection.
            _hasAnswered = true;
            HasLeftUnanswered = socket.Poll(TimeSpan.Zero, SelectMode.SelectRead);
        }

        while (!buffer.IsEmpty)
        {
            buffer = buffer[await socket.SendAsync(buffer, SocketFlags.None, cancellationToken).ConfigureAwait(false)..];
        }
    }

    public override void Flush()
    {
    }

    public override Task FlushAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    // Refuse calls that would block a thread. SslStream makes none while it has decrypted bytes.
    public override int Read(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    public override void Write(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

    public override void SetLength(long value) => throw new NotSupportedException();

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<int> ReceiveAsync(Memory<byte> buffer)
    {
        while (true)
        {
            // SslStream first waits with an empty buffer. The read that follows must not wait once more.
            if (!_isReadable)
            {
                if (_isWithinRecord)
                {
                    BeginWait();
                }

                await receiver.WaitAsync().ConfigureAwait(false);
                EndWait();
                _isReadable = true;
            }

            if (buffer.IsEmpty)
            {
                return 0;
            }

            _isReadable = false;
            if (receiver.TryReceive(buffer.Span, out var received))
            {
                Follow(buffer.Span[..received]);
                return received;
            }
        }
    }

    /// <summary>
    /// Receives, and gives the place among the handshakes to others while the client has sent nothing. Clients that
    /// stall so keep nobody from connecting.
    /// </summary>
    private async ValueTask<int> ReceiveInHandshakeAsync(Memory<byte> buffer)
    {
        while (true)
        {
            if (!buffer.IsEmpty && receiver.TryReceive(buffer.Span, out var received))
            {
                Follow(buffer.Span[..received]);
                if (FirstBytes.Length == 0 && received > 0)
                {
                    FirstBytes = buffer.Span[..Math.Min(received, HeaderBytes)].ToArray();
                }

                return FirstBytes is [] or [Handshake, ..] ? received : throw new IOException("the client is not using TLS");
            }

            handshakes.Release();
            try
            {
                BeginWait();
                await receiver.WaitAsync().ConfigureAwait(false);
            }
            finally
            {
                EndWait();

                // Compute on the thread pool: the thread that was woken has other clients to serve.
                await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
                await handshakes.WaitAsync(CancellationToken.None).ConfigureAwait(false);
            }

            if (buffer.IsEmpty)
            {
                return 0;
            }
        }
    }

    private void BeginWait() => Volatile.Write(ref _waitsSince, timeProvider.GetTimestamp());

    private void EndWait()
    {
        if (_waitsSince != NotWaiting)
        {
            // End the wait before it is added, or the idle timer could count it twice.
            var waited = WaitedForClient.Ticks;
            Volatile.Write(ref _waitsSince, NotWaiting);
            Volatile.Write(ref _waitedTicks, waited);
        }
    }

    /// <summary>Follows the lengths of TLS records, to know whether the client owes the rest of one.</summary>
    private void Follow(ReadOnlySpan<byte> received)
    {
        IsEnded = received.IsEmpty;
        var hasBegun = false;
        while (!received.IsEmpty)
        {
            if (_recordBytesLeft == 0)
            {
                hasBegun = true;
                var count = Math.Min(HeaderBytes - _headerBytes, received.Length);
                received[..count].CopyTo(_header.AsSpan(_headerBytes));
                received = received[count..];
                _headerBytes += count;
                if (_headerBytes == HeaderBytes)
                {
                    _recordBytesLeft = BinaryPrimitives.ReadUInt16BigEndian(_header.AsSpan(3));
                    _headerBytes = 0;
                }
            }
            else
            {
                var count = Math.Min(_recordBytesLeft, received.Length);
                received = received[count..];
                _recordBytesLeft -= count;
            }
        }

        if (hasBegun && _isHandshakeOver)
        {
            Volatile.Write(ref _waitedTicks, 0);
        }

        _isWithinRecord = _recordBytesLeft != 0 || _headerBytes != 0;
    }
}
