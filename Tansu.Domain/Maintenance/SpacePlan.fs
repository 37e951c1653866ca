/// Limits the disk space that maintenance takes from producers. A rewrite stores its records twice until the originals
/// are deleted (decision 0038). Each limit is the number of bytes that may be copied now, and may be negative.
[<RequireQualifiedAccess>]
module Tansu.Domain.SpacePlan

/// The free space above a safe distance from the headroom, below which producers are rejected.
let private surplusBytes (freeBytes: int64) (headroomBytes: int64) = freeBytes - headroomBytes * 3L / 2L

/// The limit for a portion of an erasure that does not fit as a whole. Only the disk counts, so neither restarts nor
/// forks add to it. `isRetained` says that originals stay even when space is low.
let portionBytes (isRetained: bool) (totalBytes: int64) (freeBytes: int64) (headroomBytes: int64) =
    if isRetained then
        freeBytes - totalBytes / 4L
    else
        surplusBytes freeBytes headroomBytes

/// The limit for all other copies. `copiedBytes` counts earlier copies whose originals still exist.
let copyBytes (isRetained: bool) (totalBytes: int64) (freeBytes: int64) (headroomBytes: int64) (copiedBytes: int64) =
    // Only merging and compaction free some files, so they must progress even on a disk that stays nearly full.
    let guaranteed =
        if isRetained && freeBytes >= headroomBytes then
            (surplusBytes freeBytes headroomBytes - copiedBytes) / 2L
        else
            headroomBytes / 2L - copiedBytes

    max guaranteed (portionBytes isRetained totalBytes freeBytes headroomBytes)

/// Whether a log file is emptied despite the limits, since it keeps all later files from being deleted.
let isNearlyDead (fileBytes: int64) (liveBytes: int64) = liveBytes <= fileBytes / 8L
