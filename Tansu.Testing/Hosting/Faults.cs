using Tansu.Codec;

namespace Tansu.Testing.Hosting;

/// <summary>The faults that a test has switched on. Safe to use from any thread.</summary>
internal sealed class Faults
{
    private readonly Lock _lock = new();
    private volatile State _state = new();

    /// <summary>Whether new connections are closed.</summary>
    public bool RefusesConnections => _state.RefusesConnections;

    /// <summary>The error for produce requests; <see cref="ErrorCode.None"/> to serve them.</summary>
    public ErrorCode WriteError => _state.WriteError;

    /// <summary>Holds back requests and replies.</summary>
    public void Pause() => Change(static state => state with { IsPaused = true });

    /// <summary>Delays each reply.</summary>
    public void SlowDown(TimeSpan delay) => Change(state => state with { Delay = delay });

    /// <summary>Sets <see cref="WriteError"/>.</summary>
    public void RefuseWrites(ErrorCode error) => Change(state => state with { WriteError = error });

    /// <summary>Sets <see cref="RefusesConnections"/>.</summary>
    public void RefuseConnections() => Change(static state => state with { RefusesConnections = true });

    /// <summary>Ends all faults, and the waits that they have caused.</summary>
    public void Recover()
    {
        lock (_lock)
        {
            // Requests that go on must find no fault any more.
            var ended = _state;
            _state = new State();
            ended.Recovered.SetResult();
        }
    }

    /// <summary>Waits as long as the broker is paused.</summary>
    public Task UntilResumedAsync(CancellationToken cancellationToken) =>
        _state is { IsPaused: true } state ? state.Recovered.Task.WaitAsync(cancellationToken) : Task.CompletedTask;

    /// <summary>Waits until a reply may leave.</summary>
    public async Task HoldReplyAsync(CancellationToken cancellationToken)
    {
        if (_state is { Delay.Ticks: > 0 } state)
        {
            await state.Recovered.Task.WaitAsync(state.Delay, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        await UntilResumedAsync(cancellationToken);
    }

    private void Change(Func<State, State> change)
    {
        lock (_lock)
        {
            _state = change(_state);
        }
    }

    private sealed record State(bool IsPaused = false, bool RefusesConnections = false, TimeSpan Delay = default, ErrorCode WriteError = ErrorCode.None)
    {
        public TaskCompletionSource Recovered { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
