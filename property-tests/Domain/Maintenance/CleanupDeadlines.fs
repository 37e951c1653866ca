/// The times at which records are due for compaction by key, or for retention. Each plan is made at the time 1000.
module Tansu.PropertyTests.Domain.CleanupDeadlines

open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.SegmentReplays

let private key = Given.partition 0

/// A partition with a chunk of two records and 100 bytes for each timestamp. The first `paged` are in pages.
let private stored (paged: int) (timestamps: int64 list) : Partition =
    let inPages, chunks =
        timestamps
        |> List.mapi (fun index timestampMs ->
            let chunk = Compacting.segment "s" (2L * int64 index) (2L * int64 index + 1L)
            { chunk with Chunk.MaxTimestampMs = timestampMs })
        |> List.splitAt paged

    {
        Partition.empty with
            HighWatermark = 2L * int64 timestamps.Length
            Pages = Partition.empty.Pages.AddRange [ for chunk in inPages -> Compacting.page "p" [ chunk ] ]
            Chunks = ChunkList.CreateRange chunks
    }

let private unmergedLast (partition: Partition) = {
    partition with
        Chunks = partition.Chunks.SetLast { partition.Chunks.Last with Source = InlineEntry 1L }
}

let private cleanedTo offset (partition: Partition) = { partition with CleanedToOffset = offset }

/// Only max.compaction.lag.ms makes a partition due: records from before 700 have passed it.
let private lagging = { rolling with MaxCompactionLagMs = 300L; MinCleanableDirtyRatio = 1.0 }

let private dirtyRange (found: Cleaning voption) =
    found |> ValueOption.map (fun one -> one.DirtyFromOffset, one.EndOffset)

let private skipping = [
    testCase "merged records are skipped unread only if all are older than a segment's time"
    <| fun () ->
        for name, cleanup, createdAtMs, partition, expected in
            [
                "old chunks", rolling, 0L, stored 0 [ 0L; 899L ], 4L
                "a young last chunk", rolling, 0L, stored 0 [ 500L; 900L ], 0L
                "a young first chunk", rolling, 0L, stored 0 [ 900L; 500L ], 0L
                "no timestamp", rolling, 0L, stored 0 [ 500L; -1L ], 0L
                "an old page", rolling, 0L, stored 1 [ 899L ], 2L
                "a young page", rolling, 0L, stored 1 [ 900L; 500L ], 0L
                "an unmerged chunk", rolling, 0L, unmergedLast (stored 0 [ 500L; 600L ]), 2L
                "an old topic", rolling, 899L, stored 0 [ 500L ], 2L
                "a young topic", rolling, 900L, stored 0 [ 500L ], 0L
                "a young chunk that is compacted", rolling, 0L, cleanedTo 2L (stored 0 [ 990L; 500L ]), 4L
                "a young chunk with a new record", rolling, 0L, cleanedTo 1L (stored 0 [ 990L; 500L ]), 1L
                "a first chunk beyond the lag", lagging, 0L, stored 0 [ 699L; 800L ], 4L
                "a first chunk that may hide a record beyond the lag", lagging, 0L, stored 0 [ 700L; 800L ], 0L
            ] do
            let found =
                SegmentRolls.skipRolled cleanup createdAtMs 1000L partition (replayed cleanup partition [])

            Expect.equal (found.BaseOffset, found.NextOffset) (expected, expected) name

    testCase "old records are skipped only behind a segment that has rolled, and the oldest time is kept"
    <| fun () ->
        for name, known, rest, expected in
            [
                "nothing replayed", [], [ 600L; 500L ], (4L, 4L, 600L)
                "a rolled segment without timestamps", [ -1L ], [ 500L ], (4L, 4L, 500L)
                "two rolled segments", [ 200L; 500L ], [ 600L ], (6L, 6L, 200L)
                "an active segment", [ 200L; 950L ], [ 500L ], (2L, 4L, 200L)
            ] do
            let partition = stored 0 (known @ rest)

            let found =
                known
                |> List.mapi (fun index timeMs ->
                    let batch = run (2L * int64 index) (2L * int64 index + 1L) 100L timeMs
                    { batch with RecordRun.WrittenByMs = max 800L timeMs })
                |> replayed rolling partition
                |> SegmentRolls.skipRolled rolling 0L 1000L partition

            Expect.equal (found.BaseOffset, found.NextOffset, found.OldestRolledMs) expected name
]

