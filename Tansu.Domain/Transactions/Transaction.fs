namespace Tansu.Domain

open System.Collections.Generic
open System.Collections.Immutable

/// A transaction that is open in a partition.
[<NoComparison>]
type OpenTransaction = {
    /// The offset of the transaction's first record in the partition.
    FirstOffset: int64
    /// The number of the transaction; see `Transaction.Number`.
    Number: int64
}

/// A transaction that was aborted in a partition. Its records are hidden from read_committed consumers.
[<NoComparison>]
type AbortedTransaction = {
    /// The producer whose transaction was aborted.
    ProducerId: int64
    /// The offset of the transaction's first record in the partition.
    FirstOffset: int64
    /// The offset of the transaction's marker.
    LastOffset: int64
    /// The last stable offset after the marker. Transactions that are aborted later begin at or after it.
    LastStableOffset: int64
}

/// A control batch that ends a transaction in one partition.
[<Struct; NoComparison>]
type TransactionMarker = {
    /// The partition that got the marker.
    Partition: TopicPartition
    /// The marker's offset.
    Offset: int64
    /// The data object that holds the marker; null when it is in this entry's payload.
    DataObject: string | null
    /// The position of the marker in the entry's payload or in the data object, in bytes. All markers of a transaction
    /// in a shard share one place.
    Position: int
    /// The length of the marker, in bytes.
    Length: int
    /// The timestamp of the marker, in milliseconds since 1970.
    TimestampMs: int64
    /// The producer whose transaction ends.
    ProducerId: int64
    /// The producer epoch after the end. The partition refuses batches of older epochs from now on.
    ProducerEpoch: int16
    /// The number of the transaction that ends.
    Number: int64
    /// Whether the transaction committed; otherwise it aborted.
    IsCommit: bool
}

/// The state of a transactional id (the states of Kafka's coordinator).
[<Struct; RequireQualifiedAccess>]
type TransactionState =
    /// A producer has the transactional id, but has not begun a transaction.
    | Empty
    /// A transaction is open.
    | Ongoing
    /// The transaction will commit; markers are being written.
    | PrepareCommit
    /// The transaction will abort; markers are being written.
    | PrepareAbort
    /// The transaction has committed.
    | CompleteCommit
    /// The transaction has aborted.
    | CompleteAbort

/// The coordinator's state of a transactional id.
type Transaction = {
    /// The producer id of the producer that holds the transactional id.
    ProducerId: int64
    /// The newest epoch. Producers with an older one are fenced.
    ProducerEpoch: int16
    /// The producer id before this one, for retries by a producer that has not learned of the change; -1 for none.
    LastProducerId: int64
    /// The epoch before this one, for retries by a producer that has not learned of the change (KIP-360). -1 if its
    /// holder is fenced.
    LastProducerEpoch: int16
    /// The producer id that takes over after the transaction, because this one has no epochs left; -1 for none.
    NextProducerId: int64
    /// The longest time a transaction may be open, in milliseconds.
    TimeoutMs: int
    /// The state of the current or last transaction.
    State: TransactionState
    /// Whether the client speaks transactions v2 (KIP-890), where every end of a transaction raises the epoch.
    BumpsEpoch: bool
    /// The partitions of the open transaction, with the shard of each.
    Partitions: ImmutableDictionary<TopicPartition, int>
    /// The groups whose offsets are part of the transaction, with the shard of each.
    Groups: ImmutableDictionary<string, int>
    /// The start of the open transaction, or else of the last one, in milliseconds since 1970; -1 for none. Another
    /// broker's clock may have given the time, so only a waking broker counts the timeout from it.
    StartTimeMs: int64
    /// The time of the last change, in milliseconds since 1970.
    LastUpdateMs: int64
    /// The number of transactions begun. Batches, offsets and markers carry their transaction's number, so that a late
    /// one cannot pass for part of another transaction.
    Number: int64
}

/// The settings of the transaction rules, which are the same on every broker of a cluster.
type TransactionSettings = {
    /// The time for which an idle transactional id is kept (`transactional.id.expiration.ms`), in milliseconds.
    IdExpirationMs: int64
    /// The longest timeout that a producer may ask for (`transaction.max.timeout.ms`), in milliseconds.
    MaxTimeoutMs: int
} with

    /// Kafka's defaults.
    static member Default = { IdExpirationMs = 7L * 24L * 3_600_000L; MaxTimeoutMs = 900_000 }

