// Finds when topics and groups were last used, from stored facts alone. Times are in milliseconds since 1970.
namespace Tansu.Domain

open System

/// The use of a topic or a group.
[<Struct; RequireQualifiedAccess>]
type LastUse = {
    /// The time by which the last recorded use had happened; 0 for none.
    ByMs: int64
    /// Whether a member or an open transaction uses it now.
    IsActive: bool
    /// Whether there was also a use whose time is not stored, and which may be later.
    HasUndated: bool
}

/// The stored evidence of a partition's last append. Record timestamps are none, because producers choose them.
[<Struct; RequireQualifiedAccess>]
type LastAppend =
    /// The state alone tells the use.
    | Known of known: LastUse
    /// The last batch is in this entry of the shard's log, whose time has to be read.
    | InEntry of entryNumber: int64

/// Decides what counts as use. Every doubt makes a topic or group look used later, never earlier.
[<RequireQualifiedAccess>]
module Uses =
    /// No use.
    let never: LastUse = { ByMs = 0L; IsActive = false; HasUndated = false }

    let private active = { never with LastUse.IsActive = true }

    /// A use that has left no time.
    let undated = { never with LastUse.HasUndated = true }

    /// A use by a time, which is unknown unless it is positive.
    let by (timeMs: int64) =
        if timeMs > 0L then
            { never with LastUse.ByMs = timeMs }
        else
            undated

    /// The later of two uses.
    let later (one: LastUse) (other: LastUse) : LastUse = {
        ByMs = max one.ByMs other.ByMs
        IsActive = one.IsActive || other.IsActive
        HasUndated = one.HasUndated || other.HasUndated
    }

    /// A topic's creation is a use. Queries of its table are not seen, and would fail after the topic's deletion.
    let ofTopic (createdAtMs: int64) (hasTable: bool) =
        later (by createdAtMs) (if hasTable then undated else never)

    /// The dead-letter topics by group. A queue without failures writes nothing there, but drops its dead letters if
    /// the topic is missing. So the topic is used for as long as the group is.
    let deadLetterTopics (groupConfigs: Map<string, Map<string, string>>) =
        let topics = Collections.Generic.Dictionary<string, string>()

        for KeyValue(groupId, configs) in groupConfigs do
            configs.TryFind "errors.deadletterqueue.topic.name"
            |> Option.iter (fun topic -> topics[groupId] <- topic)

        topics

    /// Finds the last append. No object is older than its records, so merging can only make the time later.
    /// `namedAtMs` returns the time in an object's name, or 0.
    let lastAppend (namedAtMs: Func<string, int64>) (partition: Partition) =
        if partition.HighWatermark = 0L then
            LastAppend.Known never
        elif not partition.OpenTransactions.IsEmpty then
            LastAppend.Known active
        else
            let offset = partition.HighWatermark - 1L
            let holder = ArrivalTimes.holderOf offset partition

            match holder.ObjectName with
            | _ when holder.BaseOffset > offset -> LastAppend.Known undated
            | NonNull name -> LastAppend.Known(by (min (namedAtMs.Invoke name) holder.NewestObjectMs))
            | Null ->
                match partition.Chunks.Last.Source with
                | InlineEntry number -> LastAppend.InEntry number
                | DataObject _
                | Segment _ -> LastAppend.Known undated

    /// Whether all entries between two times may count as written at the later one, which saves reading them.
    let areClose (nowMs: int64) (earlierMs: int64) (laterMs: int64) =
        laterMs - earlierMs <= max 250L ((nowMs - laterMs) / 32L)

    /// A classic group is without members for a moment while it rebalances.
    let private isRunning (group: Group) =
        not group.Members.IsEmpty || not group.Classic.Phase.IsEmpty

    /// A group is used by its members and its commits. A share group that never had a member has no stored time.
    let ofGroup (group: Group) =
        if isRunning group || Group.hasPendingOffsets group then
            active
        else
            group.Offsets.Values
            |> Seq.fold (fun latestMs offset -> max latestMs offset.CommitTimeMs) group.EmptySinceMs
            |> by

    /// The topics in which a client has committed without being a member, as with `assign()`. Such a client commits
    /// nothing while no record arrives, so each fetch of these topics may be a use of the group.
    let assignedTopics (group: Group) : seq<Guid> =
        group.Offsets
        |> Seq.filter (fun one -> one.Value.CommitTimeMs > group.EmptySinceMs)
        |> Seq.map _.Key.TopicId.Value
        |> Seq.distinct

    /// The topics that members subscribe to. All protocols of a classic member count, since none may be chosen yet.
    let subscriptions (group: Group) : seq<string> =
        match group.Kind with
        | Classic _ when group.ProtocolType <> ConsumerProtocol.Type -> Seq.empty
        | Classic _ ->
            group.Members.Values
            |> Seq.collect _.Protocols
            |> Seq.collect (fun protocol ->
                ConsumerProtocol.subscribedTopics protocol.Metadata
                |> ValueOption.defaultValue [||])
        | Share share -> share.Sharers.Values |> Seq.collect _.ShareSubscription
        | Consumers _
        | Streams _ ->
            GroupKinds.subscribedTopics group
            |> ValueOption.defaultValue Set.empty
            |> Set.toSeq

    /// The uses that a group's offsets show, by topic id. Its `subscriptions` are active as well.
    let ofOffsets (group: Group) : seq<struct (Guid * LastUse)> =
        // Members of another protocol than the consumers' may read every topic in which the group has offsets.
        let readsAll =
            isRunning group && Group.isClassic group && Seq.isEmpty (subscriptions group)

        seq {
            for KeyValue(key, offset) in group.Offsets do
                if readsAll then
                    struct (key.TopicId.Value, active)
                else
                    struct (key.TopicId.Value, by (max offset.CommitTimeMs group.EmptySinceMs))

            for transaction in group.Transactions.Values do
                for key in transaction.Offsets.Keys do
                    struct (key.TopicId.Value, active)

            // A share group's acknowledgements have no time, so they count until its last member has left.
            for topicId in (ShareState.ofGroup group).Progress.Keys do
                struct (topicId, ofGroup group)
        }

    /// The groups that may own an internal topic of Kafka Streams. An application restores its state from a changelog
    /// without subscribing to it, so the topic is used for as long as the group is.
    let streamsOwnersOf (topic: string) = [|
        if
            topic.EndsWith("-changelog", StringComparison.Ordinal)
            || topic.EndsWith("-repartition", StringComparison.Ordinal)
        then
            for index in 1 .. topic.Length - 1 do
                if topic[index] = '-' then
                    topic.Substring(0, index)
    |]
