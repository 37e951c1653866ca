using Microsoft.Win32.SafeHandles;
using Tansu.Codec.Platform;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Reuses trimmed log files, because writing over existing blocks lets fdatasync skip the file system's journal, which
/// gives about a third more throughput.
/// </summary>
/// <remarks>
/// <para>Reuse also frees no space, so the file system has nothing to report to the disk. A log keeps as many spare
/// files as it has filled within <see cref="Lately"/>. A spare file is named
/// <c>&lt;number of its first entry&gt;.spare</c>.</para>
/// <para>A reused file begins with a frame that has the number of its first entry and a new file id
/// (<see cref="EntryFrame.WriteBeginning"/>). This frame is durable before the file gets its new name. Older bytes in
/// the file have other ids, so they cannot pass for entries, whatever clients have written.</para>
/// <para>Safe to use from any thread.</para>
/// </remarks>
internal sealed class SpareLogFiles : IDisposable
{
    /// <summary>A log keeps as many spare files as it has filled within this time.</summary>
    public static readonly TimeSpan Lately = TimeSpan.FromMinutes(5);

    private const string Suffix = ".spare";

    private readonly Lock _gate = new();
    private readonly FileStoreContext _context;
    private readonly TimeProvider _clock;
    private readonly ITimer _timer;

    /// <summary>
    /// Paths of the spare files. The last is used first, because the kernel probably has most of it in memory.
    /// </summary>
    private readonly List<string> _paths = [];

    /// <summary>Timestamps at which the log filled a file.</summary>
    private readonly Queue<long> _fillTimes = new();

    private (string Path, ulong FileId)? _lastGiven;