/// A request for a producer id and epoch (InitProducerId with a transactional id).
type ProducerToInitialize = {
    /// An unused producer id, in case one is needed; -1 if the caller has none.
    NewProducerId: int64
    /// The longest time the producer's transactions may be open, in milliseconds.
    TimeoutMs: int
    /// The producer id that the producer goes on with (KIP-360); -1 for a new producer.
    KnownProducerId: int64
    /// The epoch that the producer has; -1 for a new producer.
    KnownProducerEpoch: int16
}

/// An addition to a transaction: AddPartitionsToTxn, AddOffsetsToTxn, or a request of transactions v2 that adds its own
/// partitions.
type TransactionAddition = {
    /// The producer that adds.
    ProducerId: int64
    /// The producer's epoch.
    ProducerEpoch: int16
    /// The partitions to add, with the shard of each.
    Partitions: struct (TopicPartition * int)[]
    /// The groups to add, with the shard of each.
    Groups: struct (string * int)[]
    /// Whether the client speaks transactions v2.
    BumpsEpoch: bool
}

/// A control batch in the payload of a command.
[<Struct>]
type MarkerToAppend = {
    /// The producer epoch in the control batch.
    ProducerEpoch: int16
    /// The length of the control batch, in bytes.
    Length: int
    /// The timestamp of the control batch, in milliseconds since 1970.
    TimestampMs: int64
}

/// A producer's request to end its transaction (EndTxn).
type TransactionToEnd = {
    /// The shard that coordinates the transaction.
    Shard: int
    /// The producer that ends its transaction.
    ProducerId: int64
    /// The producer's epoch.
    ProducerEpoch: int16
    /// The number of the transaction that was open when the request came; -1 for whichever is open. In transactions v1
    /// the epoch alone does not tell one transaction from the next.
    Number: int64
    /// Whether to commit; otherwise abort.
    IsCommit: bool
    /// Whether the client speaks transactions v2.
    BumpsEpoch: bool
    /// An unused producer id, in case the epochs are used up; -1 if the caller has none.
    NextProducerId: int64
    /// The control batch, with the epoch after the end.
    Marker: MarkerToAppend
}

/// The coordinator's own request to abort a transaction. The abort raises the epoch, as every end does in transactions
/// v2. The transaction's producer may ask for the new epoch.
type TransactionToFence = {
    /// The shard that coordinates the transaction.
    Shard: int
    /// The producer whose transaction is aborted.
    ProducerId: int64
    /// The number of the transaction.
    Number: int64
    /// An unused producer id if the epochs are used up; -1 otherwise.
    NextProducerId: int64
    /// The control batch, with the epoch after the producer's.
    Marker: MarkerToAppend
}

/// The work of one shard at the end of a transaction.
type MarkersToWrite = {
    /// The producer whose transaction ends.
    ProducerId: int64
    /// The number of the transaction.
    Number: int64
    /// Whether the transaction commits; otherwise it aborts.
    IsCommit: bool
    /// The transaction's partitions in the shard.
    Partitions: TopicPartition[]
    /// The transaction's groups in the shard.
    Groups: string[]
    /// The control batch to append.
    Marker: MarkerToAppend
}

/// Commands to a transactional id.
type TransactionCommand =
    /// Give a producer its id and epoch (InitProducerId).
    | InitializeProducer of producer: ProducerToInitialize
    /// Begin a transaction if none is open, and add to it.
    | AddToTransaction of addition: TransactionAddition
    /// End a transaction as its producer asks (EndTxn).
    | EndTransaction of ending: TransactionToEnd
    /// Abort a transaction that has been open for too long, or whose transactional id another producer takes over.
    | FenceTransaction of fencing: TransactionToFence
    /// Note that all markers of the transaction have been written.
    | CompleteTransaction of number: int64

/// The id and epoch that InitProducerId gave to a producer.
type InitializedProducer = {
    /// The producer id.
    ProducerId: int64
    /// The producer's epoch.
    ProducerEpoch: int16
    /// The producer id before this one; -1 for none.
    LastProducerId: int64
    /// The epoch before this one; -1 if its holder is fenced.
    LastProducerEpoch: int16
    /// The longest time the producer's transactions may be open, in milliseconds.
    TimeoutMs: int
}

