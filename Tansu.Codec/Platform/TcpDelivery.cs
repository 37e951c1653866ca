using System.Net.Sockets;

namespace Tansu.Codec.Platform;

/// <summary>The kernel's view of the bytes that were written to a connection.</summary>
/// <param name="AcknowledgedBytes">The bytes that the peer has acknowledged.</param>
/// <param name="Retransmissions">The consecutive retransmission timeouts since the last acknowledgement.</param>
public readonly record struct TcpDelivery(long AcknowledgedBytes, int Retransmissions)
{
    // The positions of tcpi_retransmits and tcpi_bytes_acked in Linux's TCP_INFO.
    private const int RetransmissionsAt = 2;
    private const int AcknowledgedAt = 120;

    /// <summary>Asks the kernel about an outgoing connection; null if it is closed, or the system cannot say.</summary>
    public static TcpDelivery? Of(Socket socket)
    {
        if (!OperatingSystem.IsLinux())
        {
            return null;
        }

        Span<byte> info = stackalloc byte[AcknowledgedAt + sizeof(long)];
        info.Clear();
        try
        {
            socket.GetRawSocketOption((int)SocketOptionLevel.Tcp, TcpSilence.TcpInfo, info);
        }
        catch (Exception closed) when (closed is SocketException or ObjectDisposedException)
        {
            return null;
        }

        // The SYN counts as a byte, so 0 means that a sandbox does not fill in the field.
        var acknowledged = BitConverter.ToInt64(info[AcknowledgedAt..]);
        return acknowledged > 0 ? new TcpDelivery(acknowledged - 1, info[RetransmissionsAt]) : null;
    }
}
