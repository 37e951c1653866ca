namespace Tansu.Codec.Records;

/// <summary>Unpacks a format whose blocks are decompressed as a whole, into a window.</summary>
internal abstract class BlockUnpacker : Unpacker
{
    private int _position;

    protected UnpackWindow Window { get; } = new();

    /// <summary>The position in the window after the newest block.</summary>
    protected int End { get; private set; }

    public override void Dispose()
    {
        Window.Dispose();
        base.Dispose();
    }

    protected sealed override int Unpack(Span<byte> target)
    {
        while (_position == End)
        {
            if (!NextBlock())
            {
                return 0;
            }
        }

        var count = Math.Min(End - _position, target.Length);
        Window.Span.Slice(_position, count).CopyTo(target);
        _position += count;
        return count;
    }

    /// <summary>Decompresses the next block, which may be empty. False at the end, and after a fault.</summary>
    protected abstract bool NextBlock();

    /// <summary>Notes the place of the new block in the window, and returns true.</summary>
    protected bool Deliver(int start, int length)
    {
        (_position, End) = (start, start + length);
        return true;
    }
}
