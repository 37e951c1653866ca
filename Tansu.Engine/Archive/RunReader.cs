using System.Runtime.CompilerServices;
using Tansu.Adapters.Threads;
using Tansu.Codec.Storage;
using Tansu.Domain;
using Tansu.Engine.Reading;
using Tansu.Log;

namespace Tansu.Engine.Archive;

using Row = ArchiveBlockContent.Row;

/// <summary>Finds and enumerates the encoded rows of runs. Fails as <see cref="IndexReader"/> does.</summary>
internal sealed class RunReader(
    IndexReader objects, ArchiveCache<ArchiveIndexContent> indexes, ArchiveCache<Row[]> blocks)
{
    /// <summary>A scan reads this many bytes of a run at a time.</summary>
    private const int WindowBytes = 64 * 1024;

    /// <summary>Returns the newest row with a key, and its run; null if there is none.</summary>
    public async Task<(ArchiveRun Run, Row Row)?> FindAsync(ArchiveRun[] runs, byte[] key, CancellationToken token)
    {
        // A broker that has just started reads all filters in one round trip.
        var reads = Array.ConvertAll(runs, IndexAsync);
        for (var number = runs.Length - 1; number >= 0; number--)
        {
            var (run, index) = (runs[number], await reads[number].WaitAsync(token));
            if (BloomFilter.MayContain(index.Filter.Span, RowCodec.ClientOf(run.Kind, key))
                && LastUpTo(index.Blocks, static block => block.FirstKey, key) is { } block
                && LastUpTo(await RowsAsync(run, block).WaitAsync(token), static row => row.Key, key) is { } row
                && row.Key.Span.SequenceEqual(key))
            {
                return (run, row);
            }
        }

        return null;
    }

    /// <summary>Enumerates the newest row of each key, in the order of the keys.</summary>
    public async IAsyncEnumerable<(ArchiveRun Run, Row Row)> ScanAsync(
        ArchiveRun[] runs, [EnumeratorCancellation] CancellationToken token)
    {
        var cursors = Array.ConvertAll(runs, run => ScanAsync(run, token).GetAsyncEnumerator(token));
        var heads = new PriorityQueue<int, int>(Comparer<int>.Create((left, right) =>
        {
            var order = cursors[left].Current.Key.Span.SequenceCompareTo(cursors[right].Current.Key.Span);
            return order != 0 ? order : right - left;
        }));
        await Lanes.ForEachAsync(cursors, 8, static cursor => cursor.MoveNextAsync().AsTask());
        heads.EnqueueRange(Enumerable.Range(0, runs.Length).Select(static number => (number, number)));
        for (Row? last = null; heads.TryDequeue(out var number, out _);)
        {
            var row = cursors[number].Current;
            if (last is null || !last.Key.Span.SequenceEqual(row.Key.Span))
            {
                yield return (runs[number], row);
            }

            last = row;
            if (await cursors[number].MoveNextAsync())
            {
                heads.Enqueue(number, number);
            }
        }
    }

    private static T? LastUpTo<T>(T[] sorted, Func<T, ReadOnlyMemory<byte>> keyOf, byte[] key)
        where T : class
    {
        var (low, high) = (0, sorted.Length);
        while (low < high)
        {
            var middle = (low + high) / 2;
            (low, high) = keyOf(sorted[middle]).Span.SequenceCompareTo(key) <= 0 ? (middle + 1, high) : (low, middle);
        }

        return low == 0 ? null : sorted[low - 1];
    }

    private async IAsyncEnumerable<Row> ScanAsync(ArchiveRun run, [EnumeratorCancellation] CancellationToken token)
    {
        var (name, index) = (run.Index.ObjectName, await IndexAsync(run).WaitAsync(token));
        foreach (var window in index.Blocks.GroupBy(static block => block.Position / WindowBytes))
        {
            var (start, length) = (window.First().Position, window.Sum(static block => block.Length));
            var read = await objects.ReadArchiveAsync(name, start, length, Split, token);
            foreach (var row in window.Zip(read, RunCodec.DecodeBlock).SelectMany(static rows => rows))
            {
                yield return row;
            }

            ReadOnlyMemory<byte>[] Split(byte[] bytes) => [.. window.Select(
                block => ArchiveCodec.Verified(bytes.AsMemory(block.Position - start, block.Length), block.Checksum))];
        }
    }

    /// <summary>Reads an index. The read outlives a caller that times out, so that its retry succeeds.</summary>
    private Task<ArchiveIndexContent> IndexAsync(ArchiveRun run)
    {
        var (name, position, length) = (run.Index.ObjectName, run.Index.Position, run.Index.Length);
        return indexes.GetAsync(name, position, length + (position / 64), () => objects.ReadArchiveAsync(
            name, position, length, bytes => RunCodec.DecodeIndex(run, bytes), CancellationToken.None));
    }

    private Task<Row[]> RowsAsync(ArchiveRun run, ArchiveIndexContent.Block block)
    {
        var name = run.Index.ObjectName;
        return blocks.GetAsync(name, block.Position, 2L * block.PlainLength, () => objects.ReadArchiveAsync(
            name, block.Position, block.Length, bytes => RunCodec.DecodeBlock(block, bytes), CancellationToken.None));
    }
}
