namespace Tansu.Domain

open System

// A match over an enumeration needs no case for unnamed values, so that the compiler reports a missing member.
#nowarn "104"

/// The steps of a maintenance run. Each is due once in every run, and finds its work in the state. An enumeration lets
/// the C# compiler check that every duty is dispatched.
type Duty =
    /// Finishes restores and topic deletions after a crash, and notes the backlogs of tables.
    | FinishChanges = 0
    /// Forgets idle producers, transactional ids and committed offsets.
    | ExpireClients = 1
    /// Moves idle clients to the archive.
    | ArchiveClients = 2
    /// Deletes whole chunks and pages that have expired.
    | Retention = 3
    /// Moves chunks into segments and pages.
    | Merging = 4
    /// Deletes expired records that share their chunk with newer ones.
    | RetentionInChunks = 5
    /// Compacts by key, and then erases deleted records if that is due.
    | Compaction = 6
    /// Erases what needs no compaction by key, since a broker that has just woken may not stay to finish that.
    | EarlyErasure = 7
    /// Deletes unreferenced objects, and trims the log.
    | GarbageCollection = 8
    /// Moves objects from the log store to the data store.
    | MoveObjects = 9
    /// Saves and trims the checkpoints of the recovery window.
    | KeepHistory = 10

/// The most that a duty may destroy.
[<RequireQualifiedAccess>]
type Destroys =
    | Nothing
    /// Objects and entries that no client can read any more.
    | Garbage
    /// Records and offsets.
    | LiveData

/// The facts about a broker's time that hold duties back.
[<Struct; RequireQualifiedAccess>]
type DutyGuard = {
    /// Whether the wall clock has just jumped ahead of the store's.
    DoubtsClock: bool
    /// Whether the cluster is a restore or a fork in its first minutes of service.
    IsNewCopy: bool
    /// Whether the broker has started or resumed in the last minutes.
    IsWaking: bool
}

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

/// Decides which duty runs next, and by the calendar when a run is due, since a sleeping broker's timers do not run.
/// Times are in milliseconds since 1970. See docs/internals/compaction.md and clocks.md.
[<RequireQualifiedAccess>]
module Duties =
    /// The time for which overdue work leaves a woken broker to its first clients.
    [<Literal>]
    let WakeDelayMs = 3000

    /// The duties of a run, in their order.
    let all = [
        Duty.FinishChanges
        Duty.ExpireClients
        Duty.ArchiveClients
        Duty.Retention
        Duty.Merging
        Duty.RetentionInChunks
        Duty.Compaction
        Duty.EarlyErasure
        Duty.GarbageCollection
        Duty.MoveObjects
        Duty.KeepHistory
    ]

    /// The most that a duty destroys, and the time after which it lets others run. Without one, it is not interrupted.
    let private ruleOf (duty: Duty) =
        let second = ValueSome(TimeSpan.FromSeconds 1.0)

        match duty with
        | Duty.FinishChanges
        | Duty.ArchiveClients
        | Duty.Merging
        | Duty.MoveObjects -> Destroys.Nothing, ValueNone
        | Duty.ExpireClients
        | Duty.Retention
        | Duty.RetentionInChunks -> Destroys.LiveData, ValueNone
        | Duty.Compaction -> Destroys.LiveData, second
        | Duty.EarlyErasure -> Destroys.Garbage, second
        | Duty.GarbageCollection
        | Duty.KeepHistory -> Destroys.Garbage, ValueNone

    /// Whether work may destroy this much now.
    let allows (guard: DutyGuard) (destroys: Destroys) =
        match destroys with
        | Destroys.Nothing -> true
        | Destroys.Garbage -> not guard.DoubtsClock
        | Destroys.LiveData -> not guard.DoubtsClock && not guard.IsNewCopy

    /// The first of the waiting duties that may start; none until all running ones have used up their time.
    let next (guard: DutyGuard) (interval: TimeSpan) (running: struct (Duty * TimeSpan) seq) (waiting: Duty seq) =
        let givesWay (struct (duty, took)) =
            snd (ruleOf duty)
            |> ValueOption.exists (fun budget -> took >= min budget interval)

        let mayStart duty =
            allows guard (fst (ruleOf duty))
            && (guard.IsWaking || duty <> Duty.EarlyErasure)
            && running |> Seq.forall (fun struct (other, _) -> other <> duty)

        if Seq.forall givesWay running then
            Seq.tryFind mayStart waiting |> ValueOption.ofOption
        else
            ValueNone

    let private milliseconds (time: TimeSpan) = int64 time.TotalMilliseconds

    /// The start of the erasure period that contains a time. The first run of each period erases.
    let periodStartMs (originMs: int64) (period: TimeSpan) (timeMs: int64) =
        let periodMs = max 1L (milliseconds period)
        timeMs - ((timeMs - originMs) % periodMs + periodMs) % periodMs

    /// The time of a shard's last run that had work.
    let lastRunMs (originMs: int64) (state: ShardState) =
        match state.Compactor with
        | ValueSome claim -> claim.AtMs
        | ValueNone -> originMs

    /// A time in the last period whose erasure an earlier broker has run. Garbage collection follows erasure, and
    /// stores its own time minus `keptMs`. A result after the log's last entry shows that `keptMs` has grown. No
    /// collection is stored until that time has passed, so the last run stands in for it.
    let lastErasureMs originMs (keptMs: int64) (collectedBeforeMs: int64) (lastRunMs: int64) (lastEntryMs: int64) =
        if collectedBeforeMs <= 0L then
            originMs
        elif keptMs <= lastEntryMs - collectedBeforeMs then
            collectedBeforeMs + keptMs
        else
            lastRunMs

    /// The overdue work of a shard that a broker has just loaded.
    let overdue (calendar: DutyCalendar) cleanup (nowMs: int64) (state: ShardState) : OverdueDuties =
        let lastRunMs = lastRunMs calendar.OriginMs state

        let isClaimed =
            state.Compactor.IsSome && nowMs - lastRunMs < milliseconds calendar.ClaimLease

        {
            Maintenance =
                nowMs - lastRunMs >= milliseconds calendar.RunInterval
                || (not isClaimed && (ExpiryPlan.expired cleanup nowMs state).Length > 0)
            StandbyAudit = lastRunMs < periodStartMs calendar.OriginMs calendar.ErasePeriod nowMs
        }
