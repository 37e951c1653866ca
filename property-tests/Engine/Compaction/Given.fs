/// Sample batches, a small log of them, and compaction passes over that log, for the tests of BatchCleaner and
/// KeyOffsets.
module Tansu.PropertyTests.Compaction.Given

open System
open Expecto
open Tansu.Engine.Compaction
open Tansu.Codec.Records
open Tansu.PropertyTests.Codec.RecordsSamples

let t0 = 1_700_000_000_000L
let retentionMs = 1_000L

/// Every transaction of this producer counts as aborted.
let abortedProducerId = 9L

let isAborted =
    Func<RecordBatchHeader, bool>(fun header -> header.ProducerId = abortedProducerId)

/// Creates a map with room for this many keys. One spare slot is enough for up to 9 keys.
let mapFor (keys: int) =
    if keys > 9 then
        failwith "more than 9 keys"

    KeyOffsets(int64 (keys + 1) * int64 KeyOffsets.BytesPerSlot)

let largeMap () = KeyOffsets(1L <<< 20)

let newestOffsets (pairs: (string * int64) list) =
    let map = largeMap ()

    for key, offset in pairs do
        if not (map.TryAdd(ReadOnlySpan(Text.Encoding.UTF8.GetBytes key), offset)) then
            failwith "full"

    map

/// Returns the newest offset of a key.
let offsetOfKey (map: KeyOffsets) (key: byte[]) =
    let offsets = [| 0L |]
    map.Find(ReadOnlySpan [| map.HashOf(ReadOnlySpan key) |], Span offsets)
    Some offsets[0] |> Option.filter ((<>) KeyOffsets.Missing)

let rule nowMs =
    CleaningRule(NowMs = nowMs, DeleteRetentionMs = retentionMs)

let value (key: string) (content: string) = {
    TimestampMs = t0
    Key = Some(Text.Encoding.UTF8.GetBytes key)
    Value = Some(Text.Encoding.UTF8.GetBytes content)
    Headers = [ "header"B, Some "h"B; "empty"B, None ]
}

let tombstone key = { value key "" with Value = None }

let keyless content = { value "" content with Key = None }

let clean (map: KeyOffsets) rule (batch: byte[]) =
    BatchCleaner().Clean(memory batch, map, rule)

/// Returns the offsets of the records that are left in a cleaned batch.
let offsetsOf (cleaned: CleanedBatch) =
    if cleaned.IsRemoved then
        []
    else
        readWithOffsets (cleaned.Bytes.ToArray()) |> List.map fst

/// Returns the numbers of records read, records kept and tombstones dropped.
let countsOf (cleaned: CleanedBatch) =
    cleaned.RecordsRead, cleaned.RecordsKept, cleaned.TombstonesDropped

let headerOfCleaned (cleaned: CleanedBatch) = headerOf (cleaned.Bytes.ToArray())

/// Records for offsets 100 to 104; the keys a and b occur twice.
let abcab = [ value "a" "1"; value "b" "2"; value "c" "3"; value "a" "4"; value "b" "5" ]

let at100 records =
    buildWith (RecordBatchBuilder(BaseOffset = 100L)) records

let always offset =
    CleaningRule(NowMs = t0, DeleteRetentionMs = retentionMs, AlwaysKeepOffset = offset)

let upTo endOffset =
    CleaningRule(NowMs = t0, DeleteRetentionMs = retentionMs, EndOffset = endOffset)

let aborting =
    CleaningRule(NowMs = t0, DeleteRetentionMs = retentionMs, IsAborted = isAborted)

let dropping =
    CleaningRule(NowMs = t0, DeleteRetentionMs = retentionMs, DropsControlBatch = (fun _ -> true))

let expectUnchanged (batch: byte[]) (cleaned: CleanedBatch) =
    Expect.isTrue cleaned.IsUnchanged "unchanged"
    Expect.isTrue (cleaned.Bytes.Equals(memory batch)) "the memory that was given"

let transactional producerId records =
    buildWith
        (RecordBatchBuilder(
            BaseOffset = 100L,
            IsTransactional = true,
            ProducerId = producerId,
            ProducerEpoch = 3s,
            BaseSequence = 40
        ))
        records

let markerAt100 () =
    let batch =
        EndTransactionMarker(ControlRecordType.Abort, 1).ToBatch(abortedProducerId, 3s, t0)

    RecordBatchEditor.SetBaseOffset(Span batch, 100L)
    batch

[<NoComparison>]
type Log = { Batches: byte[] list; NextOffset: int64; FirstDirtyOffset: int64 }

let emptyLog = { Batches = []; NextOffset = 0L; FirstDirtyOffset = 0L }

/// Appends the batch to the log. Sets the base offset in the caller's array.
let appendTo log (batch: byte[]) =
    RecordBatchEditor.SetBaseOffset(Span batch, log.NextOffset)
    { log with Batches = log.Batches @ [ batch ]; NextOffset = (headerOf batch).LastOffset + 1L }

let private index (map: KeyOffsets) rule log =
    let rec from (batches: byte[] list) =
        match batches with
        | [] -> log.NextOffset
        | batch :: rest when (headerOf batch).LastOffset < log.FirstDirtyOffset -> from rest
        | batch :: rest ->
            let mutable indexedTo = 0L

            if BatchCleaner.Index(memory batch, map, rule, &indexedTo) then
                from rest
            else
                indexedTo

    from log.Batches

/// Runs one pass: indexes new records until the map is full, then cleans all batches up to there.
let pass (map: KeyOffsets) nowMs log =
    map.Clear()

    let ruleTo endOffset =
        CleaningRule(
            NowMs = nowMs,
            DeleteRetentionMs = retentionMs,
            FirstDirtyOffset = log.FirstDirtyOffset,
            EndOffset = endOffset,
            AlwaysKeepOffset = log.NextOffset - 1L,
            IsAborted = isAborted
        )

    let endOffset = index map (ruleTo Int64.MaxValue) log
    let cleaner = BatchCleaner()

    let cleaned =
        log.Batches
        |> List.map (fun batch -> cleaner.Clean(memory batch, map, ruleTo endOffset))

    let batches =
        cleaned
        |> List.filter (fun cleaned -> not cleaned.IsRemoved)
        |> List.map (fun cleaned -> cleaned.Bytes.ToArray())

    { log with Batches = batches; FirstDirtyOffset = endOffset }, cleaned

/// Runs passes until the whole log is clean.
let rec passes map nowMs log =
    let next = fst (pass map nowMs log)

    if next.FirstDirtyOffset < next.NextOffset then
        passes map nowMs next
    else
        next
