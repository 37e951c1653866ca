using System.Buffers;
using System.Buffers.Binary;
using System.Net.Security;
using System.Net.Sockets;
using Tansu.Codec;

namespace Tansu.Client;

/// <summary>
/// Splits the bytes of a socket into replies. Small replies are copied from a buffer that one system call fills with
/// many. The rest of a large reply is received straight into its own memory. For use by a single loop.
/// </summary>
/// <param name="socket">The connection, which the caller keeps and closes.</param>
/// <param name="tls">The encrypted stream over the connection; null for a plain one.</param>
/// <param name="maxReplyBytes">The largest reply to accept.</param>
internal sealed class ReplyReader(Socket socket, SslStream? tls, int maxReplyBytes) : IDisposable
{
    private const int LengthBytes = 4;
    private const int CorrelationIdBytes = 4;
    private const int BufferBytes = 64 * 1024;
    // The first two bytes of a TLS alert, with which a port for TLS refuses a plain client.
    private const int TlsAlert = 0x1503;

    private byte[] _buffer = ArrayPool<byte>.Shared.Rent(BufferBytes);
    private int _start;
    private int _end;

    /// <summary>Reads the next reply, without its length. It has at least a correlation id.</summary>
    /// <exception cref="KafkaFormatException">The length is impossible for a reply.</exception>
    /// <exception cref="EndOfStreamException">The broker has closed the connection.</exception>
    /// <exception cref="SocketException">The connection is broken.</exception>
    /// <exception cref="IOException">The encrypted connection is broken.</exception>
    public async ValueTask<ReplyFrame> ReadAsync()
    {
        while (_end - _start < LengthBytes)
        {
            _buffer.AsSpan(_start, _end - _start).CopyTo(_buffer);
            _end -= _start;
            _start = 0;
            _end += await ReceiveAsync(_buffer.AsMemory(_end));
        }

        var length = BinaryPrimitives.ReadInt32BigEndian(_buffer.AsSpan(_start));
        _start += LengthBytes;
        if (length >> 16 == TlsAlert && tls is null)
        {
            throw new EndOfStreamException("The server sent a TLS alert and is closing the connection.");
        }

        if (length < CorrelationIdBytes || length > maxReplyBytes)
        {
            throw new KafkaFormatException($"invalid response size of {length} bytes");
        }

        var frame = new ReplyFrame(length);
        try
        {
            var received = Math.Min(_end - _start, length);
            _buffer.AsSpan(_start, received).CopyTo(frame.Bytes.Span);
            _start += received;
            while (received < length)
            {
                received += await ReceiveAsync(frame.Bytes[received..]);
            }

            return frame;
        }
        catch
        {
            frame.Dispose();
            throw;
        }
    }

    /// <summary>Returns the buffer to the pool.</summary>
    public void Dispose()
    {
        if (_buffer.Length != 0)
        {
            ArrayPool<byte>.Shared.Return(_buffer);
            _buffer = [];
        }
    }

    private async ValueTask<int> ReceiveAsync(Memory<byte> destination)
    {
        var received = tls is null ? await socket.ReceiveAsync(destination, SocketFlags.None) : await tls.ReadAsync(destination);
        return received > 0 ? received : throw new EndOfStreamException();
    }
}
