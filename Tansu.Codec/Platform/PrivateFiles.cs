using System.Runtime.Versioning;
using Microsoft.Win32.SafeHandles;

namespace Tansu.Codec.Platform;

/// <summary>
/// Creates files (0600) and directories (0700) that only the broker's user can read, because they hold records and the
/// keys of users. In a directory with the set-group-ID bit they get the directory's rights for the group as well.
/// </summary>
/// <remarks>
/// On Linux, root leaves each new file and directory to the owner of the directory around it, who is the broker's user.
/// On Windows they inherit the rights of their directory.
/// </remarks>
public static class PrivateFiles
{
    private const UnixFileMode User = UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute;
    private const UnixFileMode Group = UnixFileMode.GroupRead | UnixFileMode.GroupWrite | UnixFileMode.GroupExecute;
    private const UnixFileMode Others = UnixFileMode.OtherRead | UnixFileMode.OtherWrite | UnixFileMode.OtherExecute;
    private const UnixFileMode Execute = UnixFileMode.UserExecute | UnixFileMode.GroupExecute;

    /// <summary>Opens a file as <see cref="File.OpenHandle"/> does, which cannot set the mode of a new file.</summary>
    public static SafeFileHandle Open(string path, FileMode mode, FileAccess access, FileShare share)
    {
        if (OperatingSystem.IsWindows() || mode == FileMode.Open)
        {
            return File.OpenHandle(path, mode, access, share);
        }

        // A stream without a buffer owns nothing but its handle, and does not close it when it is collected.
        var options = new FileStreamOptions { Mode = mode, Access = access, Share = share, BufferSize = 0 };
        options.UnixCreateMode = (User | GroupRightsOf(Path.GetDirectoryName(path)!)) & ~Execute;
        if (mode == FileMode.OpenOrCreate && !Path.Exists(path) && OwnerAround(path) is not null)
        {
            // Give away only a file that this call has created, and never the target of a link.
            options.Mode = FileMode.CreateNew;
        }

        var handle = new FileStream(path, options).SafeFileHandle;
        if (options.Mode == FileMode.CreateNew)
        {
            LeaveToOwner(handle, path);
        }

        return handle;
    }

    /// <summary>Creates a file with a secret. Only its owner may read it, from the first byte on.</summary>
    /// <exception cref="IOException">The file exists.</exception>
    public static void WriteSecret(string path, string text)
    {
        var options = new FileStreamOptions { Mode = FileMode.CreateNew, Access = FileAccess.Write };
        if (!OperatingSystem.IsWindows())
        {
            options.UnixCreateMode = User & ~Execute;
        }

        using var writer = new StreamWriter(path, options);
        writer.Write(text);
    }

    /// <summary>Whether a file's mode lets other users read it. Always false on Windows.</summary>
    public static bool MayOthersRead(string path) =>
        !OperatingSystem.IsWindows()
        && (File.GetUnixFileMode(path) & (UnixFileMode.GroupRead | UnixFileMode.OtherRead)) != 0;

    /// <summary>Creates a directory in an existing one.</summary>
    public static void CreateDirectory(string path)
    {
        _ = OperatingSystem.IsWindows()
            ? Directory.CreateDirectory(path)
            : Directory.CreateDirectory(path, User | GroupRightsOf(Path.GetDirectoryName(path)!));
        LeaveToOwner(path);
    }

    /// <summary>Gives a file that root has just created to the owner of its directory.</summary>
    private static void LeaveToOwner(SafeFileHandle handle, string path)
    {
        if (OwnerAround(path) is var (user, group))
        {
            // Ignore the result: a file system that refuses has no owners, or does not know root.
            _ = Libc.FChown(handle, user, group);
        }
    }

    /// <summary>Gives a directory that root has just created to the owner of the directory around it.</summary>
    private static void LeaveToOwner(string directory)
    {
        if (OwnerAround(directory) is var (user, group))
        {
            _ = Libc.LChown(directory, user, group);
        }
    }

    /// <summary>Closes a directory to other users. Earlier versions created files that everybody can read.</summary>
    public static void TryClose(string directory)
    {
        if (OperatingSystem.IsWindows())
        {
            return;
        }

        try
        {
            var mode = File.GetUnixFileMode(directory);
            var closed = (mode & ~(Group | Others)) | GroupRightsOf(directory);
            if (closed != mode)
            {
                File.SetUnixFileMode(directory, closed);
            }
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // The directory belongs to another user, or its file system has no modes.
        }
    }

    /// <summary>
    /// Lets the broker's user read and delete a file that root has written into the store, in a directory for such
    /// files, where root cannot give files away. The directory above still keeps other users out.
    /// </summary>
    public static void OpenToOwner(string path)
    {
        if (!OperatingSystem.IsWindows() && !OperatingSystem.IsLinux() && Environment.IsPrivilegedProcess)
        {
            File.SetUnixFileMode(path, (User | Group | Others) & ~(Execute | UnixFileMode.OtherExecute));
            File.SetUnixFileMode(Path.GetDirectoryName(path)!, User | Group | Others);
        }
    }

    /// <summary>
    /// The owner of a path's directory. Null unless this process is root and the owner is not, or if the directory is
    /// sticky: such a directory is for everybody.
    /// </summary>
    private static (uint User, uint Group)? OwnerAround(string path) =>
        Environment.IsPrivilegedProcess ? OwnerOf(Path.GetDirectoryName(path)!) : null;

    /// <summary>The owner of a directory on Linux. Null if that is root, or if the directory is sticky.</summary>
    public static unsafe (uint User, uint Group)? OwnerOf(string directory)
    {
        // In struct statx the sixth 32 bits are the user, the seventh the group, and the eighth begin with the mode.
        const uint ModeAndOwner = 0x2 | 0x8 | 0x10;
        var found = stackalloc uint[64];
        return Libc.TryStat(directory, ModeAndOwner, found)
            && found[5] != 0
            && (*(ushort*)(found + 7) & (int)UnixFileMode.StickyBit) == 0
                ? (found[5], found[6])
                : null;
    }

    [UnsupportedOSPlatform("windows")]
    private static UnixFileMode GroupRightsOf(string directory) =>
        File.GetUnixFileMode(directory) is var mode && mode.HasFlag(UnixFileMode.SetGroup) ? mode & Group : 0;
}
