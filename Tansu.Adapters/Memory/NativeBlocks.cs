using Tansu.Adapters.Threads;

namespace Tansu.Adapters.Memory;

/// <summary>
/// Reuses blocks of memory. The first use of a fresh memory page takes longer than filling it, on some virtual machines
/// many times as long. Used and free blocks together take no more than the most that was ever in use at once. Safe to
/// use from any thread.
/// </summary>
internal sealed class NativeBlocks : IDisposable
{
    /// <summary>Lengths are multiples of this, so that more free blocks fit.</summary>
    private const int LengthUnit = 64 * 1024;

    private readonly Lock _lock = new();

    /// <summary>Free blocks, the last returned at the end.</summary>
    private readonly List<NativeBlock> _free = [];

    private long _bytesInUse;
    private long _freeBytes;
    private long _mostBytes;
    private bool _isDisposed;

    /// <summary>Returns a block of at least this many bytes, with undefined content.</summary>
    /// <exception cref="OutOfMemoryException">The system has no memory left.</exception>
    public NativeBlock Rent(int length)
    {
        lock (_lock)
        {
            ObjectDisposedException.ThrowIf(_isDisposed, this);
            var block = TakeFree(length) ?? new NativeBlock(checked(length + LengthUnit - 1) / LengthUnit * LengthUnit);
            _bytesInUse += block.Length;
            _mostBytes = Math.Max(_mostBytes, _bytesInUse);
            DropSurplus();
            return block;
        }
    }

    /// <summary>Takes back a block, which nobody may use any more.</summary>
    public void Return(NativeBlock block)
    {
        lock (_lock)
        {
            Invariant.Require(!Invariant.IsChecked || !_free.Contains(block), "a block is returned once");
            _bytesInUse -= block.Length;
            Invariant.Require(_bytesInUse >= 0, "no more blocks are returned than were rented");
            _freeBytes += block.Length;
            _free.Add(block);
            DropSurplus();
        }
    }

    /// <summary>Lends memory of this length, with undefined content, until some work has ended.</summary>
    public async Task UseAsync(int length, Func<Memory<byte>, Task> work)
    {
        var block = Rent(length);
        try
        {
            await work(block.Memory[..length]);
        }
        finally
        {
            Return(block);
        }
    }

    /// <summary>Frees all unused blocks now, and used ones when they are returned.</summary>
    public void Dispose()
    {
        lock (_lock)
        {
            _isDisposed = true;
            DropSurplus();
        }
    }

    /// <summary>Finds the shortest free block that is long enough, but no more than half as long again.</summary>
    private NativeBlock? TakeFree(int length)
    {
        var best = -1;
        for (var index = _free.Count - 1; index >= 0; index--)
        {
            var found = _free[index].Length;
            if (found >= length && found <= Math.Max(LengthUnit, length + (length / 2L)) && (best < 0 || found < _free[best].Length))
            {
                best = index;
            }
        }

        return best < 0 ? null : RemoveAt(best);
    }

    private NativeBlock RemoveAt(int index)
    {
        var block = _free[index];
        _free.RemoveAt(index);
        _freeBytes -= block.Length;
        return block;
    }

    private void DropSurplus()
    {
        while (_free.Count > 0 && (_isDisposed || _bytesInUse + _freeBytes > _mostBytes))
        {
            using IDisposable oldest = RemoveAt(0);
        }
    }
}
