using Tansu.Codec.Platform;

namespace Tansu.Adapters.Stores;

/// <summary>The disk of a File store. Its reserve is a file.</summary>
internal sealed class DiskVolume(FileStoreContext context) : IVolume
{
    /// <summary>The name of the reserve in the store's directory.</summary>
    public const string ReserveFile = "room.reserve";

    private const int BlockBytes = 64 * 1024;

    private readonly string _path = Path.Combine(context.Directory, ReserveFile);

    public string Name => $"the disk of {context.Directory}";

    public string Remedy => "enlarge the disk";

    public long? FindReserve() => new FileInfo(_path) is { Exists: true } reserve ? reserve.Length : null;

    public long WantedReserve(long totalBytes) => RoomPlan.ReserveBytes(totalBytes);

    public (long TotalBytes, long FreeBytes)? Measure() => DiskCalls.MeasureDisk(context.Directory);

    public void ReleaseSpare() => context.TellFull();

    public Task SettleAsync() => context.FreedSpace.WaitAsync();

    public long? ResizeReserve(long bytes)
    {
        long? reached = null;
        try
        {
            using var handle = PrivateFiles.Open(_path, FileMode.OpenOrCreate, FileAccess.Write, SharedFiles.WithAll);
            try
            {
                var length = RandomAccess.GetLength(handle);
                if (length > bytes)
                {
                    RandomAccess.SetLength(handle, bytes);

                    // A file system with a journal uses freed blocks only after its next commit.
                    DiskSync.SyncData(handle);
                    return bytes;
                }

                // Random bytes take their space also where the file system compresses.
                var block = new byte[BlockBytes];
                for (; length < bytes; length += block.Length)
                {
                    Random.Shared.NextBytes(block);
                    RandomAccess.Write(handle, block.AsSpan(0, (int)Math.Min(block.Length, bytes - length)), length);
                }
            }
            finally
            {
                reached = RandomAccess.GetLength(handle);
            }
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // A quota may end before the disk does. The next measurement tries again.
        }

        return reached;
    }
}
