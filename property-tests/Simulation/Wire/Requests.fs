/// Builds the requests of producers and consumers. Topics go by name, and a producer is its id and epoch.
[<RequireQualifiedAccess>]
module Tansu.PropertyTests.Simulation.Requests

open System
open Tansu.Codec
open Tansu.Codec.Messages

/// Whether Kafka's clients repeat a request after this error.
let isRetriable (error: ErrorCode) =
    match error with
    | ErrorCode.RequestTimedOut
    | ErrorCode.KafkaStorageError
    | ErrorCode.NotEnoughReplicas
    | ErrorCode.NotLeaderOrFollower
    | ErrorCode.UnknownTopicOrPartition
    | ErrorCode.NotCoordinator
    | ErrorCode.CoordinatorNotAvailable
    | ErrorCode.CoordinatorLoadInProgress
    | ErrorCode.ConcurrentTransactions
    | ErrorCode.UnstableOffsetCommit -> true
    | _ -> false

let private isolation isCommitted = if isCommitted then 1y else 0y

/// Produce, with one topic entry for each batch. Version 12 implies transactions v2.
let produceAll (transactionalId: string) (timeout: TimeSpan) (batches: (string * int * byte[]) list) =
    let entry (topic, partition, bytes: byte[]) =
        let data =
            ProduceRequest.PartitionProduceData(Index = partition, Records = RecordBytes(ReadOnlyMemory bytes))

        ProduceRequest.TopicProduceData(Name = topic, PartitionData = [| data |])

    ProduceRequest(
        TransactionalId = transactionalId,
        Acks = -1s,
        TimeoutMs = int timeout.TotalMilliseconds,
        TopicData = Array.map entry (Array.ofList batches)
    )

let produce transactionalId timeout topic partition bytes =
    produceAll transactionalId timeout [ topic, partition, bytes ]

/// Fetch without a session, up to version 12.
let fetch isCommitted (maxWait: TimeSpan) (maxBytes: int) (topic: string) (partition: int) (offset: int64) =
    let wanted =
        FetchRequest.FetchPartition(Partition = partition, FetchOffset = offset, PartitionMaxBytes = maxBytes)

    FetchRequest(
        MaxWaitMs = int maxWait.TotalMilliseconds,
        MinBytes = 1,
        MaxBytes = maxBytes,
        IsolationLevel = isolation isCommitted,
        Topics = [| FetchRequest.FetchTopic(Topic = topic, Partitions = [| wanted |]) |]
    )

/// ListOffsets. The timestamp -1 asks for the end, and -2 for the log start offset.
let listOffsets isCommitted (topic: string) (partition: int) (timestamp: int64) =
    let wanted =
        ListOffsetsRequest.ListOffsetsPartition(PartitionIndex = partition, Timestamp = timestamp)

    ListOffsetsRequest(
        ReplicaId = -1,
        IsolationLevel = isolation isCommitted,
        Topics = [|
            ListOffsetsRequest.ListOffsetsTopic(Name = topic, Partitions = [| wanted |])
        |]
    )

let initProducerId (transactionalId: string) (timeout: TimeSpan) (producerId: int64, epoch: int16) =
    InitProducerIdRequest(
        TransactionalId = transactionalId,
        TransactionTimeoutMs = int timeout.TotalMilliseconds,
        ProducerId = producerId,
        ProducerEpoch = epoch
    )

/// AddPartitionsToTxn, up to version 3.
let addPartitions (transactionalId: string) (producerId: int64, epoch: int16) (partitions: (string * int) list) =
    AddPartitionsToTxnRequest(
        V3AndBelowTransactionalId = transactionalId,
        V3AndBelowProducerId = producerId,
        V3AndBelowProducerEpoch = epoch,
        V3AndBelowTopics = [|
            for topic, partition in partitions ->
                AddPartitionsToTxnRequest.AddPartitionsToTxnTopic(Name = topic, Partitions = [| partition |])
        |]
    )

let addOffsets (transactionalId: string) (producerId: int64, epoch: int16) (groupId: string) =
    AddOffsetsToTxnRequest(
        TransactionalId = transactionalId,
        ProducerId = producerId,
        ProducerEpoch = epoch,
        GroupId = groupId
    )

/// TxnOffsetCommit without a group member. Version 5 implies transactions v2.
let txnOffsetCommit (transactionalId: string) (producerId: int64, epoch: int16) (groupId: string) offsets =
    let entry (topic: string, partition: int, offset: int64) =
        let wanted =
            TxnOffsetCommitRequest.TxnOffsetCommitRequestPartition(PartitionIndex = partition, CommittedOffset = offset)

        TxnOffsetCommitRequest.TxnOffsetCommitRequestTopic(Name = topic, Partitions = [| wanted |])

    TxnOffsetCommitRequest(
        TransactionalId = transactionalId,
        GroupId = groupId,
        ProducerId = producerId,
        ProducerEpoch = epoch,
        Topics = Array.map entry (Array.ofList offsets)
    )

/// EndTxn. Version 5 implies transactions v2.
let endTxn (transactionalId: string) (producerId: int64, epoch: int16) (isCommit: bool) =
    EndTxnRequest(
        TransactionalId = transactionalId,
        ProducerId = producerId,
        ProducerEpoch = epoch,
        Committed = isCommit
    )

/// OffsetFetch for an offset that no open transaction can change, in version 7.
let stableOffset (groupId: string) (topic: string) (partition: int) =
    let wanted =
        OffsetFetchRequest.OffsetFetchRequestTopic(Name = topic, PartitionIndexes = [| partition |])

    OffsetFetchRequest(GroupId = groupId, Topics = [| wanted |], RequireStable = true)

/// Returns the first error code anywhere in a response, or `ErrorCode.None`.
let errorOf (response: IHasErrors) =
    let errors = ResizeArray()

    response.CountErrors
        {
            new IErrorCounter with
                member _.Count error = errors.Add error
        }

    errors
    |> Seq.tryFind ((<>) ErrorCode.OperationNotAttempted)
    |> Option.defaultValue ErrorCode.None