/// An addition to a transaction.
type AddedToTransaction = {
    /// The number of the transaction. A number above the last one begins a new transaction.
    Number: int64
    /// Whether the client speaks transactions v2 (KIP-890).
    BumpsEpoch: bool
    /// The added partitions, with the shard of each.
    Partitions: struct (TopicPartition * int)[]
    /// The added groups, with the shard of each.
    Groups: struct (string * int)[]
}

/// The decision how a transaction ends.
type PreparedTransaction = {
    /// Whether the transaction commits; otherwise it aborts.
    IsCommit: bool
    /// Whether the end raises the epoch, as in transactions v2 (KIP-890).
    BumpsEpoch: bool
    /// The epoch of the markers and of the producer's next transaction.
    ProducerEpoch: int16
    /// The epoch before this one; -1 if its holder is fenced.
    LastProducerEpoch: int16
    /// The producer id that takes over after the transaction; -1 for none.
    NextProducerId: int64
}

/// Events of a transactional id.
type TransactionEvent =
    /// A producer got the transactional id.
    | ProducerInitialized of producer: InitializedProducer
    /// A transaction has begun or grown.
    | TransactionGrew of added: AddedToTransaction
    /// The end of a transaction was decided: commit or abort.
    | TransactionPrepared of prepared: PreparedTransaction
    /// All markers of the transaction have been written.
    | TransactionCompleted
    /// The transactional id was idle for too long, and is forgotten.
    | TransactionalIdExpired

/// The coordinator's reply.
type TransactionReply =
    /// The reply to InitializeProducer: the producer's id and epoch.
    | ProducerReady of producerId: int64 * producerEpoch: int16
    /// The command needs a new producer id: send it again with one.
    | NeedsProducerId
    /// The reply to InitializeProducer: abort the open transaction first (`FenceTransaction`).
    | TransactionIsOpen
    /// The previous transaction is not complete: complete it, and send the command again.
    | TransactionIsEnding
    /// The reply to AddToTransaction: everything in it is part of this transaction.
    | InTransaction of number: int64
    /// The reply to EndTransaction: the end is decided, and the producer goes on with this id and epoch.
    | TransactionDecided of producerId: int64 * producerEpoch: int16
    /// The reply to EndTransaction: another transaction is open than the one named.
    | AnotherTransaction
    /// The command changed nothing.
    | TransactionRefused of refusal: Refusal
    /// The reply to commands that have nothing to report.
    | TransactionDone

