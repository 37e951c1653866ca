using Tansu.Adapters.Stores;
using Tansu.Log;

namespace Tansu.Engine.Work;

/// <summary>
/// Threads of their own for long work, such as writing tables. The thread pool has one thread for each core, so
/// requests would wait there behind a whole Parquet file.
/// </summary>
internal sealed class OwnThreads(string name, int count) : SynchronizationContext, IAsyncDisposable
{
    private readonly IoThreads _threads = new(name, count);

    /// <summary>Whether all work of this process goes to the thread pool, whose order the simulation draws.</summary>
    public static bool AreOff { get; set; }

    /// <summary>
    /// Runs work here, also after its awaits. A loop that the work starts stays here while the threads last.
    /// </summary>
    public async Task<T> RunAsync<T>(Func<Task<T>> work)
    {
        var ended = new TaskCompletionSource<T>(TaskCreationOptions.RunContinuationsAsynchronously);
        var ticket = RequestTicket.Current;
        Post(state => _ = TellAsync(), null);
        return await ended.Task;

        async Task<T> BeginAsync()
        {
            // The caller's execution context does not flow to these threads.
            ticket?.Enter();
            return await work();
        }

        async Task TellAsync() => ended.SetFromTask(await Task.WhenAny(BeginAsync()));
    }

    public override void Post(SendOrPostCallback d, object? state)
    {
        if (AreOff)
        {
            base.Post(d, state);
            return;
        }

        try
        {
            _ = _threads.RunAsync(name, Run, CancellationToken.None);
        }
        catch (Exception failure) when (failure is ObjectDisposedException or StoreUnavailableException)
        {
            base.Post(d, state);
        }

        bool Run()
        {
            SetSynchronizationContext(this);
            d(state);
            return true;
        }
    }

    public ValueTask DisposeAsync() => _threads.DisposeAsync();
}
