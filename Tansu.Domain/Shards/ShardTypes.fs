namespace Tansu.Domain

open System.Collections.Immutable

/// The settings of a shard's rules, which are the same on every broker of a cluster.
type ShardSettings = {
    /// The time for which an idle producer's state is kept (`producer.id.expiration.ms`), in milliseconds.
    ProducerIdExpirationMs: int64
    /// The settings of consumer groups.
    Groups: GroupSettings
    /// The settings of transactions.
    Transactions: TransactionSettings
}

/// A broker's claim to compact a shard. The claim saves other brokers the same work; two compactors at once do no harm.
[<Struct>]
type CompactorClaim = {
    /// A number that identifies the broker.
    Broker: int64
    /// The time of the entry with the claim, in milliseconds since 1970.
    AtMs: int64
}

/// The state of one shard, with the partitions that were placed on it.
type ShardState = {
    /// Partitions that were ever written to.
    Partitions: PartitionTable
    /// Deleted topics, with the time at which the shard dropped them. A late append must not bring them back.
    RemovedTopics: ImmutableDictionary<TopicId, int64>
    /// Groups, by group id. A group is here while it has members or committed offsets, and for some time afterwards.
    Groups: ImmutableDictionary<string, Group>
    /// Data objects named before this time (milliseconds since 1970) were deleted, unless anything referred to them
    /// then.
    ObjectsCollectedBeforeMs: int64
    /// The number of chunks and pages in each object, by name. Those that pages list count too. For an object with a
    /// row in the ledger this is only the change since, which is mostly negative. No number is 0.
    Objects: ImmutableDictionary<string, int>
    /// Unneeded objects that have not been deleted yet, by name, with the time when the last chunk or page left them
    /// (milliseconds since 1970).
    Garbage: ImmutableDictionary<string, int64>
    /// Pages that no partition has any more, but whose chunks are still counted in `Objects`.
    DeadPages: ImmutableList<IndexPage>
    /// The counts of older objects.
    Ledger: Ledger
    /// The broker that compacts the shard, with the time of its last claim.
    Compactor: CompactorClaim voption
    /// The transactional ids that this shard coordinates.
    Transactions: ImmutableDictionary<string, Transaction>
    /// The format level of the shard's log. No rule depends on it: the decider raises it with the first change.
    Level: int
    /// The newest retention epoch of the catalog that the shard was told of.
    RetentionEpoch: int64
    /// The runs with idle producers, transactional ids and groups. The array is never changed.
    Archive: ArchiveRun[]
}

/// The key of a row that may be in the archive.
[<RequireQualifiedAccess; NoComparison>]
type ArchiveKey =
    /// A producer in a partition.
    | OfProducer of partition: TopicPartition * producerId: int64
    /// A transactional id.
    | OfTransaction of transactionalId: string
    /// A group.
    | OfGroup of groupId: string

/// A part of the state that can move to the archive.
[<RequireQualifiedAccess; NoComparison>]
type ArchiveRow =
    /// A producer in a partition.
    | OfProducer of partition: TopicPartition * producerId: int64 * producer: Producer
    /// A transactional id.
    | OfTransaction of transactionalId: string * transaction: Transaction
    /// A group.
    | OfGroup of groupId: string * group: Group

    /// The row's key.
    member this.Key =
        match this with
        | ArchiveRow.OfProducer(partition, id, _) -> ArchiveKey.OfProducer(partition, id)
        | ArchiveRow.OfTransaction(id, _) -> ArchiveKey.OfTransaction id
        | ArchiveRow.OfGroup(id, _) -> ArchiveKey.OfGroup id

/// DeleteRecords for one partition.
[<Struct; NoComparison>]
type RecordsToDelete = {
    /// The partition.
    Partition: TopicPartition
    /// The new log start offset; -1 for the high watermark.
    BeforeOffset: int64
}

/// A page that no partition has any more, with its content.
[<NoComparison>]
type PageToFree = {
    /// The page.
    Page: IndexPage
    /// The number of the page's chunks in each object.
    References: struct (string * int)[]
    /// The pages that a branch lists. They are dead pages from now on.
    Listed: IndexPage[]
}

/// A compactor's proposal to replace chunks of a partition. The shard refuses it if the partition no longer has the
/// chunks that the compactor read.
[<NoComparison>]
type ChunksToReplace = {
    /// The chunks and pages that the partition gets.
    New: ChunksReplaced
    /// The pages that the compactor found in that range.
    OldPages: IndexPage[]
    /// The chunks that the compactor found in that range.
    OldChunks: Chunk[]
}

