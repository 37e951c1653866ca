using System.Net.Sockets;
using System.Text;

namespace Tansu.Codec.Platform;

/// <summary>
/// An abstract Unix socket on which a broker sends one text to each process of its container that connects. It has no
/// file and no port, so it works with any listeners, port mappings, logins and user. Of several brokers, only the first
/// has it.
/// </summary>
public sealed class ContainerSocket : IDisposable
{
    private readonly Socket _socket = new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);

    private ContainerSocket()
    {
    }

    /// <summary>Whether the system has such sockets.</summary>
    public static bool IsSupported => OperatingSystem.IsLinux();

    /// <summary>The time that <see cref="Ask"/> waits for the broker.</summary>
    public static TimeSpan Timeout => TimeSpan.FromSeconds(10);

    /// <summary>Starts to serve; null if the system has no such sockets, or another broker has this one.</summary>
    /// <param name="purpose">The socket's name.</param>
    /// <param name="responseAsync">Returns the text for one client.</param>
    public static ContainerSocket? TryOpen(string purpose, Func<Task<string>> responseAsync)
    {
        ContainerSocket? opened = null;
        try
        {
            if (IsSupported)
            {
                opened = new ContainerSocket();
                opened._socket.Bind(AddressOf(purpose));
                opened._socket.Listen(backlog: 16);
                _ = opened.ServeAsync(responseAsync);
            }

            return opened;
        }
        catch (Exception failure) when (failure is SocketException or IOException)
        {
            opened?.Dispose();
            return null;
        }
    }

    /// <summary>Returns the broker's text; null if no broker serves the socket.</summary>
    /// <param name="purpose">The socket's name.</param>
    /// <param name="isLate">Whether a broker has the socket, but did not respond within <see cref="Timeout"/>.</param>
    public static string? Ask(string purpose, out bool isLate)
    {
        isLate = false;
        if (!IsSupported)
        {
            return null;
        }

        try
        {
            using var client = new ContainerSocket();
            client._socket.SendTimeout = (int)Timeout.TotalMilliseconds;
            client._socket.ReceiveTimeout = (int)Timeout.TotalMilliseconds;
            client._socket.Connect(AddressOf(purpose));
            using var response = new StreamReader(new NetworkStream(client._socket));
            return response.ReadToEnd();
        }
        catch (Exception failure) when (failure is SocketException or IOException)
        {
            isLate = failure.GetBaseException() is SocketException { SocketErrorCode: SocketError.TimedOut };
            return null;
        }
    }

    /// <inheritdoc/>
    public void Dispose() => _socket.Dispose();

    private static UnixDomainSocketEndPoint AddressOf(string purpose) =>
        new($"\0tansu-{purpose}-{new FileInfo("/proc/self/ns/pid").LinkTarget}");

    /// <summary>Serves one client at a time, so that local processes cannot multiply the store's requests.</summary>
    private async Task ServeAsync(Func<Task<string>> responseAsync)
    {
        while (true)
        {
            try
            {
                using var client = await _socket.AcceptAsync().ConfigureAwait(false);
                var response = await responseAsync().ConfigureAwait(false);
                await client.SendAsync(Encoding.UTF8.GetBytes(response)).ConfigureAwait(false);
            }
            catch (ObjectDisposedException) when (_socket.SafeHandle.IsClosed)
            {
                return;
            }
#pragma warning disable CA1031 // The connection is the boundary: one failed client must not end the later ones.
            catch (Exception)
#pragma warning restore CA1031
            {
                await Task.Delay(Timeout / 100).ConfigureAwait(false);
            }
        }
    }
}
