namespace Tansu.Engine.Reading;

/// <summary>The batch at which a fetch has stopped inside a chunk.</summary>
/// <param name="Position">The batch's distance from the chunk's start, in bytes.</param>
/// <param name="BatchBytes">The batch's length; 0 if it is unknown.</param>
internal sealed record ChunkCursor(int Position, int BatchBytes)
{
    /// <summary>The first batch of a chunk.</summary>
    public static ChunkCursor Start { get; } = new(0, 0);
}

/// <summary>
/// Remembers where the latest fetches have stopped, since the index locates only whole chunks. A forgotten cursor costs
/// one read of its whole chunk. Safe to use from any thread.
/// </summary>
internal sealed class ChunkCursors
{
    /// <summary>The number of cursors, which take about 0.5 MB.</summary>
    private const int Capacity = 4096;

    private readonly Lock _lock = new();
    private readonly Dictionary<Key, ChunkCursor> _cursors = [];
    private readonly Queue<Key> _byAge = new();

    /// <summary>Returns the cursor from which a chunk continues with an offset; null if there is none.</summary>
    public ChunkCursor? Find(CacheKey chunk, long offset)
    {
        lock (_lock)
        {
            return _cursors.GetValueOrDefault(new Key(chunk, offset));
        }
    }

    /// <summary>Adds a cursor. All batches before it must have been verified.</summary>
    public void Add(CacheKey chunk, long offset, ChunkCursor cursor)
    {
        var key = new Key(chunk, offset);
        lock (_lock)
        {
            if (_cursors.TryAdd(key, cursor))
            {
                _byAge.Enqueue(key);
            }

            if (_byAge.Count > Capacity)
            {
                _cursors.Remove(_byAge.Dequeue());
            }
        }
    }

    private sealed record Key(CacheKey Chunk, long Offset);
}
