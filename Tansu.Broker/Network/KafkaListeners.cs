using Serilog;
using Tansu.CommandLine;

namespace Tansu.Host.Network;

/// <summary>The listeners of a broker, which share its limits and stop together.</summary>
internal sealed class KafkaListeners(NetworkOptions options, ILogger log) : IAsyncDisposable
{
    /// <summary>Requests wait this long for a switch that was announced.</summary>
    private static readonly TimeSpan LongestHold = TimeSpan.FromSeconds(2);

    private static readonly TimeSpan LookEvery = TimeSpan.FromMilliseconds(10);

    private readonly NetworkResources _resources = new(options);
    private readonly List<KafkaListener> _all = [];

    /// <summary>The listeners, in the order of the flag <c>--listener-url</c>.</summary>
    public IReadOnlyList<KafkaListener> All => _all;

    /// <inheritdoc cref="NetworkResources.Budget"/>
    public RequestBudget Budget => _resources.Budget;

    /// <summary>The open connections of all listeners.</summary>
    internal IEnumerable<Connection> Connections => _all.SelectMany(static listener => listener.Connections);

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

    /// <inheritdoc cref="KafkaListener.Start(IRequestProcessor)"/>
    public void Start(IRequestProcessor processor)
    {
        _all.ForEach(listener => listener.Start(processor));
        _resources.Gate.Open();
    }

    /// <summary>
    /// Prepares a switch: new requests wait, and records under way get their outcome. An unknown outcome would close
    /// the producer's connection.
    /// </summary>
    public Task HoldAsync(TimeSpan grace)
    {
        _resources.Gate.CloseFor(LongestHold);
        return UntilNoneAsync(static connection => connection.IsProducing, grace);
    }

    /// <summary>
    /// Pauses, and keeps the connections for the next <see cref="Start"/>. A producer of librdkafka may hang once it
    /// has lost all of them.
    /// </summary>
    public async Task SuspendAsync(TimeSpan grace)
    {
        _resources.Gate.Close();
        await Task.WhenAll(_all.Select(static listener => listener.StopAcceptingAsync())).ConfigureAwait(false);
        await UntilNoneAsync(static connection => connection.IsBusy, grace).ConfigureAwait(false);
        foreach (var connection in Connections.Where(static connection => !connection.CanMove))
        {
            connection.Wire.Abort();
        }
    }

    /// <inheritdoc cref="KafkaListener.Dismiss"/>
    public void Dismiss() => _all.ForEach(static listener => listener.Dismiss());

    /// <inheritdoc cref="KafkaListener.StopAsync"/>
    public Task StopAsync(TimeSpan grace) => Task.WhenAll(_all.Select(listener => listener.StopAsync(grace)));

    /// <inheritdoc cref="KafkaListener.PauseAsync"/>
    public Task PauseAsync(TimeSpan grace) => Task.WhenAll(_all.Select(listener => listener.PauseAsync(grace)));

    /// <summary>Stops without a grace period.</summary>
    public async ValueTask DisposeAsync()
    {
        foreach (var listener in _all)
        {
            await listener.DisposeAsync().ConfigureAwait(false);
        }

        _resources.Dispose();
    }

    private async Task UntilNoneAsync(Func<Connection, bool> isAwaited, TimeSpan grace)
    {
        var begun = options.TimeProvider.GetTimestamp();
        do
        {
            await Task.Delay(LookEvery, options.TimeProvider).ConfigureAwait(false);
        }
        while (Connections.Any(isAwaited) && options.TimeProvider.GetElapsedTime(begun) < grace);
    }
}
