using Tansu.Codec.Platform;

namespace Tansu.Adapters.Stores;

/// <summary>The files of one log, oldest first. The log appends to the last one.</summary>
/// <remarks>
/// Readers use the array as it is when they begin. The writer adds files at its end, and trimming removes files from
/// its start.
/// </remarks>
internal sealed class FileLogFiles(FileStoreContext context, string name, string directory, LogFile[] initial, SpareLogFiles spares)
{
    private readonly Lock _gate = new();
    private readonly Lock _trimGate = new();
    private LogFile[] _files = initial;

    /// <summary>
    /// A file that trimming has taken from the array, but could not yet remove from the disk. No younger file may be
    /// removed before it.
    /// </summary>
    private LogFile? _unfinished;

    /// <summary>Files that begin before this entry are to be erased, so they must not become spare files.</summary>
    private long _reusedFrom;

    public string Name => name;

    public string Directory => directory;

    /// <summary>The number that the next entry will get.</summary>
    public long NextNumber => Volatile.Read(ref _files)[^1].NextNumber;

    /// <summary>The number of the first entry that has not been trimmed.</summary>
    public long FirstNumber => Volatile.Read(ref _files)[0].FirstNumber;

    /// <summary>Lists the first entry of each file.</summary>
    public long[] ListFirstNumbers() => Array.ConvertAll(Volatile.Read(ref _files), static file => file.FirstNumber);

    /// <summary>Gives a sealed file a second name, unless trimming has taken the file.</summary>
    public bool TryLink(long firstNumber, string path)
    {
        lock (_trimGate)
        {
            return firstNumber >= FirstNumber && DiskCalls.TryLink(new LogFile(directory, firstNumber).Path, path);
        }
    }

    public void Add(LogFile file)
    {
        lock (_gate)
        {
            Volatile.Write(ref _files, [.. _files, file]);
        }

        spares.NoteFilled();
    }

    /// <summary>Rents the file that contains an entry. Returns null if the entry is not in the log.</summary>
    public async ValueTask<OpenLogFile?> RentAsync(long number, CancellationToken cancellationToken)
    {
        var files = Volatile.Read(ref _files);
        if (number < files[0].FirstNumber || number >= files[^1].NextNumber)
        {
            return null;
        }

        var file = files[IndexOf(files, number)];
        if (context.OpenFiles.TryRent(file) is { } open)
        {
            return open;
        }

        try
        {
            return await context.SharedIo
                .RunAsync($"Opening {file.Path}", () => context.OpenFiles.AddAndRent(OpenSealed(file)), cancellationToken)
                .ConfigureAwait(false);
        }
        catch (StoreRefusedException) when (number < FirstNumber)
        {
            // The file was trimmed after the array was read: it is gone, or is being cut piece by piece.
            return null;
        }
    }

    /// <summary>Removes sealed files whose entries are all below a number, oldest first.</summary>
    public bool Trim(long below, CancellationToken cancellationToken)
    {
        lock (_trimGate)
        {
            while ((_unfinished ?? TakeFirst(below)) is { } file)
            {
                _unfinished = file;
                context.OpenFiles.Drop(file);
                Remove(file);
                _unfinished = null;
                cancellationToken.ThrowIfCancellationRequested();
            }
        }

        return true;
    }

    /// <summary>Deletes the spare files, and ensures that no file before the active one becomes one.</summary>
    /// <param name="sealActive">Begins a file without old payloads, and returns the number of its first entry.</param>
    public long Seal(Func<long> sealActive)
    {
        lock (_trimGate)
        {
            spares.DeleteAll();
            return _reusedFrom = sealActive();
        }
    }

    private void Remove(LogFile file)
    {
        var spare = file.FirstNumber < _reusedFrom ? null : spares.TryRename(file);
        var deleted = spare is null ? UnlinkedFile.Delete(file.Path) : null;
        try
        {
            SharedFiles.Delete(file.IndexPath);

            // Sync after each file: a crash must not bring back an older file without the younger ones, which would be
            // a gap.
            DiskSync.SyncDirectory(directory);
        }
        catch
        {
            deleted?.Dispose();
            throw;
        }

        if (spare is not null)
        {
            spares.Add(spare);
        }

        if (deleted is not null)
        {
            context.FreedSpace.Take(deleted);
        }
    }

    /// <summary>Closes all files.</summary>
    public void Close()
    {
        spares.Dispose();
        foreach (var file in Volatile.Read(ref _files))
        {
            context.OpenFiles.Drop(file);
        }
    }

    private LogFile? TakeFirst(long below)
    {
        lock (_gate)
        {
            if (_files.Length < 2 || _files[0].NextNumber > below)
            {
                return null;
            }

            // On a shared file system, a start may delete a file without entries and create it anew. After a crash in
            // between, only the file before it tells the log's number.
            if (_files[1].Count == 0 && context.Owner is { IsShared: true })
            {
                return null;
            }

            var first = _files[0];
            Volatile.Write(ref _files, _files[1..]);
            return first;
        }
    }

    private OpenLogFile OpenSealed(LogFile file)
    {
        var handle = SharedFiles.OpenToRead(file.Path);
        try
        {
            var index = SealedIndex.Load(context, name, file, handle);
            return index.Count == file.Count
                ? new OpenLogFile(file, handle, index)
                : throw FileErrors.Damaged(file.Path, index.End, $"it ends after entry {file.FirstNumber + index.Count - 1}");
        }
        catch
        {
            handle.Dispose();
            throw;
        }
    }

    private static int IndexOf(LogFile[] files, long number)
    {
        var low = 0;
        var high = files.Length - 1;
        while (low < high)
        {
            var middle = (low + high + 1) / 2;
            if (files[middle].FirstNumber <= number)
            {
                low = middle;
            }
            else
            {
                high = middle - 1;
            }
        }

        return low;
    }
}
