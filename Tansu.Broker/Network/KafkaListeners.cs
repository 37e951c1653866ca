using Serilog;
using Tansu.CommandLine;
using Tansu.Engine;
using Tansu.Log;

namespace Tansu.Broker.Network;

/// <summary>The listeners of a broker, which share its limits and stop together.</summary>
internal class KafkaListeners(ConnectionOptions options, ILogger log) : IClientConnections, IAsyncDisposable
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

    /// <inheritdoc cref="NetworkResources.Redirects"/>
    public Redirects Redirects => _resources.Redirects;

    /// <inheritdoc cref="ConnectionOptions.Disruptions"/>
    public Disruptions? Disruptions => options.Disruptions;

    /// <inheritdoc/>
    public bool HasAny => Connections.Any(static connection => connection.Info.LastRequestAt != 0);

    /// <summary>The open connections of all listeners.</summary>
    internal IEnumerable<Connection> Connections => _all.SelectMany(static listener => listener.Connections);

    /// <summary>Adds a listener whose address is bound.</summary>
    /// <param name="listener">The listener, with the port that was bound.</param>
    /// <param name="acceptor">The source of its connections.</param>
    /// <param name="own">The listener's options, if they differ from the common ones.</param>
    public void Add(Listener listener, IAcceptor acceptor, ConnectionOptions? own = null) =>
        _all.Add(new KafkaListener(acceptor, listener, own ?? options, _resources, log));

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

    /// <inheritdoc/>
    public void ClosePorts(Predicate<string> isClosed) =>
        _all.ForEach(listener => listener.SetRefusing(isClosed(listener.Listener.Name)));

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

        Redirects.Dispose();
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
