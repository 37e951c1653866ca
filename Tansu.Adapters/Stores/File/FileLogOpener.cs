using Microsoft.Win32.SafeHandles;
using Tansu.Codec.Platform;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Opens a log. Checks that its files follow one another without gaps and that the last file is undamaged, and cuts off
/// an entry whose write never completed.
/// </summary>
internal sealed class FileLogOpener(FileStoreContext context, string name)
{
    private readonly string _directory = Path.Combine(context.Directory, name);

    /// <summary>The entry that the log has reached according to its mark; null if it has none.</summary>
    private readonly long? _mark = ReadMark(Path.Combine(context.Directory, StoreMarks.Prefix + name));

    /// <summary>The entry of the newest snapshot; 0 if there is none.</summary>
    private long _newestSnapshot;

    public FileEventLog Open()
    {
        // Look at the snapshots first: a broker beside this reader may save one of later entries.
        if (Directory.Exists(_directory))
        {
            _newestSnapshot = new FileSnapshots(context, name, _directory).NewestNumber();
        }

        var files = List();

        // An outdated length would hide another system's entries, and recovery would then discard them.
        foreach (var file in files)
        {
            DiskCalls.RefreshLength(file.Path, touches: file == files[^1] && context.Owner is { IsShared: true });
        }

        // Register the spare files first, because the next steps may need their space.
        var spares = new SpareLogFiles(context, _directory);
        try
        {
            return Open(files, spares);
        }
        catch
        {
            spares.Dispose();
            throw;
        }
    }

    private static long? ReadMark(string path) =>
        FileErrors.Exists(path) ? StoreMarks.DecodeEnd(SharedFiles.ReadAll(path)) : null;

    private List<LogFile> List()
    {
        var isMissing = !FileErrors.Exists(_directory) || LogFile.List(_directory).Count == 0;
        if (isMissing && _mark is not null)
        {
            RequireSnapshotsWithin(0);
            throw StoreMarks.Lost($"Log {name} is missing: {_directory} has no log files", 0);
        }

        if (!context.Options.IsReadOnly)
        {
            DurableFile.CreateDirectory(_directory);

            // A killed broker may have created or renamed a file without syncing the name. A power failure would then
            // take the file away, with the entries that this broker acknowledges.
            DiskSync.SyncDirectory(_directory);
            LogFile.DeleteOrphanIndexes(_directory);
        }
        else if (isMissing)
        {
            throw new StoreRefusedException($"There is no log {name} in {context.Directory}.") { LogEnd = 0 };
        }

        return LogFile.List(_directory);
    }

    private FileEventLog Open(List<LogFile> found, SpareLogFiles spares)
    {
        for (var i = 0; i < found.Count - 1; i++)
        {
            CheckSealed(found[i], found[i + 1]);
        }

        var (active, scan) = OpenActive(found);
        try
        {
            RequireSnapshotsWithin(active.File.NextNumber - 1);
            if (found.Count == 0)
            {
                found.Add(active.File);
            }

            context.OpenFiles.AddActive(active);
            var files = new FileLogFiles(context, name, _directory, [.. found], spares);
            var writer = new FileLogWriter(context, files, spares, active, scan);
            if (scan is not null && context.Owner is { MustFence: true })
            {
                try
                {
                    writer.LeaveFile();
                }
                catch
                {
                    writer.Close();
                    throw;
                }
            }

            return new FileEventLog(context, files, writer, new FileSnapshots(context, name, _directory));
        }
        catch
        {
            context.OpenFiles.Drop(active.File);
            active.Handle.Dispose();
            throw;
        }
    }

    private void CheckSealed(LogFile file, LogFile next)
    {
        file.Count = SealedIndex.TryCount(file, next.FirstNumber - file.FirstNumber) ?? Scan(file);
        if (file.NextNumber != next.FirstNumber)
        {
            throw new StoreRefusedException(
                $"Log {name} has a gap: {file.Path} ends with entry {file.NextNumber - 1} and the next file begins "
                + $"with {next.FirstNumber}. Restore the log's directory from a backup.");
        }
    }

    private long Scan(LogFile file)
    {
        using var handle = SharedFiles.OpenToRead(file.Path);
        return SealedIndex.Load(context, name, file, handle).Count;
    }

