using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace Tansu.Codec.Platform;

/// <summary>Reads, renames and deletes files that other threads or programs may have open.</summary>
/// <remarks>
/// Windows refuses to replace an open file, and to rename or delete one whose opener has not allowed that. Virus
/// scanners open each new file for a moment. So a refusal counts there only if it lasts.
/// </remarks>
public static class SharedFiles
{
    /// <summary>Lets other handles write, rename and delete the file, as Unix always does.</summary>
    public const FileShare WithAll = FileShare.ReadWrite | FileShare.Delete;

    /// <summary>The pauses between attempts double from 1 ms up to this, and so add up to four seconds.</summary>
    private const int LongestPauseMs = 2048;

    /// <summary>O_RDONLY | O_CLOEXEC on Linux.</summary>
    private const int ReadOnlyFlags = 0x80000;

    /// <summary>Opens a file for reading, without hindering others.</summary>
    /// <remarks>
    /// .NET would take a shared lock on Linux. On SMB, that lock is mandatory, and fails the writes of a broker.
    /// </remarks>
    public static SafeFileHandle OpenToRead(string path) =>
        Libc.IsLinux64 && Libc.Open(path, ReadOnlyFlags) is >= 0 and var descriptor
            ? new SafeFileHandle(descriptor, ownsHandle: true)
            : File.OpenHandle(path, FileMode.Open, FileAccess.Read, WithAll);

    /// <summary>Reads a whole file, without hindering others.</summary>
    public static byte[] ReadAll(string path)
    {
        using var file = new FileStream(OpenToRead(path), FileAccess.Read, bufferSize: 0);
        var bytes = new byte[file.Length];
        var count = file.ReadAtLeast(bytes, bytes.Length, throwOnEndOfStream: false);
        return count == bytes.Length ? bytes : bytes[..count];
    }

    /// <summary>Renames a file.</summary>
    /// <param name="path">The file.</param>
    /// <param name="newPath">The new name.</param>
    /// <param name="overwrite">Whether to replace a file that has the new name.</param>
    public static void Move(string path, string newPath, bool overwrite) =>
        Persist(() => File.Move(path, newPath, overwrite));

    /// <summary>Deletes a file, or does nothing if it does not exist.</summary>
    public static void Delete(string path) => Persist(() => File.Delete(path));

    /// <summary>
    /// Gives a file a name that no file has, even if processes race for it. The file may keep its old name as well.
    /// </summary>
    /// <returns>False if the name is taken.</returns>
    public static bool TryName(string path, string newPath)
    {
        try
        {
            // On Unix, File.Move looks before it renames, so two writers could both get one name.
            if (OperatingSystem.IsWindows())
            {
                Move(path, newPath, overwrite: false);
            }
            else if (Libc.Link(path, newPath) != 0)
            {
                throw new IOException($"cannot create a hard link: {Marshal.GetLastPInvokeErrorMessage()}");
            }

            return true;
        }
        catch (IOException) when (File.Exists(newPath))
        {
            return false;
        }
    }

    private static void Persist(Action change)
    {
        for (var pauseMs = 1; OperatingSystem.IsWindows() && pauseMs <= LongestPauseMs; pauseMs *= 2)
        {
            try
            {
                change();
                return;
            }
            catch (Exception error)
                when (error is UnauthorizedAccessException || (error is IOException held && SystemErrors.IsHeld(held)))
            {
                Thread.Sleep(pauseMs);
            }
        }

        change();
    }
}
