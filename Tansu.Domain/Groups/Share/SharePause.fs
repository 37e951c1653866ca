namespace Tansu.Domain

/// Records that wait for their next delivery. Only the partition's holder knows of the wait.
type SharePause = {
    /// The offsets, with the number of their deliveries so far.
    Paused: ShareRange
    /// The time at which the last delivery failed, by the holder's clock, in milliseconds.
    PausedSinceMs: int64
}

/// The rules for the retry backoff of share groups (`tansu.share.retry.backoff.ms`).
[<RequireQualifiedAccess; CompilationRepresentation(CompilationRepresentationFlags.ModuleSuffix)>]
module SharePause =
    /// The end of a pause under the current settings, so that a lowered backoff also frees the records that wait.
    let endMs (settings: ShareSettings) (pause: SharePause) =
        let doublings = min 31 (int pause.Paused.Deliveries - 1)

        pause.PausedSinceMs
        + min (int64 settings.MaxBackoffMs) (int64 settings.BackoffMs <<< doublings)

    /// The pauses that have not ended.
    let remaining (settings: ShareSettings) (nowMs: int64) (pauses: SharePause list) =
        pauses |> List.filter (fun pause -> endMs settings pause > nowMs)

    /// The offset at which `MaxLocks` stops deliveries. The limit counts from the oldest record that is not paused, so
    /// that one failing record does not stall the partition. Each paused record before that one counts too, so that an
    /// outage does not use up attempts of the whole backlog.
    let windowEnd (settings: ShareSettings) (unfinished: ShareRange list) (oldestReady: int64) =
        let pausedBefore =
            unfinished
            |> List.takeWhile (fun range -> range.First < oldestReady)
            |> List.sumBy (fun range -> min (range.Last + 1L) oldestReady - range.First)

        oldestReady + int64 settings.MaxLocks - pausedBefore
