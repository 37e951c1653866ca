using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Text;
using Tansu.Schemas;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Columns;

/// <summary>Counts the memory of some leaves, and stops them at a limit.</summary>
internal sealed class Meter
{
    public long Used { get; set; }

    public long Limit { get; set; } = long.MaxValue;

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public void Take(int bytes)
    {
        if ((Used += bytes) > Limit)
        {
            Refuse();
        }
    }

    private static void Refuse() => throw new SchemaException($"the row needs more than {Rows.MaxRowBytes >> 20} MiB");
}

/// <summary>The levels of a column without parts, and its values that are not null.</summary>
/// <remarks>
/// A float is held as a double, and an int as a long, so widening a column changes no value. A decimal is 16 bytes.
/// </remarks>
internal sealed class Leaf(Column column, Group parent, Meter meter) : Slot(column, parent)
{
    private byte[] _levels = [];
    private byte[] _repetitions = [];

    /// <summary>The numbers, the bits of doubles, or the ends of the values in <see cref="_bytes"/>.</summary>
    private long[] _numbers = [];
    private byte[] _bytes = [];
    private int _levelCount;
    private int _length;
    private int _repeatedRows;
    private int _lastRowStart;

    public override Leaf[] Leaves => [this];

    public bool HasBytes { get; } = column.Kind is DataKind.Text or DataKind.Bytes or DataKind.Decimal;

    public int ValueCount { get; private set; }

    /// <summary>The number of values in the last row, just after that row was added.</summary>
    public int LastRowValues => Levels[(Depth == 0 ? _levelCount - 1 : _lastRowStart)..].Count((byte)Level);

    public ReadOnlySpan<byte> Levels => _levels.AsSpan(0, _levelCount);

    /// <summary>The repetition levels; none outside of lists and maps.</summary>
    public ReadOnlySpan<byte> Repetitions => _repetitions.AsSpan(0, Depth == 0 ? 0 : _levelCount);

    public ReadOnlySpan<long> Numbers => _numbers.AsSpan(0, ValueCount);

    public ReadOnlySpan<byte> BytesAt(int index)
    {
        var start = index == 0 ? 0 : (int)_numbers[index - 1];
        return _bytes.AsSpan(start, (int)_numbers[index] - start);
    }

    public double RealAt(int index) => BitConverter.Int64BitsToDouble(_numbers[index]);

    public Int128 UnscaledAt(int index) => MemoryMarshal.Read<Int128>(BytesAt(index));

    public object BoxedAt(int index) => Column.Kind switch
    {
        DataKind.Boolean => _numbers[index] != 0,
        DataKind.Int or DataKind.Date => (int)_numbers[index],
        DataKind.Float => (float)RealAt(index),
        DataKind.Double => RealAt(index),
        DataKind.Decimal => UnscaledAt(index),
        DataKind.Text => Encoding.UTF8.GetString(BytesAt(index)),
        DataKind.Bytes => BytesAt(index).ToArray(),
        _ => (object)_numbers[index],
    };

    public override void Null() => AddLevel(Repetition, NullLevel());

    public override void Number(long value) => AddValue(value, bytes: 0);

    public override bool TryInteger(Int128 value)
    {
        if (Column.Kind != DataKind.Decimal)
        {
            return base.TryInteger(value);
        }

        var fits = Decimals.Fits(value, Column.Precision);
        if (fits)
        {
            Unscaled(value);
        }

        return fits;
    }

    public override void Real(double value) => AddValue(BitConverter.DoubleToInt64Bits(value), bytes: 0);

    public override void Unscaled(Int128 value) => Bytes(MemoryMarshal.AsBytes(new ReadOnlySpan<Int128>(in value)));

    public override void Bytes(ReadOnlySpan<byte> value)
    {
        AddValue(_length + value.Length, value.Length);
        if (value.Length > _bytes.Length - _length)
        {
            Grow(ref _bytes, _length + value.Length);
        }

        value.CopyTo(_bytes.AsSpan(_length));
        _length += value.Length;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public void AddLevel(int repetition, int level, int valueBytes = 0)
    {
        meter.Take(valueBytes + (Depth == 0 ? 1 : 2));
        if (_levelCount == _levels.Length)
        {
            GrowLevels();
        }

        if (Depth > 0)
        {
            _repetitions[_levelCount] = (byte)repetition;
            if (repetition == 0)
            {
                (_repeatedRows, _lastRowStart) = (_repeatedRows + 1, _levelCount);
            }
        }

        _levels[_levelCount++] = (byte)level;
    }

    /// <summary>Whether two of the last values are equal.</summary>
    public bool EndsWithEqualValues(int count)
    {
        var indexes = count <= 64 ? stackalloc int[count] : new int[count];
        for (var index = 0; index < count; index++)
        {
            indexes[index] = ValueCount - 1 - index;
        }

        indexes.Sort(Order);
        for (var index = 1; index < count; index++)
        {
            if (Order(indexes[index - 1], indexes[index]) == 0)
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>Removes the row that may have begun after these whole rows.</summary>
    public void Undo(int rows)
    {
        if ((Depth == 0 ? _levelCount : _repeatedRows) > rows)
        {
            var start = Depth == 0 ? rows : _lastRowStart;
            ValueCount -= Levels[start..].Count((byte)Level);
            _length = HasBytes && ValueCount > 0 ? (int)_numbers[ValueCount - 1] : 0;
            (_levelCount, _repeatedRows) = (start, rows);
        }
    }

    /// <summary>Frees the buffers that are mostly empty, so that each leaf cannot keep its largest size.</summary>
    public void Trim()
    {
        Shrink(ref _bytes, _length);
        Shrink(ref _numbers, ValueCount);
        Shrink(ref _levels, _levelCount);
        Shrink(ref _repetitions, _levelCount);
    }

    public void Clear() => (_levelCount, ValueCount, _length, _repeatedRows) = (0, 0, 0, 0);

    private static void Grow<T>(ref T[] buffer, int needed) =>
        Array.Resize(ref buffer, Math.Max(Math.Max(needed, 16), 2 * buffer.Length));

    private static void Shrink<T>(ref T[] buffer, int used)
    {
        if (buffer.Length > 256 + (4L * used))
        {
            Array.Resize(ref buffer, used);
        }
    }

    private Comparison<int> Order => field ??= HasBytes
        ? (left, right) => BytesAt(left).SequenceCompareTo(BytesAt(right))
        : (left, right) => _numbers[left].CompareTo(_numbers[right]);

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private void AddValue(long number, int bytes)
    {
        AddLevel(Repetition, Level, sizeof(long) + bytes);
        if (ValueCount == _numbers.Length)
        {
            Grow(ref _numbers, ValueCount + 1);
        }

        _numbers[ValueCount++] = number;
    }

    private void GrowLevels()
    {
        Grow(ref _levels, _levelCount + 1);
        Array.Resize(ref _repetitions, Depth == 0 ? 0 : _levels.Length);
    }
}
