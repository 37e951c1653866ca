/// The replay of Kafka's segment rolls, which finds the records that compaction leaves alone (decision 0076).
module Tansu.PropertyTests.Domain.SegmentReplays

open System
open Expecto
open Tansu.Domain
open Tansu.PropertyTests

/// A compacted topic whose segments roll after 100 ms or at 1000 bytes.
let rolling: Cleanup = {
    Cleanup.ofConfigs (Map [ "cleanup.policy", "compact" ]) with
        SegmentMs = 100L
        SegmentBytes = 1000L
}

let run first last bytes timestampMs : RecordRun = {
    BaseOffset = first
    LastOffset = last
    Bytes = bytes
    MaxTimestampMs = timestampMs
    WrittenByMs = 800L
}

/// The segment after a first replay of these batches.
let replayed (cleanup: Cleanup) (partition: Partition) (batches: RecordRun list) =
    (SegmentRolls.resume cleanup partition Unchecked.defaultof<ActiveSegment>, batches)
    ||> List.fold (fun segment batch -> SegmentRolls.append batch segment)

let private timeOf (batch: RecordRun) =
    if batch.MaxTimestampMs = -1L then
        batch.WrittenByMs
    else
        batch.MaxTimestampMs

/// The first batch of each segment that Kafka's LogSegment.shouldRoll makes, the newest first.
let private kafkaSegments rollMs rollBytes (batches: RecordRun list) =
    (([], 0L), batches)
    ||> List.fold (fun (firsts, bytes) batch ->
        match firsts with
        | first :: _ when bytes + batch.Bytes <= rollBytes && timeOf batch - timeOf first <= rollMs ->
            firsts, bytes + batch.Bytes
        | _ -> batch :: firsts, batch.Bytes)
    |> fst

/// Batches of three records, in groups that may share a chunk. Timestamps may be missing, late or in the future.
let private history (random: Random) : RecordRun list list = [
    for group in 0L .. 5L do
        let isTimeless, writtenMs = random.Next 5 = 0, 50L * random.NextInt64 10L

        yield [
            for number in 4L * group .. 4L * group + 3L do
                let timestampMs =
                    if isTimeless then
                        -1L
                    else
                        50L * (group + random.NextInt64 4L)

                let batch =
                    run (3L * number) (3L * number + 2L) (100L * random.NextInt64(1L, 4L)) timestampMs

                { batch with RecordRun.WrittenByMs = writtenMs }
        ]
]

/// Replays a chunk as a compactor does, which reads its batches only if it must.
let private replayChunk (segment: ActiveSegment) (batches: RecordRun list) =
    let whole: RecordRun = {
        BaseOffset = batches.Head.BaseOffset
        LastOffset = (List.last batches).LastOffset
        Bytes = batches |> List.sumBy _.Bytes
        MaxTimestampMs = batches |> List.map _.MaxTimestampMs |> List.max
        WrittenByMs = batches.Head.WrittenByMs
    }

    match SegmentRolls.tryBegin batches.Head.MaxTimestampMs whole segment with
    | _ when SegmentRolls.takesWhole whole segment -> SegmentRolls.append whole segment
    | ValueSome begun -> begun
    | ValueNone -> List.fold (fun segment batch -> SegmentRolls.append batch segment) segment batches

let private findsKafkasSegment (seed: int) =
    let random = Random seed
    let groups = history random
    let mutable known = Unchecked.defaultof<ActiveSegment>
    let mutable cleanup = rolling
    let mutable partition = Partition.empty

    for endOffset in 12L..6L..72L do
        match random.Next 10 with
        | 0 -> cleanup <- { cleanup with SegmentMs = 50L * random.NextInt64(1L, 5L) }
        | 1 -> cleanup <- { cleanup with MaxCompactionLagMs = 50L * random.NextInt64(1L, 5L) }
        | 2 -> cleanup <- { cleanup with SegmentBytes = 200L * random.NextInt64(1L, 8L) }
        | 3 -> partition <- { partition with CleanedToOffset = partition.CleanedToOffset + 3L }
        | 4 -> partition <- { partition with LogStartOffset = partition.LogStartOffset + 3L }
        | _ -> ()

        let chunks =
            groups
            |> List.map (List.filter (fun batch -> batch.LastOffset < endOffset))
            |> List.collect (fun batches -> List.chunkBySize (random.Next(1, 5)) batches)

        known <- List.fold replayChunk (SegmentRolls.resume cleanup partition known) chunks
        let dirtyFrom = max partition.CleanedToOffset partition.LogStartOffset
        let rollMs = min cleanup.SegmentMs cleanup.MaxCompactionLagMs

        let dirty =
            List.concat chunks |> List.filter (fun one -> one.BaseOffset >= dirtyFrom)

        let firsts = kafkaSegments rollMs cleanup.SegmentBytes dirty
        let openedMs = [ for first in firsts -> min (timeOf first) first.WrittenByMs ]
        let before = SegmentRolls.rollIfDue 0L (openedMs.Head + rollMs) known
        let after = SegmentRolls.rollIfDue 0L (openedMs.Head + rollMs + 1L) known
        Expect.equal before.BaseOffset firsts.Head.BaseOffset "the active segment until its time is up"
        Expect.equal after.BaseOffset endOffset "no active records afterwards"
        Expect.equal after.OldestRolledMs (List.min openedMs) "the time from which max.compaction.lag.ms counts"
        Expect.equal (List.fold replayChunk after chunks) after "a later pass leaves the rolled records behind"

