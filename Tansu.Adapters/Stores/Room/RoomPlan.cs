namespace Tansu.Adapters.Stores;

/// <summary>The room on the disk of a directory. Each level includes the ones before it.</summary>
internal enum RoomLevel
{
    /// <summary>The broker gives up nothing.</summary>
    Ample,

    /// <summary>The default history, the grace of garbage and spare files are given up.</summary>
    Short,

    /// <summary>Only the working room is left, so records are refused.</summary>
    Full,

    /// <summary>A write has needed the reserve. Only commands that delete, set or end work are taken.</summary>
    Exhausted,
}

/// <summary>Divides a disk so that deleting always works, and frees space. Decision 0038 has the reasons.</summary>
internal static class RoomPlan
{
    private const long MiB = 1024 * 1024;

    /// <summary>The free space that producers leave. Live records move through it, out of old files.</summary>
    public static long WorkingBytes(long totalBytes) => Math.Min(totalBytes / 10, 256 * MiB);

    /// <summary>The size of the file that gives way when another program has filled the disk.</summary>
    public static long ReserveBytes(long totalBytes) => Math.Min(totalBytes / 32, 8 * MiB);

    /// <summary>The largest log file. A file goes as a whole, so its live records must fit the working room.</summary>
    public static long FileBytes(long totalBytes) => WorkingBytes(totalBytes) / 4;

    public static RoomLevel Level(long totalBytes, long freeBytes, bool isReserveUsed) =>
        isReserveUsed ? RoomLevel.Exhausted
        : freeBytes < WorkingBytes(totalBytes) ? RoomLevel.Full
        : freeBytes < Math.Min(totalBytes / 5, 1024 * MiB) ? RoomLevel.Short
        : RoomLevel.Ample;

    /// <summary>Whether a write that frees nothing leaves half of the working room, which is for making room.</summary>
    public static bool Fits(long totalBytes, long freeBytes, long bytes) =>
        freeBytes - bytes >= WorkingBytes(totalBytes) / 2;

    /// <summary>The live records to move before the files that they leave are deleted.</summary>
    public static long PortionBytes(long totalBytes, long freeBytes) =>
        Math.Max(freeBytes / 2, ReserveBytes(totalBytes) / 4);
}
