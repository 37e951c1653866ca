/// Estimates the memory of a shard's state. Tests compare the estimates with the heap.
[<RequireQualifiedAccess>]
module Tansu.Domain.ShardSize

/// A partition with its entry in the table, and with its last chunk.
[<Literal>]
let private PartitionBytes = 304L

/// A place in a block of chunks. The objects of the first block take as much as one more place.
[<Literal>]
let private ChunkBytes = 56L

/// A producer with all the batches that a partition remembers of it.
[<Literal>]
let private ProducerBytes = 240L

/// An index page in its list. The name of its object counts with the object.
[<Literal>]
let private PageBytes = 136L

/// An aborted transaction in its list.
[<Literal>]
let internal AbortedBytes = 96L

/// A run of the archive, or a page of aborted transactions.
[<Literal>]
let private ArchivedBytes = 272L

/// A part of the ledger.
[<Literal>]
let private PartBytes = 72L

/// The name of an object with its entry in a map.
[<Literal>]
let private ObjectBytes = 248L

let internal ofProducers (partition: Partition) =
    int64 partition.Producers.Count * ProducerBytes

let private ofPartition (partition: Partition) =
    let places = int64 partition.Chunks.Places

    {
        IndexBytes = if places = 0L then 0L else (places + 1L) * ChunkBytes
        LastingBytes =
            int64 partition.Pages.Count * PageBytes
            + ofProducers partition
            + int64 partition.OpenTransactions.Count * (HeapBytes.MapEntry + 64L)
            + int64 partition.AbortedTransactions.Count * AbortedBytes
            + int64 partition.AbortedPages.Length * ArchivedBytes
    }

let internal withoutProducers (partition: Partition) =
    PartitionBytes + (ofPartition partition).LastingBytes - ofProducers partition

let internal ofTransaction (transactionalId: string) (transaction: Transaction) =
    let entries = 1 + transaction.Partitions.Count + transaction.Groups.Count

    112L
    + int64 entries * HeapBytes.MapEntry
    + HeapBytes.ofText transactionalId
    + Seq.sumBy (fun (groupId: string) -> HeapBytes.ofText groupId) transaction.Groups.Keys

/// The parts of the state whose elements all have the same size.
let private ofCounts (state: ShardState) =
    int64 state.Partitions.Count * PartitionBytes
    + int64 state.RemovedTopics.Count * HeapBytes.MapEntry
    + int64 (state.Objects.Count + state.Garbage.Count) * ObjectBytes
    + int64 state.DeadPages.Count * PageBytes
    + int64 state.Ledger.Parts.Length * PartBytes
    + int64 state.Archive.Length * ArchivedBytes

/// The memory that a row takes while it is in the state.
let ofRow (row: ArchiveRow) =
    match row with
    | ArchiveRow.OfProducer _ -> ProducerBytes
    | ArchiveRow.OfTransaction(id, transaction) -> ofTransaction id transaction
    | ArchiveRow.OfGroup(id, group) -> GroupSize.whole id group

/// The size of the whole state.
let whole (state: ShardState) =
    let groups =
        state.Groups |> Seq.sumBy (fun item -> GroupSize.whole item.Key item.Value)

    let transactions =
        state.Transactions |> Seq.sumBy (fun item -> ofTransaction item.Key item.Value)

    Seq.sumBy ofPartition state.Partitions.Values
    + StateSize.Lasting(ofCounts state + groups + transactions)

let private groupGrowth groupId event before after =
    match Shard.group groupId before, Shard.group groupId after with
    | ValueSome before, ValueSome after -> GroupSize.growth event before after
    | ValueNone, ValueSome created -> GroupSize.whole groupId created
    | ValueSome deleted, ValueNone -> -(GroupSize.whole groupId deleted)
    | ValueNone, ValueNone -> 0L

let private transactionIn (state: ShardState) (transactionalId: string) =
    HeapBytes.ofFound (ofTransaction transactionalId) (state.Transactions.TryGetValue transactionalId)

