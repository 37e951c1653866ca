using System.Runtime.InteropServices;

namespace Tansu.Codec.Platform;

/// <summary>
/// Takes memory straight from the system, and gives it straight back. The allocator of glibc keeps freed megabytes for
/// each thread that has used them.
/// </summary>
public static unsafe class SystemPages
{
    /// <summary>PROT_READ | PROT_WRITE.</summary>
    private const int ReadAndWrite = 0x3;

    /// <summary>MAP_PRIVATE | MAP_ANONYMOUS on Linux.</summary>
    private const int PrivateAndAnonymous = 0x22;

    /// <summary>MADV_DONTNEED on Linux.</summary>
    private const int AdviceDiscard = 4;

    /// <summary>MADV_HUGEPAGE on Linux.</summary>
    private const int AdviceHugePages = 14;

    /// <summary>Allocates memory with undefined content.</summary>
    /// <exception cref="OutOfMemoryException">The system has no memory left.</exception>
    public static byte* Allocate(int length)
    {
        if (!IsMapped(length))
        {
            return (byte*)NativeMemory.Alloc((nuint)length);
        }

        var start = Libc.Map(null, (nuint)length, ReadAndWrite, PrivateAndAnonymous, -1, 0);
        return (nint)start == -1 ? throw new InsufficientMemoryException() : start;
    }

    /// <summary>Frees memory that was allocated with this length.</summary>
    public static void Free(byte* start, int length)
    {
        if (IsMapped(length))
        {
            _ = Libc.Unmap(start, (nuint)length);
        }
        else
        {
            NativeMemory.Free(start);
        }
    }

    /// <summary>
    /// Asks the system for large pages for memory that will be used completely. The first access to each page costs
    /// time, on some virtual machines more than filling the page.
    /// </summary>
    public static void PreferLargePages(Span<byte> memory) => Advise(memory, AdviceHugePages);

    /// <summary>Returns the pages of an array to the system. The array stays valid, with undefined content.</summary>
    public static void Discard(Span<byte> memory) => Advise(memory, AdviceDiscard);

    private static void Advise(Span<byte> memory, int advice)
    {
        if (!OperatingSystem.IsLinux())
        {
            return;
        }

        fixed (byte* start = memory)
        {
            var pageBytes = (nuint)Environment.SystemPageSize;
            var first = ((nuint)start + pageBytes - 1) / pageBytes * pageBytes;
            var end = ((nuint)start + (nuint)memory.Length) / pageBytes * pageBytes;
            if (end > first)
            {
                // Ignore the result: advice changes only speed and the use of memory.
                _ = Libc.MAdvise((byte*)first, end - first, advice);
            }
        }
    }

    private static bool IsMapped(int length) => length > 0 && Libc.IsLinux64;
}
