using Serilog;
using Tansu.Broker.Network;
using Tansu.CommandLine;

namespace Tansu.Host.Network;

/// <summary>The listeners of a broker on TCP ports.</summary>
internal sealed class SocketListeners(NetworkOptions options, ILogger log) : KafkaListeners(options, log)
{
    private readonly NetworkOptions _options = options;
    private readonly SharedReceivers _threads = new();

    /// <summary>Claims the address of each listener.</summary>
    /// <exception cref="ListenException">An address is in use, not of this machine, or not allowed.</exception>
    public void Bind(IEnumerable<Listener> listeners)
    {
        foreach (var listener in listeners)
        {
            var own = _options with
            {
                Tls = !listener.Encrypts ? null : listener.RequiresLogin ? _options.Tls?.ForLogins : _options.Tls,
                RequiresLogin = listener.RequiresLogin,
                Proxies = [.. listener.Proxies],
            };
            Bind(listener, own);
        }
    }

    /// <summary>Binds one listener with exactly these options.</summary>
    public void Bind(Listener listener, NetworkOptions own)
    {
        var acceptor = new SocketAcceptor(listener.Address, own, _threads);
        Add(listener.At(acceptor.Port), acceptor, own);
    }
}
