using Tansu.Adapters.Memory;
using Tansu.Domain;
using Tansu.Engine.Reading;

namespace Tansu.Engine.Work;

/// <summary>
/// Limits the concurrent offset lookups of all requests, and the records that they hold. The limits are below those of
/// S3's reads and separate from the fetch budget, so fetches continue. Safe for any thread.
/// </summary>
/// <param name="chunkBytes">The most bytes of chunks that lookups hold at a time.</param>
public sealed class LookupBudget(long chunkBytes)
{
    /// <summary>Two thirds of the concurrent reads on S3. Also bounds the decoded index pages.</summary>
    public const int MaxLookups = 128;

    private readonly ByteBudget _slots = new(MaxLookups);

    /// <summary>The memory for the chunks that lookups search.</summary>
    public ByteBudget Chunks { get; } = new(chunkBytes);

    /// <summary>Reads a chunk and searches its bytes. Only with <c>caches</c> does it enter the cache.</summary>
    public async Task<T> SearchAsync<T>(
        RecordsReader reader, Chunk chunk, bool caches, Func<ReadOnlyMemory<byte>, T> search, CancellationToken token)
    {
        await Chunks.HoldAsync(chunk.Length, rank: -chunk.Length, token);
        return await SearchAndReleaseAsync().WaitAsync(token);

        // The budget stays held until the read has ended, even if the caller has stopped waiting.
        async Task<T> SearchAndReleaseAsync()
        {
            try
            {
                using var lease = new RecordLease();
                return search(caches
                    ? await reader.ReadChunkAsync(chunk, lease, CancellationToken.None)
                    : await reader.PeekChunkAsync(chunk, lease));
            }
            finally
            {
                Chunks.Release(chunk.Length);
            }
        }
    }

    /// <summary>
    /// Runs a lookup for each item, and starts no more after a failure. A request waits for one slot at a time, so
    /// requests take turns whatever their size.
    /// </summary>
    public async Task ForEachAsync<T>(IEnumerable<T> items, Func<T, Task> lookUp, CancellationToken cancellationToken)
    {
        var running = new List<Task>();
        try
        {
            foreach (var item in items)
            {
                await _slots.HoldAsync(1, cancellationToken);
                running.Add(RunAsync(item));
                running.RemoveAll(static one => one.IsCompletedSuccessfully);
                if (running.Exists(static one => one.IsFaulted || one.IsCanceled))
                {
                    break;
                }
            }
        }
        finally
        {
            await Task.WhenAll(running);
        }

        async Task RunAsync(T item)
        {
            try
            {
                await lookUp(item);
            }
            finally
            {
                _slots.Release(1);
            }
        }
    }
}
