namespace Tansu.PropertyTests.Simulation.Clients

open System
open System.Threading.Tasks
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Tool.Consistency
open Tansu.PropertyTests.Simulation

/// A consumer with manually assigned partitions. Its group is named after the client.
type Consumer(context: ClientContext, partitions: Partition list) =
    let client = ClusterClient(context, partitions |> List.map _.Topic)
    let history = context.History
    let maxWait = TimeSpan.FromMilliseconds 500.0

    let listOffset (partition: Partition) (timestamp: int64) =
        task {
            let request = Requests.listOffsets false partition.Topic partition.Index timestamp

            match! client.Call(LeaderOf partition, request, 7s) with
            | { Error = ErrorCode.None; Response = Some(response: ListOffsetsResponse) } ->
                return Some(response.Topics[0].Partitions[0].Offset)
            | _ -> return None
        }

    let fetch (poll: RecordPoll) (maxBytes: int) =
        task {
            let partition, from = poll.Partition, poll.NextOffset

            let request =
                Requests.fetch poll.IsReadCommitted maxWait maxBytes partition.Topic partition.Index from

            let! (result: CallResult<FetchResponse>) =
                client.Call(LeaderOf poll.Partition, request, 12s)

            // A throttled response has no partitions.
            if result.Error = ErrorCode.None then
                result.Response.Value.Responses
                |> Array.collect _.Partitions
                |> Array.iter (ClientRecords.consume poll)

            context.Log(fun () -> $"{poll.Partition} read from {from} to {poll.NextOffset}")
            return result.Error
        }

    member _.StartOffset(partition: Partition) = listOffset partition -2L
    member _.EndOffset(partition: Partition) = listOffset partition -1L
    member _.OffsetAt(partition: Partition, timestampMs: int64) = listOffset partition timestampMs

    /// Fetches once and returns the new position, with `auto.offset.reset=earliest`.
    member this.Poll(partition: Partition, position: int64, isReadCommitted: bool) : Task<int64> =
        task {
            let poll =
                history.Invoke(RecordPoll(context.Name, partition, position, isReadCommitted))

            let! error = fetch poll (context.Pick [ 300; 1 <<< 20; 1 <<< 20 ])

            history.Complete(
                poll,
                (if error = ErrorCode.None then
                     OperationResult.Succeeded
                 else
                     OperationResult.Failed)
            )

            if error = ErrorCode.OffsetOutOfRange then
                context.Note "offset reset"
                let! start = this.StartOffset partition
                return defaultArg start position
            else
                return poll.NextOffset
        }

    /// Reads a whole partition, waiting for open transactions. Returns false after an error.
    member this.TryReadAll(partition: Partition, isReadCommitted: bool) : Task<bool> =
        task {
            let! startOffset = this.StartOffset partition
            let start = defaultArg startOffset 0L

            let poll =
                history.Invoke(
                    RecordPoll(context.Name, partition, start, isReadCommitted, IsFinal = true, LogStartOffset = start)
                )

            let! endOffset = this.EndOffset partition
            let mutable isIntact = startOffset.IsSome && endOffset.IsSome

            while isIntact && poll.NextOffset < endOffset.Value do
                let! error = fetch poll (1 <<< 20)
                isIntact <- error = ErrorCode.None

            history.Complete(
                poll,
                (if isIntact then
                     OperationResult.Succeeded
                 else
                     OperationResult.Failed)
            )

            return isIntact
        }

    member _.Commit(partition: Partition, offset: int64) : Task<unit> =
        task {
            let commit = history.Invoke(GroupCommit(context.Name, partition, offset, null))

            let entry =
                OffsetCommitRequest.OffsetCommitRequestPartition(
                    PartitionIndex = partition.Index,
                    CommittedOffset = offset
                )

            let topic =
                OffsetCommitRequest.OffsetCommitRequestTopic(Name = partition.Topic, Partitions = [| entry |])

            let request = OffsetCommitRequest(GroupId = context.Name, Topics = [| topic |])
            let! result = client.Call(GroupCoordinator context.Name, request, 8s)
            commit.HasAbandonedRequest <- result.WasAbandoned
            history.Complete(commit, result.Outcome)
        }

    /// Fetches a group's stable offset. Returns false after an error.
    member _.TryFetchCommitted(group: string, partition: Partition) : Task<bool> =
        task {
            let operation = history.Invoke(GroupFetch(context.Name, group, partition))

            let topic =
                OffsetFetchRequest.OffsetFetchRequestTopic(
                    Name = partition.Topic,
                    PartitionIndexes = [| partition.Index |]
                )

            let request =
                OffsetFetchRequest(GroupId = group, Topics = [| topic |], RequireStable = true)

            let! (result: CallResult<OffsetFetchResponse>) =
                client.Call(GroupCoordinator group, request, 7s)

            if result.Error = ErrorCode.None then
                operation.Offset <- result.Response.Value.Topics[0].Partitions[0].CommittedOffset

            history.Complete(operation, result.Outcome)
            return result.Error = ErrorCode.None
        }

    member _.Close() = client.Close()
