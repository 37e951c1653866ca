namespace Tansu.Domain

open System
open System.Collections.Generic

/// Acknowledged offsets of a partition that a rollback of the store has lost.
type LostOffsets = {
    /// The topic's name.
    LostTopic: string
    /// The partition.
    LostFrom: TopicPartition
    /// The first lost offset. New records get this offset and later ones again.
    FirstLost: int64
    /// The last lost offset that the broker had seen.
    LastLost: int64
}

/// A summary of the cluster as a broker saw it before a rollback. Unlike the states, it is small enough to keep while
/// the broker reloads.
type SeenCluster = {
    /// The leader epoch.
    SeenEpoch: int
    /// The name and the end offsets of each topic, by topic id.
    SeenTopics: Map<Guid, struct (string * int64[])>
    /// The producer epoch of each open transaction, by producer id.
    SeenOpen: Map<int64, int16>
}

/// The rules for a store that loses its last commits, as a database does in a failover to an asynchronous replica
/// (decision 0063).
[<RequireQualifiedAccess>]
module Rollback =
    /// Returns a lookup of the partitions' end offsets in these shards.
    let endOffsets (states: seq<ShardState>) =
        let ends = Dictionary<TopicPartition, int64>()

        for state in states do
            for KeyValue(key, partition) in state.Partitions do
                ends[key] <- partition.HighWatermark

        fun (key: TopicPartition) -> snd (ends.TryGetValue key)

    let private ofEachPartition (valueOf: TopicPartition -> int64) (catalog: CatalogState) =
        Map [
            for KeyValue(id, topic) in catalog.TopicsById ->
                id.Value, Array.init topic.PartitionCount (fun number -> valueOf { TopicId = id; Partition = number })
        ]

    /// The end offsets of all partitions, by topic id.
    let endsByTopic (catalog: CatalogState) (shards: seq<ShardState>) =
        ofEachPartition (endOffsets shards) catalog

    /// Summarizes the states of a broker that is about to reload.
    let summarize (catalog: CatalogState) (shards: ShardState[]) = {
        SeenEpoch = RememberedIds.leaderEpoch catalog.EpochStarts
        SeenTopics =
            endsByTopic catalog shards
            |> Map.map (fun id ends -> struct (catalog.TopicsById[TopicId id].Name, ends))
        SeenOpen =
            Map [
                for shard in shards do
                    for transaction in shard.Transactions.Values do
                        if Transaction.isOngoing transaction then
                            transaction.ProducerId, transaction.ProducerEpoch
            ]
    }

    /// Finds the lost offsets. `kept` has the state of each shard at the last entry that both histories share, or a
    /// later one if that is unavailable.
    let lostOffsets (seen: SeenCluster) (catalog: CatalogState) (kept: ShardState[]) =
        let endOf = endOffsets kept

        [|
            for KeyValue(id, struct (name, seenEnds)) in seen.SeenTopics do
                if not (kept |> Array.exists (fun shard -> shard.RemovedTopics.ContainsKey(TopicId id))) then
                    for number, seenEnd in Array.indexed seenEnds do
                        let key: TopicPartition = { TopicId = TopicId id; Partition = number }

                        let epochEnd =
                            RememberedIds.endOfEpoch catalog.EpochStarts seen.SeenEpoch key seenEnd

                        let first = min epochEnd (endOf key)

                        if first < seenEnd then
                            { LostTopic = name; LostFrom = key; FirstLost = first; LastLost = seenEnd - 1L }
        |]
        |> Array.sortBy (fun lost -> lost.LostTopic, lost.LostFrom.Partition)

    /// The command that reports these losses to consumers. Other partitions get no end offset, since brokers that did
    /// not see the lost commits may be appending to them.
    let noteOf (seen: SeenCluster) (catalog: CatalogState) (losses: LostOffsets[]) =
        let firsts = dict [ for lost in losses -> lost.LostFrom, lost.FirstLost ]

        let firstLost key =
            match firsts.TryGetValue key with
            | true, offset -> offset
            | false, _ -> -1L

        let ends =
            ofEachPartition firstLost catalog
            |> Map.filter (fun _ offsets -> Array.exists (fun offset -> offset >= 0L) offsets)

        NoteRollback(seen.SeenEpoch, ends)

    /// Whether a producer could commit a transaction of which the store has lost a part. The store may also have lost
    /// the transaction's beginning, and earlier commits that raised the producer's epoch. `seenUntilMs` is the time of
    /// the last entry that the broker had seen.
    let mayBeIncomplete (seen: SeenCluster) (seenUntilMs: int64) (transaction: Transaction) =
        (Transaction.isOngoing transaction && transaction.StartTimeMs <= seenUntilMs)
        || seen.SeenOpen.TryFind transaction.ProducerId
           |> Option.exists (fun seenEpoch -> transaction.ProducerEpoch <= seenEpoch)

    /// The rollbacks of a source that its standby or backup has not followed.
    let missedBy (copy: CatalogState) (source: CatalogState) =
        source.EpochStarts
        |> Array.filter (fun start -> start.IsRollback && not (Array.contains start copy.EpochStarts))

    /// Finds offsets that a shard of a standby or backup has, and that its source has lost in a rollback. This works
    /// even after the source has reused the offsets and trimmed its log. `copiedAtMs` is the time of the shard's state.
    let offsetsOnlyInCopy
        (source: CatalogState)
        (copy: CatalogState)
        (copiedAtMs: int64)
        (shard: ShardState)
        : string | null =
        // A standby's shard may be ahead of its catalog, and so have records of the new epoch.
        let missed =
            missedBy copy source
            |> Array.filter (fun start -> copiedAtMs < RememberedIds.timeOfEpoch start.StartedEpoch)

        let onlyInCopy (KeyValue(key: TopicPartition, kept: Partition)) =
            let shared = RememberedIds.endOfEpoch missed 0 key kept.HighWatermark

            // A backup has a marker of its own for each transaction that was open.
            let markers =
                kept.AbortedTransactions
                |> Seq.filter (fun aborted -> aborted.LastOffset >= shared)
                |> Seq.length

            match source.TopicsById.TryGetValue key.TopicId with
            | true, topic when kept.HighWatermark > shared + int64 markers ->
                Some $"the offsets {shared} to {kept.HighWatermark - 1L} of {topic.Name}-{key.Partition}"
            | _ -> None

        if missed.Length = 0 then
            null
        else
            Seq.tryPick onlyInCopy shard.Partitions |> Option.toObj

    let private epochAfter (nowMs: int64) (state: CatalogState) (seenEpoch: int) (ends: Map<Guid, int64[]>) =
        EpochStarted {
            StartedEpoch = max (seenEpoch + 1) (RememberedIds.epochOfCopy nowMs state.EpochStarts)
            IsPromotion = false
            IsRollback = true
            EndsAtStart = ends
        }

    /// Whether the catalog has yet to note this timeline. A store without timelines has 0.
    let isNewTimeline (state: CatalogState) (timeline: int64) =
        timeline <> 0L && timeline <> state.StoreTimeline

    /// Decides `NoteStoreTimeline`. No broker serves on a new timeline before this, so the first one has the true ends.
    let decideTimeline (nowMs: int64) (state: CatalogState) (timeline: int64) (ends: Map<Guid, int64[]>) = [|
        if isNewTimeline state timeline then
            StoreTimelineNoted timeline

            if state.StoreTimeline <> 0L then
                epochAfter nowMs state 0 ends
    |]

    /// Decides `NoteRollback`. Brokers that report the same loss begin only one epoch.
    let decideLoss (nowMs: int64) (state: CatalogState) (seenEpoch: int) (ends: Map<Guid, int64[]>) =
        let isReported (id: Guid) (number: int, offset: int64) =
            let key: TopicPartition = { TopicId = TopicId id; Partition = number }

            offset < 0L
            || RememberedIds.endOfEpoch state.EpochStarts seenEpoch key Int64.MaxValue
               <= offset

        let isKnown =
            RememberedIds.leaderEpoch state.EpochStarts > seenEpoch
            && ends
               |> Map.forall (fun id offsets -> Array.forall (isReported id) (Array.indexed offsets))

        if isKnown then
            [||]
        else
            [| epochAfter nowMs state seenEpoch ends |]
