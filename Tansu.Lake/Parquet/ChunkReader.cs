using System.Text.Unicode;
using Tansu.Lake.Columns;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Parquet;

/// <summary>Reads a leaf's values in one row group, row by row. It holds one page and the dictionary.</summary>
internal sealed class ChunkReader
{
    private const int MaxHeaderBytes = 16 << 10;
    private const long JulianDayOf1970 = 2_440_588;

    private readonly Leaf _leaf;
    private readonly Stored _stored;
    private readonly Codec _codec;
    private readonly PageMemory _memory;

    /// <summary>The definition level of an element, for each repetition level.</summary>
    private readonly int[] _elementLevels;
    private ReadOnlyMemory<byte> _window;
    private long _windowBytes;
    private byte[] _buffer = [];
    private PageValues.Entries? _entries;
    private RunDecoder? _repetitions;
    private RunDecoder? _levels;
    private NextValue? _values;
    private Func<NextValue>? _open;
    private long _leftInChunk;
    private long _leftInPage;
    private long _nextRepetition = -1;
    private long _lastLevel;
    private bool _isInRow;

    public ChunkReader(Leaf leaf, Stored stored, ThriftValue chunk, long fileLength, PageMemory memory)
    {
        (_leaf, _stored, _memory) = (leaf, stored, memory);
        var fields = chunk.Fields()[3].Fields();
        (_codec, _leftInChunk) = ((Codec)fields[4].Int32, fields[5].Size);

        // Some writers say 0 for a dictionary that is not there.
        Position = fields[11].IsPresent && fields[11].Size > 0 ? fields[11].Size : fields[9].Size;
        End = fields[7].Size <= fileLength - Position
            ? Position + fields[7].Size
            : throw Format.Damaged("a column chunk extends past the end of the file");
        if (!stored.IsReadable)
        {
            throw Format.Unsupported($"the column {leaf.Column.Name} has an unsupported type");
        }

        _elementLevels = new int[leaf.Depth + 1];
        for (var group = leaf.Parent; group is not null; group = group.Parent)
        {
            _elementLevels[group.InnerDepth] = group.IsRepeated ? group.InnerLevel : _elementLevels[group.InnerDepth];
        }
    }

    /// <summary>The offset of the next page.</summary>
    public long Position { get; private set; }

    public long End { get; }

    public bool IsAtEnd => _leftInChunk == 0;

    /// <summary>Adds the next row to the leaf. False asks for the next page, and then for another call.</summary>
    public bool TryReadRow()
    {
        while (_leftInPage > 0)
        {
            var repetition = _nextRepetition >= 0 ? _nextRepetition : _repetitions?.Next() ?? 0;
            if (repetition == 0 && _isInRow)
            {
                (_nextRepetition, _isInRow) = (0, false);
                return true;
            }

            var level = _levels?.Next() ?? 0;
            if (level > _leaf.Level || repetition > _leaf.Depth
                || (repetition > 0 && (!_isInRow || Math.Min(level, _lastLevel) < _elementLevels[repetition])))
            {
                throw Format.Damaged("a value has an invalid definition or repetition level");
            }

            (_nextRepetition, _lastLevel, _leftInPage, _leftInChunk) = (-1, level, _leftInPage - 1, _leftInChunk - 1);
            _leaf.Repetition = (int)repetition;
            if (level == _leaf.Level)
            {
                Add((_values ??= _open!())());
            }
            else
            {
                _leaf.AddLevel((int)repetition, (int)level);
            }

            if (_leaf.Depth == 0)
            {
                return true;
            }

            _isInRow = true;
        }

        if (IsAtEnd)
        {
            _isInRow = _isInRow ? false : throw Format.Damaged("a column has too few rows");
        }

        return IsAtEnd;
    }

    /// <summary>Opens the next page. A read from the file takes at least `readBytes`, if the chunk has them.</summary>
    public async ValueTask ReadPageAsync(ReadRange read, int readBytes, CancellationToken cancellation)
    {
        async ValueTask<Input> AheadAsync(long bytes)
        {
            if (_window.Length < Math.Min(bytes, End - Position))
            {
                var length = (int)Math.Min(Math.Max(bytes, readBytes), End - Position);
                _memory.Hold(length - _windowBytes);
                (_windowBytes, _window) = (length, await read(Position, length, cancellation));
            }

            return new(_window);
        }

        void Pass(Input input) => (Position, _window) = (Position + _window.Length - input.Rest.Length, input.Rest);

        var ahead = await AheadAsync(MaxHeaderBytes);
        var header = ThriftValue.Read(ahead).Fields();
        Pass(ahead);
        ahead = await AheadAsync(header[3].Size <= PageMemory.MaxPageBytes
            ? header[3].Size
            : throw Format.Unsupported($"a page is larger than {PageMemory.MaxPageBytes >> 20} MiB"));
        Open(header, ahead.Take(header[3].Size));
        Pass(ahead);
    }