    private (OpenLogFile Active, LogFileScan? Scan) OpenActive(List<LogFile> found)
    {
        if (found.Count == 0)
        {
            return (FileLogWriter.Create(context, new LogFile(_directory, 1), mustBeNew: true), null);
        }

        var file = found[^1];
        var handle = FileLogWriter.OpenForWriting(file.Path, FileMode.Open);
        try
        {
            // Check the bytes on the disk, not the kernel's copy. A killed broker may have left the newest entry only
            // in the kernel's memory. After a failed sync, the kernel may also call pages clean that it never wrote.
            context.Disk.SyncData(handle);
            DiskCalls.DropCache(handle);
            var scan = LogFileScan.Read(file.Path, handle, file.FirstNumber, withPayloads: true, _mark ?? 0);
            if (context.Owner is { IsShared: true } && RandomAccess.GetLength(handle) != scan.Length)
            {
                // Some file systems correct a cached length only when the file is read.
                scan = LogFileScan.Read(file.Path, handle, file.FirstNumber, withPayloads: true, _mark ?? 0);
            }

            CheckTail(file, handle, scan);
            if (scan.Index.Count == 0 && context.Owner is { MustFence: true })
            {
                handle.Dispose();
                return (ReplaceEmpty(file), null);
            }

            file.Count = scan.Index.Count;
            return (new OpenLogFile(file, handle, scan.Index), scan);
        }
        catch
        {
            handle.Dispose();
            throw;
        }
    }

    /// <summary>Replaces a log file without entries by a new file of the same name.</summary>
    /// <remarks>
    /// An older broker may still have the empty file open. The log cannot leave it for another file, because that file
    /// would get the same name.
    /// </remarks>
    private OpenLogFile ReplaceEmpty(LogFile file)
    {
        try
        {
            return FileLogWriter.Create(context, file);
        }
        catch (IOException error) when (SystemErrors.IsFull(error))
        {
            // The disk has no inode for a second file.
            context.Owner?.Check();
            SharedFiles.Delete(file.Path);
            return FileLogWriter.Create(context, file, mustBeNew: true);
        }
    }

    /// <summary>
    /// Cuts off the bytes behind the last complete entry, unless they are zeros or come from the file's earlier use.
    /// Refuses the log if a later entry or the log's mark shows that the next entry was complete.
    /// </summary>
    private void CheckTail(LogFile file, SafeFileHandle handle, LogFileScan scan)
    {
        var end = scan.Index.End;
        var damagedNumber = file.FirstNumber + scan.Index.Count;
        if (scan.FileTail != FileTail.Zeros && scan.FindEntryAfterDamage(handle, file.FirstNumber) is { } after)
        {
            // A broker beside this reader may have written both entries since the scan.
            if (context.Options.IsBesideBroker
                && LogFileScan.Read(file.Path, handle, file.FirstNumber, withPayloads: true, _mark ?? 0)
                    .Index.End > end)
            {
                return;
            }

            throw FileErrors.Damaged(
                file.Path,
                end,
                $"entry {damagedNumber} is invalid, but is followed by intact entry {after.Number} at "
                + $"byte {after.Position}");
        }

        if (damagedNumber <= _mark)
        {
            RequireSnapshotsWithin(damagedNumber - 1);
            throw StoreMarks.Lost(
                $"Log {name} had reached entry {_mark}, but entry {damagedNumber} at byte {end} of {file.Path} is "
                + "corrupt or missing",
                damagedNumber - 1);
        }

        if (scan.FileTail != FileTail.Torn || context.Options.IsBesideBroker)
        {
            return;
        }

        if (context.Options.IsReadOnly)
        {
            context.Notice(
                $"Log {name}: entry {damagedNumber} in {file.Path} is incomplete: its write was never completed, and a "
                + "broker will truncate it at startup.");
            return;
        }

        // A broker that fences may truncate only after it has left the file.
        if (context.Owner is not { MustFence: true })
        {
            context.Disk.Truncate(handle, end);
            context.Disk.SyncData(handle);
        }

        context.Notice(
            $"Log {name}: truncated {scan.Length - end} bytes from {file.Path} after byte {end}: the write of entry "
            + $"{damagedNumber} was never completed.");
    }

    private void RequireSnapshotsWithin(long end)
    {
        if (_newestSnapshot > end)
        {
            throw new StoreRefusedException(
                $"Log {name} in {_directory} ends with entry {end}, but there is a snapshot of the state after entry "
                + $"{_newestSnapshot}: log files are missing or truncated. Restore the log's directory from a backup.");
        }
    }
}
