using System.Net.Sockets;

namespace Tansu.Codec.Platform;

/// <summary>Asks the kernel for how long a connection has moved no bytes.</summary>
public static class TcpSilence
{
    // The socket option TCP_INFO of Linux, and the positions of tcpi_last_data_sent and tcpi_last_data_recv in it.
    internal const int TcpInfo = 11;
    private const int LastSentMsAt = 44;
    private const int LastReceivedMsAt = 52;

    // The value of tcpi_state, the first byte, while neither side has closed.
    private const byte Established = 1;

    /// <summary>Whether the peer has closed its side. Only Linux reports that while bytes are still unread.</summary>
    /// <exception cref="SocketException">The connection is broken.</exception>
    /// <exception cref="ObjectDisposedException">The socket is closed.</exception>
    public static bool HasEnded(Socket socket)
    {
        if (!OperatingSystem.IsLinux())
        {
            return socket.Poll(0, SelectMode.SelectRead) && socket.Available == 0;
        }

        Span<byte> state = stackalloc byte[sizeof(int)];
        socket.GetRawSocketOption((int)SocketOptionLevel.Tcp, TcpInfo, state);
        return state[0] > Established;
    }

    /// <summary>Returns the time since the last byte in one direction; null on a system that does not tell.</summary>
    /// <exception cref="SocketException">The connection is broken.</exception>
    /// <exception cref="ObjectDisposedException">The socket is closed.</exception>
    public static TimeSpan? Of(Socket socket, SelectMode direction)
    {
        if (!OperatingSystem.IsLinux())
        {
            return null;
        }

        Span<byte> info = stackalloc byte[LastReceivedMsAt + sizeof(uint)];
        socket.GetRawSocketOption((int)SocketOptionLevel.Tcp, TcpInfo, info);
        var position = direction == SelectMode.SelectRead ? LastReceivedMsAt : LastSentMsAt;
        return TimeSpan.FromMilliseconds(BitConverter.ToUInt32(info[position..]));
    }
}
