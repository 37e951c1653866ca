using Tansu.Adapters.Memory;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Copies;
using Tansu.Engine.Reading;
using Tansu.Engine.Restoring;

namespace Tansu.Engine.Standby;

/// <summary>The payload of one entry of a standby, as ranges of the payloads of the source's entries.</summary>
internal sealed class PayloadPlan
{
    private const int ParallelReads = 16;

    private readonly List<(long Entry, int From, int Length, int At)> _ranges = [];
    private readonly List<ObjectPiece> _pieces = [];

    public int Length { get; private set; }

    /// <summary>Adds a range, and returns the distance by which positions in it move.</summary>
    public int Add(long entry, int from, int length)
    {
        var at = Length;
        if (length > 0)
        {
            // A byte between ranges keeps the batches of two entries from becoming one chunk.
            _ranges.Add((entry, from, length, at));
            Length += length + 1;
        }

        return at - from;
    }

    /// <summary>Has a chunk of the source checked, which has moved by this distance.</summary>
    public void Expect(Chunk chunk, int shift) => _pieces.Add(new(chunk.Position + shift, chunk.Length, chunk));

    /// <summary>Reads and checks the payload, and lends it to a writer.</summary>
    /// <exception cref="RestoreException">Records of the source are damaged.</exception>
    public async Task CopyAsync(
        IEventLog source, CopyOptions options, Func<ReadOnlyMemory<byte>, Task> writeAsync, CancellationToken token)
    {
        if (Length == 0)
        {
            await writeAsync(default);
            return;
        }

        await options.Memory.HoldAsync(Length, token);
        try
        {
            using var block = new NativeBlock(Length);
            var bytes = block.Memory;
            _ranges.ForEach(range => bytes.Span[range.At + range.Length] = 0);
            var (filled, _) = await SmallPayloads.ReadAsync(
                source, _ranges, range => new(range.Entry, range.From, bytes.Slice(range.At, range.Length)), token);
            await Lanes.ForEachAsync(_ranges.Except(filled), ParallelReads, async range =>
                await source.ReadPayloadAsync(range.Entry, range.From, bytes.Slice(range.At, range.Length), token));
            foreach (var piece in _pieces)
            {
                if (piece.Check(bytes) is { } finding)
                {
                    var damage = ChunkCheck.Describe((Chunk)piece.Reference, source.Name, finding);
                    throw new RestoreException($"{damage}. Run `tansu check` on the primary store.");
                }
            }

            await writeAsync(bytes);
            options.OnCopied?.Invoke(Length);
        }
        finally
        {
            options.Memory.Release(Length);
        }
    }
}