/// A restored partition, apart from its pages and chunks.
[<NoComparison>]
type PartitionBounds = {
    /// The partition, in the new topic.
    BoundsOf: TopicPartition
    /// The log start offset.
    FirstKeptOffset: int64
    /// The high watermark.
    EndOfRecords: int64
    /// The aborted transactions, in the order of their markers.
    AbortedBefore: AbortedTransaction[]
}

/// The positions of a group in a restored topic.
[<NoComparison>]
type GroupPositions = {
    /// The group's id.
    PositionsOf: string
    /// The committed offsets.
    CommittedPositions: OffsetToCommit[]
    /// The start offsets, for a share group.
    SharedPositions: ShareOffset[]
    /// The finished records and the delivery counts after these start offsets.
    SettledPositions: (TopicPartition * ShareRange list)[]
}

/// The idle clients that do not expire yet, because the broker has just woken: those that were last active in a range
/// of time. Times are in milliseconds since 1970.
[<RequireQualifiedAccess>]
type ClientGrace = {
    /// The start (exclusive) of the range for committed offsets.
    OffsetsAfterMs: int64
    /// The start (exclusive) of the range for transactional ids.
    TransactionsAfterMs: int64
    /// The end of both ranges.
    WokeAtMs: int64
} with

    /// The grace that spares nobody.
    static member None: ClientGrace = { OffsetsAfterMs = 0L; TransactionsAfterMs = 0L; WokeAtMs = 0L }

    /// Whether an offset stays whose retention began at this time.
    member this.SparesOffset(sinceMs: int64) =
        sinceMs > this.OffsetsAfterMs && sinceMs <= this.WokeAtMs

    /// Whether a transactional id stays that was last used at this time.
    member this.SparesTransaction(sinceMs: int64) =
        sinceMs > this.TransactionsAfterMs && sinceMs <= this.WokeAtMs

/// Commands to a shard.
type ShardCommand =
    /// Append record batches; each one is judged by itself (Produce).
    | AppendBatches of batches: BatchToAppend[]
    /// Append records of another cluster at their own offsets, all or none (`tansu mirror`).
    | AppendCopy of copy: CopyToAppend
    /// Advance log start offsets (DeleteRecords).
    | DeleteRecords of requests: RecordsToDelete[]
    /// Drop all records of deleted topics.
    | RemoveTopics of topicIds: TopicId[]
    /// Forget idle producers and transactional ids, expired offsets, and marks of topics that were removed long ago.
    | ForgetExpired
    /// Forbid new references to data objects named before this time (milliseconds since 1970). Those without references
    /// can then be deleted.
    | CollectObjects of beforeMs: int64
    /// Claim the compaction of the shard. Refused while another broker's claim is younger than `leaseMs`.
    | ClaimCompaction of broker: int64 * leaseMs: int64
    /// Replace chunks; each request is judged by itself. The new ones are in objects named at `namedAtMs` (milliseconds
    /// since 1970) or later.
    | ReplaceChunks of requests: ChunksToReplace[] * namedAtMs: int64
    /// Stop counting the chunks of dead pages. The sender has read the pages.
    | FreePages of pages: PageToFree[]
    /// Forget unneeded objects that have been deleted.
    | ForgetGarbage of objectNames: string[]
    /// Replace parts of the ledger. New objects were named at `namedAtMs` (milliseconds since 1970) or later.
    | ChangeLedger of change: LedgerChange * namedAtMs: int64
    /// Send a command to a group.
    | AskGroup of groupId: string * command: GroupCommand
    /// Note recent signs of life from members of groups.
    | MarkMembersSeen of members: struct (string * string[])[]
    /// Send a command to a transactional id that this shard coordinates.
    | AskTransaction of transactionalId: string * command: TransactionCommand
    /// Add to a transaction that this shard coordinates, and append its batches to partitions of this shard (KIP-890).
    | AppendInTransaction of transactionalId: string * addition: TransactionAddition * batches: BatchToAppend[]
    /// Add a group of this shard to a transaction that this shard coordinates, and commit offsets of the group
    /// (KIP-890).
    | CommitInGroupAndTransaction of
        transactionalId: string *
        addition: TransactionAddition *
        groupId: string *
        commit: TransactionalCommit
    /// End a transaction in the partitions and groups of this shard. Another shard coordinates it.
    | WriteMarkers of markers: MarkersToWrite
    /// Raise the log to the highest format level, whichever the sender names.
    | RaiseShardLevel of level: int
    /// Raise the shard's retention epoch to that of the catalog.
    | RaiseShardEpoch of epoch: int64
    /// Decide a command that destroys by settings of the catalog. The sender has found this retention epoch in the
    /// shard, and then checked the settings. `untilMs` is unused, but part of the messages of the last release.
    | Destroy of epoch: int64 * untilMs: int64 * command: ShardCommand
    /// Begin partitions of a restored topic, and append pages and chunks that another topic had at `momentMs`
    /// (milliseconds since 1970). All or none.
    | RestorePartitions of bounds: PartitionBounds[] * contents: ChunksReplaced[] * momentMs: int64
    /// Give a group its positions in a restored topic.
    | RestorePositions of positions: GroupPositions
    /// Replace runs of the archive. A new object was named at `namedAtMs` (milliseconds since 1970) or later.
    | ChangeArchive of proposal: ArchiveProposal * namedAtMs: int64
    /// Move aborted transactions into pages, whose objects were named or still needed at `namedAtMs`.
    | ArchiveAborted of moves: AbortedMove[] * namedAtMs: int64
    /// Like `ForgetExpired`, but as of the sender's time (milliseconds since 1970), and without the clients in a grace.
    | ForgetIdle of asOfMs: int64 * grace: ClientGrace

