using System.Buffers;
using Tansu.Lake.Columns;
using ZstdSharp;
using ZstdSharp.Unsafe;

namespace Tansu.Lake.Parquet;

/// <summary>Writes a Parquet file with zstd, field ids and statistics. It holds only a page and the footer.</summary>
public sealed class ParquetWriter : IDisposable
{
    /// <summary>A page ends with the row in which it reaches one of these sizes.</summary>
    private const int PageBytes = 256 << 10, PageLevels = 32 << 10;

    private readonly Compressor _zstd = new(level: 1);
    private readonly ValueDictionary _dictionary = new();
    private readonly ArrayBufferWriter<byte> _page = new();
    private readonly ArrayBufferWriter<byte> _packed = new();
    private readonly ThriftWriter _header = new();
    private readonly ThriftWriter _groups = new();
    private readonly Rows _shape;
    private readonly Bounds[] _bounds;
    private readonly Stream _output;
    private long _position;
    private long _plainBytes;
    private long _rows;
    private int _groupCount;

    /// <summary>Begins a file.</summary>
    /// <param name="columns">The file's columns.</param>
    /// <param name="output">The stream for the file, which stays open.</param>
    /// <param name="maxBoundBytes">The length to which bounds of text and bytes are shortened.</param>
    public ParquetWriter(TableColumns columns, Stream output, int maxBoundBytes = 32)
    {
        (_shape, _output) = (new(columns), output);
        _bounds = Array.ConvertAll(_shape.Root.Leaves, _ => new Bounds(maxBoundBytes));

        // Every reader checks zstd's checksum, and few check the one of a page.
        _zstd.SetParameter(ZSTD_cParameter.ZSTD_c_checksumFlag, 1);
        Emit(Format.Magic);
    }

    /// <summary>Whether the schema has field ids. Snowflake refuses them in the files of a Delta table.</summary>
    public bool HasFieldIds { get; set; } = true;

    /// <summary>The length that the file would have now, apart from its schema.</summary>
    public long Bytes => _position + _groups.Output.WrittenCount;

    /// <summary>Writes rows as a row group. Their columns are the same object as the file's.</summary>
    public void Write(Rows rows)
    {
        if (rows.Columns != _shape.Columns)
        {
            throw new ArgumentException("the rows' columns do not match the file", nameof(rows));
        }

        if (rows.Count == 0)
        {
            return;
        }

        var (start, plainStart) = (_position, _plainBytes);
        _groups.Begin().List(1, Thrift.Struct, _bounds.Length);
        foreach (var (index, leaf) in rows.Root.Leaves.Index())
        {
            WriteChunk(leaf, _bounds[index]);
        }

        _groups.Int64(2, _plainBytes - plainStart).Int64(3, rows.Count);
        _groups.Int64(5, start).Int64(6, _position - start).End();
        (_rows, _groupCount) = (_rows + rows.Count, _groupCount + 1);
    }

    /// <summary>Writes the footer.</summary>
    public ParquetSummary Finish()
    {
        var footer = new ThriftWriter().Begin().Int32(1, 1);
        SchemaWriter.Write(footer, 2, HasFieldIds ? _shape.Columns.All : SchemaWriter.WithoutIds(_shape.Columns.All));
        footer.Int64(3, _rows).List(4, Thrift.Struct, _groupCount).Output.Write(_groups.Output.WrittenSpan);

        // Without this key, Spark 3 suspects the Julian calendar and rejects dates before 1582 and times before 1900.
        footer.List(5, Thrift.Struct, 1).Begin().Text(1, "org.apache.spark.version").Text(2, "3.0.0").End();

        // Readers trust the bounds only if the writer has a version, and if the file names the order of each column.
        footer.Text(6, "tansu version 1.0.0 (build 0)").List(7, Thrift.Struct, _bounds.Length);
        Array.ForEach(_bounds, _ => footer.Begin().Begin(1).End().End());
        Emit(footer.End().Output.WrittenSpan);
        Emit([.. BitConverter.GetBytes(footer.Output.WrittenCount), .. Format.Magic]);
        return new(
            _rows,
            _position,
            [.. _shape.Root.Leaves.Index().Where(leaf => leaf.Item.Depth == 0)
                .Select(leaf => _bounds[leaf.Index].Of(leaf.Item))]);
    }

    /// <inheritdoc/>
    public void Dispose() => _zstd.Dispose();

