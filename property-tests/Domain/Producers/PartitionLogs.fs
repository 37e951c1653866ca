/// The chunks, producers and transactions that batches, markers and copies leave in a partition.
module Tansu.PropertyTests.Domain.Producers.PartitionLogs

open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain
open Tansu.PropertyTests.Domain.Given

let private key = partition 0

/// The entry of a time. Its number differs from the time.
let private entryAt (nowMs: int64) : EntryContext = { EntryNumber = nowMs + 5000L; TimeMs = nowMs }

/// Commits a batch whose bytes are at a position of a data object, or of the entry if that is null.
let private place nowMs (dataObject: string) (position: int) (batch: BatchToAppend) (state: ShardState) =
    let context = { at nowMs with DataObject = dataObject; PayloadPositions = System.ReadOnlyMemory [| position |] }
    let decision = Shard.decide shardSettings state (AppendBatches [| batch |]) context
    Expect.equal decision.Events.Length 1 "the batch is new"
    evolveShard state decision.Events (entryAt nowMs)

let private write nowMs batch state = place nowMs null 0 batch state

let private inTransaction number epoch sequence : BatchToAppend = {
    idempotent epoch sequence 1 with
        Transaction = number
}

let private finish nowMs producerId epoch number isCommit (state: ShardState) =
    let marker: TransactionMarker = {
        Partition = key
        Offset = (Shard.partition key state).HighWatermark
        DataObject = null
        Position = 0
        Length = 78
        TimestampMs = 3L
        ProducerId = producerId
        ProducerEpoch = epoch
        Number = number
        IsCommit = isCommit
    }

    evolveShard state [| MarkerAppended marker |] (entryAt nowMs)

let private chunksOf (state: ShardState) = [
    for chunk in (Shard.partition key state).Chunks -> chunk.Source, chunk.LastOffset, chunk.MaxTimestampMs
]

let private chunks = [
    let timed timestampMs : BatchToAppend = { batch key 2 with MaxTimestampMs = timestampMs }

    testCase "a chunk has the newest timestamp of its batches, which lie side by side in one object"
    <| fun () ->
        let first = place 10L "a" 0 (timed 40L) Shard.initial

        for name, position, timestampMs, expected in
            [
                "a", 100, 50L, [ DataObject "a", 3L, 50L ]
                "a", 100, 30L, [ DataObject "a", 3L, 40L ]
                "a", 101, 30L, [ DataObject "a", 1L, 40L; DataObject "a", 3L, 30L ]
                "b", 100, 30L, [ DataObject "a", 1L, 40L; DataObject "b", 3L, 30L ]
                null, 100, 30L, [ DataObject "a", 1L, 40L; InlineEntry 5020L, 3L, 30L ]
            ] do
            Expect.equal (chunksOf (place 20L name position (timed timestampMs) first)) expected "the chunks"

    testCase "a batch gets the append time of its entry, unless it extends a chunk"
    <| fun () ->
        let unassigned = timed AppendTime.Unassigned

        let first = place 10L "a" 0 unassigned Shard.initial

        for name, position, expected in [ "a", 100, 10L; "a", 101, 20L; "b", 100, 20L; null, 100, 20L ] do
            let after = Shard.partition key (place 20L name position unassigned first)
            Expect.equal after.Chunks.Last.MaxTimestampMs expected $"at {position} of '{name}'"

    testCase "a marker is read from its own entry"
    <| fun () ->
        let state =
            Shard.initial |> write 10L (inTransaction 1L 0s 0) |> finish 20L 7L 0s 1L true

        Expect.equal (chunksOf state) [ InlineEntry 5010L, 0L, 5L; InlineEntry 5020L, 1L, 3L ] "the chunks"

    testCase "copied runs must not overlap, and the log start follows the source's at most to their end"
    <| fun () ->
        let copy secondOffset sourceStart =
            let run offset count : CopiedRun = {
                RunOffset = offset
                OffsetCount = count
                RunBytes = 100
                NewestMs = 5L
            }

            let runs = [| run 10L 3; run secondOffset 2 |]

            AppendCopy { CopiedTo = key; ExpectedEndOffset = 0L; SourceStartOffset = sourceStart; Runs = runs }
            |> decideShard 1L Shard.initial
            |> replies

        Expect.equal (copy 13L 4L) [ Appended(0L, 4L) ] "adjacent"
        Expect.equal (copy 20L 500L) [ Appended(0L, 22L) ] "with a hole"
        Expect.isTrue (copy 12L 4L).Head.IsRefused "overlapping"
]

