/// Reference model of partitions with idempotent producers, for Laws.fs. It keeps every batch in a plain list.
module Tansu.PropertyTests.Domain.PartitionModel

open Tansu.Domain
open Tansu.PropertyTests.Domain.Given

type SentBatch = { First: int; Last: int; Offset: int64 }

/// A producer's consecutive batches in its current epoch, newest first.
type Sender = { Epoch: int16; Sent: SentBatch list; LastMs: int64 }

type Log = { Start: int64; End: int64; Senders: Map<int64, Sender>; IsRemoved: bool }

let empty = { Start = 0L; End = 0L; Senders = Map.empty; IsRemoved = false }

let private isExpired nowMs (sender: Sender) =
    nowMs - sender.LastMs >= shardSettings.ProducerIdExpirationMs

/// The epoch and the sequence with which a correct producer continues.
let next (producerId: int64) (log: Log) =
    match log.Senders.TryFind producerId with
    | Some sender -> sender.Epoch, sender.Sent.Head.Last + 1
    | None -> 0s, 0

/// Returns the reply to a batch, and the log after it.
let append (nowMs: int64) (batch: BatchToAppend) (log: Log) =
    let first, epoch = batch.BaseSequence, batch.ProducerEpoch
    let last = first + batch.LastOffsetDelta
    let known = log.Senders.TryFind batch.ProducerId
    let follows = known.IsSome && next batch.ProducerId log = (epoch, first)

    let accept () =
        let sent =
            { First = first; Last = last; Offset = log.End }
            :: (if follows then known.Value.Sent else [])

        let senders =
            if batch.ProducerId = Absent.ProducerId then
                log.Senders
            else
                log.Senders.Add(batch.ProducerId, { Epoch = epoch; Sent = sent; LastMs = nowMs })

        Appended(log.End, log.Start), { log with End = log.End + int64 batch.LastOffsetDelta + 1L; Senders = senders }

    match known |> Option.filter (isExpired nowMs >> not) with
    | _ when log.IsRemoved -> Refused UnknownTopicId, log
    | None -> accept ()
    | Some sender when epoch < sender.Epoch -> Refused InvalidProducerEpoch, log
    | Some sender when epoch > sender.Epoch ->
        if first = 0 then
            accept ()
        else
            Refused OutOfOrderSequence, log
    | Some _ when follows -> accept ()
    | Some sender ->
        let recent = List.truncate 5 sender.Sent

        match recent |> List.tryFind (fun sent -> (sent.First, sent.Last) = (first, last)) with
        | Some sent -> Appended(sent.Offset, log.Start), log
        | None when first >= (List.last sender.Sent).First && last < (List.last recent).First ->
            Refused DuplicateSequence, log
        | None -> Refused OutOfOrderSequence, log

/// Deletes the records before an offset, where -1 means all. An offset outside the log changes nothing.
let deleteBefore (offset: int64) (log: Log) =
    if offset = -1L then { log with Start = log.End }
    elif offset > log.End then log
    else { log with Start = max log.Start offset }

let forgetExpired (nowMs: int64) (log: Log) = {
    log with
        Senders = log.Senders |> Map.filter (fun _ sender -> not (isExpired nowMs sender))
}