/// Events of a shard.
type ShardEvent =
    /// A batch was accepted.
    | BatchAppended of batch: BatchAppended
    /// The records before an offset were deleted.
    | LogStartOffsetAdvanced of partition: TopicPartition * logStartOffset: int64
    /// All partitions of a deleted topic were dropped.
    | TopicRemoved of topicId: TopicId
    /// Idle producers were forgotten.
    | ProducersExpired of partition: TopicPartition * producerIds: int64[]
    /// The mark of a removed topic was dropped.
    | RemovedTopicForgotten of topicId: TopicId
    /// New references to data objects named before this time are forbidden. Those without references are deleted.
    | ObjectsCollected of beforeMs: int64
    /// A compactor has rewritten records.
    | ChunksReplaced of replaced: ChunksReplaced
    /// The chunks of a dead page are no longer counted.
    | PageFreed of freed: PageToFree
    /// Unneeded objects have been deleted.
    | GarbageForgotten of objectNames: string[]
    /// Counts have moved from the state into the ledger, or rows of deleted objects have left it.
    | LedgerChanged of change: LedgerChange
    /// A broker has claimed the compaction of the shard, or renewed its claim.
    | CompactionClaimed of broker: int64
    /// A group has changed.
    | GroupChanged of groupId: string * event: GroupEvent
    /// A transaction has ended in a partition.
    | MarkerAppended of marker: TransactionMarker
    /// A transactional id has changed.
    | TransactionChanged of transactionalId: string * event: TransactionEvent
    /// The shard has a higher format level. Brokers that do not know the level cannot read past this event.
    | ShardLevelRaised of level: int
    /// A change in the catalog keeps more, so earlier plans to destroy are void.
    | ShardEpochRaised of epoch: int64
    /// A restored topic has a partition. `ChunksReplaced` brings its records.
    | PartitionRestored of bounds: PartitionBounds
    /// Runs of the archive were replaced, and archived rows have left the state.
    | ArchiveChanged of change: ArchiveChange
    /// A row of the archive is back in the state, because its client has returned.
    | Recalled of row: ArchiveRow
    /// Aborted transactions have moved into a page.
    | AbortedArchived of move: AbortedMove

/// The result for one partition of DeleteRecords.
[<Struct; NoComparison>]
type DeleteRecordsReply =
    /// The new log start offset.
    | LogStartsAt of logStartOffset: int64
    /// The log start offset did not change.
    | DeleteRefused of refusal: Refusal

/// A shard's reply. Results are in the order of the command.
type ShardReply =
    /// The reply to AppendBatches, and with one result to AppendCopy.
    | BatchesJudged of replies: AppendReply[]
    /// The reply to DeleteRecords.
    | RecordsDeleted of replies: DeleteRecordsReply[]
    /// The reply to AskGroup.
    | GroupAnswered of reply: GroupReply
    /// The reply to ClaimCompaction: whether the sender compacts the shard.
    | ClaimJudged of isGranted: bool
    /// The reply to commands that replace or restore objects: whether each replacement was made.
    | ReplacementsJudged of areMade: bool[]
    /// The reply to AskTransaction. Also to AppendInTransaction and CommitInGroupAndTransaction, if the transaction
    /// refused the addition.
    | TransactionAnswered of reply: TransactionReply
    /// The reply to Destroy if the sender has to check the settings again.
    | PlanOutdated
    /// The reply to commands that have nothing to report.
    | Done
