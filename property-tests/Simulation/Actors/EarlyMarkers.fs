/// The control `MarkersFirst`: a broker writes commit markers to other shards before the transaction is decided.
module Tansu.PropertyTests.Simulation.EarlyMarkers

open System
open System.Threading.Tasks
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.Engine.Transactions
open Tansu.Log

let write (timeout: TimeSpan) (transactionalId: string) (producerId: int64, epoch: int16) (broker: Broker) =
    task {
        let transactions = broker.Engine.Transactions
        do! transactions.CatchUpAsync(transactionalId, timeout)

        let ongoing =
            transactions.FindOngoing(TransactionalProducer(transactionalId, producerId, epoch, false))

        if not (isNull (box ongoing)) then
            let prepared = { ongoing with State = TransactionState.PrepareCommit }

            let bytes =
                EndTransactionMarker(ControlRecordType.Commit, 0).ToBatch(producerId, epoch, 0L)

            let marker = { ProducerEpoch = epoch; Length = bytes.Length; TimestampMs = 0L }

            for shard in Transaction.otherShards (transactions.ShardOf transactionalId) ongoing do
                let command = WriteMarkers(Transaction.markers shard marker prepared)
                let payload = Payload [| ReadOnlyMemory bytes; ReadOnlyMemory [| 0uy |] |]
                do! broker.Engine.Shards[shard].Replica.SubmitAsync(command, payload, timeout) :> Task
    }
