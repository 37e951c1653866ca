using System.Runtime.CompilerServices;
using Tansu.Lake.Columns;
using Tansu.Schemas;

namespace Tansu.Lake.Parquet;

/// <summary>Reads exactly this range of a file. The memory stays valid.</summary>
public delegate ValueTask<ReadOnlyMemory<byte>> ReadRange(long offset, int length, CancellationToken cancellation);

/// <summary>Reads a Parquet file of any writer, in bounded memory.</summary>
/// <remarks>A file that is damaged, unsupported or beyond a limit throws <see cref="InvalidDataException"/>.</remarks>
public sealed class ParquetReader
{
    private const int MaxFooterBytes = 32 << 20, TailBytes = 64 << 10, TrailerBytes = 8, BatchBytes = 1 << 20;

    /// <summary>A row group up to this size takes one read. The columns of a larger one share this much.</summary>
    private const int ReadBytes = 4 << 20;

    private readonly long _length;
    private readonly ReadRange _read;
    private readonly SchemaReader _schema;
    private readonly ThriftValue _groups;

    private ParquetReader(long length, ReadRange read, ReadOnlyMemory<byte> footer)
    {
        var fields = ThriftValue.Read(new(footer)).Fields();
        (_length, _read, _schema, _groups, RowCount) = (length, read, new(fields[2]), fields[4], fields[3].Size);
        if (_groups.Elements().Aggregate(Int128.Zero, (rows, group) => rows + group.Fields()[3].Size) != RowCount)
        {
            throw Format.Damaged("its row count does not match its row groups");
        }
    }

    /// <summary>The file's own columns.</summary>
    public TableColumns Columns => _schema.Columns;

    /// <summary>The number of rows.</summary>
    public long RowCount { get; }

    /// <summary>Reads the footer of a file with this length.</summary>
    public static async ValueTask<ParquetReader> OpenAsync(long length, ReadRange read, CancellationToken cancellation)
    {
        var tailStart = length >= TrailerBytes ? Math.Max(0, length - TailBytes) : throw Format.Damaged("it is empty");
        var tail = await read(tailStart, (int)(length - tailStart), cancellation);
        var footerBytes = BitConverter.ToUInt32(tail.Span[^TrailerBytes..]);
        if (!tail.Span.EndsWith(Format.Magic) || footerBytes > length - TrailerBytes)
        {
            throw Format.Damaged("it has no footer");
        }

        read = Cached(read, tailStart, tail);
        return new(length, read, footerBytes <= MaxFooterBytes
            ? await read(length - TrailerBytes - footerBytes, (int)footerBytes, cancellation)
            : throw Format.Unsupported($"its footer is larger than {MaxFooterBytes >> 20} MiB"));
    }

    /// <summary>Reads the footer of a file in memory.</summary>
    public static ValueTask<ParquetReader> OpenAsync(ReadOnlyMemory<byte> file) =>
        OpenAsync(file.Length, (offset, length, _) => new(file.Slice((int)offset, length)), CancellationToken.None);

    /// <summary>Reads all rows in their order, in batches of about 1 MiB. Each is valid until the next.</summary>
    /// <param name="columns">The columns of the batches. Those that the file lacks are null.</param>
    /// <param name="byName">Whether columns match by name even if they have ids, as Delta demands.</param>
    /// <param name="cancellation">Ends the reading.</param>
    public async IAsyncEnumerable<Rows> ReadAsync(
        TableColumns columns, bool byName, [EnumeratorCancellation] CancellationToken cancellation)
    {
        var (stored, batch) = (new Rows(Columns), new Rows(columns));
        var projection = new Projection(stored, batch, byName);
        var needed = projection.Needed;
        var mostRows = Math.Max(1, BatchBytes / Math.Max(16, batch.Root.Leaves.Length));
        foreach (var group in _groups.Elements().Select(group => group.Fields()).Where(group => group[3].Size > 0))
        {
            using var memory = new PageMemory();
            var chunks = ChunksOf(group[1], stored, needed, memory);
            var read = await ReaderOfAsync(chunks, cancellation);
            for (var left = group[3].Size; left > 0; left -= stored.Count)
            {
                cancellation.ThrowIfCancellationRequested();
                stored.Clear();
                await FillAsync(stored, chunks, (int)Math.Min(left, mostRows), read, cancellation);
                if (left == stored.Count && !Array.TrueForAll(chunks, chunk => chunk.IsAtEnd))
                {
                    throw Format.Damaged("a column has too many rows");
                }

                for (var index = 1; index < needed.Length; index++)
                {
                    CheckNesting(stored.Root.Leaves[needed[index - 1]], stored.Root.Leaves[needed[index]]);
                }

                batch.Clear();
                batch.Append(projection, stored, stored.Positions());
                yield return batch;
            }
        }
    }

