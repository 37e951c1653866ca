using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace Tansu.Codec.Platform;

/// <summary>Functions of the C library. The callers ask first whether this system has them.</summary>
internal static unsafe partial class Libc
{
    /// <summary>EINTR.</summary>
    public const int Interrupted = 4;

    /// <summary>AT_FDCWD on Linux.</summary>
    public const int WorkingDirectory = -100;

    /// <summary>EAGAIN, which is also EWOULDBLOCK.</summary>
    public static int Again => OperatingSystem.IsLinux() ? 11 : 35;

    /// <summary>Whether this is Linux, and its <c>off_t</c> has the 64 bits of the declarations below.</summary>
    public static bool IsLinux64 => OperatingSystem.IsLinux() && Environment.Is64BitProcess;

    /// <summary>Fills a struct statx. Returns false unless Linux knows all fields of the mask.</summary>
    public static bool TryStat(string path, uint mask, uint* found)
    {
        try
        {
            return OperatingSystem.IsLinux()
                && StatX(WorkingDirectory, path, 0, mask, found) == 0
                && (found[0] & mask) == mask;
        }
        catch (EntryPointNotFoundException)
        {
            // An older C library lacks the call.
            return false;
        }
    }

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    public static partial int Open(string path, int flags);

    [LibraryImport("libc", EntryPoint = "write", SetLastError = true)]
    public static partial nint Write(int descriptor, ReadOnlySpan<byte> bytes, nint count);

    [LibraryImport("libc", EntryPoint = "link", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    public static partial int Link(string existing, string added);

    [LibraryImport("libc", EntryPoint = "flock", SetLastError = true)]
    public static partial int FLock(SafeFileHandle handle, int operation);

    [LibraryImport("libc", EntryPoint = "fsync", SetLastError = true)]
    public static partial int FSync(SafeFileHandle handle);

    // Declare no third argument: Apple's processors expect variable arguments on the stack, where .NET puts none.
    [LibraryImport("libc", EntryPoint = "fcntl", SetLastError = true)]
    public static partial int FControl(SafeFileHandle handle, int command);

    [LibraryImport("libc", EntryPoint = "kill")]
    public static partial int Signal(int processId, int signal);

    [LibraryImport("libc", EntryPoint = "_exit")]
    public static partial void Exit(int code);

    // The functions below are called only on Linux.
    [LibraryImport("libc", EntryPoint = "setenv", StringMarshalling = StringMarshalling.Utf8)]
    public static partial int SetEnvironment(string name, string value, int overwrite);

    [LibraryImport("libc", EntryPoint = "fdatasync", SetLastError = true)]
    public static partial int FDataSync(SafeFileHandle handle);

    [LibraryImport("libc", EntryPoint = "sync_file_range")]
    public static partial int SyncFileRange(SafeFileHandle handle, long offset, long length, uint flags);

    [LibraryImport("libc", EntryPoint = "preadv2")]
    public static partial nint PReadV2(SafeFileHandle handle, Vector* vectors, int count, long offset, int flags);

    [LibraryImport("libc", EntryPoint = "fstatfs")]
    public static partial int FStatFs(SafeFileHandle handle, nint* found);

    [LibraryImport("libc", EntryPoint = "statx", StringMarshalling = StringMarshalling.Utf8)]
    public static partial int StatX(SafeFileHandle handle, string path, int flags, uint mask, uint* found);

    [LibraryImport("libc", EntryPoint = "statx", StringMarshalling = StringMarshalling.Utf8)]
    public static partial int StatX(int directory, string path, int flags, uint mask, uint* found);

    [LibraryImport("libc", EntryPoint = "utimes", StringMarshalling = StringMarshalling.Utf8)]
    public static partial int UTimes(string path, nint times);

    [LibraryImport("libc", EntryPoint = "fchown")]
    public static partial int FChown(SafeFileHandle handle, uint user, uint group);

    [LibraryImport("libc", EntryPoint = "lchown", StringMarshalling = StringMarshalling.Utf8)]
    public static partial int LChown(string path, uint user, uint group);

    [LibraryImport("libc", EntryPoint = "posix_fadvise")]
    public static partial int FAdvise(SafeFileHandle handle, long offset, long length, int advice);

    [LibraryImport("libc", EntryPoint = "madvise")]
    public static partial int MAdvise(byte* start, nuint length, int advice);

    [LibraryImport("libc", EntryPoint = "mmap")]
    public static partial byte* Map(byte* start, nuint length, int protection, int flags, int file, long offset);

    [LibraryImport("libc", EntryPoint = "munmap")]
    public static partial int Unmap(byte* start, nuint length);

    /// <summary>A <c>struct iovec</c>.</summary>
    [StructLayout(LayoutKind.Sequential)]
    public struct Vector
    {
        public byte* Base;
        public nuint Length;
    }
}
