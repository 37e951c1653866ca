namespace Tansu.Domain

open System

/// Identifies a log entry, and with it the whole history before that entry.
[<Struct>]
type LogPosition = {
    /// The nonce of the entry's writer; zero if version 0.3.0 recorded the position.
    TimelineId: Guid
    /// The entry's number in the store where it was written; 0 before the first entry.
    AtEntry: int64
    /// The entry's time, in milliseconds since 1970.
    AtMs: int64
}

/// The entries that one writer has appended to a log. A writer never outlives a switchover, a promotion or a restore,
/// so each of these starts a timeline. That includes a restore from a volume snapshot.
type Timeline = {
    /// The timeline's last entry in this history. Any later entry of the timeline is on another branch.
    Tip: LogPosition
    /// The timeline's first entry; 0 if the timeline was inherited from another store.
    ForkEntry: int64
    /// The time of that entry, in milliseconds since 1970.
    ForkMs: int64
}

/// The timelines that have led to the state of a log. Snapshots keep them, so they outlast trimming (decision 0069).
type Lineage = {
    /// The timelines, the most recently extended first.
    Timelines: Timeline list
    /// Entries up to this time may be unlisted, because version 0.3.0 records no timelines.
    UnknownUntilMs: int64
}

/// Whether a position belongs to a history. The result for several logs is the maximum.
type Ancestry =
    /// The history includes the position.
    | Ancestor = 0
    /// The position is older than the recorded timelines.
    | Unknown = 1
    /// The history ends before the position, or has taken another branch.
    | Diverged = 2

/// Records and compares timelines.
[<RequireQualifiedAccess>]
module Lineages =
    /// The number of timelines that a log remembers. A position on a forgotten one counts as diverged.
    [<Literal>]
    let MaxTimelines = 256

    /// The lineage of a state of this time whose timelines were not recorded.
    let unknownUntil (timeMs: int64) = { Timelines = []; UnknownUntilMs = timeMs }

    /// The lineage of an empty log.
    let empty = unknownUntil 0L

    /// The newest position; entry 0 if none is recorded.
    let tip (lineage: Lineage) =
        match lineage.Timelines with
        | newest :: _ -> newest.Tip
        | [] -> { TimelineId = Guid.Empty; AtEntry = 0L; AtMs = 0L }

    let private find (id: Guid) (lineage: Lineage) =
        lineage.Timelines |> List.tryFind (fun known -> known.Tip.TimelineId = id)

    let private add (added: Timeline) (timelines: Timeline list) =
        match List.tryFindIndex (fun known -> known.Tip.TimelineId = added.Tip.TimelineId) timelines with
        | None -> added :: List.truncate (MaxTimelines - 1) timelines
        | Some index when timelines[index].Tip.AtEntry > added.Tip.AtEntry -> timelines
        | Some index -> { timelines[index] with Tip = added.Tip } :: List.removeAt index timelines

    /// Records an entry of the log itself.
    let append (entry: LogPosition) (lineage: Lineage) = {
        lineage with
            Timelines = add { Tip = entry; ForkEntry = entry.AtEntry; ForkMs = entry.AtMs } lineage.Timelines
    }

    /// The lineage that lists only this position, if its timeline is known.
    let ofPosition (position: LogPosition) =
        if position.TimelineId = Guid.Empty then
            empty
        else
            append position empty

    /// Records the timelines of another store's log, whose events this log has copied.
    let adopt (source: Lineage) (lineage: Lineage) = {
        Timelines =
            (source.Timelines, lineage.Timelines)
            ||> List.foldBack (fun inherited -> add { inherited with ForkEntry = 0L; ForkMs = 0L })
        UnknownUntilMs = max source.UnknownUntilMs lineage.UnknownUntilMs
    }

    /// Tests whether a position, in this store or another one, is part of a history.
    let ancestry (position: LogPosition) (lineage: Lineage) =
        match find position.TimelineId lineage with
        | _ when position.AtEntry = 0L -> Ancestry.Ancestor
        | _ when position.TimelineId = Guid.Empty -> Ancestry.Unknown
        | Some timeline when timeline.Tip.AtEntry >= position.AtEntry -> Ancestry.Ancestor
        | _ when position.AtMs <= lineage.UnknownUntilMs -> Ancestry.Unknown
        | _ -> Ancestry.Diverged

    /// Tests a position that a standby has copied from this very log. `stored` is the log's entry of that number,
    /// unless it has been trimmed. Times never decrease in a log, which exposes a fork even without a timeline id.
    let ancestryInLog (position: LogPosition) (lastEntry: int64) (stored: LogPosition voption) (lineage: Lineage) =
        let isSame (entry: LogPosition) =
            entry.AtMs = position.AtMs
            && (position.TimelineId = Guid.Empty || position.TimelineId = entry.TimelineId)

        let forksEarlier (timeline: Timeline) =
            timeline.ForkEntry <= position.AtEntry && timeline.ForkMs > position.AtMs

        match stored with
        | _ when position.AtEntry > lastEntry -> Ancestry.Diverged
        | ValueSome entry when isSame entry -> Ancestry.Ancestor
        | ValueSome _ -> Ancestry.Diverged
        | ValueNone when List.exists forksEarlier lineage.Timelines -> Ancestry.Diverged
        | ValueNone -> ancestry position lineage

    /// Tests whether the last entry that a log has copied from another store is part of a history.
    let ancestryOfCopy (copy: Lineage) (lineage: Lineage) =
        match copy.Timelines |> List.tryFind (fun timeline -> timeline.ForkEntry = 0L) with
        | Some inherited when inherited.Tip.AtMs >= copy.UnknownUntilMs -> ancestry inherited.Tip lineage
        | _ -> Ancestry.Unknown

    /// The newest position that both histories are known to include.
    let commonAncestor (one: Lineage) (other: Lineage) =
        let shared = [
            for timeline in one.Timelines do
                match find timeline.Tip.TimelineId other with
                | Some same -> List.minBy _.AtEntry [ timeline.Tip; same.Tip ]
                | None -> ()
        ]

        if shared.IsEmpty then
            ValueNone
        else
            ValueSome(shared |> List.maxBy (fun position -> position.AtMs, position.AtEntry))

    /// Whether a position's entry was written in this log, rather than inherited.
    let isOwn (position: LogPosition) (lineage: Lineage) =
        find position.TimelineId lineage
        |> Option.exists (fun timeline -> timeline.ForkEntry > 0L)
