using Tansu.Adapters.Stores;
using Tansu.Domain;

namespace Tansu.Engine.Reading;

/// <summary>
/// Neighbouring chunks of one entry or object that are read with one request. The lock of their
/// <see cref="ReadAheadBuffer"/> guards the members that can be set.
/// </summary>
/// <param name="buffer">The buffer that has the range.</param>
/// <param name="reader">The reader of the chunks' shard.</param>
/// <param name="chunks">The chunks, ordered by position. They do not overlap.</param>
/// <param name="memory">Memory of at least the range's length.</param>
internal sealed class AheadRange(ReadAheadBuffer buffer, RecordsReader reader, Chunk[] chunks, byte[] memory)
{
    private readonly TaskCompletionSource _loaded = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly bool[] _areIntact = new bool[chunks.Length];
    private readonly bool[] _areRead = new bool[chunks.Length];
    private int _readCount;

    public ReadAheadBuffer Buffer => buffer;

    public Chunk[] Chunks => chunks;

    public byte[] Memory => memory;

    /// <summary>The range's place in one of the buffer's lists; null once it was dropped.</summary>
    public LinkedListNode<AheadRange>? Node { get; set; }

    /// <summary>The number of leases, and one more while the store writes to the memory.</summary>
    public int Users { get; set; }

    public bool IsStarted { get; set; }

    /// <summary>Timestamp of the last fetch that wanted any of the chunks.</summary>
    public long WantedAt { get; set; }

    /// <summary>The distance from the first byte of these chunks to the last.</summary>
    public static int LengthOf(Chunk[] chunks) => chunks[^1].Position + chunks[^1].Length - chunks[0].Position;

    public CacheKey KeyOf(int index) => reader.Key(chunks[index], chunks[index].Position);

    /// <summary>Notes that a consumer has reached the end of a chunk; true if that was the last unread one.</summary>
    public bool MarkRead(int index)
    {
        _readCount += _areRead[index] ? 0 : 1;
        _areRead[index] = true;
        return _readCount == chunks.Length;
    }

    /// <summary>Reads the range, checks each chunk and sets its offsets. False if the store gave no bytes.</summary>
    public async Task<bool> LoadAsync()
    {
        try
        {
            var bytes = memory.AsMemory(0, LengthOf(chunks));
            await reader.ReadPartAsync(chunks[0], 0, bytes);
            for (var index = 0; index < chunks.Length; index++)
            {
                _areIntact[index] = ChunkCheck.Prepare(chunks[index], BytesOf(index).Span, reader.LeaderEpoch) is null;
            }

            return true;
        }
        catch (StoreUnavailableException away)
        {
            // Readers would wait for the store once more. For other failures each finds out what its own chunk has.
            _loaded.SetException(away);
            return false;
        }
        finally
        {
            _loaded.TrySetResult();
        }
    }

    /// <summary>Waits for a chunk's bytes; empty if they are damaged or missing. The caller has a lease.</summary>
    /// <exception cref="StoreUnavailableException">The store cannot be read now.</exception>
    public async Task<ReadOnlyMemory<byte>> WaitAsync(int index)
    {
        await _loaded.Task;
        return _areIntact[index] ? BytesOf(index) : default;
    }

    private Memory<byte> BytesOf(int index) =>
        memory.AsMemory(chunks[index].Position - chunks[0].Position, chunks[index].Length);
}
