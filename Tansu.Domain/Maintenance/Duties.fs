namespace Tansu.Domain

open System

/// The intervals of a cluster's recurring work.
[<RequireQualifiedAccess; NoComparison; NoEquality>]
type DutyCalendar = {
    /// The cluster's creation, from which erasure periods count, in milliseconds since 1970.
    OriginMs: int64
    /// The time between two maintenance runs.
    RunInterval: TimeSpan
    /// The time for which a claim keeps other brokers from a shard.
    ClaimLease: TimeSpan
    /// The length of an erasure period.
    ErasePeriod: TimeSpan
}

/// The work that a starting broker begins without its usual delay.
[<RequireQualifiedAccess; NoComparison>]
type OverdueDuties = {
    /// A maintenance run, in the store and in its standby.
    Maintenance: bool
    /// An inventory of the standby.
    StandbyAudit: bool
}

/// Decides by the calendar which work is due, since a sleeping broker's timers do not run. All times are in
/// milliseconds since 1970. See docs/internals/clocks.md.
[<RequireQualifiedAccess>]
module Duties =
    /// The time for which overdue work leaves a woken broker to its first clients.
    [<Literal>]
    let WakeDelayMs = 3000

    /// The greatest lead over the store's clock at which a wall clock may bring work forward.
    [<Literal>]
    let private MaxLeadMs = 60_000L

    let private milliseconds (time: TimeSpan) = int64 time.TotalMilliseconds

    /// Whether the wall clock may bring work forward. A clock that is ahead would delete records early.
    let trustsClock (wallClockMs: int64) (storeMs: int64) = wallClockMs - storeMs <= MaxLeadMs

    /// The start of the erasure period that contains a time. The first run of each period erases.
    let periodStartMs (originMs: int64) (period: TimeSpan) (timeMs: int64) =
        let periodMs = max 1L (milliseconds period)
        timeMs - ((timeMs - originMs) % periodMs + periodMs) % periodMs

    /// A time in the last period whose erasure an earlier broker has run. Garbage collection follows erasure, and
    /// stores its own time minus `keptMs`. A result after the log's last entry shows that `keptMs` has changed.
    let lastErasureMs (originMs: int64) (keptMs: int64) (collectedBeforeMs: int64) (lastEntryMs: int64) =
        if collectedBeforeMs > 0L && keptMs <= lastEntryMs - collectedBeforeMs then
            collectedBeforeMs + keptMs
        else
            originMs

    /// The overdue work of a shard that a broker has just loaded. The last claim dates the last run.
    let overdue (calendar: DutyCalendar) cleanup (nowMs: int64) (state: ShardState) : OverdueDuties =
        let lastRunMs, isClaimed =
            match state.Compactor with
            | ValueSome claim -> claim.AtMs, nowMs - claim.AtMs < milliseconds calendar.ClaimLease
            | ValueNone -> calendar.OriginMs, false

        {
            Maintenance =
                nowMs - lastRunMs >= milliseconds calendar.RunInterval
                || (not isClaimed && (CompactionPlan.expired cleanup nowMs state).Length > 0)
            StandbyAudit = lastRunMs < periodStartMs calendar.OriginMs calendar.ErasePeriod nowMs
        }
