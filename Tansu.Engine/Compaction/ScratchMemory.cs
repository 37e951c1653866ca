using Tansu.Adapters.Memory;

namespace Tansu.Engine.Compaction;

/// <summary>Short-lived memory for records that a compactor reads, writes and forgets. For one thread.</summary>
/// <param name="blocks">The source of the memory, which also takes it back.</param>
internal sealed class ScratchMemory(NativeBlocks blocks) : IDisposable
{
    /// <summary>The size of the blocks that small pieces share.</summary>
    private const int SlabBytes = 1024 * 1024;

    /// <summary>
    /// Longer pieces get a block of their own, so that at most a quarter of a shared block stays unused.
    /// </summary>
    private const int MostInSlabBytes = SlabBytes / 4;

    private readonly List<NativeBlock> _blocks = [];
    private Memory<byte> _free;
    private long _expectedBytes;

    /// <summary>Announces how many bytes will be taken, so that a few bytes do not take a megabyte.</summary>
    public void Expect(long bytes) => _expectedBytes = bytes;

    /// <summary>Returns memory with undefined content, which is valid until this object is disposed.</summary>
    /// <exception cref="OutOfMemoryException">The system has no memory left.</exception>
    public Memory<byte> Take(int length)
    {
        var expected = _expectedBytes;
        _expectedBytes = Math.Max(0, _expectedBytes - length);
        if (length > MostInSlabBytes)
        {
            return Add(length)[..length];
        }

        if (_free.Length < length)
        {
            _free = Add((int)Math.Max(length, Math.Min(expected, SlabBytes)));
        }

        var taken = _free[..length];
        _free = _free[length..];
        return taken;
    }

    /// <summary>Gives back all memory, which nobody may use any more.</summary>
    public void Dispose()
    {
        foreach (var block in _blocks)
        {
            blocks.Return(block);
        }

        _blocks.Clear();
        _free = default;
    }

    private Memory<byte> Add(int length)
    {
        var block = blocks.Rent(length);
        _blocks.Add(block);
        return block.Memory;
    }
}
