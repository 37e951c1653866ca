using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace Tansu.Codec.Platform;

/// <summary>Calls for files that .NET does not offer. Each has a safe answer on a system that lacks it.</summary>
public static class DiskCalls
{
    private const int AdviceDontNeed = 4;
    private const int DoNotWait = 8;
    private const uint RangeWrite = 2;
    private const int AtEmptyPath = 0x1000;
    private const int AtForceSync = 0x2000;
    private const uint StatXLinks = 4;
    private const uint StatXSize = 0x200;
    private const int LockExclusive = 2;
    private const int LockWithoutWaiting = 4;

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

    /// <summary>The mode in which to open a file for <see cref="Lock"/>. On Windows, opening locks the file.</summary>
    /// <remarks>
    /// On Unix, .NET must not lock the file too. It would take every error except a held lock for success, and a
    /// network file system may refuse to lock a file twice.
    /// </remarks>
    public static FileShare LockingShare => OperatingSystem.IsWindows() ? FileShare.None : FileShare.ReadWrite;

    /// <summary>Whether <see cref="CountNames"/> may know an answer on this system.</summary>
    public static bool CanCountNames => OperatingSystem.IsLinux();

    /// <summary>Locks a file for this handle alone until it is closed.</summary>
    /// <exception cref="IOException">Another process has locked the file, or the file system has no locks.</exception>
    public static void Lock(SafeFileHandle handle)
    {
        while (!OperatingSystem.IsWindows() && Libc.FLock(handle, LockExclusive | LockWithoutWaiting) != 0)
        {
            if (Marshal.GetLastPInvokeError() != Libc.Interrupted)
            {
                throw SystemErrors.Last("flock");
            }
        }
    }

    /// <summary>
    /// Whether only this system writes to the file's file system, so that each process finds at once what another has
    /// written.
    /// </summary>
    public static unsafe bool IsLocal(SafeFileHandle handle, string path)
    {
        if (!OperatingSystem.IsLinux())
        {
            // A share of Windows without a drive letter begins with two backslashes.
            return path is not ['\\', '\\', ..] && new DriveInfo(path).DriveType != DriveType.Network;
        }

        // struct statfs begins with the file system's number, a machine word, and has 120 bytes on x64 and arm64.
        var found = stackalloc nint[32];
        return Libc.FStatFs(handle, found) == 0 && LocalFileSystems.Contains(found[0]);
    }

    /// <summary>Measures the file system of a directory, in bytes. Null if it tells no size.</summary>
    public static (long TotalBytes, long FreeBytes)? MeasureDisk(string directory)
    {
        try
        {
            var drive = new DriveInfo(directory);
            return drive.TotalSize is > 0 and var totalBytes ? (totalBytes, drive.AvailableFreeSpace) : null;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException or ArgumentException)
        {
            // A share of Windows has no drive.
            return null;
        }
    }

    /// <summary>
    /// Drops the kernel's copy of a file, so that the next read comes from the disk. After a failed write, the kernel
    /// may call pages clean that the disk never got.
    /// </summary>
    public static void DropCache(SafeFileHandle handle)
    {
        if (Libc.IsLinux64)
        {
            // Ignore the result: a file system that refuses (one in memory) has nothing to drop.
            _ = Libc.FAdvise(handle, 0, 0, AdviceDontNeed);
        }
    }

    /// <summary>Starts writing a range to the disk. Only a later sync makes it durable, and reports errors.</summary>
    public static void StartWriteback(SafeFileHandle handle, long position, long length)
    {
        if (Libc.IsLinux64)
        {
            _ = Libc.SyncFileRange(handle, position, length, RangeWrite);
        }
    }

    /// <summary>
    /// Counts a file's names. Returns 0 if the file has been deleted, and null if the system cannot tell.
    /// </summary>
    public static unsafe uint? CountNames(SafeFileHandle handle)
    {
        if (!CanCountNames)
        {
            return null;
        }

        // struct statx has 256 bytes on all processors. Its first 32 bits say which fields are valid, its fifth 32 bits
        // are the number of names.
        var found = stackalloc uint[64];
        try
        {
            var result = Libc.StatX(handle, "", AtEmptyPath, StatXLinks, found);
            return result == 0 && (found[0] & StatXLinks) != 0 ? found[4] : null;
        }
        catch (EntryPointNotFoundException)
        {
            // An older C library lacks the call.
            return null;
        }
    }

    /// <summary>Makes the kernel ask the file server for a file's length. On FUSE, opening the file does not.</summary>
    /// <param name="path">The file.</param>
    /// <param name="touches">
    /// Whether to set the file's times first. Only a change passes through caches below the kernel, such as rclone's.
    /// </param>
    public static unsafe void RefreshLength(string path, bool touches)
    {
        // Ignore the results: the caller reads the file next, which reports any error.
        if (touches && !OperatingSystem.IsWindows())
        {
            _ = Libc.UTimes(path, 0);
        }

        if (!OperatingSystem.IsLinux())
        {
            return;
        }

        var found = stackalloc uint[64];
        try
        {
            _ = Libc.StatX(Libc.WorkingDirectory, path, AtForceSync, StatXSize, found);
        }
        catch (EntryPointNotFoundException)
        {
            // An older C library lacks the call.
        }
    }

    /// <summary>Creates a hard link. False if that fails, or if this system cannot count a file's names.</summary>
    public static bool TryLink(string path, string newPath) => CanCountNames && Libc.Link(path, newPath) == 0;

    /// <summary>Reads the bytes that the kernel has in memory, without waiting for the disk.</summary>
    /// <returns>
    /// The number of bytes, or 0 at the end of the file. Negative if the read needs the disk, or the system cannot
    /// tell.
    /// </returns>
    public static unsafe int ReadAtHand(SafeFileHandle handle, Span<byte> destination, long position)
    {
        if (!Libc.IsLinux64)
        {
            return -1;
        }

        fixed (byte* bytes = destination)
        {
            var vector = new Libc.Vector { Base = bytes, Length = (nuint)destination.Length };
            return (int)Libc.PReadV2(handle, &vector, 1, position, DoNotWait);
        }
    }
}