    /// <summary>The end of the page that begins at this level and this value.</summary>
    private static int PageEnd(Leaf leaf, int start, int value)
    {
        var levels = leaf.Levels;
        var end = Math.Min(levels.Length, start + PageLevels);
        var ends = leaf.Numbers;
        var limit = (value == 0 ? 0 : ends[value - 1]) + PageBytes;
        if (leaf.HasBytes && !ends.IsEmpty && ends[^1] >= limit)
        {
            var most = end;
            for (end = start; end < most;)
            {
                if (levels[end++] == leaf.Level && ends[value++] >= limit)
                {
                    break;
                }
            }
        }

        return leaf.Depth == 0 ? end
            : leaf.Repetitions[end..].IndexOf((byte)0) is >= 0 and var rest ? end + rest
            : levels.Length;
    }

    private void WriteChunk(Leaf leaf, Bounds bounds)
    {
        var (start, plainStart) = (_position, _plainBytes);
        var hasDictionary = _dictionary.TryFill(leaf);
        if (hasDictionary)
        {
            foreach (var index in _dictionary.Entries)
            {
                PageEncoder.WritePlain(_page, leaf, index, 1);
            }

            EmitPage(PageType.Dictionary, _dictionary.Entries.Length, ValueEncoding.Plain);
        }

        var dataStart = _position;
        WritePages(leaf, hasDictionary);
        bounds.Bytes += _position - start;

        _groups.Begin().Int64(2, 0).Begin(3).Int32(1, (int)SchemaWriter.PhysicalOf(leaf.Column));
        _groups.List(2, Thrift.I32, hasDictionary ? 3 : 2);
        _groups.Int32(0, (int)ValueEncoding.Plain).Int32(0, (int)ValueEncoding.Rle);
        if (hasDictionary)
        {
            _groups.Int32(0, (int)ValueEncoding.RleDictionary);
        }

        var path = SchemaWriter.PathOf(leaf);
        _groups.List(3, Thrift.Binary, path.Length);
        Array.ForEach(path, name => _groups.Text(0, name));
        _groups.Int32(4, (int)Codec.Zstd).Int64(5, leaf.Levels.Length);
        _groups.Int64(6, _plainBytes - plainStart).Int64(7, _position - start).Int64(9, dataStart);
        if (hasDictionary)
        {
            _groups.Int64(11, start);
        }

        bounds.Add(leaf, hasDictionary ? _dictionary.Entries : [], _groups, 12);
        _groups.End().End();
    }

    private void WritePages(Leaf leaf, bool hasDictionary)
    {
        for (int start = 0, value = 0; start < leaf.Levels.Length;)
        {
            var end = PageEnd(leaf, start, value);
            var count = leaf.Levels[start..end].Count((byte)leaf.Level);
            PageEncoder.WriteLevels(_page, leaf.Depth == 0 ? [] : leaf.Repetitions[start..end], leaf.Depth);
            PageEncoder.WriteLevels(_page, leaf.Levels[start..end], leaf.Level);
            if (hasDictionary)
            {
                var width = Math.Max(1, Format.WidthOf(_dictionary.Entries.Length - 1));
                _page.Write([(byte)width]);
                PageEncoder.WriteRuns(_page, _dictionary.Indexes.Slice(value, count), width);
            }
            else
            {
                PageEncoder.WritePlain(_page, leaf, value, count);
            }

            EmitPage(PageType.Data, end - start, hasDictionary ? ValueEncoding.RleDictionary : ValueEncoding.Plain);
            (start, value) = (end, value + count);
        }
    }

    private void EmitPage(PageType type, int count, ValueEncoding encoding)
    {
        var packed = _packed.GetSpan(Compressor.GetCompressBound(_page.WrittenCount));
        packed = packed[.._zstd.Wrap(_page.WrittenSpan, packed)];
        _header.Begin().Int32(1, (int)type).Int32(2, _page.WrittenCount).Int32(3, packed.Length);
        _header.Begin(type == PageType.Data ? 5 : 7).Int32(1, count).Int32(2, (int)encoding);
        if (type == PageType.Data)
        {
            _header.Int32(3, (int)ValueEncoding.Rle).Int32(4, (int)ValueEncoding.Rle);
        }

        Emit(_header.End().End().Output.WrittenSpan);
        Emit(packed);
        _plainBytes += _header.Output.WrittenCount + _page.WrittenCount;
        _header.Output.ResetWrittenCount();
        _page.ResetWrittenCount();
    }

    private void Emit(ReadOnlySpan<byte> bytes)
    {
        _output.Write(bytes);
        _position += bytes.Length;
    }
}