    /// <param name="context">The store.</param>
    /// <param name="directory">
    /// The log's directory. Spare files that are already there count as if they had been filled now.
    /// </param>
    public SpareLogFiles(FileStoreContext context, string directory)
    {
        _context = context;
        _clock = context.Options.TimeProvider;
        _timer = _clock.CreateTimer(_ => Begin(DropSurplus), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        if (context.Options.IsReadOnly)
        {
            return;
        }

        foreach (var path in Directory.EnumerateFiles(directory, "*" + Suffix))
        {
            if (LogFile.TryParse(path, Suffix, out _) && !IsInLog(path))
            {
                _paths.Add(path);
                NoteFilled();
            }
        }

        if (IsOff)
        {
            OnFull();
            return;
        }

        _paths.Sort(StringComparer.Ordinal);
        LookAgainLater();
        context.Full += OnFull;
    }

    /// <summary>
    /// Whether to keep no spare files, because another broker may still write to them (<see cref="DirectoryOwner"/>).
    /// </summary>
    private bool IsOff => _context.Owner is { IsShared: true };

    /// <summary>Notes that the log has filled a file and continues in another.</summary>
    public void NoteFilled()
    {
        lock (_gate)
        {
            _fillTimes.Enqueue(_clock.GetTimestamp());
            ForgetEarlier();
        }
    }

    /// <summary>Renames a trimmed file, which then becomes a spare file with <see cref="Add"/>.</summary>
    /// <returns>The new path. Null if the file cannot be reused; it then keeps its name.</returns>
    public string? TryRename(LogFile file)
    {
        if (!IsWanted() || !IsUsable(file.Path))
        {
            return null;
        }

        var spare = Path.ChangeExtension(file.Path, Suffix);
        try
        {
            SharedFiles.Move(file.Path, spare, overwrite: true);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // A longer name may need room in the directory. The caller deletes the file instead, which needs none.
            return null;
        }

        // After a power failure a file may have both names. Renaming then changes nothing, and both names remain.
        return File.Exists(file.Path) ? null : spare;
    }

    /// <summary>
    /// Adds a spare file whose new name is durable. Before that, a power failure could give the file back to the log.
    /// </summary>
    public void Add(string spare)
    {
        lock (_gate)
        {
            _paths.Add(spare);
        }

        LookAgainLater();
    }

    /// <summary>Turns a spare file into the log's next file, ready for its first entry.</summary>
    /// <returns>
    /// The id for the file's entries, or null if there is no spare file. If a later step has failed, the next call
    /// returns the same id.
    /// </returns>
    public ulong? TryGive(LogFile next)
    {
        if (IsOff)
        {
            return null;
        }

        if (_lastGiven?.Path == next.Path)
        {
            return _lastGiven.Value.FileId;
        }

        while (!File.Exists(next.Path) && TryTake() is { } spare)
        {
            var fileId = FileLogWriter.NewFileId();
            if (IsUsable(spare) && TryBegin(spare, next, fileId))
            {
                _lastGiven = (next.Path, fileId);
                return fileId;
            }

            Drop(spare);
        }

        return null;
    }

    /// <summary>Deletes the spare files, because they hold old records.</summary>
    /// <exception cref="IOException">A file cannot be deleted.</exception>
    public void DeleteAll()
    {
        while (TryTake() is { } spare)
        {
            try
            {
                _context.FreedSpace.Take(UnlinkedFile.Delete(spare));
            }
            catch
            {
                Add(spare);
                throw;
            }
        }
    }

    /// <summary>Stops the timer. The spare files stay where they are.</summary>
    public void Dispose()
    {
        _context.Full -= OnFull;
        _timer.Dispose();
    }

    /// <summary>
    /// Whether a file is neither too short nor too long, and has only one name. A file with a second name, such as a
    /// copy of the store made with hard links, must keep its content.
    /// </summary>
    private bool IsUsable(string path)
    {
        try
        {
            using var handle = SharedFiles.OpenToRead(path);
            var length = RandomAccess.GetLength(handle);
            return length >= Math.Max(_context.RollBytes / 2, 2 * EntryFrame.BeginningBytes)
                && length <= _context.RollBytes
                && DiskCalls.CountNames(handle) == 1;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }

    /// <summary>
    /// Whether a spare file also belongs to the log, by its old name or by the name that it was about to get. Some file
    /// systems may keep both names after a power failure.
    /// </summary>
    private static bool IsInLog(string spare)
    {
        if (File.Exists(Path.ChangeExtension(spare, LogFile.Suffix)))
        {
            return true;
        }

        using var handle = SharedFiles.OpenToRead(spare);
        Span<byte> bytes = stackalloc byte[EntryFrame.Size];
        return DurableFile.Fill(handle, bytes, 0)
            && EntryFrame.IsBeginning(bytes, out var beginning)
            && File.Exists(new LogFile(Path.GetDirectoryName(spare)!, beginning.Number).Path);
    }

    private bool TryBegin(string spare, LogFile next, ulong fileId)
    {
        try
        {
            using (SafeFileHandle handle = FileLogWriter.OpenForWriting(spare))
            {
                _context.Disk.Write(handle, [EntryFrame.WriteBeginning(next.FirstNumber, fileId)], 0);
                _context.Disk.SyncData(handle);
            }

            SharedFiles.Move(spare, next.Path, overwrite: true);
            return true;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }

    private void Drop(string spare)
    {
        try
        {
            _context.FreedSpace.Take(UnlinkedFile.Delete(spare));
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            _context.Notice($"Cannot delete the obsolete file {spare}: {error.Message}");
        }
    }

    private void OnFull() => Begin(DropAll);

    private void Begin(Action dropping)
    {
        try
        {
            // The task does not fail: files that cannot be deleted stay, with a notice.
            _ = _context.SharedIo.RunAsync(
                "Deleting obsolete log files",
                () =>
                {
                    dropping();
                    return true;
                },
                CancellationToken.None);
        }
        catch (Exception error) when (error is ObjectDisposedException or StoreUnavailableException)
        {
            // The store is being closed, or no thread can be started. The next start finds the files.
        }
    }

    /// <summary>Deletes the spare files that exceed the number of files filled lately.</summary>
    private void DropSurplus()
    {
        while (TryTakeSurplus() is { } spare)
        {
            Drop(spare);
        }

        LookAgainLater();
    }

    /// <summary>
    /// Deletes all spare files, because other writes need the room. The log keeps none until it fills more files.
    /// </summary>
    private void DropAll()
    {
        lock (_gate)
        {
            _fillTimes.Clear();
        }

        DropSurplus();
    }

    private bool IsWanted()
    {
        lock (_gate)
        {
            ForgetEarlier();
            return !IsOff && _context.Room is not { IsShort: true } && _paths.Count < _fillTimes.Count;
        }
    }

    private string? TryTake()
    {
        lock (_gate)
        {
            return _paths.Count == 0 ? null : RemoveAt(_paths.Count - 1);
        }
    }

    private string? TryTakeSurplus()
    {
        lock (_gate)
        {
            ForgetEarlier();
            return _paths.Count <= _fillTimes.Count ? null : RemoveAt(0);
        }
    }

    private string RemoveAt(int index)
    {
        var path = _paths[index];
        _paths.RemoveAt(index);
        return path;
    }

    private void ForgetEarlier()
    {
        while (_fillTimes.TryPeek(out var filled) && _clock.GetElapsedTime(filled) >= Lately)
        {
            _fillTimes.Dequeue();
        }
    }

    private void LookAgainLater()
    {
        lock (_gate)
        {
            if (_paths.Count > 0)
            {
                _timer.Change(Lately, Timeout.InfiniteTimeSpan);
            }
        }
    }
}