let private producers = [
    testCase "a producer is remembered by its id and the entry's time, also if its records have no timestamp"
    <| fun () ->
        let timeless: BatchToAppend = { idempotent 0s 0 3 with MaxTimestampMs = -1L }
        let state = Shard.initial |> write 10L (batch key 1) |> write 20L timeless
        Expect.sequenceEqual (Shard.partition key state).Producers.Keys [ 7L ] "only the idempotent producer"
        expectAppend state 1019L timeless 1L false
        expectAppend state 1020L timeless 4L true

    testCase "a new epoch forgets the old batches, even if its sequences follow them"
    <| fun () ->
        let state =
            Shard.initial
            |> write 10L (idempotent 0s 0 10)
            |> write 2000L (idempotent 1s 10 1)

        expectRefused state 2001L (idempotent 1s 0 10) OutOfOrderSequence

    testCase "an epoch that a marker has begun starts at sequence 0"
    <| fun () ->
        let state =
            Shard.initial |> write 10L (inTransaction 1L 0s 0) |> finish 20L 7L 1s 1L true

        expectRefused state 30L (inTransaction 2L 1s 1) OutOfOrderSequence
        expectAppend state 30L (inTransaction 2L 1s 0) 2L true

    testCase "an open transaction takes only batches with its own number and epoch"
    <| fun () ->
        for before in [ 1; 20 ] do
            let state =
                Shard.initial
                |> write 5L (batch key before)
                |> write 10L (inTransaction 5L 2s 0)

            expectAppend state 20L (inTransaction 5L 2s 1) (int64 before + 1L) true
            expectRefused state 20L (inTransaction 4L 2s 1) TransactionEnded
            expectRefused state 20L (inTransaction 6L 2s 1) InvalidTransactionState
            expectRefused state 20L (inTransaction 0L 2s 1) InvalidTransactionState
            expectRefused state 20L (inTransaction 5L 3s 0) InvalidTransactionState

    testCase "a late batch cannot reopen its transaction, even with a new epoch or after the producer's expiration"
    <| fun () ->
        let state =
            Shard.initial |> write 10L (inTransaction 5L 2s 0) |> finish 20L 7L 2s 5L false

        for nowMs, epoch, sequence in [ 30L, 2s, 1; 30L, 3s, 0; 2000L, 2s, 1 ] do
            expectRefused state nowMs (inTransaction 5L epoch sequence) TransactionEnded
            expectAppend state nowMs (inTransaction 6L epoch sequence) 2L true

    testCase "a marker is left out only if its transaction has ended, or a later one is open"
    <| fun () ->
        let opened = write 10L (inTransaction 5L 2s 0) Shard.initial
        let ended = finish 20L 7L 2s 5L true opened

        for name, state, epoch, number, expected in
            [
                "the open transaction", opened, 2s, 5L, false
                "an earlier number", opened, 2s, 4L, true
                "an earlier epoch", opened, 1s, 5L, true
                "the ended transaction", ended, 2s, 5L, true
                "an earlier epoch while none is open", ended, 1s, 6L, false
            ] do
            Expect.equal (Partition.hasEnded 7L epoch number (Shard.partition key state)) expected name
]

/// The producer, first offset and marker of interleaved transactions, in the order of their markers.
let private aborts = [ 1L, 0L, 3L; 3L, 2L, 5L; 2L, 1L, 6L; 4L, 4L, 8L; 5L, 7L, 9L; 6L, 10L, 11L ]

let private aborted () =
    (Shard.initial, [ 0L .. 11L ])
    ||> List.fold (fun state offset ->
        match
            aborts
            |> List.find (fun (_, first, marker) -> offset = first || offset = marker)
        with
        | producerId, first, _ when offset = first ->
            write offset { inTransaction 1L 0s 0 with ProducerId = producerId } state
        | producerId, _, _ -> finish offset producerId 0s 1L false state)
    |> Shard.partition key

let private expectAborted fromOffset endOffset (log: Partition) (isListed: int64 -> int64 -> bool) message =
    let found = Partition.abortedBetween fromOffset endOffset log

    Expect.equal
        [ for one in found -> one.ProducerId, one.FirstOffset, one.LastOffset ]
        (aborts |> List.filter (fun (_, first, marker) -> isListed first marker))
        message

let private removingMarkers first last below : ChunksReplaced = {
    Compacting.replacing first last [] with
        CleanedToOffset = 8L
        MarkersRemovedBelow = below
}

let private abortedTransactions = [
    testCase "a fetch lists exactly the aborted transactions that overlap its range"
    <| fun () ->
        let log = aborted ()

        for from in 0L .. 11L do
            for until in from + 1L .. 12L do
                expectAborted from until log (fun first marker -> first < until && marker >= from) $"{from} to {until}"

    testCase "an aborted transaction is listed until compaction or retention removes its marker"
    <| fun () ->
        let log = aborted ()

        for first in 0L .. 11L do
            expectAborted 0L 12L (Partition.advanceLogStart first log) (fun _ marker -> marker >= first) $"from {first}"

            for last, below in List.allPairs [ first .. 11L ] [ 0L .. 12L ] do
                let removed = [ first .. min last (below - 1L) ]
                let after = Partition.replace (removingMarkers first last below) log

                expectAborted
                    0L
                    12L
                    after
                    (fun _ marker -> not (List.contains marker removed))
                    $"{first} {last} {below}"

    testCase "a page of aborted transactions hides removed markers, and goes with its last one"
    <| fun () ->
        let page first last removedBelow : AbortedPage = {
            Extent = { ObjectName = "aborted"; Position = 0; Length = 1; Checksum = 0 }
            Count = 2
            FirstOffset = first
            LastOffset = last
            RemovedBelow = removedBelow
        }

        let log = { aborted () with AbortedPages = [| page 1L 4L 2L; page 5L 9L 0L |] }

        for name, (change: Partition -> Partition), expected in
            [
                "retention behind compaction", Partition.advanceLogStart 1L, [ 4L, 2L; 9L, 1L ]
                "retention up to a last marker", Partition.advanceLogStart 4L, [ 4L, 4L; 9L, 4L ]
                "retention past a last marker", Partition.advanceLogStart 5L, [ 9L, 5L ]
                "merging", Partition.replace (removingMarkers 2L 6L 0L), [ 4L, 2L; 9L, 0L ]
                "compaction of a part of the range", Partition.replace (removingMarkers 2L 6L 4L), [ 4L, 4L; 9L, 4L ]
                "compaction of the range alone", Partition.replace (removingMarkers 2L 6L 11L), [ 9L, 7L ]
            ] do
            Expect.equal [ for one in (change log).AbortedPages -> one.LastOffset, one.RemovedBelow ] expected name
]

let tests = testList "a partition's log" (chunks @ producers @ abortedTransactions)
