// The catalog's knowledge of the cluster's past, and the holds of copies. Decision 0034 has the reasons.
namespace Tansu.Domain

open System
open System.Collections.Immutable

/// A topic that was deleted. Its records and configurations are in the history, and not here.
type DeletedTopic = {
    /// The id that the topic had.
    DeletedId: TopicId
    /// The name that the topic had.
    DeletedName: string
    /// The number of partitions.
    DeletedPartitions: int
    /// The time of the deletion, in milliseconds since 1970.
    DeletedAtMs: int64
}

/// A topic that shards are getting from the history. Clients do not see it yet.
type PendingRestore = {
    /// The start of the restore, in milliseconds since 1970.
    RestoreBegunAtMs: int64
    /// The topic and the moment that are restored, in words.
    RestoreSource: string
}

/// The catalog's part of the history.
type HistoryState = {
    /// The time for which the cluster can go back, in milliseconds; none for the brokers' default.
    KeptMs: int64 voption
    /// The newest deletions of topics, the oldest first.
    DeletedTopics: ImmutableList<DeletedTopic>
    /// Restores under way, by the id of the new topic.
    PendingRestores: Map<Guid, PendingRestore>
}

/// Events about the history.
type HistoryEvent =
    /// The cluster keeps its past for this time; none for the brokers' default.
    | HistorySet of keptMs: int64 voption
    /// A topic was deleted, and can be found in the history.
    | DeletionNoted of deleted: DeletedTopic
    /// Shards may get partitions of a topic that does not exist yet.
    | RestoreBegun of topicId: TopicId * restore: PendingRestore
    /// The same entry has created the restored topic. The source of an undelete no longer counts as deleted.
    | RestoreFinished of topicId: TopicId * sourceId: TopicId
    /// A restore has failed, and the shards have to drop its partitions.
    | RestoreAbandoned of topicId: TopicId

/// The claim of a fork or a running restore to the objects of a moment. A hold is an object in the store, since a
/// directory's log takes no entry beside its broker.
[<NoComparison>]
type Hold = {
    /// A random id.
    HoldId: Guid
    /// Whether a fork holds; otherwise a restore does.
    IsOfFork: bool
    /// The kind and place of the copy's store, without secrets.
    HeldFor: string
    /// The person who has made the copy.
    HeldBy: Actor
    /// The moment of the copy, in milliseconds since 1970.
    HeldMomentMs: int64
    /// For each shard, the time of its last entry in the copy. Later entries are never older, whatever clock has named
    /// the moment. Empty for a damaged hold, which keeps everything.
    HeldFromMs: int64[]
    /// The latest time in the names of the objects of that moment, in milliseconds since 1970.
    NewestHeldMs: int64
    /// The end of the hold, in milliseconds since 1970.
    HeldUntilMs: int64
}

/// The rules of the history.
[<RequireQualifiedAccess>]
module HistoryRules =
    /// The longest history, in milliseconds: 366 days.
    [<Literal>]
    let MostKeptMs = 31_622_400_000L

    /// The most deletions that the catalog remembers.
    [<Literal>]
    let MostDeleted = 5000

    /// A restore that has not ended after this time has lost its broker, in milliseconds.
    [<Literal>]
    let RestoreTimeoutMs = 3_600_000L

    /// The state of a new cluster.
    let initial = {
        KeptMs = ValueNone
        DeletedTopics = ImmutableList<DeletedTopic>.Empty
        PendingRestores = Map.empty
    }

    /// A moment as ISO 8601 in UTC.
    let momentText (timeMs: int64) =
        let inRange =
            Math.Clamp(timeMs, 0L, DateTimeOffset.MaxValue.ToUnixTimeMilliseconds())

        DateTimeOffset
            .FromUnixTimeMilliseconds(inRange)
            .ToString("yyyy-MM-dd'T'HH:mm:ss.fff'Z'", Globalization.CultureInfo.InvariantCulture)

    /// The name that keeps the records which reached a topic while a restore replaced it. It has up to 249 characters.
    let nameOfReplaced (name: string) (id: TopicId) =
        name[..229] + "-replaced-" + id.Value.ToString("N").Substring(0, 8)

    /// Whether a restore under this name brings back a deleted topic, and so is not a copy.
    let isRecovery (name: string) (state: HistoryState) =
        state.DeletedTopics
        |> Seq.exists (fun one -> name = one.DeletedName || name = nameOfReplaced one.DeletedName one.DeletedId)

    /// Applies one event.
    let evolve (state: HistoryState) (event: HistoryEvent) =
        match event with
        | HistorySet keptMs -> { state with KeptMs = keptMs }
        | DeletionNoted deleted ->
            let surplus = max 0 (state.DeletedTopics.Count + 1 - MostDeleted)
            { state with DeletedTopics = state.DeletedTopics.RemoveRange(0, surplus).Add deleted }
        | RestoreBegun(topicId, restore) -> {
            state with
                PendingRestores = state.PendingRestores.Add(topicId.Value, restore)
          }
        | RestoreFinished(topicId, sourceId) -> {
            state with
                PendingRestores = state.PendingRestores.Remove topicId.Value
                DeletedTopics = state.DeletedTopics.RemoveAll(fun deleted -> deleted.DeletedId = sourceId)
          }
        | RestoreAbandoned topicId -> { state with PendingRestores = state.PendingRestores.Remove topicId.Value }

    /// The events that give the initial state all of this one.
    let events (state: HistoryState) =
        seq {
            if state.KeptMs.IsSome then
                yield HistorySet state.KeptMs

            yield! Seq.map DeletionNoted state.DeletedTopics
            for KeyValue(id, restore) in state.PendingRestores -> RestoreBegun(TopicId id, restore)
        }

    /// Judges a new length of the history.
    let judgeLength (state: HistoryState) (keptMs: int64 voption) =
        if keptMs |> ValueOption.exists (fun ms -> ms < 0L || ms > MostKeptMs) then
            Error(InvalidRequest "The recovery window must be between 0 and 366 days.")
        elif keptMs = state.KeptMs then
            Ok [||]
        else
            Ok [| HistorySet keptMs |]

    /// The restores whose brokers are gone, or that have kept deleted records for as long as an erasure allows.
    let overdue (nowMs: int64) (allowedMs: int64) (state: HistoryState) = [|
        for KeyValue(id, restore) in state.PendingRestores do
            if nowMs - restore.RestoreBegunAtMs >= min allowedMs RestoreTimeoutMs then
                TopicId id
    |]

    /// Whether a hold needs a shard's object that was named at one time, and has been garbage since another.
    let isHeld (holds: Hold[]) (shard: int) (namedAtMs: int64) (garbageSinceMs: int64) =
        holds
        |> Array.exists (fun hold ->
            hold.HeldFromMs.Length = 0
            || (shard < hold.HeldFromMs.Length
                && namedAtMs <= hold.NewestHeldMs
                && garbageSinceMs >= hold.HeldFromMs[shard]))

    /// The same hold with another end.
    let renewed (untilMs: int64) (hold: Hold) = { hold with HeldUntilMs = untilMs }

    /// The words for the audit trail when a hold begins or ends.
    let describeHold (hasEnded: bool) (hold: Hold) : AuditedChange = {
        Area = AuditArea.Security
        Action =
            match hold.IsOfFork, hasEnded with
            | true, true -> "end fork"
            | true, false -> "fork cluster"
            | false, _ -> "copy cluster"
        Subject = hold.HeldFor
        Details =
            $"as of {momentText hold.HeldMomentMs}"
            + (if hasEnded then "; released, expired or erased" else "")
    }
