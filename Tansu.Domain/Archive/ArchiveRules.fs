/// Moves the state of idle clients between a shard's state and its archive (decision 0075).
[<RequireQualifiedAccess>]
module Tansu.Domain.ArchiveRules

open System.Collections.Generic

/// The runs of one kind, the oldest first.
let runsOf (kind: ArchiveKind) (state: ShardState) =
    state.Archive |> Array.filter (fun run -> run.Kind = kind)

/// Whether the archive has a run of this kind.
let has (kind: ArchiveKind) (state: ShardState) =
    state.Archive |> Array.exists (fun run -> run.Kind = kind)

/// The name of the object of each run and each page of aborted transactions.
let references (state: ShardState) = [|
    for run in state.Archive do
        run.Index.ObjectName

    for KeyValue(_, partition) in state.Partitions do
        for page in partition.AbortedPages do
            page.Extent.ObjectName
|]

/// Whether a row that was last active at this time may override an archived version. Such a row must stay, or a longer
/// expiration would revive that version.
let mayOverride (kind: ArchiveKind) (timeMs: int64) (state: ShardState) =
    state.Archive
    |> Array.exists (fun run -> run.Kind = kind && run.OldestMs <= timeMs)

/// Whether a group is deleted, and only overrides its archived version.
let isTombstone (group: Group) (state: ShardState) =
    Group.isForgotten group
    && group.Transactions.IsEmpty
    && has ArchiveKind.Groups state

/// The time since which a producer is idle in a partition; `Int64.MaxValue` if it has to stay in the state.
let producerIdleSince (producerId: int64) (producer: Producer) (partition: Partition) =
    if partition.OpenTransactions.ContainsKey producerId then
        System.Int64.MaxValue
    else
        producer.LastTimeMs

/// Like `producerIdleSince`, for a transactional id.
let transactionIdleSince (transaction: Transaction) =
    if Transaction.isOngoing transaction || Transaction.isPrepared transaction then
        System.Int64.MaxValue
    else
        transaction.LastUpdateMs

/// Like `producerIdleSince`, for a group. A group stays unless it expires by the broker's retention, as runs do.
let groupIdleSince (group: Group) =
    if
        group.Members.IsEmpty
        && not (Group.hasPendingOffsets group)
        && not (GroupKinds.isLasting group)
        && (not group.Offsets.IsEmpty
            || (Group.isForgotten group && group.Transactions.IsEmpty))
        && group.Offsets.Values |> Seq.forall (fun offset -> offset.RetentionSeconds <= 0)
    then
        group.Offsets.Values
        |> Seq.map _.CommitTimeMs
        |> Seq.append (group.Transactions.Values |> Seq.map _.LastTimeMs)
        |> Seq.fold max group.EmptySinceMs
    else
        System.Int64.MaxValue

/// Whether the state has a row.
let isResident (state: ShardState) (key: ArchiveKey) =
    match key with
    | ArchiveKey.OfProducer(partition, id) -> (ShardObjects.partition partition state).Producers.ContainsKey id
    | ArchiveKey.OfTransaction id -> state.Transactions.ContainsKey id
    | ArchiveKey.OfGroup id -> state.Groups.ContainsKey id

/// Decides `ChangeArchive`. A row that has changed stays, and overrides its copy. A row that has been deleted would
/// come back from the new run, so it voids the proposal.
let internal judge (state: ShardState) (proposal: ArchiveProposal) (namedAtMs: int64) =
    let change = proposal.Change
    let isOfGroups = change.Kind = ArchiveKind.Groups

    let hasName name =
        isResident
            state
            (if isOfGroups then
                 ArchiveKey.OfGroup name
             else
                 ArchiveKey.OfTransaction name)

    let hasProducers (struct (key, ids: int64[])) =
        Array.forall (ShardObjects.partition key state).Producers.ContainsKey ids

    let unchangedProducers (struct (key, ids: int64[])) =
        let partition = ShardObjects.partition key state

        let isUnchanged id =
            producerIdleSince id partition.Producers[id] partition < proposal.KnownAtMs

        struct (key, Array.filter isUnchanged ids)

    let isUnchanged (index: int, name: string) =
        if isOfGroups then
            groupIdleSince state.Groups[name] < proposal.KnownAtMs
            && state.Groups[name].Offsets.Count = proposal.OffsetCounts[index]
        else
            transactionIdleSince state.Transactions[name] < proposal.KnownAtMs

    if
        namedAtMs >= state.ObjectsCollectedBeforeMs
        && runsOf change.Kind state = proposal.KnownRuns
        && Array.forall hasName change.Names
        && Array.forall hasProducers change.Producers
    then
        let made = {
            change with
                Producers = Array.map unchangedProducers change.Producers
                Names = change.Names |> Array.indexed |> Array.filter isUnchanged |> Array.map snd
        }

        { Events = [| ArchiveChanged made |]; Reply = ReplacementsJudged [| true |] }
    else
        { Events = [||]; Reply = ReplacementsJudged [| false |] }

