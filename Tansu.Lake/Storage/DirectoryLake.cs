using System.Buffers;
using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using Tansu.Adapters.Stores;
using Tansu.Codec.Platform;
using Tansu.Lake;

namespace Tansu.Lake.Storage;

/// <summary>
/// A lake in a directory. Any number of brokers may share it. Files hold records, and so get the modes of a store's
/// (<see cref="PrivateFiles"/>).
/// </summary>
internal sealed class DirectoryLake(string directory) : ILakeFiles, IAsyncDisposable
{
    /// <summary>The most bytes that the disk gets at once, because an append to a log may wait behind them.</summary>
    private const int MostBytesAtOnce = 1024 * 1024;

    /// <summary>Readers that list a folder skip names with a leading dot.</summary>
    private const string UnfinishedPrefix = ".unfinished-";

    private readonly string _root = Path.TrimEndingDirectorySeparator(Path.GetFullPath(directory));
    private readonly IoThreads _threads = new("lake files", 4);
    private readonly ConcurrentDictionary<string, bool> _closedTables = new();

    public string Url => LocalPaths.ToUrl(_root);

    public Task<byte[]?> ReadAsync(string path, CancellationToken cancellationToken) =>
        RunAsync("Reading", path, full => OrMissing<byte[]?>(() => SharedFiles.ReadAll(full), null), cancellationToken);

    public async Task ReadAsync(string path, long position, Memory<byte> buffer, CancellationToken cancellationToken)
    {
        if (!await RunAsync("Reading", path, full => OrMissing(() => Fill(full), false), cancellationToken))
        {
            throw new FileNotFoundException($"{Url}/{path} is missing, or shorter than its recorded size.");
        }

        bool Fill(string full)
        {
            using var handle = SharedFiles.OpenToRead(full);
            return DurableFile.Fill(handle, buffer.Span, position);
        }
    }

    public Task<bool> CreateAsync(string path, ReadOnlySequence<byte> content, CancellationToken cancellationToken) =>
        RunAsync("Writing", path, full => Write(full, content, replaces: false), cancellationToken);

    public Task PutAsync(string path, ReadOnlySequence<byte> content, CancellationToken cancellationToken) =>
        RunAsync("Writing", path, full => Write(full, content, replaces: true), cancellationToken);

    public Task DeleteAsync(string path, CancellationToken cancellationToken) =>
        RunAsync("Deleting", path, static full => OrMissing(() => Delete(full), false), cancellationToken);

    public async IAsyncEnumerable<LakeFile> ListAsync(
        string folder, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        foreach (var file in await RunAsync("Listing", folder, full => OrMissing(() => List(full), []), cancellationToken))
        {
            yield return file;
        }
    }

    public ValueTask DisposeAsync() => _threads.DisposeAsync();

    private static T OrMissing<T>(Func<T> work, T missing)
    {
        try
        {
            return work();
        }
        catch (Exception failure) when (failure is FileNotFoundException or DirectoryNotFoundException)
        {
            return missing;
        }
    }

    private static bool Delete(string full)
    {
        SharedFiles.Delete(full);
        return true;
    }

    private static bool Write(string full, ReadOnlySequence<byte> content, bool replaces)
    {
        var folder = Path.GetDirectoryName(full)!;
        var temporary = Path.Combine(folder, $"{UnfinishedPrefix}{Guid.NewGuid():N}");
        CreateFolder(folder);
        try
        {
            using (var handle = PrivateFiles.Open(temporary, FileMode.CreateNew, FileAccess.Write, FileShare.Read))
            {
                for (long position = 0; position < content.Length; position += MostBytesAtOnce)
                {
                    var part = content.Slice(position, Math.Min(MostBytesAtOnce, content.Length - position));
                    RandomAccess.Write(handle, [.. Slices(part)], position);
                    DiskSync.SyncData(handle);
                }
            }

            if (replaces)
            {
                SharedFiles.Move(temporary, full, overwrite: true);
            }

            var isNamed = replaces || SharedFiles.TryName(temporary, full);
            DiskSync.SyncDirectory(folder);
            return isNamed;
        }
        finally
        {
            SharedFiles.Delete(temporary);
        }
    }

    private static IEnumerable<ReadOnlyMemory<byte>> Slices(ReadOnlySequence<byte> content)
    {
        foreach (var slice in content)
        {
            yield return slice;
        }
    }

    private static void CreateFolder(string folder)
    {
        if (!Directory.Exists(folder) && Path.GetDirectoryName(folder) is { } parent)
        {
            CreateFolder(parent);
            PrivateFiles.CreateDirectory(folder);
            DiskSync.SyncDirectory(parent);
        }
    }

    /// <summary>Lists whole files, and deletes the unfinished ones that killed brokers have left.</summary>
    private List<LakeFile> List(string full)
    {
        var files = new List<LakeFile>();
        foreach (var file in new DirectoryInfo(full).EnumerateFiles("*", SearchOption.AllDirectories).Where(static file => file.Exists))
        {
            if (!file.Name.StartsWith(UnfinishedPrefix, StringComparison.Ordinal))
            {
                files.Add(new LakeFile(Path.GetRelativePath(_root, file.FullName).Replace('\\', '/'), file.Length, file.LastWriteTimeUtc));
            }
            else if (file.LastWriteTimeUtc < DateTime.UtcNow.AddHours(-1))
            {
                SharedFiles.Delete(file.FullName);
            }
        }

        return files;
    }

    private async Task<T> RunAsync<T>(string verb, string path, Func<string, T> work, CancellationToken cancellationToken)
    {
        // A path may come from metadata that somebody else has written.
        var full = Path.GetFullPath(path, _root);
        if (!full.StartsWith(_root.TrimEnd(Path.DirectorySeparatorChar) + Path.DirectorySeparatorChar, StringComparison.Ordinal))
        {
            throw new LakeException($"The table references the file {path}, which is outside the lake.");
        }

        try
        {
            return await _threads.RunAsync($"{verb} {full}", Work, cancellationToken);
        }
        catch (Exception failure) when (failure is StoreUnavailableException or StoreRefusedException)
        {
            // The words of a file system have no secret, so the table's status may show them.
            throw new LakeException(failure.Message, failure);
        }

        T Work()
        {
            CloseTable(full);
            return work(full);
        }
    }

    /// <summary>Closes the folder of a table to other users, who can read the files of an older lake.</summary>
    private void CloseTable(string full)
    {
        var table = Path.Combine(_root, Path.GetRelativePath(_root, full).Split(Path.DirectorySeparatorChar)[0]);
        if (table != full && _closedTables.TryAdd(table, true))
        {
            PrivateFiles.TryClose(table);
        }
    }
}
