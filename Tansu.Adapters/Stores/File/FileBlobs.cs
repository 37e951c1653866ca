using System.Buffers;
using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using Tansu.Codec.Platform;

namespace Tansu.Adapters.Stores;

/// <summary>Stores objects as files in a directory. The parts of a name become directories.</summary>
internal sealed class FileBlobs(FileStoreContext context, string root) : IBlobStore
{
    /// <summary>Directories whose names are durable, so that further objects need no sync for them.</summary>
    private readonly ConcurrentDictionary<string, bool> _durableDirectories = new(StringComparer.Ordinal);

    /// <summary>Whether the objects are the marks of logs, which a deletion cannot do without.</summary>
    public bool HasMarks { get; init; }

    public async ValueTask PutAsync(string name, ReadOnlySequence<byte> content, CancellationToken cancellationToken)
    {
        var path = PathOf(name);

        // The disk's threads do not have the caller's execution context.
        var mayTakeWorkingRoom = context.Room is { MayTakeWorkingRoom: true };
        await context.SharedIo
            .RunAsync(
                $"Writing {path}",
                () =>
                {
                    context.Room?.RequireForObject(content.Length, mayTakeWorkingRoom);
                    context.Write(
                        () =>
                        {
                            CreateDirectory(Path.GetDirectoryName(path)!);
                            DurableFile.Replace(context.TemporaryDirectory, path, ReadOnlyMemory<byte>.Empty, content);
                        },
                        isObject: !HasMarks);
                    if (context.Options.IsBesideBroker)
                    {
                        PrivateFiles.OpenToOwner(path);
                    }

                    return true;
                },
                cancellationToken)
            .ConfigureAwait(false);
    }

    public async ValueTask ReadAsync(
        string name,
        long position,
        Memory<byte> destination,
        CancellationToken cancellationToken)
    {
        var path = PathOf(name);
        ArgumentOutOfRangeException.ThrowIfNegative(position);
        cancellationToken.ThrowIfCancellationRequested();
        try
        {
            using var handle = SharedFiles.OpenToRead(path);

            // Check the name after the read. A deleted file is truncated gradually, and may then read as zeros. A
            // linked log file may even have been recycled.
            if (!await DurableFile.FillAsync(context.Readers, handle, destination, position, cancellationToken).ConfigureAwait(false)
                || position > new FileInfo(path).Length - destination.Length)
            {
                throw new BlobMissingException(name, $"Object {path} is too short for the requested range.");
            }
        }
        catch (Exception error) when (error is FileNotFoundException or DirectoryNotFoundException)
        {
            throw new BlobMissingException(name, $"There is no object {path}.");
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw FileErrors.Translate($"Reading {path}", error);
        }
    }

    public async ValueTask DeleteAsync(IReadOnlyList<string> names, CancellationToken cancellationToken)
    {
        var paths = names.Select(PathOf).ToArray();
        await context.SharedIo
            .RunAsync($"Deleting objects in {root}", () => Delete(paths, cancellationToken), cancellationToken)
            .ConfigureAwait(false);
    }

    public async IAsyncEnumerable<BlobInfo> ListAsync(
        string prefix,
        [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var found = await context.SharedIo
            .RunAsync(
                $"Listing {root}",
                () =>
                {
                    var list = new List<BlobInfo>();
                    if (!HasLostFolder())
                    {
                        Collect(root, string.Empty, prefix, list);
                    }

                    list.Sort(static (left, right) => string.CompareOrdinal(left.Name, right.Name));
                    return list;
                },
                cancellationToken)
            .ConfigureAwait(false);
        foreach (var info in found)
        {
            cancellationToken.ThrowIfCancellationRequested();
            yield return info;
        }
    }

    /// <summary>Whether only the objects' folder is missing. A writer creates it again, but a reader cannot.</summary>
    private bool HasLostFolder() =>
        context.Options.IsReadOnly && !FileErrors.Exists(root) && FileErrors.Exists(context.Directory);

    private void CreateDirectory(string path)
    {
        if (!_durableDirectories.ContainsKey(path) || !Directory.Exists(path))
        {
            DurableFile.CreateDirectory(path);
            _durableDirectories[path] = true;
        }
    }

    // Deletions are not synced: the garbage collector finds an object again that comes back after a crash.
    private bool Delete(string[] paths, CancellationToken cancellationToken)
    {
        foreach (var path in paths)
        {
            cancellationToken.ThrowIfCancellationRequested();
            context.FreedSpace.Take(UnlinkedFile.Delete(path));
        }

        return true;
    }

    private static void Collect(string directory, string namePrefix, string prefix, List<BlobInfo> list)
    {
        foreach (var entry in new DirectoryInfo(directory).EnumerateFileSystemInfos())
        {
            var name = namePrefix + entry.Name;
            if (entry is FileInfo file)
            {
                if (name.StartsWith(prefix, StringComparison.Ordinal))
                {
                    Add(list, name, file);
                }
            }
            else if (CanHold(name + "/", prefix))
            {
                Collect(entry.FullName, name + "/", prefix, list);
            }
        }
    }

    private static bool CanHold(string directoryName, string prefix) =>
        directoryName.StartsWith(prefix, StringComparison.Ordinal) || prefix.StartsWith(directoryName, StringComparison.Ordinal);

    private static void Add(List<BlobInfo> list, string name, FileInfo file)
    {
        try
        {
            list.Add(new BlobInfo(name, file.Length, new DateTimeOffset(file.LastWriteTimeUtc, TimeSpan.Zero)));
        }
        catch (FileNotFoundException)
        {
            // The object was deleted during the listing.
        }
    }

    private string PathOf(string name)
    {
        StoreNames.CheckBlob(name);
        return Path.Combine(root, name);
    }
}
