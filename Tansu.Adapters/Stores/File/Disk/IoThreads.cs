using System.Diagnostics.CodeAnalysis;
using Tansu.Adapters.Threads;

namespace Tansu.Adapters.Stores;

/// <summary>A few threads that only wait for the disk.</summary>
/// <remarks>
/// <para><c>fdatasync</c> blocks for milliseconds. The thread pool begins with one thread per core, so a few logs would
/// hold up every connection there.</para>
/// <para>Work begins in the order of its arrival. With a single thread it also runs one by one. Threads start when they
/// are first needed.</para>
/// </remarks>
/// <param name="name">The threads' name, for debuggers.</param>
/// <param name="maxThreads">The number of threads, and so of work items that may run at once.</param>
/// <param name="start">Starts a thread, which fails if the system has too many. Only tests replace it.</param>
internal sealed class IoThreads(string name, int maxThreads, Action<Thread>? start = null) : IAsyncDisposable
{
    private readonly Action<Thread> _start = start ?? (static thread => thread.Start());

    // A monitor and not a Lock, because idle threads wait on it.
    private readonly object _gate = new();
    private readonly Queue<IWork> _queue = new();
    private readonly TaskCompletionSource _stopped = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private int _threads;
    private int _idle;
    private bool _stopping;

    private interface IWork
    {
        void Execute();
    }

    /// <summary>
    /// Runs <paramref name="work"/> on one of the threads. Errors of the file system become exceptions of
    /// <see cref="IStore"/>.
    /// </summary>
    /// <param name="what">A description of the work, for error messages.</param>
    /// <param name="work">The work.</param>
    /// <param name="cancellationToken">Cancels the work as long as it has not begun.</param>
    /// <param name="continuesHere">
    /// Whether the awaiting code continues on the same thread. Such code must be brief, or end in more work for the
    /// thread.
    /// </param>
    /// <exception cref="StoreUnavailableException">
    /// No thread exists and none can be started, so the work will not run.
    /// </exception>
    public Task<T> RunAsync<T>(string what, Func<T> work, CancellationToken cancellationToken, bool continuesHere = false)
    {
        var item = new Work<T>(what, work, continuesHere, cancellationToken);
        lock (_gate)
        {
            ObjectDisposedException.ThrowIf(_stopping, this);
            var isShort = _idle <= _queue.Count && _threads < maxThreads;
            if (isShort && !TryStart() && _threads == 0)
            {
                throw new StoreUnavailableException(
                    $"{what} failed: cannot start a thread; raise the thread or memory limit.");
            }

            _queue.Enqueue(item);
            Monitor.Pulse(_gate);
        }

        return item.Task;
    }

    /// <summary>Finishes the queued work and ends the threads.</summary>
    public async ValueTask DisposeAsync()
    {
        lock (_gate)
        {
            _stopping = true;
            Monitor.PulseAll(_gate);
            if (_threads == 0)
            {
                _stopped.TrySetResult();
            }
        }

        await _stopped.Task.ConfigureAwait(false);
    }

    private bool TryStart()
    {
        var thread = new Thread(Loop) { Name = name, IsBackground = true };
        ThisThread.HandlesOutOfMemory = true;
        try
        {
            _start(thread);
            _threads++;
            return true;
        }
        catch (Exception error) when (error is OutOfMemoryException or ThreadStartException)
        {
            return false;
        }
        finally
        {
            ThisThread.HandlesOutOfMemory = false;
        }
    }

    private void Loop()
    {
        while (TryTake(out var item))
        {
            item.Execute();
        }
    }

    private bool TryTake([NotNullWhen(true)] out IWork? item)
    {
        lock (_gate)
        {
            while (!_queue.TryDequeue(out item))
            {
                if (_stopping)
                {
                    if (--_threads == 0)
                    {
                        _stopped.TrySetResult();
                    }

                    return false;
                }

                _idle++;
                Monitor.Wait(_gate);
                _idle--;
            }

            return true;
        }
    }

    // Continuations usually run on the thread pool, because a caller's code must not delay the next write.
    private sealed class Work<T>(string what, Func<T> work, bool continuesHere, CancellationToken cancellationToken)
        : TaskCompletionSource<T>(continuesHere ? TaskCreationOptions.None : TaskCreationOptions.RunContinuationsAsynchronously), IWork
    {
        public void Execute()
        {
            if (cancellationToken.IsCancellationRequested)
            {
                SetCanceled(cancellationToken);
                return;
            }

            try
            {
                SetResult(work());
            }
            catch (Exception error)
            {
                // Hand the exception to the awaiting caller.
                SetException(FileErrors.Translate(what, error));
            }
        }
    }
}
