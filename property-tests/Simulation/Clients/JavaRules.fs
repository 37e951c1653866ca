namespace Tansu.PropertyTests.Simulation.Clients

open System.Collections.Generic
open Tansu.Codec

/// Models the Java producer's `Sender`, `RecordAccumulator` and `TransactionManager`. An epoch bump renumbers the
/// affected partition at once, and every other partition after its batches have completed.
type JavaRules(state: ProducerState) =
    /// Partitions with an expired batch that may be stored, and the sequence number after that batch.
    let unresolved = Dictionary<PartitionQueue, int>()

    let bump (queue: PartitionQueue) isGapReported =
        state.BumpEpoch()
        queue.Renumber(state.Identity, isGapReported)
        unresolved.Remove queue |> ignore

    let onOutOfOrder (queue: PartitionQueue) (batch: PendingBatch) =
        match unresolved.TryGetValue queue with
        | true, next when next = batch.Sequence -> bump queue false
        | true, _ -> ()
        | _ when batch.IsRenumbered || batch.Sequence <> queue.NextAcknowledged -> ()
        | _ when state.IsTransactional -> state.Reject(queue, batch, ErrorCode.OutOfOrderSequenceNumber)
        | _ -> bump queue true

    interface IRetryRules with
        member _.Prepare() =
            for queue in state.Queues do
                if not queue.HasSequencedBatches then
                    if unresolved.Remove queue && queue.NextSequence <> queue.NextAcknowledged then
                        state.BumpEpoch()

            for queue in state.Queues do
                if not queue.HasSequencedBatches && queue.Identity <> state.Identity then
                    queue.Renumber(state.Identity, false)

        // Retries go one at a time. New batches go to a new leader while older ones are in flight to the old one.
        member _.MaySend(queue, batch, _) =
            if batch.HasSequence then
                queue.Batches[0] = batch
            else
                queue.Identity = state.Identity && not (unresolved.ContainsKey queue)

        member _.OnSuccess(_, _) = ()

        member _.OnError(queue, batch, error) =
            match error with
            | ErrorCode.OutOfOrderSequenceNumber -> onOutOfOrder queue batch
            | ErrorCode.UnknownProducerId when batch.IsRenumbered -> ()
            | ErrorCode.UnknownProducerId when not state.IsTransactional -> bump queue false
            | ErrorCode.ClusterAuthorizationFailed
            | ErrorCode.TransactionalIdAuthorizationFailed
            | ErrorCode.ProducerFenced
            | ErrorCode.UnsupportedVersion -> state.FailFatally error
            | _ when Errors.isRetriable error -> ()
            | _ ->
                state.Reject(queue, batch, error)

                if state.IsSequenced && not state.IsTransactional then
                    bump queue false

        member _.OnExpired(queue, batch) = unresolved[queue] <- batch.NextSequence
