using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Calls of the C library that .NET does not offer. They work on Linux only, and each has a fallback for other systems.
/// </summary>
internal static partial class Libc
{
    private const int ReadOnlyCloseOnExec = 0x80000;
    private const int AdviceDontNeed = 4;
    private const int AdviceHugePages = 14;
    private const int DoNotWait = 8;
    private const int AtEmptyPath = 0x1000;
    private const uint StatXLinks = 4;
    private const int LockExclusive = 2;
    private const int LockWithoutWaiting = 4;
    private const int Interrupted = 4;

    /// <summary>
    /// File systems on a disk or in the memory of this machine, by their numbers in the kernel's <c>magic.h</c>.
    /// </summary>
    private static readonly HashSet<long> LocalFileSystems =
    [
        0xEF53, // ext2, ext3, ext4
        0x58465342, // XFS
        0x9123683E, // Btrfs
        0x01021994, // tmpfs
        0x858458F6, // ramfs
        0x794C7630, // overlayfs
        0x2FC12FC1, // ZFS
        0xF2F52010, // F2FS
        0xCA451A4E, // bcachefs
        0x3153464A, // JFS
        0x2011BAB0, // exFAT
        0x4D44, // FAT
        0x7366746E, // NTFS
    ];

    /// <summary>
    /// Raised before a file or a directory is synced. Only tests listen: they work out what a power failure leaves.
    /// </summary>
    public static event Action<SafeFileHandle>? Syncing;

    /// <summary>Makes a file's bytes and length durable.</summary>
    /// <remarks>
    /// <c>fsync</c> would also wait for the time of the last change, which nobody reads. That costs an additional
    /// journal write whenever the length stays the same.
    /// </remarks>
    public static void SyncData(SafeFileHandle handle)
    {
        if (!OperatingSystem.IsLinux())
        {
            RandomAccess.FlushToDisk(handle);
            return;
        }

        Syncing?.Invoke(handle);
        if (FDataSync(handle) != 0)
        {
            throw LastError("fdatasync");
        }
    }

    /// <summary>
    /// Locks a file for this handle alone until it is closed. Only needed on Linux: on other systems, opening the file
    /// locks it.
    /// </summary>
    /// <exception cref="IOException">Another process has locked the file, or the file system has no locks.</exception>
    public static void Lock(SafeFileHandle handle)
    {
        while (OperatingSystem.IsLinux() && FLock(handle, LockExclusive | LockWithoutWaiting) != 0)
        {
            if (Marshal.GetLastPInvokeError() != Interrupted)
            {
                throw LastError("flock");
            }
        }
    }

    /// <summary>
    /// Whether only this system writes to the file's file system, so that each process finds at once what another has
    /// written.
    /// </summary>
    public static unsafe bool IsLocal(SafeFileHandle handle)
    {
        if (!OperatingSystem.IsLinux())
        {
            return true;
        }

        // struct statfs begins with the file system's number, a machine word, and has 120 bytes on x64 and arm64.
        var found = stackalloc nint[32];
        return FStatFs(handle, found) == 0 && LocalFileSystems.Contains(found[0]);
    }

    /// <summary>Makes a directory's names durable after a file in it was created, renamed or deleted.</summary>
    public static void SyncDirectory(string path)
    {
        if (!OperatingSystem.IsLinux())
        {
            return;
        }

        var descriptor = Open(path, ReadOnlyCloseOnExec);
        if (descriptor < 0)
        {
            throw LastError($"opening directory {path}");
        }

        using var handle = new SafeFileHandle(descriptor, ownsHandle: true);
        Syncing?.Invoke(handle);
        if (FSync(handle) != 0)
        {
            throw LastError($"fsync of directory {path}");
        }
    }

    /// <summary>
    /// Drops the kernel's copy of a file, so that the next read comes from the disk. After a failed write, the kernel
    /// may call pages clean that the disk never got.
    /// </summary>
    public static void DropCache(SafeFileHandle handle)
    {
        if (OperatingSystem.IsLinux())
        {
            // Ignore the result: a file system that refuses (one in memory) has nothing to drop.
            _ = FAdvise(handle, 0, 0, AdviceDontNeed);
        }
    }

    /// <summary>
    /// Counts a file's names. Returns 0 if the file has been deleted, and null if the system cannot tell.
    /// </summary>
    public static unsafe uint? CountNames(SafeFileHandle handle)
    {
        if (!OperatingSystem.IsLinux())
        {
            return null;
        }

        // struct statx has 256 bytes on all processors. Its first 32 bits say which fields are valid, its fifth 32 bits
        // are the number of names.
        var found = stackalloc uint[64];
        try
        {
            return StatX(handle, "", AtEmptyPath, StatXLinks, found) == 0 && (found[0] & StatXLinks) != 0 ? found[4] : null;
        }
        catch (EntryPointNotFoundException)
        {
            // An older C library lacks the call.
            return null;
        }
    }

    /// <summary>Reads the bytes that the kernel has in memory, without waiting for the disk.</summary>
    /// <returns>
    /// The number of bytes, or 0 at the end of the file. Negative if the read needs the disk, or the system cannot
    /// tell.
    /// </returns>
    public static unsafe int ReadAtHand(SafeFileHandle handle, Span<byte> destination, long position)
    {
        if (!OperatingSystem.IsLinux())
        {
            return -1;
        }

        fixed (byte* bytes = destination)
        {
            var vector = new Vector { Base = bytes, Length = (nuint)destination.Length };
            return (int)PReadV2(handle, &vector, 1, position, DoNotWait);
        }
    }

    /// <summary>
    /// Asks the system for large pages for memory that will be used completely. The first access to each page costs
    /// time, on some virtual machines more than filling the page.
    /// </summary>
    public static unsafe void PreferLargePages(Span<byte> memory)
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
                // Ignore the result: a system without large pages uses small ones.
                _ = MAdvise((byte*)first, end - first, AdviceHugePages);
            }
        }
    }

    private static IOException LastError(string what)
    {
        var errno = Marshal.GetLastPInvokeError();
        return new IOException($"{what}: {Marshal.GetPInvokeErrorMessage(errno)}", errno);
    }

    [LibraryImport("libc", EntryPoint = "preadv2")]
    private static unsafe partial nint PReadV2(SafeFileHandle handle, Vector* vectors, int count, long offset, int flags);

    [LibraryImport("libc", EntryPoint = "flock", SetLastError = true)]
    private static partial int FLock(SafeFileHandle handle, int operation);

    [LibraryImport("libc", EntryPoint = "fstatfs")]
    private static unsafe partial int FStatFs(SafeFileHandle handle, nint* found);

    [LibraryImport("libc", EntryPoint = "fdatasync", SetLastError = true)]
    private static partial int FDataSync(SafeFileHandle handle);

    [LibraryImport("libc", EntryPoint = "fsync", SetLastError = true)]
    private static partial int FSync(SafeFileHandle handle);

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Open(string path, int flags);

    [LibraryImport("libc", EntryPoint = "posix_fadvise")]
    private static partial int FAdvise(SafeFileHandle handle, long offset, long length, int advice);

    [LibraryImport("libc", EntryPoint = "madvise")]
    private static unsafe partial int MAdvise(byte* start, nuint length, int advice);

    [LibraryImport("libc", EntryPoint = "statx", StringMarshalling = StringMarshalling.Utf8)]
    private static unsafe partial int StatX(SafeFileHandle handle, string path, int flags, uint mask, uint* found);

    [StructLayout(LayoutKind.Sequential)]
    private unsafe struct Vector
    {
        public byte* Base;
        public nuint Length;
    }
}
