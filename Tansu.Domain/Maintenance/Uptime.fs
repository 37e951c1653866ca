namespace Tansu.Domain

open System

/// The time for which a broker has really run. Its clocks either stand still during a suspension or count it, so only
/// frequent readings of both tell. See docs/internals/clocks.md.
[<RequireQualifiedAccess; NoComparison>]
type Uptime = {
    /// The monotonic clock at the last reading.
    ReadAt: TimeSpan
    /// The wall clock at the last reading, in milliseconds since 1970.
    ReadAtMs: int64
    /// The time awake since the start.
    Total: TimeSpan
    /// The time awake since the start or the last suspension.
    SinceWake: TimeSpan
    /// The time awake for which the wall clock has been ahead of the store's; none if it is not.
    Leading: TimeSpan voption
    /// The number of suspensions.
    Suspensions: int
}

/// Derives the guard of the duties from a broker's clocks.
[<RequireQualifiedAccess; CompilationRepresentation(CompilationRepresentationFlags.ModuleSuffix)>]
module Uptime =
    /// The time that applications get to start, and operators to lengthen the retention of a copy. Kafka first looks
    /// for expired offsets after as long.
    let Grace = TimeSpan.FromMinutes 10.0

    /// A longer gap between two readings was a suspension.
    let private maxGap = TimeSpan.FromSeconds 10.0

    /// The greatest lead over the store's clock that is trusted, and the time in which a greater one gets corrected. A
    /// lasting lead may be the fault of the store.
    let private maxLead = TimeSpan.FromMinutes 1.0

    /// The uptime at the start. A lead from the start on counts as lasting, or short wakes would never expire anything.
    let start (now: TimeSpan) (wallClockMs: int64) : Uptime = {
        ReadAt = now
        ReadAtMs = wallClockMs
        Total = TimeSpan.Zero
        SinceWake = TimeSpan.Zero
        Leading = ValueSome maxLead
        Suspensions = 0
    }

    /// Takes in a reading of the clocks. For a store without a clock, `storeMs` is the wall clock.
    let read (now: TimeSpan) (wallClockMs: int64) (storeMs: int64) (uptime: Uptime) : Uptime =
        let gap = now - uptime.ReadAt
        let awake = if gap > maxGap then TimeSpan.Zero else gap

        let hasSlept =
            gap > maxGap || float (wallClockMs - uptime.ReadAtMs) > maxGap.TotalMilliseconds

        {
            ReadAt = now
            ReadAtMs = wallClockMs
            Total = uptime.Total + awake
            SinceWake = if hasSlept then TimeSpan.Zero else uptime.SinceWake + awake
            Leading =
                match uptime.Leading with
                | _ when float (wallClockMs - storeMs) <= maxLead.TotalMilliseconds -> ValueNone
                | ValueSome time -> ValueSome(time + awake)
                | ValueNone -> ValueSome TimeSpan.Zero
            Suspensions = uptime.Suspensions + (if hasSlept then 1 else 0)
        }

    /// The guard. `servedBefore` is the time in service that the cluster had at this broker's start, up to `Grace`.
    let guard (servedBefore: TimeSpan) (uptime: Uptime) : DutyGuard = {
        DoubtsClock = uptime.Leading |> ValueOption.exists (fun time -> time < maxLead)
        IsNewCopy = servedBefore + uptime.Total < Grace
        IsWaking = uptime.SinceWake < Grace
    }

    /// A topic's rules as far as the guard lets them apply. While nothing may expire they keep all records, unless an
    /// operator has requested an erasure or the disk is short of space.
    let guarded (guard: DutyGuard) (isErasureRequested: bool) (isDiskShort: bool) (cleanup: Cleanup) =
        if Duties.allows guard Destroys.LiveData then
            cleanup
        elif isErasureRequested then
            Cleanup.withoutRetention cleanup
        elif isDiskShort then
            Cleanup.makingRoom (int64 Grace.TotalMilliseconds) cleanup
        else
            Cleanup.keepingAll cleanup

    /// The time of the start or resume, in milliseconds since 1970; none once applications have had their time.
    let wokeAtMs (uptime: Uptime) =
        if uptime.SinceWake < Grace then
            ValueSome(uptime.ReadAtMs - int64 uptime.SinceWake.TotalMilliseconds)
        else
            ValueNone