/// Replaces the runs of one kind.
let internal withRuns (timeMs: int64) (kind: ArchiveKind) (runs: ArchiveRun[]) (state: ShardState) =
    let old, others = state.Archive |> Array.partition (fun run -> run.Kind = kind)

    { state with Archive = Array.append others runs }
    |> ShardObjects.countAll timeMs [|
        for run in runs do
            struct (run.Index.ObjectName, 1)

        for run in old do
            struct (run.Index.ObjectName, -1)
    |]

/// Applies `ArchiveChanged`.
let internal apply (context: EntryContext) (change: ArchiveChange) (state: ShardState) =
    let evict (table: PartitionTable) (struct (key, ids)) =
        table.SetItem(key, Partition.forgetProducers ids (ShardObjects.partition key state))

    match change.Kind with
    | ArchiveKind.Groups -> { state with Groups = state.Groups.RemoveRange change.Names }
    | ArchiveKind.Transactions -> { state with Transactions = state.Transactions.RemoveRange change.Names }
    | _ -> { state with Partitions = Array.fold evict state.Partitions change.Producers }
    |> withRuns context.TimeMs change.Kind change.Runs

/// Applies `Recalled`. An earlier command of the entry may have recalled the row already, or removed its topic.
let recall (row: ArchiveRow) (state: ShardState) =
    match row with
    | _ when isResident state row.Key -> state
    | ArchiveRow.OfProducer(key, id, producer) ->
        match state.Partitions.TryGetValue key with
        | true, partition ->
            let known = { partition with Producers = partition.Producers.Add(id, producer) }
            { state with Partitions = state.Partitions.SetItem(key, known) }
        | _ -> state
    | ArchiveRow.OfTransaction(id, transaction) -> { state with Transactions = state.Transactions.Add(id, transaction) }
    | ArchiveRow.OfGroup(id, group) -> {
        state with
            Groups = state.Groups.Add(id, Group.forgetTopics (HashSet state.RemovedTopics.Keys) group)
      }

/// Decides `ArchiveAborted`. Moves that take or replace anything must name different partitions.
let internal judgeMoves (state: ShardState) (moves: AbortedMove[]) (namedAtMs: int64) =
    let isValid (move: AbortedMove) =
        match state.Partitions.TryGetValue move.Partition with
        | true, partition ->
            let covered =
                partition.AbortedTransactions
                |> Seq.takeWhile (fun aborted -> aborted.LastOffset <= move.Page.LastOffset)

            namedAtMs >= state.ObjectsCollectedBeforeMs
            && Seq.length covered = move.MovedCount
            && move.Replaced
               |> Array.forall (fun page -> Array.contains page partition.AbortedPages)
        | _ -> false

    {
        Events = moves |> Array.filter isValid |> Array.map AbortedArchived
        Reply = ReplacementsJudged(Array.map isValid moves)
    }

/// Applies `AbortedArchived`.
let internal applyMove (context: EntryContext) (move: AbortedMove) (state: ShardState) =
    let before = ShardObjects.partition move.Partition state

    let after = {
        before with
            AbortedTransactions = before.AbortedTransactions.RemoveRange(0, move.MovedCount)
            AbortedPages = Array.append (Array.except move.Replaced before.AbortedPages) [| move.Page |]
    }

    { state with Partitions = state.Partitions.SetItem(move.Partition, after) }
    |> ShardObjects.countAbortedPages context before after

/// The archive of a copy, which has no transactional ids, and restarts the retention of committed offsets.
let internal ofCopy (nowMs: int64) (state: ShardState) =
    let renewed (run: ArchiveRun) = { run with RenewedAtMs = nowMs; NewestMs = max nowMs run.NewestMs }

    state
    |> withRuns nowMs ArchiveKind.Transactions [||]
    |> withRuns nowMs ArchiveKind.Groups (runsOf ArchiveKind.Groups state |> Array.map renewed)