/// The state of a transactional id: how events change it, and how it is read.
[<RequireQualifiedAccess; CompilationRepresentation(CompilationRepresentationFlags.ModuleSuffix)>]
module Transaction =
    /// The highest epoch. Only fencing uses it; no producer ever gets it.
    [<Literal>]
    let LastEpoch = System.Int16.MaxValue

    /// A batch in `AppendInTransaction` has this number if it belongs to the transaction that the command adds to.
    [<Literal>]
    let ThisOne = -1L

    /// The state before the first event.
    let initial = {
        ProducerId = Absent.ProducerId
        ProducerEpoch = Absent.ProducerEpoch
        LastProducerId = Absent.ProducerId
        LastProducerEpoch = Absent.ProducerEpoch
        NextProducerId = Absent.ProducerId
        TimeoutMs = 0
        State = TransactionState.Empty
        BumpsEpoch = false
        Partitions = ImmutableDictionary<TopicPartition, int>.Empty
        Groups = ImmutableDictionary<string, int>.Empty
        StartTimeMs = Absent.TimestampMs
        LastUpdateMs = 0L
        Number = 0L
    }

    /// Whether the end of the transaction is decided but not all markers are written.
    let isPrepared (transaction: Transaction) =
        match transaction.State with
        | TransactionState.PrepareCommit
        | TransactionState.PrepareAbort -> true
        | TransactionState.Empty
        | TransactionState.Ongoing
        | TransactionState.CompleteCommit
        | TransactionState.CompleteAbort -> false

    /// Whether a transaction is open.
    let isOngoing (transaction: Transaction) =
        transaction.State = TransactionState.Ongoing

    /// Whether only the fencing epoch is left after this one.
    let isExhausted (producerEpoch: int16) = producerEpoch >= LastEpoch - 1s

    /// The work of a shard at the end of a transaction, whose end must be decided.
    let markers (shard: int) (marker: MarkerToAppend) (transaction: Transaction) : MarkersToWrite = {
        ProducerId = transaction.ProducerId
        Number = transaction.Number
        IsCommit = transaction.State = TransactionState.PrepareCommit
        Partitions = [|
            for KeyValue(partition, placed) in transaction.Partitions do
                if placed = shard then
                    partition
        |]
        // Sort by name, because the order of a dictionary differs between processes.
        Groups =
            Array.sort [|
                for KeyValue(group, placed) in transaction.Groups do
                    if placed = shard then
                        group
            |]
        Marker = marker
    }

    /// The shards that take part in the transaction, without its coordinator's.
    let otherShards (shard: int) (transaction: Transaction) =
        Seq.append transaction.Partitions.Values transaction.Groups.Values
        |> Seq.filter (fun placed -> placed <> shard)
        |> Seq.distinct
        |> Seq.sort
        |> Seq.toArray

    let private grow (context: EntryContext) (added: AddedToTransaction) (transaction: Transaction) : Transaction =
        let partitions =
            added.Partitions
            |> Seq.map (fun (struct (partition, shard)) -> System.Collections.Generic.KeyValuePair(partition, shard))

        let groups =
            added.Groups
            |> Seq.map (fun (struct (group, shard)) -> System.Collections.Generic.KeyValuePair(group, shard))

        {
            transaction with
                State = TransactionState.Ongoing
                BumpsEpoch = added.BumpsEpoch
                Number = added.Number
                Partitions = transaction.Partitions.SetItems partitions
                Groups = transaction.Groups.SetItems groups
                StartTimeMs =
                    if added.Number > transaction.Number then
                        context.TimeMs
                    else
                        transaction.StartTimeMs
                LastUpdateMs = context.TimeMs
        }

    let private complete (context: EntryContext) (transaction: Transaction) : Transaction =
        let ended = {
            transaction with
                State =
                    if transaction.State = TransactionState.PrepareCommit then
                        TransactionState.CompleteCommit
                    else
                        TransactionState.CompleteAbort
                Partitions = initial.Partitions
                Groups = initial.Groups
                LastUpdateMs = context.TimeMs
        }

        if transaction.NextProducerId = Absent.ProducerId then
            ended
        else
            {
                ended with
                    ProducerId = transaction.NextProducerId
                    ProducerEpoch = 0s
                    LastProducerId = transaction.ProducerId
                    NextProducerId = Absent.ProducerId
            }

    /// Applies one event. `Shard.evolve` removes the transactional id on `TransactionalIdExpired`.
    let evolve (transaction: Transaction) (event: TransactionEvent) (context: EntryContext) : Transaction =
        match event with
        | ProducerInitialized producer -> {
            transaction with
                ProducerId = producer.ProducerId
                ProducerEpoch = producer.ProducerEpoch
                LastProducerId = producer.LastProducerId
                LastProducerEpoch = producer.LastProducerEpoch
                TimeoutMs = producer.TimeoutMs
                State = TransactionState.Empty
                StartTimeMs = Absent.TimestampMs
                LastUpdateMs = context.TimeMs
          }
        | TransactionGrew added -> grow context added transaction
        | TransactionPrepared prepared -> {
            transaction with
                State =
                    if prepared.IsCommit then
                        TransactionState.PrepareCommit
                    else
                        TransactionState.PrepareAbort
                BumpsEpoch = prepared.BumpsEpoch
                ProducerEpoch = prepared.ProducerEpoch
                LastProducerEpoch = prepared.LastProducerEpoch
                NextProducerId = prepared.NextProducerId
                // In transactions v2 a client may abort without having begun a transaction.
                StartTimeMs =
                    if isOngoing transaction then
                        transaction.StartTimeMs
                    else
                        context.TimeMs
                LastUpdateMs = context.TimeMs
          }
        | TransactionCompleted -> complete context transaction
        | TransactionalIdExpired -> initial

    /// Removes the partitions of deleted topics, which need no markers.
    let forgetTopics (topicIds: HashSet<TopicId>) (transaction: Transaction) : Transaction =
        let gone = [|
            for partition in transaction.Partitions.Keys do
                if topicIds.Contains partition.TopicId then
                    partition
        |]

        if gone.Length = 0 then
            transaction
        else
            { transaction with Partitions = transaction.Partitions.RemoveRange gone }
