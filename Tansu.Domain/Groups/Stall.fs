namespace Tansu.Domain

open System

/// A broker's knowledge of the times in which a group had members, in milliseconds since 1970.
[<RequireQualifiedAccess; NoComparison; NoEquality>]
type GroupRuns = {
    /// The group has had members in all samples since this time; `Int64.MaxValue` if it has none.
    SinceMs: int64
    /// The group's generation in the last sample.
    Generation: int
    /// The time at which the last sample was known to be current.
    AsOfMs: int64
    /// The last times at which the group became empty, oldest first. The array is never changed.
    EndsMs: int64[]
    /// Whether any sample has had members.
    HasSeenMembers: bool
    /// Tells the topics that the last members read, by id and name. They may have left other topics for good.
    Reads: Lazy<Func<TopicId, string, bool>>
}

/// Decides whether a group is stalled on a record (decision 0092).
[<RequireQualifiedAccess>]
module Stall =
    /// The time without progress that is a stall. Kafka Connect commits only every 60 s, and Kafka Streams every 30 s.
    [<Literal>]
    let AfterMs = 90_000L

    /// A longer pause between samples means that the broker was frozen or was not reading the group's shard.
    [<Literal>]
    let MaxSampleGapMs = 30_000L

    /// A group that stays empty for this long is stopped. Kubernetes restarts a failing container within five minutes.
    [<Literal>]
    let private StoppedAfterMs = 360_000L

    /// Between this many ends lie two whole runs. A single restart, as in a deployment, proves nothing.
    [<Literal>]
    let private LoopEnds = 3

    /// A run that no sample has seen is shorter than the time between two samples.
    [<Literal>]
    let private UnseenRunMs = 5_000L

    /// A share group passes a bad record by itself.
    let private topicsOf (group: Group) : Func<TopicId, string, bool> =
        match group.Kind.IsShare, GroupKinds.subscribedTopics group with
        | true, _ -> Func<_, _, _>(fun _ _ -> false)
        | false, ValueSome topics -> Func<_, _, _>(fun _ topic -> topics.Contains topic)
        | false, ValueNone -> Func<_, _, _>(fun _ _ -> true)

    /// Members can join and leave between two samples, as in a crash or a short job. Their subscriptions are then
    /// unknown, so only the topics of the last run that committed count.
    let private lastCommittedTopicsOf (group: Group) : Func<TopicId, string, bool> =
        let lastMs =
            group.Offsets.Values |> Seq.fold (fun ms one -> max ms one.CommitTimeMs) 0L

        let topics = Collections.Generic.HashSet<TopicId>()

        for KeyValue(key, offset) in group.Offsets do
            if offset.CommitTimeMs >= lastMs - UnseenRunMs then
                topics.Add key.TopicId |> ignore

        Func<_, _, _>(fun topicId _ -> topics.Contains topicId)

    let private withEnd (group: Group) (endsMs: int64[]) =
        if group.EmptySinceMs > Array.last endsMs then
            Array.append endsMs[max 0 (endsMs.Length + 1 - LoopEnds) ..] [| group.EmptySinceMs |]
        else
            endsMs

    /// Adds a sample of a group, which was current at `asOfMs`. Returns null for a stopped group.
    let observe (nowMs: int64) (asOfMs: int64) (group: Group) (known: GroupRuns | null) : GroupRuns | null =
        let running (sinceMs: int64) (endsMs: int64[]) : GroupRuns = {
            SinceMs = sinceMs
            Generation = group.Generation
            AsOfMs = asOfMs
            EndsMs = endsMs
            HasSeenMembers = not group.Members.IsEmpty
            Reads =
                lazy
                    (if group.Members.IsEmpty then
                         lastCommittedTopicsOf group
                     else
                         topicsOf group)
        }

        match known with
        | Null when group.Members.IsEmpty && nowMs - group.EmptySinceMs > MaxSampleGapMs -> null
        | Null when group.Members.IsEmpty -> running Int64.MaxValue [| group.EmptySinceMs |]
        | Null -> running nowMs [| group.EmptySinceMs |]
        | NonNull known when not group.Members.IsEmpty ->
            // The group may have stopped and started again while this broker was not reading its shard.
            let isContinuous =
                group.Generation = known.Generation || nowMs - known.AsOfMs <= MaxSampleGapMs

            running (if isContinuous then min nowMs known.SinceMs else nowMs) (withEnd group known.EndsMs)
        | NonNull known when known.SinceMs = Int64.MaxValue && nowMs - group.EmptySinceMs > StoppedAfterMs -> null
        | NonNull known when not known.HasSeenMembers -> running Int64.MaxValue (withEnd group known.EndsMs)
        | NonNull known ->
            // The evaluation releases the former members' memory.
            known.Reads.Force() |> ignore

            { known with GroupRuns.SinceMs = Int64.MaxValue; EndsMs = withEnd group known.EndsMs }

    /// Whether a group's last runs have worked on an old backlog in a partition, as a periodic job does. The group then
    /// had no time for its other partitions.
    let isWorkedOn (runs: GroupRuns) (position: LagPosition) =
        position.HasMoved
        && position.SinceMs > runs.EndsMs[0]
        && position.ArrivedMs < runs.EndsMs[0]

    /// Whether a group has made no progress on a record that it could read, although its members have been running, or
    /// have restarted again and again. `isBusy` says that `isWorkedOn` holds for any of its partitions.
    let isStalled (nowMs: int64) (runs: GroupRuns) isBusy (topicId: TopicId) (topic: string) (position: LagPosition) =
        let ableMs = max (max position.SinceMs position.PassedMs) position.ReadableMs

        let isLooping =
            runs.EndsMs.Length = LoopEnds && runs.EndsMs[0] > ableMs && not isBusy

        position.First.IsFound
        && nowMs - (if isLooping then ableMs else max ableMs runs.SinceMs) >= AfterMs
        && runs.Reads.Value.Invoke(topicId, topic)