let private compaction = [
    testCase "a rolled segment is due by its first record, although merging has joined it with young ones"
    <| fun () ->
        let partition = stored 0 [ 950L; 950L ]

        for firstMs, expected in [ 699L, ValueSome(0L, 1L); 700L, ValueNone ] do
            let segment =
                replayed lagging partition [ run 0L 0L 50L firstMs; run 1L 3L 150L 950L ]

            let found = SegmentRolls.cleaning lagging 1000L key partition segment
            Expect.equal (dirtyRange found) expected $"a first record from {firstMs}"

    testCase "chunks and pages are due after max.compaction.lag.ms, or by their share of new bytes"
    <| fun () ->
        for paged in 0..3 do
            for cleanup, timeMs, isDue in
                [
                    lagging, 699L, true
                    lagging, 700L, false
                    { lagging with MinCleanableDirtyRatio = 0.66 }, 700L, true
                    { lagging with MinCleanableDirtyRatio = 0.67 }, 700L, false
                ] do
                let partition = cleanedTo 2L (stored paged [ 1L; timeMs; 990L ])
                let found = CleaningPlan.cleaning cleanup 1000L key partition
                Expect.equal found.IsSome isDue $"{paged} pages, {timeMs}, {cleanup.MinCleanableDirtyRatio}"

    testCase "nothing is due if all new records are in the active segment, or behind an open transaction"
    <| fun () ->
        let partition = cleanedTo 1L (stored 0 [ 1L; 2L ])

        for offset, expected in [ 1L, ValueNone; 2L, ValueSome(1L, 2L) ] do
            let overdue = CleaningPlan.cleaningBefore offset true lagging 1000L key partition
            Expect.equal (dirtyRange overdue) expected $"an active segment from {offset}"

            let opened =
                partition.OpenTransactions.Add(7L, { FirstOffset = offset; Number = 5L })

            let held =
                CleaningPlan.cleaning lagging 1000L key { partition with OpenTransactions = opened }

            Expect.equal (dirtyRange held) expected $"a transaction from {offset}"

    testCase "erasure may read merged records that are compacted already, but no unmerged ones"
    <| fun () ->
        let cleanable partition =
            dirtyRange (CleaningPlan.cleanable lagging 1000L key partition)

        Expect.equal (cleanable (cleanedTo 2L (stored 0 [ 990L ]))) (ValueSome(2L, 2L)) "merged"
        Expect.equal (cleanable (unmergedLast (stored 0 [ 1L ]))) ValueNone "unmerged"
]

let private retention = [
    testCase "an expired batch may stay for segment.ms or a tenth of retention.ms, whichever is less"
    <| fun () ->
        for retentionMs, expected in [ 990L, 99L; 1010L, 100L; 50000L, 100L ] do
            let cleanup = { rolling with RetentionMs = retentionMs; RetentionBytes = 70L }
            Expect.equal (Cleanup.retentionSlackMs cleanup) expected $"retention.ms={retentionMs}"

    testCase "retention proposes nothing for a partition without expired records"
    <| fun () ->
        let cleanup = { rolling with Deletes = true; RetentionMs = 500L }

        for timeMs, expected in [ 499L, [| 2L |]; 500L, [||] ] do
            let partitions = PartitionTable.Empty.SetItem(key, stored 0 [ timeMs ])

            let expired =
                ExpiryPlan.expired (fun _ -> ValueSome cleanup) 1000L { Shard.initial with Partitions = partitions }

            Expect.equal (expired |> Array.map _.BeforeOffset) expected $"records from {timeMs}"
]

let tests = testList "cleanup deadlines" (skipping @ compaction @ retention)