/// The change of `whole` by an event.
let growth (event: ShardEvent) (before: ShardState) (after: ShardState) =
    let counted = StateSize.Lasting(ofCounts after - ofCounts before)

    match event with
    | BatchAppended { Partition = key }
    | MarkerAppended { Partition = key }
    | ChunksReplaced { Partition = key }
    | PartitionRestored { BoundsOf = key }
    | AbortedArchived { Partition = key }
    | Recalled(ArchiveRow.OfProducer(key, _, _))
    | LogStartOffsetAdvanced(key, _)
    | ProducersExpired(key, _) ->
        counted + ofPartition (Shard.partition key after)
        - ofPartition (Shard.partition key before)
    | GroupChanged(groupId, event) -> StateSize.Lasting(groupGrowth groupId event before after)
    | Recalled(ArchiveRow.OfGroup(id, _)) ->
        let sizeIn (state: ShardState) =
            HeapBytes.ofFound (GroupSize.whole id) (state.Groups.TryGetValue id)

        StateSize.Lasting(sizeIn after - sizeIn before)
    | Recalled(ArchiveRow.OfTransaction(id, _))
    | TransactionChanged(id, _) -> StateSize.Lasting(transactionIn after id - transactionIn before id)
    | ArchiveChanged _
    | TopicRemoved _ -> whole after - whole before
    | RemovedTopicForgotten _
    | ObjectsCollected _
    | PageFreed _
    | GarbageForgotten _
    | LedgerChanged _
    | ShardLevelRaised _
    | ShardEpochRaised _
    | CompactionClaimed _ -> counted

/// The number of record batches that take as much memory in an entry, at 1 KiB each, as a command of a group.
let batchesOf (command: ShardCommand) =
    match command with
    | AskGroup(_, asked) -> GroupSize.ofCommand asked / 1024
    | _ -> 0

let private isKnown (state: ShardState) (batch: BatchToAppend) =
    match state.Partitions.TryGetValue batch.Partition with
    | true, partition ->
        batch.ProducerId = Absent.ProducerId
        || partition.Producers.ContainsKey batch.ProducerId
    | _ -> false

/// The precedence of a command when memory is short.
let precedence (state: ShardState) (command: ShardCommand) =
    match command with
    | AskGroup(groupId, Join join) when Shard.group groupId state |> ValueOption.exists (GroupSize.isRejoin join) ->
        Precedence.RunningWork
    | AskGroup(groupId, asked) -> GroupSize.precedence (state.Groups.ContainsKey groupId) asked
    | AskTransaction(_, (EndTransaction _ | FenceTransaction _ | CompleteTransaction _)) -> Precedence.Upkeep
    | AskTransaction(id, _) when not (state.Transactions.ContainsKey id) -> Precedence.NewWork
    | RestorePartitions _
    | RestorePositions _ -> Precedence.NewWork
    | AppendBatches batches
    | AppendInTransaction(_, _, batches) when not (Array.forall (isKnown state) batches) -> Precedence.NewClients
    | AskTransaction _
    | AppendBatches _
    | AppendCopy _
    | AppendInTransaction _
    | CommitInGroupAndTransaction _ -> Precedence.RunningWork
    | DeleteRecords _
    | RemoveTopics _
    | ForgetExpired
    | ForgetIdle _
    | CollectObjects _
    | ClaimCompaction _
    | ReplaceChunks _
    | FreePages _
    | ForgetGarbage _
    | ChangeLedger _
    | ChangeArchive _
    | ArchiveAborted _
    | MarkMembersSeen _
    | RaiseShardLevel _
    | RaiseShardEpoch _
    | Destroy _
    | WriteMarkers _ -> Precedence.Upkeep

/// The parts that a command may enlarge.
let partsOf (state: ShardState) (command: ShardCommand) =
    let ofBatches (batches: BatchToAppend[]) =
        batches
        |> Array.map (fun ({ Partition = key }: BatchToAppend) ->
            if state.Partitions.ContainsKey key then
                StatePart.Producers key.TopicId
            else
                StatePart.Partitions key.TopicId)
        |> Array.distinct

    match command with
    | AskGroup(groupId, _)
    | CommitInGroupAndTransaction(groupId = groupId) -> [| StatePart.Group groupId |]
    | AskTransaction(id, _) -> [| StatePart.Transaction id |]
    | AppendBatches batches
    | AppendInTransaction(_, _, batches) -> ofBatches batches
    | _ -> [||]