    private static ReadRange Cached(ReadRange read, long start, ReadOnlyMemory<byte> bytes) =>
        (offset, length, cancellation) => offset >= start && offset + length <= start + bytes.Length
            ? new(bytes.Slice((int)(offset - start), length))
            : read(offset, length, cancellation);

    private static async ValueTask FillAsync(
        Rows rows, ChunkReader[] chunks, int count, ReadRange read, CancellationToken cancellation)
    {
        var readBytes = Math.Max(32 << 10, ReadBytes / Math.Max(1, chunks.Length));
        try
        {
            while (rows.Count < count && rows.Bytes < BatchBytes)
            {
                rows.BeginRow(2 * Rows.MaxRowBytes);
                foreach (var chunk in chunks)
                {
                    while (!chunk.TryReadRow())
                    {
                        await chunk.ReadPageAsync(read, readBytes, cancellation);
                    }
                }

                rows.EndRows(1);
            }
        }
        catch (SchemaException)
        {
            throw Format.Unsupported($"a row needs more than {Rows.MaxRowBytes >> 19} MiB");
        }
    }

    /// <summary>Checks that two leaves agree about the columns around both: their nulls and their lengths.</summary>
    private static void CheckNesting(Leaf left, Leaf right)
    {
        var shared = left.Parent!;
        while (shared.Parent is not null && !IsIn(right, shared))
        {
            shared = shared.Parent;
        }

        for (int one = 0, other = 0; shared.Parent is not null;)
        {
            var step = NextStep(left, shared, ref one);
            if (step != NextStep(right, shared, ref other))
            {
                throw Format.Damaged($"the parts of the column {shared.Column.Name} disagree");
            }

            if (step < 0)
            {
                return;
            }
        }
    }

    private static bool IsIn(Slot slot, Group group) =>
        slot.Parent is { } parent && (parent == group || IsIn(parent, group));

    /// <summary>The next pair of levels as far as they concern a group, in one number; -1 at the end.</summary>
    private static int NextStep(Leaf leaf, Group group, ref int index)
    {
        for (; index < leaf.Levels.Length; index++)
        {
            if ((leaf.Depth == 0 ? 0 : leaf.Repetitions[index]) is var repetition && repetition <= group.InnerDepth)
            {
                return (repetition << 8) | Math.Min(leaf.Levels[index++], group.InnerLevel);
            }
        }

        return -1;
    }

    private ChunkReader[] ChunksOf(ThriftValue list, Rows rows, int[] needed, PageMemory memory)
    {
        var (leaves, chunks) = (rows.Root.Leaves, list.Elements().Take(_schema.Leaves.Count + 1).ToList());
        return chunks.Count == leaves.Length
            ? [.. needed.Select(at => new ChunkReader(leaves[at], _schema.Leaves[at], chunks[at], _length, memory))]
            : throw Format.Damaged("a row group's columns do not match the schema");
    }

    private async ValueTask<ReadRange> ReaderOfAsync(ChunkReader[] chunks, CancellationToken cancellation)
    {
        if (chunks.Length < 2)
        {
            return _read;
        }

        var (start, end) = (chunks.Min(chunk => chunk.Position), chunks.Max(chunk => chunk.End));
        return end > start && end - start <= ReadBytes
            ? Cached(_read, start, await _read(start, (int)(end - start), cancellation))
            : _read;
    }
}
