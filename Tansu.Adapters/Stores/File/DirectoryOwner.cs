using System.Buffers;
using System.Globalization;
using System.Text;
using Microsoft.Win32.SafeHandles;
using Tansu.Codec.Platform;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Detects a second broker in the same directory, where the lock did not keep it out. Some network file systems and
/// bind mounts grant a lock to everybody, and an operator may delete the lock file.
/// </summary>
/// <remarks>
/// <para>Each starting broker writes a unique text into the file <c>lock-holder</c>, and reads that file again with
/// every commit. The newest broker keeps the directory.</para>
/// <para><b>No acknowledged entry is lost.</b> The new broker first writes its text and then reads the logs. The old
/// broker writes an entry, makes it durable, and then reads the text. It acknowledges the entry only if the text is
/// still its own. So every acknowledged entry was durable before the new broker's text, and the new broker finds
/// it.</para>
/// <para><b>Late writes.</b> No check can prevent this case: the old broker checks, pauses, and writes its entry after
/// the new broker has appended others at the same position. On a local file system this takes a deleted lock file, and
/// a check right before each write makes it unlikely.</para>
/// <para>On other file systems the new broker (<see cref="MustFence"/>) writes to no file that another broker may have
/// open. It continues each log in a file that it creates, and does not reuse older files. A late write then lands
/// behind the end of a sealed file, where no broker reads it (<see cref="SealedIndex"/>).</para>
/// <para><b>Caches.</b> Both arguments need reads that find the writes of others. Within one system an open file shows
/// them. Between systems caches may be old, but opening a file asks the server (NFS: close-to-open; FUSE and SMB drop
/// their pages). There the broker opens the file anew for each check. FUSE keeps a file's cached length, so a start
/// refreshes that too.</para>
/// </remarks>
internal sealed class DirectoryOwner : IDisposable
{
    private static readonly SearchValues<byte> HolderBytes = SearchValues.Create("0123456789abcdef \n\0"u8);

    /// <summary>How often a broker without commits checks that the directory is still its own.</summary>
    private static readonly TimeSpan LookInterval = TimeSpan.FromSeconds(1);

    private readonly string _directory;
    private readonly string _path;
    private readonly byte[] _text;
    private readonly SafeFileHandle? _handle;
    private readonly TaskCompletionSource _lost = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly ITimer _timer;

    private DirectoryOwner(string directory, string path, byte[] text, SafeFileHandle? handle, bool mustFence, TimeProvider clock)
    {
        _directory = directory;
        _path = path;
        _text = text;
        _handle = handle;
        MustFence = mustFence;
        _timer = clock.CreateTimer(_ => Look(), null, LookInterval, LookInterval);
    }

    /// <summary>
    /// Whether an earlier broker did not stop in order, and may still write from another system. Unless this is cleared
    /// before disposal, the next broker must fence too.
    /// </summary>
    public bool MustFence { get; set; }

    /// <summary>Whether other systems may write to the directory, whatever its locks say.</summary>
    public bool IsShared => _handle is null;

    /// <summary>
    /// Fails with <see cref="StoreRefusedException"/> when another broker has taken over the directory.
    /// </summary>
    public Task Lost => _lost.Task;

    /// <summary>Takes over a directory for this broker, which must hold the directory's lock.</summary>
    /// <param name="directory">The store's directory.</param>
    /// <param name="isLocal">
    /// Whether all possible writers use this system, so that an open file shows what the others write.
    /// </param>
    /// <param name="clock">The clock for the checks of a broker without commits.</param>
    public static DirectoryOwner Claim(string directory, bool isLocal, TimeProvider clock)
    {
        var path = PathIn(directory);
        var text = Encoding.ASCII.GetBytes(string.Create(CultureInfo.InvariantCulture, $"{Environment.ProcessId} {Guid.NewGuid():N}\n"));
        DiskCalls.RefreshLength(path, touches: !isLocal);

        // Write in place, so that a broker that has the file open sees the new text.
        var handle = PrivateFiles.Open(path, FileMode.OpenOrCreate, FileAccess.ReadWrite, SharedFiles.WithAll);
        try
        {
            var hadOwner = RandomAccess.GetLength(handle) > 0;
            RandomAccess.Write(handle, text, 0);
            RandomAccess.SetLength(handle, text.Length);
            if (!isLocal)
            {
                DiskSync.SyncData(handle);
                handle.Dispose();
            }

            return new DirectoryOwner(directory, path, text, isLocal ? handle : null, mustFence: hadOwner && !isLocal, clock);
        }
        catch
        {
            handle.Dispose();
            throw;
        }
    }

    /// <summary>Checks that <see cref="Claim"/> would not overwrite a person's file of the same name.</summary>
    /// <exception cref="StoreRefusedException">The file has a text that no broker writes.</exception>
    public static void RequireOwnFile(string directory)
    {
        if (new FileInfo(PathIn(directory)) is { Exists: true } file
            && (file.Length > 64
                || SharedFiles.ReadAll(file.FullName).AsSpan().ContainsAnyExcept(HolderBytes)))
        {
            throw new StoreRefusedException(
                $"{file.FullName} was not created by Tansu. Move it, or use another directory.");
        }
    }

    /// <summary>Names the process that uses a directory, for the message to a second broker.</summary>
    public static string Describe(string directory)
    {
        try
        {
            var text = Encoding.ASCII.GetString(SharedFiles.ReadAll(PathIn(directory))).Split(' ', 2)[0];
            return int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var processId)
                ? string.Create(CultureInfo.InvariantCulture, $"process {processId}")
                : "another process";
        }
        catch (IOException)
        {
            // The other process has the lock and has not written its text yet.
            return "another process";
        }
    }

    /// <summary>Checks that the directory still belongs to this broker.</summary>
    /// <exception cref="StoreRefusedException">
    /// Another broker has taken over. This broker must no longer write or acknowledge anything.
    /// </exception>
    public void Check()
    {
        if (!IsOwn(_handle))
        {
            throw Refusal();
        }
    }

    public void Dispose()
    {
        _timer.Dispose();
        if (!MustFence && IsOwn(null))
        {
            // Empty the file instead of deleting it: a new broker may have it open already.
            File.OpenHandle(_path, FileMode.Truncate, FileAccess.Write, SharedFiles.WithAll).Dispose();
        }

        _handle?.Dispose();
    }

    private static string PathIn(string directory) => Path.Combine(directory, "lock-holder");

    private bool IsOwn(SafeFileHandle? handle)
    {
        Span<byte> found = stackalloc byte[64];
        if (handle is not null)
        {
            return found[..RandomAccess.Read(handle, found, 0)].SequenceEqual(_text);
        }

        try
        {
            using var opened = SharedFiles.OpenToRead(_path);
            return found[..RandomAccess.Read(opened, found, 0)].SequenceEqual(_text);
        }
        catch (Exception error) when (error is FileNotFoundException or DirectoryNotFoundException)
        {
            return false;
        }
    }

    /// <summary>Checks by name, because the file may have been deleted together with the lock.</summary>
    private void Look()
    {
        try
        {
            if (!IsOwn(null))
            {
                _lost.TrySetException(Refusal());
                _timer.Dispose();
            }
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // The next check may succeed.
        }
    }

    private StoreRefusedException Refusal() => new(
        $"Directory {_directory} is now in use by {Describe(_directory)}, although this broker holds its lock: file "
        + "locking does not work there, or the lock file was deleted. This broker is exiting to prevent data loss; "
        + "give each broker its own directory.");
}
