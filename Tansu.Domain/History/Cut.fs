namespace Tansu.Domain

open System
open System.Collections.Generic

/// The transactions whose ends a cut has. Each dictionary has the highest number for each producer id.
[<NoComparison; NoEquality>]
type TransactionEnds = {
    /// Transactions that their coordinator has decided, or of which any shard has a marker.
    DecidedUpTo: IReadOnlyDictionary<int64, int64>
    /// Transactions of which the coordinator knows that all markers are written.
    CompletedUpTo: IReadOnlyDictionary<int64, int64>
    /// The last transaction of each producer, if it commits.
    LastCommitted: IReadOnlyDictionary<int64, int64>
}

/// A cut is one state of each log. Brokers' clocks differ, so the states of one time may have an effect without its
/// cause. These rules find the later events that such a cut needs. A cause comes before its effect in real time, so
/// the cut grows by no more than the clocks differ.
[<RequireQualifiedAccess>]
module Cut =
    /// The largest difference between brokers' clocks that a cut makes up for, in milliseconds.
    [<Literal>]
    let MostSkewMs = 30_000L

    let private reaches (numbers: IReadOnlyDictionary<int64, int64>) (producerId: int64) (number: int64) =
        match numbers.TryGetValue producerId with
        | true, highest -> number > 0L && number <= highest
        | _ -> false

    /// Gathers the ends of transactions from the states of all shards.
    let ends (states: seq<ShardState>) : TransactionEnds =
        let decided, completed, committed = Dictionary(), Dictionary(), Dictionary()

        let note (numbers: Dictionary<int64, int64>) producerId (number: int64) =
            if producerId <> Absent.ProducerId && number > snd (numbers.TryGetValue producerId) then
                numbers[producerId] <- number

        for state in states do
            for partition in state.Partitions.Values do
                for KeyValue(producerId, producer) in partition.Producers do
                    note decided producerId producer.EndedTransaction

            for group in state.Groups.Values do
                for KeyValue(producerId, transaction) in group.Transactions do
                    note decided producerId transaction.Ended

            for one in state.Transactions.Values do
                let isOngoing = Transaction.isOngoing one
                let isPending = isOngoing || Transaction.isPrepared one

                for producerId in [ one.ProducerId; one.LastProducerId ] do
                    note decided producerId (if isOngoing then one.Number - 1L else one.Number)
                    note completed producerId (if isPending then one.Number - 1L else one.Number)

                    if one.State.IsPrepareCommit || one.State.IsCompleteCommit then
                        note committed producerId one.Number

        { DecidedUpTo = decided; CompletedUpTo = completed; LastCommitted = committed }

    /// Whether a transaction that is open in a partition or a group commits.
    let commits (ends: TransactionEnds) (producerId: int64) (number: int64) =
        ends.LastCommitted.TryGetValue producerId = (true, number)

    /// Whether a cut needs a later event of a shard. `state` has the transactional ids as they were before the event.
    let needs (ends: TransactionEnds) (state: ShardState) (event: ShardEvent) =
        match event with
        | BatchAppended batch -> reaches ends.DecidedUpTo batch.ProducerId batch.Transaction
        | GroupChanged(_, PendingOffsetsCommitted(producerId, _, number, _)) ->
            reaches ends.DecidedUpTo producerId number
        | TransactionChanged(id, TransactionPrepared _) ->
            Shard.transaction id state
            |> ValueOption.exists (fun one ->
                Transaction.isOngoing one && reaches ends.DecidedUpTo one.ProducerId one.Number)
        | MarkerAppended marker -> reaches ends.CompletedUpTo marker.ProducerId marker.Number
        | GroupChanged(_, PendingOffsetsEnded(producerId, _, number, _)) -> reaches ends.CompletedUpTo producerId number
        | _ -> false

    /// Applies an event as far as `needs` has to know it.
    let follow (state: ShardState) (event: ShardEvent) =
        if event.IsTransactionChanged || event.IsRecalled then
            Shard.evolve state event { EntryNumber = 0L; TimeMs = 0L }
        else
            state

    /// Makes a function that says whether the states of the shards need a later event of the catalog. The function
    /// must get the events in their order.
    let catalogNeeds (catalog: CatalogState) (states: seq<ShardState>) =
        let partitionCounts, removed = Dictionary<TopicId, int>(), HashSet<TopicId>()
        let pending = HashSet(Seq.map TopicId catalog.History.PendingRestores.Keys)

        let known =
            Dictionary(
                catalog.TopicsById.Values
                |> Seq.map (fun one -> KeyValuePair(one.Id, one.PartitionCount))
            )

        for state in states do
            removed.UnionWith state.RemovedTopics.Keys

            for KeyValue(key, _) in state.Partitions do
                partitionCounts[key.TopicId] <- max (key.Partition + 1) (snd (partitionCounts.TryGetValue key.TopicId))

        let grows topicId count =
            let isShort =
                snd (known.TryGetValue topicId) < snd (partitionCounts.TryGetValue topicId)

            known[topicId] <- count
            isShort && not (pending.Contains topicId)

        Func<CatalogEvent, bool>(fun event ->
            match event with
            | TopicCreated topic -> grows topic.Id topic.PartitionCount
            | PartitionsAdded(topicId, count) -> grows topicId count
            | TopicDeleted topicId -> removed.Contains topicId
            | HistoryChanged(RestoreBegun(topicId, _)) ->
                pending.Add topicId |> ignore
                false
            | _ -> false)
