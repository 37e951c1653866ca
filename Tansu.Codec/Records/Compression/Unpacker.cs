namespace Tansu.Codec.Records;

/// <summary>
/// Decompresses the records of a batch piece by piece. Malformed input gives an outcome, never an exception. Use one
/// unpacker at a time and dispose it before any await, because other threads may wait for its window.
/// </summary>
internal abstract class Unpacker : IDisposable
{
    private long _allowedBytes;

    /// <summary>The reason why the bytes have ended early; Done as long as there is no fault.</summary>
    public DecompressionOutcome Outcome { get; private set; }

    /// <summary>Makes the unpacker of a codec.</summary>
    /// <param name="codec">The codec of the batch; an unknown one counts as malformed input.</param>
    /// <param name="compressed">The records part of a batch.</param>
    /// <param name="maxBytes">The most bytes of all pieces together.</param>
    /// <param name="maxWindowBytes">The most decompressed bytes that the codec may need at once.</param>
    public static Unpacker Open(CompressionCodec codec, ReadOnlyMemory<byte> compressed, int maxBytes, int maxWindowBytes)
    {
        Unpacker unpacker = codec switch
        {
            CompressionCodec.None => new Plain(compressed),
            CompressionCodec.Gzip => new GzipFormat.Reader(compressed),
            CompressionCodec.Snappy => new SnappyFormat.Reader(compressed, maxWindowBytes),
            CompressionCodec.Lz4 => new Lz4Format.Reader(compressed),
            CompressionCodec.Zstd => new ZstdFormat.Reader(compressed, maxWindowBytes),
            _ => new Plain(default) { Outcome = DecompressionOutcome.Malformed },
        };
        unpacker._allowedBytes = maxBytes;
        return unpacker;
    }

    /// <summary>Writes the next bytes and returns their number: 0 at the end, and after a fault.</summary>
    public int Read(Span<byte> target)
    {
        var count = Outcome == DecompressionOutcome.Done ? Unpack(target) : 0;
        _allowedBytes -= count;
        if (_allowedBytes < 0)
        {
            Fail(DecompressionOutcome.TooLarge);
            return 0;
        }

        return count;
    }

    public virtual void Dispose()
    {
    }

    /// <inheritdoc cref="Read"/>
    protected abstract int Unpack(Span<byte> target);

    /// <summary>Notes a fault, and returns false.</summary>
    protected bool Fail(DecompressionOutcome outcome = DecompressionOutcome.Malformed)
    {
        Outcome = outcome;
        return false;
    }

    private sealed class Plain(ReadOnlyMemory<byte> rest) : Unpacker
    {
        protected override int Unpack(Span<byte> target)
        {
            var count = Math.Min(rest.Length, target.Length);
            rest.Span[..count].CopyTo(target);
            rest = rest[count..];
            return count;
        }
    }
}
