namespace Tansu.Domain

/// The room on the disk of a directory. Each level includes the ones before it.
type RoomLevel =
    /// The broker gives up nothing.
    | Ample = 0
    /// The default history, the grace of garbage and spare files are given up.
    | Short = 1
    /// Only the working room is left, so records are refused.
    | Full = 2
    /// A write has needed the reserve. Only commands that delete, change settings or end work are taken.
    | Exhausted = 3

/// Divides a disk so that deleting always works, and frees space. All sizes are bytes. Decision 0038 has the reasons.
[<RequireQualifiedAccess>]
module RoomPlan =
    [<Literal>]
    let private MiB = 1_048_576L

    /// The free space that producers leave. Live records move through it, out of files that are to be deleted.
    let workingBytes (totalBytes: int64) = min (totalBytes / 10L) (256L * MiB)

    /// The size of the file that gives way when another program has filled the disk.
    let reserveBytes (totalBytes: int64) = min (totalBytes / 32L) (8L * MiB)

    /// The largest log file. A file goes only as a whole, so its live records must fit into the working room.
    let fileBytes (totalBytes: int64) = workingBytes totalBytes / 4L

    /// The level of a disk.
    let level (totalBytes: int64) (freeBytes: int64) (isReserveUsed: bool) =
        if isReserveUsed then
            RoomLevel.Exhausted
        elif freeBytes < workingBytes totalBytes then
            RoomLevel.Full
        elif freeBytes < min (totalBytes / 5L) (1024L * MiB) then
            RoomLevel.Short
        else
            RoomLevel.Ample

    /// Whether a write that frees nothing leaves enough. Half of the working room is only for making room.
    let fits (totalBytes: int64) (freeBytes: int64) (bytes: int64) =
        freeBytes - bytes >= workingBytes totalBytes / 2L

    /// The live records to move before the files that they leave are deleted.
    let portionBytes (totalBytes: int64) (freeBytes: int64) =
        max (freeBytes / 2L) (reserveBytes totalBytes / 4L)

    /// Whether a command is taken at a level. The markers of transactions are records too, but they end work.
    let admits (level: RoomLevel) (precedence: Precedence) (hasRecords: bool) =
        precedence >= Precedence.Settings
        || level < RoomLevel.Full
        || (level = RoomLevel.Full && not hasRecords)
