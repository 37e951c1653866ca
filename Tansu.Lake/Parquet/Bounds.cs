using System.Buffers;
using System.Text;
using Tansu.Lake.Columns;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Parquet;

/// <summary>Collects the statistics of a leaf over the row groups of a file.</summary>
/// <param name="maxBytes">The length to which bounds of text and bytes are shortened.</param>
internal sealed class Bounds(int maxBytes)
{
    private object? _lower;
    private object? _upper;
    private bool _lacksUpper;
    private long _nulls;
    private long _nans;

    /// <summary>The compressed size.</summary>
    public long Bytes { get; set; }

    /// <summary>Adds a row group, and writes its statistics.</summary>
    /// <param name="leaf">The values.</param>
    /// <param name="distinct">The position of each distinct value; empty if they are unknown.</param>
    /// <param name="thrift">Gets the statistics.</param>
    /// <param name="field">The number of their field.</param>
    public void Add(Leaf leaf, ReadOnlySpan<int> distinct, ThriftWriter thrift, int field)
    {
        var (least, most, nans) = leaf.Column.Kind switch
        {
            _ when leaf.ValueCount == 0 => (-1, -1, 0),
            DataKind.Text or DataKind.Bytes => ExtremesOfBytes(leaf, distinct),
            DataKind.Float or DataKind.Double or DataKind.Decimal => ExtremesOfFractions(leaf),
            _ => ExtremesOf(leaf.Numbers),
        };
        var nulls = leaf.Levels.Length - leaf.ValueCount;
        (_nulls, _nans) = (_nulls + nulls, _nans + nans);
        thrift.Begin(field).Int64(3, nulls);
        if (least >= 0)
        {
            var (lower, upper) = (BoundOf(leaf, least, isUpper: false)!, BoundOf(leaf, most, isUpper: true));
            _lower = _lower is null || Compare(lower, _lower) < 0 ? lower : _lower;
            _upper = _upper is null || (upper is not null && Compare(upper, _upper) > 0) ? upper : _upper;
            _lacksUpper |= upper is null;

            // Engines that sort NaN above all numbers would skip it by an upper bound.
            if (upper is not null && nans == 0)
            {
                thrift.Binary(5, Encode(leaf, most, upper)).Binary(6, Encode(leaf, least, lower));
                thrift.Flag(7, IsExact(leaf, most)).Flag(8, IsExact(leaf, least));
            }
        }

        thrift.End();
    }

    public ColumnStatistics Of(Leaf leaf)
    {
        object? Boxed(object? bound) =>
            bound is byte[] bytes && leaf.Column.Kind == DataKind.Text ? Encoding.UTF8.GetString(bytes) : bound;

        var upper = _lacksUpper ? null : Boxed(_upper);
        return new(leaf.Column, SchemaWriter.PathOf(leaf), Bytes, _nulls, _nans, Boxed(_lower), upper);
    }

    private static int Compare(object left, object right) => left is byte[] bytes
        ? bytes.AsSpan().SequenceCompareTo((byte[])right)
        : ((IComparable)left).CompareTo(right);

    /// <summary>The positions of the least and the greatest value, or -1, and the number of NaNs.</summary>
    private static (int Least, int Most, int NaNs) ExtremesOf(ReadOnlySpan<long> numbers)
    {
        var (least, most) = (numbers[0], numbers[0]);
        foreach (var number in numbers)
        {
            least = Math.Min(least, number);
            most = Math.Max(most, number);
        }

        return (numbers.IndexOf(least), numbers.LastIndexOf(most), 0);
    }

    private static (int Least, int Most, int NaNs) ExtremesOfFractions(Leaf leaf)
    {
        var (least, most, nans) = (-1, -1, 0);
        var isReal = leaf.Column.Kind != DataKind.Decimal;
        for (var index = 0; index < leaf.ValueCount; index++)
        {
            if (isReal && double.IsNaN(leaf.RealAt(index)))
            {
                nans++;
            }
            else if (least < 0)
            {
                least = most = index;
            }
            else if (isReal)
            {
                least = leaf.RealAt(index) < leaf.RealAt(least) ? index : least;
                most = leaf.RealAt(index) > leaf.RealAt(most) ? index : most;
            }
            else
            {
                least = leaf.UnscaledAt(index) < leaf.UnscaledAt(least) ? index : least;
                most = leaf.UnscaledAt(index) > leaf.UnscaledAt(most) ? index : most;
            }
        }

        return (least, most, nans);
    }

    private static (int Least, int Most, int NaNs) ExtremesOfBytes(Leaf leaf, ReadOnlySpan<int> distinct)
    {
        var (least, most) = (0, 0);
        ReadOnlySpan<byte> lower = leaf.BytesAt(0), upper = lower;
        for (var step = 1; step < (distinct.IsEmpty ? leaf.ValueCount : distinct.Length); step++)
        {
            var index = distinct.IsEmpty ? step : distinct[step];
            var value = leaf.BytesAt(index);
            if (value.SequenceCompareTo(lower) < 0)
            {
                least = index;
                lower = value;
            }
            else if (value.SequenceCompareTo(upper) > 0)
            {
                most = index;
                upper = value;
            }
        }

        return (least, most, 0);
    }

    private static byte[] Encode(Leaf leaf, int index, object bound)
    {
        var plain = new ArrayBufferWriter<byte>();
        if (bound is not (byte[] or float or double))
        {
            PageEncoder.WritePlain(plain, leaf, index, 1);
        }

        return bound switch
        {
            byte[] bytes => bytes,
            float real => BitConverter.GetBytes(real),
            double real => BitConverter.GetBytes(real),
            _ => plain.WrittenSpan.ToArray(),
        };
    }

    /// <summary>A value above all that begin with these bytes; null if there is none.</summary>
    private static byte[]? Above(ReadOnlySpan<byte> prefix, bool isText)
    {
        for (var length = 1; !prefix.IsEmpty; prefix = prefix[..^length])
        {
            if (!isText && prefix[^1] < byte.MaxValue)
            {
                return [.. prefix[..^1], (byte)(prefix[^1] + 1)];
            }

            if (isText && Rune.DecodeLastFromUtf8(prefix, out var last, out length) == OperationStatus.Done
                && Rune.TryCreate(last.Value + 1, out var next))
            {
                return [.. prefix[..^length], .. Encoding.UTF8.GetBytes(next.ToString())];
            }
        }

        return null;
    }

    private bool IsExact(Leaf leaf, int index) =>
        leaf.Column.Kind is not (DataKind.Text or DataKind.Bytes) || leaf.BytesAt(index).Length <= maxBytes;

    private object? BoundOf(Leaf leaf, int index, bool isUpper)
    {
        var kind = leaf.Column.Kind;
        if (kind is not (DataKind.Text or DataKind.Bytes))
        {
            // The two zeros are equal, so a bound of zero must hold both.
            return leaf.BoxedAt(index) switch
            {
                0f => isUpper ? 0f : -0f,
                0d => isUpper ? 0d : -0d,
                var other => other,
            };
        }

        var value = leaf.BytesAt(index);
        if (value.Length <= maxBytes)
        {
            return value.ToArray();
        }

        var length = maxBytes;
        while (kind == DataKind.Text && (value[length] & 0xC0) == 0x80)
        {
            length--;
        }

        return isUpper ? Above(value[..length], kind == DataKind.Text) : value[..length].ToArray();
    }
}
