// The order that a shard's commands keep while some wait for an upload. See docs/internals/log.md.
namespace Tansu.Domain.Writers

open Tansu.Domain

/// A producer, group or topic whose commands must be decided in the order of their submission.
[<RequireQualifiedAccess; NoComparison>]
type Subject =
    | OfProducer of producerId: int64
    | OfTransactionalId of transactionalId: string
    | OfGroup of groupId: string
    /// Keeps the order of a producer without an id, which has reconnected. Older connections may pass.
    | OfPartition of partition: TopicPartition
    | RecordsOf of topicId: TopicId
    | DeletionOf of topicId: TopicId

/// Decides which commands may pass a command that waits. Those of one connection never do.
///
/// Brokers already commit the commands of different clients in any order. Only a client that has gone on without its
/// response, or an action that it has caused, could notice a change.
[<RequireQualifiedAccess>]
module Overtaking =
    let private ofBatches (batches: BatchToAppend[]) = [|
        for batch in batches do
            Subject.OfPartition batch.Partition
            Subject.RecordsOf batch.Partition.TopicId

            if batch.ProducerId >= 0L then
                Subject.OfProducer batch.ProducerId
    |]

    let private ofTransaction (command: TransactionCommand) = [|
        match command with
        | AddToTransaction addition -> Subject.OfProducer addition.ProducerId
        | EndTransaction ending -> Subject.OfProducer ending.ProducerId
        | FenceTransaction fencing -> Subject.OfProducer fencing.ProducerId
        | InitializeProducer _
        | CompleteTransaction _ -> ()
    |]

    /// The subjects that a waiting command holds up. Maintenance has none, and so never waits.
    let subjectsOf (command: ShardCommand) =
        match command with
        | AppendBatches batches -> ofBatches batches
        | AppendInTransaction(id, _, batches) -> Array.append [| Subject.OfTransactionalId id |] (ofBatches batches)
        | AppendCopy copy -> [| Subject.OfPartition copy.CopiedTo; Subject.RecordsOf copy.CopiedTo.TopicId |]
        | RemoveTopics topicIds -> Array.map Subject.DeletionOf topicIds
        | AskTransaction(id, asked) -> Array.append [| Subject.OfTransactionalId id |] (ofTransaction asked)
        | WriteMarkers markers -> [| Subject.OfProducer markers.ProducerId |]
        | CommitInGroupAndTransaction(id, _, groupId, commit) -> [|
            Subject.OfTransactionalId id
            Subject.OfGroup groupId
            Subject.OfProducer commit.ProducerId
          |]
        | AskGroup(groupId, CommitInTransaction commit) -> [|
            Subject.OfGroup groupId
            Subject.OfProducer commit.ProducerId
          |]
        | AskGroup(groupId, _) -> [| Subject.OfGroup groupId |]
        | DeleteRecords _
        | ForgetExpired
        | CollectObjects _
        | ClaimCompaction _
        | ReplaceChunks _
        | FreePages _
        | ForgetGarbage _
        | ChangeLedger _
        | MarkMembersSeen _
        | RaiseShardLevel _
        | RaiseShardEpoch _
        | Destroy _
        | RestorePartitions _
        | RestorePositions _
        | ChangeArchive _
        | ArchiveAborted _
        | ForgetIdle _ -> [||]

    /// The subject of waiting commands for which a command with this subject waits too.
    let awaitedBy (subject: Subject) =
        match subject with
        | Subject.RecordsOf topicId -> Subject.DeletionOf topicId
        | Subject.DeletionOf topicId -> Subject.RecordsOf topicId
        | Subject.OfProducer _
        | Subject.OfTransactionalId _
        | Subject.OfGroup _
        | Subject.OfPartition _ -> subject
