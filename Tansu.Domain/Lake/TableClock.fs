namespace Tansu.Domain

open System

/// A broker's measure of the time in which tables can commit. Times are in milliseconds since 1970.
type TableClock = {
    /// The start of the broker, or the end of its last suspension.
    AwakeSinceMs: int64
    /// The last time at which the broker is known to have run.
    LastTickMs: int64
    /// The backlogs as dated at that time, by the topic's id.
    DatedBacklogs: Map<Guid, TableBacklog>
}

/// Keeps downtime out of retention's wait for tables, by moving the starts of their backlogs. See
/// docs/internals/lake.md.
[<RequireQualifiedAccess; CompilationRepresentation(CompilationRepresentationFlags.ModuleSuffix)>]
module TableClock =
    /// The time between two ticks, in milliseconds.
    [<Literal>]
    let TickMs = 1000L

    /// A longer time without a tick or a log entry is downtime.
    [<Literal>]
    let private MaxGapMs = 5000L

    /// The clock of a broker that knows these backlogs, and has been running since this time.
    let start (nowMs: int64) (state: CatalogState) = {
        AwakeSinceMs = nowMs
        LastTickMs = nowMs
        DatedBacklogs = state.Lake.TableBacklogs
    }

    /// Whether downtime has passed since the last tick.
    let wasDown (nowMs: int64) (clock: TableClock) = nowMs - clock.LastTickMs > MaxGapMs

    /// The time for which the broker has run without downtime; 0 until the last downtime is recorded.
    let awakeMs (nowMs: int64) (clock: TableClock) =
        if wasDown nowMs clock then
            0L
        else
            max 0L (nowMs - clock.AwakeSinceMs)

    /// The stored backlogs, each with the start that this broker remembers.
    let private remembered (state: CatalogState) (clock: TableClock) = [|
        for KeyValue(id, stored) in state.Lake.TableBacklogs ->
            match clock.DatedBacklogs.TryFind id with
            | Some dated when LakeRules.isSameBacklog dated stored -> TopicId id, dated
            | _ -> TopicId id, stored
    |]

    /// The command that takes the time since the last tick out of all waits. It counts from the remembered starts, so
    /// that brokers that wake together subtract their common downtime only once.
    let skipDowntime (nowMs: int64) (state: CatalogState) (clock: TableClock) =
        let downtimeMs = nowMs - clock.LastTickMs

        PostponeBacklogs [|
            if wasDown nowMs clock then
                for topicId, backlog in remembered state clock ->
                    topicId, { backlog with BacklogSinceMs = min nowMs (backlog.BacklogSinceMs + downtimeMs) }
        |]

    /// Ticks without downtime. Returns the command that undoes other brokers' postponements: this broker has run
    /// meanwhile, which a peer that was suspended alone, or has joined a silent cluster, cannot know.
    let tick (nowMs: int64) (state: CatalogState) (clock: TableClock) =
        let isSettled (topicId: TopicId) =
            match state.TopicsById.TryGetValue topicId with
            | true, topic -> awakeMs nowMs clock >= LakeRules.wakeGraceMs (Catalog.configsOf state topic)
            | _ -> false

        let earlier =
            remembered state clock
            |> Array.filter (fun (topicId, dated) ->
                dated.BacklogSinceMs < state.Lake.TableBacklogs[topicId.Value].BacklogSinceMs
                && isSettled topicId)

        let dated =
            (state.Lake.TableBacklogs, earlier)
            ||> Array.fold (fun all (topicId, backlog) -> all.Add(topicId.Value, backlog))

        // The wall clock may have been set back.
        let ticked = { AwakeSinceMs = min nowMs clock.AwakeSinceMs; LastTickMs = nowMs; DatedBacklogs = dated }
        struct (BackdateBacklogs earlier, ticked)

    /// The command of a stopping broker. It changes nothing, but its entry shows the next broker when the downtime
    /// began. A recent entry in any log makes it needless.
    let stop (nowMs: int64) (lastEntryMs: int64) (state: CatalogState) (clock: TableClock) =
        if wasDown nowMs clock then
            skipDowntime nowMs state clock
        elif nowMs - lastEntryMs > MaxGapMs then
            PostponeBacklogs [|
                for KeyValue(id, backlog) in Seq.truncate 1 state.Lake.TableBacklogs -> TopicId id, backlog
            |]
        else
            PostponeBacklogs [||]
