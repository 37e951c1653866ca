namespace Tansu.Broker.Network;

/// <summary>Lets new requests wait while the cluster moves to another store. Safe to use from any thread.</summary>
internal sealed class RequestGate(TimeProvider clock)
{
    private readonly Lock _lock = new();
    private TaskCompletionSource _opened = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile Task _opening = Task.CompletedTask;

    public bool IsOpen => _opening.IsCompleted;

    /// <summary>Closes an open gate for some time, in case the move does not come.</summary>
    public void CloseFor(TimeSpan time)
    {
        lock (_lock)
        {
            _opening = IsOpen ? Task.WhenAny(_opened.Task, Task.Delay(time, clock)) : _opening;
        }
    }

    public void Close()
    {
        lock (_lock)
        {
            _opening = _opened.Task;
        }
    }

    public void Open()
    {
        lock (_lock)
        {
            _opened.SetResult();
            _opened = new(TaskCreationOptions.RunContinuationsAsynchronously);
        }
    }

    /// <summary>Completes when the gate is open.</summary>
    public async Task PassAsync(CancellationToken cancellationToken)
    {
        while (!IsOpen)
        {
            await _opening.WaitAsync(cancellationToken).ConfigureAwait(false);
        }
    }
}
