/// Requests to a broker that is either a program behind a socket or runs in this process.
module Tansu.PropertyTests.StoredData.Asking

open System
open System.Threading.Tasks
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.PropertyTests.EndToEnd.RawClients
open Tansu.PropertyTests.Handlers.Desk

/// Broker that answers one request after another.
type IBroker =
    /// Sends a request in this version. Returns the response, whose bytes are valid until the next request.
    abstract Ask<'Request, 'Response
        when 'Request :> IMessage<'Request>
        and 'Response: not struct
        and 'Response: null
        and 'Response :> IMessage<'Response>> : request: 'Request * version: int -> Task<'Response>

/// Broker in this process.
type HereBroker(desk: Desk) =
    interface IBroker with
        member _.Ask(request, version) = desk.Ask(request, version)

/// Broker behind a socket.
type DistantBroker(bootstrap: string) =
    let client = new RawClient(bootstrap)

    interface IBroker with
        member _.Ask<'Request, 'Response
            when 'Request :> IMessage<'Request>
            and 'Response: not struct
            and 'Response: null
            and 'Response :> IMessage<'Response>>
            (request: 'Request, version: int)
            =
            task {
                do! client.Send(frame request version)
                return! client.Receive<'Response> version
            }

    interface IDisposable with
        member _.Dispose() = (client :> IDisposable).Dispose()

let private expect (what: string) (code: ErrorCode) =
    if code <> ErrorCode.None then
        failwith $"{what}: {code}"

/// Partition, by the name of its topic.
type Place = { Topic: string; Partition: int }

/// Produces a batch. Returns the offset of its first record.
let produce (broker: IBroker) (transactionalId: string) (place: Place) (batch: byte array) =
    task {
        let request =
            ProduceRequest(
                TransactionalId = transactionalId,
                Acks = -1s,
                TimeoutMs = 30_000,
                TopicData = [|
                    ProduceRequest.TopicProduceData(
                        Name = place.Topic,
                        PartitionData = [|
                            ProduceRequest.PartitionProduceData(
                                Index = place.Partition,
                                Records = RecordBytes(ReadOnlyMemory batch)
                            )
                        |]
                    )
                |]
            )

        // From version 12 on the partition is added to the transaction.
        let version = if isNull transactionalId then 9 else 12
        let! response = broker.Ask<_, ProduceResponse>(request, version)
        let answer = response.Responses[0].PartitionResponses[0]
        expect $"producing to {place.Topic}-{place.Partition}" answer.ErrorCode
        return answer.BaseOffset
    }

/// Gets a producer id and an epoch: for the transactional id, or for an idempotent producer if that is null.
let initialize (broker: IBroker) (transactionalId: string) (timeoutMs: int) =
    task {
        let request =
            InitProducerIdRequest(TransactionalId = transactionalId, TransactionTimeoutMs = timeoutMs)

        let! response = broker.Ask<_, InitProducerIdResponse>(request, 5)
        expect $"a producer id for {transactionalId}" response.ErrorCode
        return response.ProducerId, response.ProducerEpoch
    }

/// Ends a transaction as clients of transactions v2 do.
let endTransaction (broker: IBroker) (transactionalId: string) (producerId: int64) (epoch: int16) (commits: bool) =
    task {
        let request =
            EndTxnRequest(
                TransactionalId = transactionalId,
                ProducerId = producerId,
                ProducerEpoch = epoch,
                Committed = commits
            )

        let! response = broker.Ask<_, EndTxnResponse>(request, 5)
        expect $"ending the transaction of {transactionalId}" response.ErrorCode
    }

/// Sender of an OffsetCommit. `Member` is empty for a client that commits without joining the group.
type Committer = { Group: string; Member: string; Instance: string; Generation: int }

/// Commits the offset of a partition, with the leader epoch of the record before it and a text as metadata.
let commitAt (broker: IBroker) (committer: Committer) (place: Place) (offset: int64) (epoch: int) (metadata: string) =
    task {
        let request =
            OffsetCommitRequest(
                GroupId = committer.Group,
                GenerationIdOrMemberEpoch = committer.Generation,
                MemberId = committer.Member,
                GroupInstanceId = committer.Instance,
                Topics = [|
                    OffsetCommitRequest.OffsetCommitRequestTopic(
                        Name = place.Topic,
                        Partitions = [|
                            OffsetCommitRequest.OffsetCommitRequestPartition(
                                PartitionIndex = place.Partition,
                                CommittedOffset = offset,
                                CommittedLeaderEpoch = epoch,
                                CommittedMetadata = metadata
                            )
                        |]
                    )
                |]
            )

        let send () =
            task {
                let! response = broker.Ask<_, OffsetCommitResponse>(request, 8)
                return response.Topics[0].Partitions[0].ErrorCode
            }

        let! first = send ()

        // A member that was idle at another broker may have to retry once, as every client does.
        let! code =
            if first = ErrorCode.CoordinatorLoadInProgress then
                send ()
            else
                Task.FromResult first

        expect $"{committer.Group} commits an offset of {place.Topic}" code
    }

/// Commits an offset with leader epoch 0, the only epoch that Tansu itself gives.
let commit broker committer place offset metadata =
    commitAt broker committer place offset 0 metadata

/// Fetches a partition from an offset on. `isolation` 1 means read_committed.
let fetchPartition (broker: IBroker) (isolation: sbyte) (place: Place) (offset: int64) =
    task {
        let request =
            FetchRequest(
                MaxWaitMs = 0,
                MinBytes = 1,
                MaxBytes = 50_000_000,
                IsolationLevel = isolation,
                SessionEpoch = -1,
                Topics = [|
                    FetchRequest.FetchTopic(
                        Topic = place.Topic,
                        Partitions = [|
                            FetchRequest.FetchPartition(
                                Partition = place.Partition,
                                FetchOffset = offset,
                                CurrentLeaderEpoch = -1,
                                PartitionMaxBytes = 50_000_000
                            )
                        |]
                    )
                |]
            )

        let! response = broker.Ask<_, FetchResponse>(request, 12)
        let answer = response.Responses[0].Partitions[0]
        expect $"reading {place.Topic}-{place.Partition} from {offset}" answer.ErrorCode
        return answer
    }

/// Creates a batch of one record. `producer` holds id, epoch and sequence of an idempotent producer.
let oneRecord (producer: (int64 * int16 * int) option) isTransactional (timestampMs: int64) (value: string) =
    let id, epoch, sequence = defaultArg producer (-1L, -1s, -1)

    let builder =
        RecordBatchBuilder(
            ProducerId = id,
            ProducerEpoch = epoch,
            BaseSequence = sequence,
            IsTransactional = isTransactional
        )

    let bytes = ReadOnlyMemory(Text.Encoding.UTF8.GetBytes value)
    builder.Append(timestampMs, bytes, bytes, ReadOnlySpan.Empty)
    builder.Build()

/// Returns the earliest (-2) or latest (-1) offset of a partition. `isolation` 1 means read_committed.
let listOffset (broker: IBroker) (isolation: sbyte) (place: Place) (timestamp: int64) =
    task {
        let request =
            ListOffsetsRequest(
                IsolationLevel = isolation,
                Topics = [|
                    ListOffsetsRequest.ListOffsetsTopic(
                        Name = place.Topic,
                        Partitions = [|
                            ListOffsetsRequest.ListOffsetsPartition(
                                PartitionIndex = place.Partition,
                                Timestamp = timestamp
                            )
                        |]
                    )
                |]
            )

        let! response = broker.Ask<_, ListOffsetsResponse>(request, 7)
        let answer = response.Topics[0].Partitions[0]
        expect $"offsets of {place.Topic}-{place.Partition}" answer.ErrorCode
        return answer.Offset
    }

/// Returns all partitions, ordered by topic and number.
let places (broker: IBroker) =
    task {
        let! metadata = broker.Ask<_, MetadataResponse>(MetadataRequest(Topics = null), 12)

        return [
            for topic in
                metadata.Topics
                |> Array.filter (fun topic -> not topic.IsInternal)
                |> Array.sortBy _.Name do
                for partition in 0 .. topic.Partitions.Length - 1 -> { Topic = topic.Name; Partition = partition }
        ]
    }

/// Returns the names of all groups in order.
let groupNames (broker: IBroker) =
    task {
        let! response = broker.Ask<_, ListGroupsResponse>(ListGroupsRequest(), 4)
        return [ for group in response.Groups -> group.GroupId ] |> List.sort
    }

let describeGroup (broker: IBroker) (group: string) =
    task {
        let! response =
            broker.Ask<_, DescribeGroupsResponse>(DescribeGroupsRequest(Groups = [| group |]), 5)

        return response.Groups[0]
    }

/// Returns the committed offsets of a group: partition, then offset, epoch, metadata and error. With `isStable`,
/// offsets that an open transaction may change have an error.
let committedOffsets (broker: IBroker) (isStable: bool) (group: string) =
    task {
        let request =
            OffsetFetchRequest(
                RequireStable = isStable,
                Groups = [| OffsetFetchRequest.OffsetFetchRequestGroup(GroupId = group, Topics = null) |]
            )

        let! response = broker.Ask<_, OffsetFetchResponse>(request, 8)

        return [
            for topic in response.Groups[0].Topics |> Array.sortBy _.Name do
                for one in topic.Partitions |> Array.sortBy _.PartitionIndex ->
                    { Topic = topic.Name; Partition = one.PartitionIndex },
                    (one.CommittedOffset, one.CommittedLeaderEpoch, one.Metadata, one.ErrorCode)
        ]
    }

/// Returns the states of all transactional ids, ordered by id.
let transactions (broker: IBroker) =
    task {
        let! listed = broker.Ask<_, ListTransactionsResponse>(ListTransactionsRequest(), 0)

        let ids =
            [| for found in listed.TransactionStates -> found.TransactionalId |]
            |> Array.sort

        let! response =
            broker.Ask<_, DescribeTransactionsResponse>(DescribeTransactionsRequest(TransactionalIds = ids), 0)

        return response.TransactionStates |> Array.sortBy _.TransactionalId
    }

/// Returns the producers that a partition remembers.
let producersOf (broker: IBroker) (place: Place) =
    task {
        let request =
            DescribeProducersRequest(
                Topics = [|
                    DescribeProducersRequest.TopicRequest(Name = place.Topic, PartitionIndexes = [| place.Partition |])
                |]
            )

        let! response = broker.Ask<_, DescribeProducersResponse>(request, 0)
        return response.Topics[0].Partitions[0].ActiveProducers |> Array.sortBy _.ProducerId
    }
