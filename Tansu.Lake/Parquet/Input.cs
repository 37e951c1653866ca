using Tansu.Codec;

namespace Tansu.Lake.Parquet;

/// <summary>Bytes of a file that are read from the front. Reading beyond their end means damage.</summary>
internal sealed class Input(ReadOnlyMemory<byte> bytes)
{
    public ReadOnlyMemory<byte> Rest { get; private set; } = bytes;

    public ReadOnlyMemory<byte> Take(long length)
    {
        var taken = (ulong)length <= (ulong)Rest.Length
            ? Rest[..(int)length]
            : throw Format.Damaged("a length exceeds the available data");
        Rest = Rest[(int)length..];
        return taken;
    }

    /// <summary>Takes the bytes that follow their length of four bytes.</summary>
    public ReadOnlyMemory<byte> TakeSized() => Take(BitConverter.ToInt32(Take(sizeof(int)).Span));

    public byte Byte() => Take(1).Span[0];

    public long Unsigned()
    {
        var length = 0;
        var isWhole = Varint.TryRead(Rest.Span, ref length, out var value);

        // A number that is cut off needs a byte more than there is.
        Take(isWhole || length == Varint.MaxLongBytes ? length : length + 1);
        return isWhole ? (long)value : throw Format.Damaged("a number has over 64 bits");
    }

    public long ZigZag() => Varint.FromZigZag((ulong)Unsigned());
}
