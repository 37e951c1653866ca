using System.Buffers;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;

namespace Tansu.Engine.Guards;

/// <summary>
/// Uploads a log's data objects only once the log has a mark or an entry. Objects without either show a lost log, and
/// end every broker that reads it for the first time.
/// </summary>
/// <param name="inner">The place of the data objects.</param>
/// <param name="isMarked">Whether the log has a mark or an entry.</param>
/// <param name="markAsync">Reads the log if it is unread, and tries to mark it.</param>
internal sealed class MarkedBlobs(IBlobStore inner, Func<bool> isMarked, Func<Task> markAsync) : IBlobStore
{
    private volatile bool _isMarked;

    public ValueTask PutAsync(string name, ReadOnlySequence<byte> content, CancellationToken cancellationToken) =>
        _isMarked
            ? inner.PutAsync(name, content, cancellationToken)
            : MarkAndPutAsync(name, content, cancellationToken);

    public ValueTask ReadAsync(
        string name, long position, Memory<byte> destination, CancellationToken cancellationToken) =>
        inner.ReadAsync(name, position, destination, cancellationToken);

    public ValueTask DeleteAsync(IReadOnlyList<string> names, CancellationToken cancellationToken) =>
        inner.DeleteAsync(names, cancellationToken);

    public IAsyncEnumerable<BlobInfo> ListAsync(string prefix, CancellationToken cancellationToken) =>
        inner.ListAsync(prefix, cancellationToken);

    private async ValueTask MarkAndPutAsync(string name, ReadOnlySequence<byte> content, CancellationToken token)
    {
        await (isMarked() ? Task.CompletedTask : markAsync().WaitAsync(token)).Settled();
        token.ThrowIfCancellationRequested();
        if (!isMarked())
        {
            throw new StoreUnavailableException("the log's progress marker has not been written yet");
        }

        _isMarked = true;
        await inner.PutAsync(name, content, token);
    }
}
