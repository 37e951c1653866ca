using System.Buffers;
using System.Numerics;
using System.Runtime.InteropServices;
using Tansu.Adapters.Threads;

namespace Tansu.Adapters.Memory;

/// <summary>A pool for the arrays of requests, inter-broker messages and fetched records. Thread-safe.</summary>
/// <remarks>
/// <para>The shared pool of .NET keeps 32 arrays of a length for each processor, and rounds lengths up to a power of
/// two. A batch of 16 KiB with its header then takes 32 KiB. With a thousand requests waiting for a slow disk most
/// arrays were new. They lived long enough to reach generation 2, which was collected five times a second.</para>
/// <para>Unused arrays of small requests are therefore kept, up to a limit. Unused arrays of large requests are held by
/// weak references: the garbage collector takes them when it needs memory, and requests have a limit for all that is in
/// use.</para>
/// </remarks>
/// <param name="maxUnusedBytes">Bytes of unused small arrays that are kept.</param>
public sealed class RequestArrays(long maxUnusedBytes)
{
    /// <summary>
    /// Arrays up to this length come from the shared pool of .NET, which is the fastest and keeps enough of such short
    /// ones. 4 KiB.
    /// </summary>
    private const int MaxSharedBytes = 4 * 1024;

    /// <summary>Longer arrays are held by weak references. 64 KiB.</summary>
    private const int MaxSmallBytes = 64 * 1024;

    private readonly Lock _lock = new();

    /// <summary>The unused small arrays, by length.</summary>
    private readonly Dictionary<int, Stack<byte[]>> _small = [];

    /// <summary>The unused large arrays that the garbage collector has not taken yet, by length.</summary>
    private readonly Dictionary<int, Stack<WeakReference<byte[]>>> _large = [];
    private long _unusedBytes;

    /// <summary>The bytes of unused small arrays that are kept.</summary>
    public long UnusedBytes
    {
        get
        {
            lock (_lock)
            {
                return _unusedBytes;
            }
        }
    }

    /// <summary>Rounds a length up by a quarter at most, so that an array fits requests of similar lengths.</summary>
    public static long Rounded(int length)
    {
        var step = Math.Max(1L, (long)BitOperations.RoundUpToPowerOf2((uint)length) / 8);
        return (length + step - 1) / step * step;
    }

    /// <summary>Takes an array with any content. Above 4 KiB its length is <see cref="Rounded"/>.</summary>
    public byte[] Rent(int length)
    {
        if (length <= MaxSharedBytes)
        {
            return ArrayPool<byte>.Shared.Rent(length);
        }

        var rounded = (int)Rounded(length);
        lock (_lock)
        {
            if ((rounded <= MaxSmallBytes ? TakeSmall(rounded) : TakeLarge(rounded)) is { } array)
            {
                return array;
            }
        }

        return Heap.Allocate(rounded);
    }

    /// <summary>Gives an array back. Its last user calls this once.</summary>
    public void Return(byte[] array)
    {
        if (array.Length <= MaxSharedBytes)
        {
            ArrayPool<byte>.Shared.Return(array);
            return;
        }

        lock (_lock)
        {
            if (array.Length <= MaxSmallBytes)
            {
                KeepSmall(array);
            }
            else
            {
                StackOf(_large, array.Length).Push(new WeakReference<byte[]>(array));
            }
        }
    }

    private byte[]? TakeSmall(int length)
    {
        if (!_small.TryGetValue(length, out var unused) || !unused.TryPop(out var array))
        {
            return null;
        }

        _unusedBytes -= length;
        return array;
    }

    private byte[]? TakeLarge(int length)
    {
        if (_large.TryGetValue(length, out var unused))
        {
            while (unused.TryPop(out var reference))
            {
                if (reference.TryGetTarget(out var array))
                {
                    return array;
                }
            }
        }

        return null;
    }

    /// <summary>
    /// Keeps a small array. Above the limit, arrays of the length with the most unused bytes go to the garbage
    /// collector.
    /// </summary>
    private void KeepSmall(byte[] array)
    {
        var unused = StackOf(_small, array.Length);
        Invariant.Require(!Invariant.IsChecked || !unused.Contains(array), "the array of a request is returned once");
        unused.Push(array);
        _unusedBytes += array.Length;
        while (_unusedBytes > maxUnusedBytes)
        {
            _unusedBytes -= FullestSmall().Pop().Length;
        }
    }

    private Stack<byte[]> FullestSmall()
    {
        var most = -1L;
        Stack<byte[]>? fullest = null;
        foreach (var (length, unused) in _small)
        {
            var bytes = (long)length * unused.Count;
            if (bytes > most)
            {
                (most, fullest) = (bytes, unused);
            }
        }

        return fullest!;
    }

    private static Stack<T> StackOf<T>(Dictionary<int, Stack<T>> stacks, int length)
    {
        ref var stack = ref CollectionsMarshal.GetValueRefOrAddDefault(stacks, length, out _);
        return stack ??= new Stack<T>();
    }
}
