using System.Buffers;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Chooses the store for the data objects that producers wait for. Large ones go to the data store, unless that has
/// just failed. The others go to the first store, which is quicker, and move later.
/// </summary>
/// <param name="first">The objects of the first store.</param>
/// <param name="data">The objects of the data store.</param>
/// <param name="clock">The clock.</param>
/// <param name="largeBytes">The least length of an object for the data store.</param>
internal sealed class LargePayloadBlobs(IBlobStore first, IBlobStore data, TimeProvider clock, int largeBytes)
    : IBlobStore
{
    /// <summary>The longest time for which producers wait for the data store.</summary>
    internal static readonly TimeSpan Patience = TimeSpan.FromSeconds(2);

    /// <summary>After a failure, the first store takes all objects for this long.</summary>
    internal static readonly TimeSpan Pause = TimeSpan.FromSeconds(30);

    private readonly TwoStoreBlobs _both = new(first, data);
    private volatile Failure? _failure;

    public async ValueTask PutAsync(string name, ReadOnlySequence<byte> content, CancellationToken cancellationToken)
    {
        var isPaused = _failure is { } last && clock.GetElapsedTime(last.Timestamp) < Pause;
        if (content.Length < largeBytes || isPaused || !await TryDataStoreAsync(name, content, cancellationToken))
        {
            await first.PutAsync(name, content, cancellationToken);
        }
    }

    public ValueTask ReadAsync(
        string name, long position, Memory<byte> destination, CancellationToken cancellationToken) =>
        _both.ReadAsync(name, position, destination, cancellationToken);

    public ValueTask DeleteAsync(IReadOnlyList<string> names, CancellationToken cancellationToken) =>
        _both.DeleteAsync(names, cancellationToken);

    public IAsyncEnumerable<BlobInfo> ListAsync(string prefix, CancellationToken cancellationToken) =>
        _both.ListAsync(prefix, cancellationToken);

    /// <summary>False if the data store fails or is late. Both stores may then get the same bytes.</summary>
    private async Task<bool> TryDataStoreAsync(
        string name, ReadOnlySequence<byte> content, CancellationToken cancellationToken)
    {
        using var late = new CancellationTokenSource(Patience, clock);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(late.Token, cancellationToken);
        try
        {
            await data.PutAsync(name, content, either.Token);
            return true;
        }
        catch (Exception failure) when (!cancellationToken.IsCancellationRequested
            && failure is StoreException or OperationCanceledException)
        {
            // Passes meet the same failure, and report it.
            _failure = new Failure(clock.GetTimestamp());
            return false;
        }
    }

    private sealed record Failure(long Timestamp);
}
