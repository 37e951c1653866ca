using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;

namespace Tansu.Benchmarks;

/// <summary>Sends a single request at a time, on the caller's thread, so that only the broker can delay it.</summary>
internal sealed class SerialClient : IDisposable
{
    private readonly Socket _socket = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
    private byte[] _reply = new byte[64 * 1024];

    /// <summary>Connects. By default, sending and receiving have no time limit.</summary>
    public SerialClient(int port, TimeSpan timeout = default)
    {
        _socket.SendTimeout = _socket.ReceiveTimeout = (int)timeout.TotalMilliseconds;
        _socket.Connect(IPAddress.Loopback, port);
    }

    /// <summary>Sends bytes without waiting for a reply.</summary>
    public void Send(ReadOnlySpan<byte> bytes) => _socket.Send(bytes);

    /// <summary>Sends a frame and receives the reply.</summary>
    /// <returns>The reply without its length, valid until the next call.</returns>
    public ReadOnlyMemory<byte> Ask(ReadOnlySpan<byte> frame)
    {
        _socket.Send(frame);
        return Receive();
    }

    /// <summary>Receives the next reply, without its length. It is valid until the next call.</summary>
    public ReadOnlyMemory<byte> Receive()
    {
        Receive(4);
        var length = BinaryPrimitives.ReadInt32BigEndian(_reply);
        if (length > _reply.Length)
        {
            _reply = new byte[length];
        }

        Receive(length);
        return _reply.AsMemory(0, length);
    }

    public void Dispose() => _socket.Dispose();

    private void Receive(int count)
    {
        for (var filled = 0; filled < count;)
        {
            var received = _socket.Receive(_reply.AsSpan(filled, count - filled));
            filled += received > 0 ? received : throw new EndOfStreamException("the broker closed the connection");
        }
    }
}