let private cleaned = { Partition.empty with CleanedToOffset = 10L }
let private empty = replayed rolling cleaned []

/// An active segment with the offsets 10 to 19, 400 bytes and the timestamp 500.
let private active = replayed rolling cleaned [ run 10L 19L 400L 500L ]

let tests =
    testList "replaying segment rolls" [
        Check.property "finds Kafka's active segment, however chunks and settings change" findsKafkasSegment

        testCase "continues where the previous pass ended"
        <| fun () ->
            let resumed =
                SegmentRolls.resume rolling { cleaned with LogStartOffset = 4L } active

            Expect.equal resumed active "nothing is read again"

        testCase "counts a batch in which the log starts"
        <| fun () ->
            let found =
                replayed rolling { Partition.empty with LogStartOffset = 12L } [ run 10L 19L 400L 500L ]

            Expect.equal (found.BaseOffset, found.NextOffset, found.Bytes) (12L, 20L, 400L) "the active segment"

        testCase "reads a chunk's batches only if it is partly replayed, or a segment may begin in it"
        <| fun () ->
            for name, chunk, segment, isWhole in
                [
                    "replayed", run 10L 19L 5000L 900L, active, true
                    "partly replayed", run 19L 20L 100L 500L, active, false
                    "at both limits", run 20L 29L 600L 600L, active, true
                    "too large", run 20L 29L 601L 600L, active, false
                    "too late", run 20L 29L 600L 601L, active, false
                    "the first", run 10L 19L 100L 50L, empty, false
                    "after a roll by the clock", run 20L 29L 100L 500L, SegmentRolls.rollIfDue 0L 601L active, false
                ] do
                Expect.equal (SegmentRolls.takesWhole chunk segment) isWhole name

        testCase "begins a segment from a chunk's first timestamp only if the whole chunk fits"
        <| fun () ->
            for name, firstMs, chunk, segment, fits in
                [
                    "at both limits", 5000L, run 10L 19L 1000L 5100L, empty, true
                    "from the time 0", 0L, run 10L 19L 1000L 100L, empty, true
                    "after a roll by the clock",
                    650L,
                    run 20L 29L 300L 700L,
                    SegmentRolls.rollIfDue 0L 601L active,
                    true
                    "too large", 500L, run 10L 19L 1001L 600L, empty, false
                    "too long", 500L, run 10L 19L 1000L 601L, empty, false
                    "without a first timestamp", -1L, run 10L 19L 300L 50L, empty, false
                    "partly compacted", 500L, run 9L 19L 300L 500L, empty, false
                    "partly rolled", 500L, run 19L 29L 300L 500L, SegmentRolls.rollIfDue 0L 601L active, false
                    "within a segment", 500L, run 20L 29L 300L 500L, active, false
                ] do
                let begun =
                    SegmentRolls.tryBegin firstMs chunk segment
                    |> ValueOption.map (fun one -> one.BaseOffset, one.NextOffset, one.Bytes, one.FirstTimestampMs)

                let whole = chunk.BaseOffset, chunk.LastOffset + 1L, chunk.Bytes, firstMs
                Expect.equal begun (if fits then ValueSome whole else ValueNone) name

        testCase "counts a segment's time from the topic's creation, if the timestamps are older"
        <| fun () ->
            Expect.equal (SegmentRolls.rollIfDue 2000L 2100L active).BaseOffset 10L "active"
            Expect.equal (SegmentRolls.rollIfDue 2000L 2101L active).BaseOffset 20L "rolled"
    ]
