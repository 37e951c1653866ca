using System.Diagnostics;
#if NET10_0_OR_GREATER
using BrokerControl = Tansu.Testing.Hosting.LocalBroker;
#else
using BrokerControl = Tansu.Testing.Remote.RemoteBroker;
#endif

namespace Tansu.Testing;

/// <summary>
/// A Kafka-compatible broker on a free port of 127.0.0.1. It runs in the test's own process, or before .NET 10 in a
/// child process. Each broker has its own data, faults and clock. Safe to use from any thread.
/// </summary>
/// <example>
/// <code>
/// await using var kafka = await TansuBroker.StartAsync();
/// var config = new ProducerConfig { BootstrapServers = kafka.BootstrapServers };
/// </code>
/// </example>
public sealed partial class TansuBroker : IAsyncDisposable
{
    /// <summary>The most that the clock may be ahead. Timestamps in nanoseconds overflow after 292 years.</summary>
    private static readonly TimeSpan MostAhead = TimeSpan.FromDays(36_525);

    private static readonly TimeSpan UsualWait = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan LookEvery = TimeSpan.FromMilliseconds(20);

    private readonly SemaphoreSlim _turn = new(1);
    private readonly MovedClock _clock = new();
    private readonly IBrokerControl _control;
    private readonly bool _requiresLogin;
    private bool _isDisposed;

    private TansuBroker(IBrokerControl control, bool requiresLogin) =>
        (_control, _requiresLogin) = (control, requiresLogin);

    /// <summary>The address for clients, such as <c>127.0.0.1:41234</c>. A restart keeps it.</summary>
    public string BootstrapServers => _control.Addresses.BootstrapServers;

    /// <summary>
    /// The address of the schema registry, such as <c>http://127.0.0.1:41235</c>. A restart keeps it, and faults do not
    /// affect it. With <see cref="TansuBrokerOptions.RequiresLogin"/>, clients send a user by HTTP Basic.
    /// </summary>
    /// <exception cref="InvalidOperationException">The broker has no registry.</exception>
    public string SchemaRegistryUrl => _control.Addresses.SchemaRegistryUrl
        ?? throw new InvalidOperationException("The broker has no registry: start it with the option HasSchemaRegistry = true.");

    /// <summary>The broker's time: the real time plus all that <see cref="AdvanceTimeAsync"/> has added.</summary>
    public DateTimeOffset Now => _clock.GetUtcNow();

    /// <summary>Starts a broker, which serves clients when the task completes.</summary>
    /// <param name="options">The options; null for an empty broker in memory, without a login.</param>
    /// <exception cref="ArgumentException">A setting is unknown, or its value is not allowed.</exception>
    /// <exception cref="InvalidOperationException">
    /// The data directory cannot be used, or a test before .NET 10 finds no runtime for the broker.
    /// </exception>
    public static Task<TansuBroker> StartAsync(TansuBrokerOptions? options = null) => ApartAsync(async () =>
    {
        options ??= new TansuBrokerOptions();
        var control = await BrokerControl.StartAsync(new BrokerStart(options, Environment.CurrentDirectory), options.Log);
        return new TansuBroker(control, options.RequiresLogin);
    });

    /// <summary>
    /// Drops all connections, stops the broker, and starts it again from its stored data. Faults and the clock stay.
    /// </summary>
    public Task RestartAsync() => ChangeAsync(_control.RestartAsync);

    /// <summary>
    /// Moves the broker's clock forward, as if no client had sent anything for this time. Then ends the sessions and
    /// transactions whose time is up, and applies retention and compaction. The clocks of clients do not move.
    /// </summary>
    /// <param name="time">The time to skip; zero only applies retention and compaction.</param>
    /// <returns>The broker's new time.</returns>
    /// <exception cref="ArgumentOutOfRangeException">The time is negative, or the sum exceeds 100 years.</exception>
    public Task<DateTimeOffset> AdvanceTimeAsync(TimeSpan time) => UseAsync(async () =>
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(time, TimeSpan.Zero);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(time, MostAhead - _clock.Ahead);
        _clock.Ahead += time;
        await _control.SkipTimeAsync(time);
        return Now;
    });

    /// <summary>Stops the broker and frees its port. Dispose clients first: they would try to connect again.</summary>
    public ValueTask DisposeAsync() => new(InTurnAsync(async () =>
    {
        if (_isDisposed)
        {
            return false;
        }

        _isDisposed = true;
        await _control.DisposeAsync();
        return true;
    }));

    /// <summary>
    /// Keeps the test's threads and the broker's apart, since tests block theirs. The broker's loops must not capture
    /// the test's synchronization context, and the test must not continue inside such a loop.
    /// </summary>
    private static async Task<T> ApartAsync<T>(Func<Task<T>> work)
    {
        try
        {
            return await Task.Run(work).ConfigureAwait(false);
        }
        finally
        {
            await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        }
    }

    /// <summary>Runs one operation at a time, so that none meets a broker that restarts or ends.</summary>
    private Task<T> InTurnAsync<T>(Func<Task<T>> work) => ApartAsync(async () =>
    {
        await _turn.WaitAsync();
        try
        {
            return await work();
        }
        finally
        {
            _turn.Release();
        }
    });

    private Task<T> UseAsync<T>(Func<Task<T>> work) => InTurnAsync(() =>
    {
        ObjectDisposedException.ThrowIf(_isDisposed, this);
        return work();
    });

    private Task<bool> ChangeAsync(Func<Task> change) => UseAsync(async () =>
    {
        await change();
        return true;
    });

    /// <summary>Asks what is missing until the answer is null. The last answer is the message of the timeout.</summary>
    private static async Task WaitAsync(TimeSpan? timeout, Func<Task<string?>> findMissing)
    {
        var limit = timeout ?? UsualWait;
        var begun = Stopwatch.GetTimestamp();
        while (await findMissing().ConfigureAwait(false) is { } missing)
        {
            if (limit != Timeout.InfiniteTimeSpan && Stopwatch.GetElapsedTime(begun) >= limit)
            {
                throw new TimeoutException($"{missing} after {limit.TotalMilliseconds:F0} ms.");
            }

            await Task.Delay(LookEvery).ConfigureAwait(false);
        }
    }
}
