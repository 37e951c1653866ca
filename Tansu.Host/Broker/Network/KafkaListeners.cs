using Serilog;
using Tansu.CommandLine;

namespace Tansu.Host.Network;

/// <summary>The listeners of a broker, which share its limits and stop together.</summary>
internal sealed class KafkaListeners(NetworkOptions options, ILogger log) : IAsyncDisposable
{
    private readonly NetworkResources _resources = new(options);
    private readonly List<KafkaListener> _all = [];

    /// <summary>The listeners, in the order of the flag <c>--listener-url</c>.</summary>
    public IReadOnlyList<KafkaListener> All => _all;

    /// <inheritdoc cref="NetworkResources.Budget"/>
    public RequestBudget Budget => _resources.Budget;

    /// <summary>Claims the address of each listener.</summary>
    /// <exception cref="ListenException">An address is in use, not of this machine, or not allowed.</exception>
    public void Bind(IEnumerable<Listener> listeners)
    {
        foreach (var listener in listeners)
        {
            var own = options with
            {
                Tls = !listener.Encrypts ? null : listener.RequiresLogin ? options.Tls?.ForLogins : options.Tls,
                RequiresLogin = listener.RequiresLogin,
                Proxies = [.. listener.Proxies],
            };
            _all.Add(KafkaListener.Bind(listener, own, _resources, log));
        }
    }

    /// <summary>Begins to accept connections. To be called once.</summary>
    public void Start(IRequestProcessor processor) => _all.ForEach(listener => listener.Start(processor));

    /// <inheritdoc cref="KafkaListener.StopAsync"/>
    public Task StopAsync(TimeSpan grace) => Task.WhenAll(_all.Select(listener => listener.StopAsync(grace)));

    /// <summary>Stops without a grace period.</summary>
    public async ValueTask DisposeAsync()
    {
        foreach (var listener in _all)
        {
            await listener.DisposeAsync().ConfigureAwait(false);
        }

        _resources.Dispose();
    }
}