    private void Open(ThriftValue[] header, ReadOnlyMemory<byte> packed)
    {
        var length = header[2].Size;
        ThriftValue[] page;
        switch ((PageType)header[1].Int32)
        {
            case PageType.Dictionary when _entries is null:
                byte[] own = [];
                _entries = new(_stored, _memory.Unpack(_codec, packed, length, ref own), header[7].Fields()[1].Size);
                break;
            case PageType.Data:
                page = header[5].Fields();
                var input = new Input(_memory.Unpack(_codec, packed, length, ref _buffer));
                ReadOnlyMemory<byte> Levels(int highest, ThriftValue encoding) => highest == 0 ? default
                    : encoding.Int32 == (int)ValueEncoding.Rle ? input.TakeSized()
                    : throw Format.Unsupported("its levels have an obsolete encoding");
                Begin(page[1], page[2], Levels(_leaf.Depth, page[4]), Levels(_leaf.Level, page[3]), input.Rest);
                break;
            case PageType.DataV2:
                page = header[8].Fields();
                var rest = new Input(packed);
                var (repetitions, levels) = (rest.Take(page[6].Size), rest.Take(page[5].Size));
                var codec = page[7].Type == Thrift.False ? Codec.None : _codec;
                length -= repetitions.Length + levels.Length;
                Begin(page[1], page[4], repetitions, levels, _memory.Unpack(codec, rest.Rest, length, ref _buffer));
                break;
            default:
                throw Format.Damaged("a page has an unknown type");
        }
    }

    private void Begin(
        ThriftValue count,
        ThriftValue encoding,
        ReadOnlyMemory<byte> repetitions,
        ReadOnlyMemory<byte> levels,
        ReadOnlyMemory<byte> values)
    {
        _leftInPage = count.Size <= _leftInChunk ? count.Size : throw Format.Damaged("a page has too many values");
        _repetitions = _leaf.Depth == 0 ? null : new(repetitions, Format.WidthOf(_leaf.Depth));
        _levels = _leaf.Level == 0 ? null : new(levels, Format.WidthOf(_leaf.Level));

        // A page of nulls may lack even the header of its values.
        _values = null;
        _open = () => values.IsEmpty
            ? throw Format.Damaged("a page has too few values")
            : PageValues.Of((ValueEncoding)encoding.Int32, _stored, values, _entries);
    }

    private void Add(ReadOnlySpan<byte> value)
    {
        var column = _leaf.Column;
        switch (_stored.Physical)
        {
            case Physical.Boolean:
                _leaf.Number(value[0]);
                break;
            case Physical.Float:
                _leaf.Real(BitConverter.ToSingle(value));
                break;
            case Physical.Double:
                _leaf.Real(BitConverter.ToDouble(value));
                break;
            case Physical.Int96:
                var days = BitConverter.ToInt32(value[8..]) - JulianDayOf1970;
                AddWhole(Math.BigMul(days, TimeSpan.MicrosecondsPerDay) + (BitConverter.ToInt64(value) / 1000));
                break;
            case Physical.Int32 or Physical.Int64:
                var number = value.Length == sizeof(int) ? BitConverter.ToInt32(value) : BitConverter.ToInt64(value);
                AddWhole(_stored.Unit == 0
                    ? (number / 1000) - (number % 1000 < 0 ? 1 : 0)
                    : Math.BigMul(number, _stored.Unit));
                break;
            case var _ when column.Kind == DataKind.Decimal:
                AddWhole(Decimals.OfBytes(value) ?? Int128.MaxValue);
                break;
            default:
                _leaf.Bytes(column.Kind == DataKind.Bytes || Utf8.IsValid(value)
                    ? value
                    : throw Format.Damaged("a string is not UTF-8"));
                break;
        }
    }

    private void AddWhole(Int128 value)
    {
        if (_leaf.Column.Kind == DataKind.Decimal && Decimals.Fits(value, _leaf.Column.Precision))
        {
            _leaf.Unscaled(value);
        }
        else
        {
            _leaf.Number(_leaf.Column.Kind != DataKind.Decimal && value == (long)value
                ? (long)value
                : throw Format.Damaged("a number is too large for its column"));
        }
    }
}
