namespace Tansu.Domain

open System.Collections.Generic

/// The part of a transaction that is open in one shard.
[<NoComparison>]
type TransactionPart = { PartShard: int; PartProducerId: int64; PartEpoch: int16; PartNumber: int64 }

/// Finds transactions that no coordinator will end. A rollback of the store can lose a transaction's beginning, while
/// a command that waited for the store still reaches another shard.
[<RequireQualifiedAccess>]
module HangingTransactions =
    /// The open parts whose transaction is not under way at its transactional id. The states may just be out of date.
    let find (states: ShardState[]) =
        let parts = HashSet<TransactionPart>()

        for shard in 0 .. states.Length - 1 do
            let add producerId epoch number =
                parts.Add { PartShard = shard; PartProducerId = producerId; PartEpoch = epoch; PartNumber = number }
                |> ignore

            for KeyValue(_, partition) in states[shard].Partitions do
                if not partition.OpenTransactions.IsEmpty then
                    for KeyValue(producerId, one) in partition.OpenTransactions do
                        add producerId partition.Producers[producerId].Epoch one.Number

            for KeyValue(_, group) in states[shard].Groups do
                if not group.Transactions.IsEmpty then
                    for KeyValue(producerId, one) in group.Transactions do
                        if not one.Offsets.IsEmpty then
                            add producerId one.Epoch one.Number

        if parts.Count > 0 then
            let underWay = Dictionary<int64, int64>()

            for state in states do
                for KeyValue(_, one) in state.Transactions do
                    if Transaction.isOngoing one || Transaction.isPrepared one then
                        underWay[one.ProducerId] <- one.Number

            parts.RemoveWhere(fun part -> snd (underWay.TryGetValue part.PartProducerId) = part.PartNumber)
            |> ignore

        parts

    /// Whether the store has lost only the markers of a commit. A rollback reuses numbers, so the epoch must fit too.
    let hasCommitted (states: ShardState[]) (part: TransactionPart) =
        let isItsCommit (one: Transaction) =
            one.State.IsCompleteCommit
            && one.ProducerId = part.PartProducerId
            && one.Number = part.PartNumber
            && one.ProducerEpoch = part.PartEpoch + (if one.BumpsEpoch then 1s else 0s)

        states
        |> Array.exists (fun state -> Seq.exists isItsCommit state.Transactions.Values)

    /// The markers that end a part. The shard ignores those that would end a later transaction of the producer.
    let markers (state: ShardState) (part: TransactionPart) isCommit (marker: MarkerToAppend) : MarkersToWrite = {
        ProducerId = part.PartProducerId
        Number = part.PartNumber
        IsCommit = isCommit
        Partitions = [|
            for KeyValue(key, partition) in state.Partitions do
                match partition.OpenTransactions.TryGetValue part.PartProducerId with
                | true, one when one.Number = part.PartNumber -> key
                | _ -> ()
        |]
        Groups =
            Array.sort [|
                for KeyValue(name, group) in state.Groups do
                    let one = Group.transactionOf part.PartProducerId group

                    if not one.Offsets.IsEmpty && one.Number = part.PartNumber then
                        name
            |]
        Marker = marker
    }
