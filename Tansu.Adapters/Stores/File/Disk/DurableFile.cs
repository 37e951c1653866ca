using System.Buffers;
using Microsoft.Win32.SafeHandles;
using Tansu.Codec.Platform;

namespace Tansu.Adapters.Stores;

/// <summary>Writes files that exist completely or not at all, even after a power failure.</summary>
internal static class DurableFile
{
    /// <summary>The most bytes that the disk gets at once, because an append to a log waits behind them.</summary>
    private const int MostBytesAtOnce = 1024 * 1024;

    /// <summary>
    /// Writes a file under a temporary name and makes it durable. Then gives it its final name and makes that durable,
    /// so that a file with this name is always complete.
    /// </summary>
    /// <param name="temporaryDirectory">A directory on the same file system as <paramref name="path"/>.</param>
    /// <param name="path">The file's final name, in an existing directory.</param>
    /// <param name="header">The first bytes; may be empty.</param>
    /// <param name="content">The bytes after the header.</param>
    /// <param name="rename">Replaces the plain rename from the temporary name to the final one.</param>
    public static void Replace(
        string temporaryDirectory,
        string path,
        ReadOnlyMemory<byte> header,
        ReadOnlySequence<byte> content,
        Action<string, string>? rename = null)
    {
        rename ??= static (from, to) => SharedFiles.Move(from, to, overwrite: true);
        var temporary = Path.Combine(temporaryDirectory, Guid.NewGuid().ToString("N"));
        try
        {
            using (var handle = PrivateFiles.Open(temporary, FileMode.CreateNew, FileAccess.Write, FileShare.Read))
            {
                WriteDurably(handle, header, content);
            }

            rename(temporary, path);
        }
        catch
        {
            SharedFiles.Delete(temporary);
            throw;
        }

        DiskSync.SyncDirectory(Path.GetDirectoryName(path)!);
    }

    private static void WriteDurably(SafeFileHandle handle, ReadOnlyMemory<byte> header, ReadOnlySequence<byte> content)
    {
        var buffers = new List<ReadOnlyMemory<byte>> { header };
        long position = 0;
        var length = header.Length;
        foreach (var part in content)
        {
            for (var rest = part; !rest.IsEmpty;)
            {
                if (length >= MostBytesAtOnce)
                {
                    WriteAndSync();
                }

                var fits = Math.Min(rest.Length, MostBytesAtOnce - length);
                buffers.Add(rest[..fits]);
                length += fits;
                rest = rest[fits..];
            }
        }

        WriteAndSync();

        void WriteAndSync()
        {
            RandomAccess.Write(handle, buffers, position);
            DiskSync.SyncData(handle);
            position += length;
            length = 0;
            buffers.Clear();
        }
    }

    /// <summary>Creates a directory and its missing parents, durably.</summary>
    /// <remarks>
    /// The name of an existing directory is synced too. Its creator may have been killed before the sync, or may be
    /// another thread that has not got there yet.
    /// </remarks>
    /// <param name="path">The directory.</param>
    /// <param name="isOwn">
    /// Whether the directory lies inside the store, so that it is closed to other users if it exists already.
    /// </param>
    public static void CreateDirectory(string path, bool isOwn = true)
    {
        if (Path.GetDirectoryName(path) is not { } parent)
        {
            return;
        }

        var isNew = !Directory.Exists(path);
        if (isNew)
        {
            CreateDirectory(parent, isOwn: false);
            PrivateFiles.CreateDirectory(path);
        }
        else if (isOwn)
        {
            PrivateFiles.TryClose(path);
        }

        try
        {
            DiskSync.SyncDirectory(parent);
        }
        catch (IOException error) when (!isNew && SystemErrors.IsSyncRefused(error))
        {
            // The parent is not the broker's, as with a volume that is mounted into a read-only image.
        }
    }

    /// <summary>Fills <paramref name="destination"/> from a file. Returns false if the file ends too early.</summary>
    public static bool Fill(SafeFileHandle handle, Span<byte> destination, long position)
    {
        while (!destination.IsEmpty)
        {
            var count = RandomAccess.Read(handle, destination, position);
            if (count == 0)
            {
                return false;
            }

            destination = destination[count..];
            position += count;
        }

        return true;
    }

    /// <summary>Fills <paramref name="destination"/> from a file. Returns false if the file ends too early.</summary>
    /// <remarks>
    /// Bytes that the kernel has in memory are read at once. Reads that need the disk run on
    /// <paramref name="readers"/>, many at a time: the thread pool has only one thread per core.
    /// </remarks>
    public static async ValueTask<bool> FillAsync(
        IoThreads readers,
        SafeFileHandle handle,
        Memory<byte> destination,
        long position,
        CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        while (!destination.IsEmpty)
        {
            var count = DiskCalls.ReadAtHand(handle, destination.Span, position);
            if (count == 0)
            {
                return false;
            }

            if (count < 0)
            {
                return await readers
                    .RunAsync("Reading a file", () => Fill(handle, destination.Span, position), cancellationToken)
                    .ConfigureAwait(false);
            }

            destination = destination[count..];
            position += count;
        }

        return true;
    }
}
