using System.Net;
using System.Net.Sockets;

namespace Tansu.Benchmarks;

/// <summary>An address whose connections go to several brokers in turns, as those of a Kubernetes Service do.</summary>
internal sealed class Balancer : IDisposable
{
    private readonly TcpListener _listener = new(IPAddress.Loopback, 0);

    public Balancer(Func<int, IPEndPoint> brokerOfConnection)
    {
        _listener.Start();
        _ = AcceptAsync(brokerOfConnection);
    }

    public IPEndPoint Address => (IPEndPoint)_listener.LocalEndpoint;

    public void Dispose() => _listener.Dispose();

    private async Task AcceptAsync(Func<int, IPEndPoint> brokerOfConnection)
    {
        try
        {
            for (var number = 0; ; number++)
            {
                _ = ServeAsync(await _listener.AcceptTcpClientAsync(), brokerOfConnection(number));
            }
        }
        catch (Exception ended) when (ended is SocketException or ObjectDisposedException)
        {
            // The balancer was disposed.
        }
    }

    private static async Task ServeAsync(TcpClient client, IPEndPoint address)
    {
        using var scope = client;
        using var broker = new TcpClient { NoDelay = true };
        client.NoDelay = true;
        await broker.ConnectAsync(address);
        await Task.WhenAny(client.GetStream().CopyToAsync(broker.GetStream()), broker.GetStream().CopyToAsync(client.GetStream()));
    }
}
