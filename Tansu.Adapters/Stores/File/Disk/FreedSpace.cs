
namespace Tansu.Adapters.Stores;

/// <summary>Frees the space of deleted files little by little, on a thread of its own.</summary>
/// <remarks>
/// A file system that frees much space at once delays everybody who waits for its journal, for example an append to a
/// log. A hundred megabytes take tens of milliseconds if the disk is informed too (<c>discard</c>).
/// </remarks>
internal sealed class FreedSpace : IAsyncDisposable
{
    /// <summary>
    /// The most files that may wait, because each holds a file descriptor. Beyond that, callers free the space
    /// themselves.
    /// </summary>
    private const int MostWaiting = 256;

    private readonly IoThreads _thread = new("tansu file space", 1);
    private readonly CancellationTokenSource _stopping = new();
    private readonly CancellationToken _hurry;
    private int _waiting;

    public FreedSpace() => _hurry = _stopping.Token;

    /// <summary>Takes over a deleted file. The caller has already made the deletion durable if that matters.</summary>
    public void Take(UnlinkedFile file)
    {
        if (Interlocked.Increment(ref _waiting) <= MostWaiting)
        {
            try
            {
                // The task does not fail: space that cannot be freed little by little is freed when the file is closed.
                _ = _thread.RunAsync("Releasing disk space", () => GiveBack(file), CancellationToken.None);
                return;
            }
            catch (Exception error) when (error is StoreUnavailableException or ObjectDisposedException)
            {
                // The thread cannot be started, or has ended already.
            }
        }

        _ = GiveBack(file);
    }

    /// <summary>Completes when the files that were handed over before have given their space back.</summary>
    public Task WaitAsync() => _thread.RunAsync("Releasing disk space", static () => true, CancellationToken.None);

    /// <summary>Frees all space at once from now on.</summary>
    public void Hurry() => _stopping.Cancel();

    /// <summary>Ends the thread. No file may be handed over any more.</summary>
    public async ValueTask DisposeAsync()
    {
        Hurry();
        await _thread.DisposeAsync().ConfigureAwait(false);
        _stopping.Dispose();
    }

    private bool GiveBack(UnlinkedFile file)
    {
        using (file)
        {
            file.GiveBack(_hurry);
            Interlocked.Decrement(ref _waiting);
            return true;
        }
    }
}
