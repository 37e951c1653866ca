using Tansu.Codec.Platform;

namespace Tansu.Adapters.Stores;

/// <summary>Turns sealed log files into objects by hard links, and recognizes such objects by their frames.</summary>
internal sealed class LinkedLogFiles(FileStoreContext context, FileLogFiles files) : ILogFiles
{
    // On a shared file system, a former broker may still write past the end of a sealed file.
    public bool CanLink => DiskCalls.CanCountNames && context.Owner is { IsShared: false };

    public long[] ListFirstNumbers() => files.ListFirstNumbers();

    public async Task<LogFileLayout?> DescribeAsync(long firstNumber, CancellationToken cancellationToken)
    {
        if (await files.RentAsync(firstNumber, cancellationToken).ConfigureAwait(false) is not { } open)
        {
            return null;
        }

        var index = open.Index;
        context.OpenFiles.Return(open);
        var positions = new int[index.Count];
        var payloadBytes = 0L;
        for (var entry = 0; entry < positions.Length; entry++)
        {
            positions[entry] = checked((int)index[entry].PayloadPosition);
            payloadBytes += index[entry].PayloadLength;
        }

        return new LogFileLayout(positions, payloadBytes);
    }

    public Task<bool> TryLinkAsync(long firstNumber, string objectName, CancellationToken cancellationToken)
    {
        var path = PathOf(objectName);
        return context.SharedIo.RunAsync($"Linking {path}", () => TryLink(firstNumber, path), cancellationToken);
    }

    public async Task<long?> MeasurePayloadsAsync(string objectName, CancellationToken cancellationToken)
    {
        var path = PathOf(objectName);
        var bytes = await context.Readers.RunAsync($"Reading {path}", () => MeasurePayloads(path), cancellationToken)
            .ConfigureAwait(false);
        return bytes < 0 ? null : bytes;
    }

    /// <summary>Follows the frames of a file; -1 unless they lead exactly to its end.</summary>
    private static long MeasurePayloads(string path)
    {
        try
        {
            using var handle = SharedFiles.OpenToRead(path);
            Span<byte> bytes = stackalloc byte[EntryFrame.Size];
            var position = 0L;
            var payloadBytes = 0L;
            while (DurableFile.Fill(handle, bytes, position) && EntryFrame.TryRead(bytes, out var frame))
            {
                position += frame.Version == EntryFrame.BeginningVersion ? EntryFrame.BeginningBytes : frame.EntryBytes;
                payloadBytes += frame.PayloadLength;
            }

            return position > 0 && position == RandomAccess.GetLength(handle) ? payloadBytes : -1;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // The caller treats the file as an ordinary object, whose reader reports the failure.
            return -1;
        }
    }

    private bool TryLink(long firstNumber, string path)
    {
        context.Owner?.Check();
        var directory = Path.GetDirectoryName(path)!;
        DurableFile.CreateDirectory(directory);
        if (!files.TryLink(firstNumber, path))
        {
            return false;
        }

        DiskSync.SyncDirectory(directory);
        return true;
    }

    private string PathOf(string objectName)
    {
        StoreNames.CheckBlob(objectName);
        return Path.Combine(context.ObjectDirectory, objectName);
    }
}
