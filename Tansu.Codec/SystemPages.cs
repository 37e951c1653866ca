using System.Runtime.InteropServices;

namespace Tansu.Codec;

/// <summary>
/// Takes memory straight from the system, and gives it straight back. The allocator of glibc keeps freed megabytes for
/// each thread that has used them.
/// </summary>
public static unsafe partial class SystemPages
{
    /// <summary>PROT_READ | PROT_WRITE.</summary>
    private const int ReadAndWrite = 0x3;

    /// <summary>MAP_PRIVATE | MAP_ANONYMOUS on Linux.</summary>
    private const int PrivateAndAnonymous = 0x22;

    /// <summary>Allocates memory with undefined content.</summary>
    /// <exception cref="OutOfMemoryException">The system has no memory left.</exception>
    public static byte* Allocate(int length)
    {
        if (!IsMapped(length))
        {
            return (byte*)NativeMemory.Alloc((nuint)length);
        }

        var start = Map(null, (nuint)length, ReadAndWrite, PrivateAndAnonymous, -1, 0);
        return (nint)start == -1 ? throw new InsufficientMemoryException() : start;
    }

    /// <summary>Frees memory that was allocated with this length.</summary>
    public static void Free(byte* start, int length)
    {
        if (IsMapped(length))
        {
            _ = Unmap(start, (nuint)length);
        }
        else
        {
            NativeMemory.Free(start);
        }
    }

    private static bool IsMapped(int length) => length > 0 && OperatingSystem.IsLinux();

    [LibraryImport("libc", EntryPoint = "mmap")]
    private static partial byte* Map(byte* start, nuint length, int protection, int flags, int file, long offset);

    [LibraryImport("libc", EntryPoint = "munmap")]
    private static partial int Unmap(byte* start, nuint length);
}
