/// The planner's bounds on requests, bytes and memory. Tests Tansu.Engine/Reading/Planning.
module Tansu.PropertyTests.Replica.Planning

open System
open Expecto
open Tansu.Domain
open Tansu.Engine.Reading
open Tansu.PropertyTests

let private price = ReadPrice.Remote(4 <<< 20)

/// Returns each partition's chunks, from the partitions and lengths of each entry's batches.
let private layOut partitions (entries: (int * int) list list) : Chunk[][] =
    let found = Array.init partitions (fun _ -> ResizeArray<Chunk>())

    for number, batches in List.indexed entries do
        let mutable position = 0

        for partition, length in batches do
            let offset = int64 found[partition].Count

            found[partition].Add {
                BaseOffset = offset
                LastOffset = offset
                Source = InlineEntry(int64 number + 1L)
                Position = position
                Length = length
                MaxTimestampMs = 0L
            }

            position <- position + length

    found |> Array.map _.ToArray()

let private fromStart (partitions: Chunk[][]) =
    partitions
    |> Array.map (fun chunks -> WantedChunks(0, chunks, 0, 0L, Int64.MaxValue, 1 <<< 20, null))

/// Plans fetches until all chunks are served, and checks each plan. Served partitions go last, as in a session.
let private replay
    (partitions: Chunk[][])
    (memoryBytes: int)
    (aheadBytes: int)
    (isCached: Chunk -> bool)
    : ReadPlan list =
    let next = Array.zeroCreate<int> partitions.Length

    let isLeft number =
        next[number] < partitions[number].Length

    let plans = ResizeArray<ReadPlan>()

    let limits =
        ReadLimits(memoryBytes, true, MemoryBytes = int64 memoryBytes, AheadBytes = int64 aheadBytes)

    let locate =
        LocateBytes(fun chunk _ -> if isCached chunk then Nullable 0L else Nullable())

    let lengthOf (ranges: PlannedRange seq) = ranges |> Seq.sumBy _.Bytes.Length

    let wantedOf number =
        WantedChunks(0, partitions[number], next[number], int64 next[number], Int64.MaxValue, 1 <<< 20, null)

    let mutable order = Array.filter isLeft [| 0 .. partitions.Length - 1 |]

    while order.Length > 0 do
        let plan = ReadPlanner.Plan(Array.map wantedOf order, limits, price, locate)
        let before = Array.copy next
        plans.Add plan
        Expect.equal plan.Pieces[0].Partition 0 "the first partition is served"
        Expect.isTrue (plan.MemoryBytes <= int64 memoryBytes || plan.Pieces.Count = 1) "only one piece exceeds it"
        Expect.isLessThanOrEqual (int64 (lengthOf plan.Ranges)) plan.MemoryBytes "memory includes the gaps"
        Expect.isLessThanOrEqual (lengthOf plan.AheadRanges) aheadBytes "reading ahead"
        Expect.isLessThanOrEqual plan.Ranges.Count price.MaxRequests "requests"
        let cold = plan.Pieces.FindAll(fun piece -> not (isCached piece.Chunk))
        Expect.equal (plan.Ranges |> Seq.sumBy _.Pieces.Count) cold.Count "only missing chunks are requested"

        for range in Seq.append plan.Ranges plan.AheadRanges do
            let wasted = range.Bytes.Length - (range.Pieces |> Seq.sumBy _.Length)
            Expect.isLessThanOrEqual wasted (price.RequestBytes * (range.Pieces.Count - 1)) "a gap saves a request"
            Expect.isTrue (range.Bytes.Length <= price.MaxRangeBytes || range.Pieces.Count = 1) "a request's length"
            Expect.isTrue (range.Pieces.TrueForAll(fun piece -> range.Bytes.Covers(piece.BytesIn 0))) "covered"

        for piece in plan.Pieces do
            let number = order[piece.Partition]
            Expect.isTrue (piece.Chunk.BaseOffset = int64 next[number]) "no chunk is skipped or repeated"
            next[number] <- next[number] + 1

        let waiting, served =
            order |> Array.partition (fun number -> next[number] = before[number])

        order <- Array.append waiting served |> Array.filter isLeft

    List.ofSeq plans

/// Counts the requests with which one in `every` of 400 unevenly used partitions is read from 100 objects.
let private requestsForSubset (random: Random) (skew: float) (every: int) (memoryBytes: int) =
    let entries =
        List.init 100 (fun _ -> List.init 40 (fun _ -> int (400.0 * random.NextDouble() ** skew), 370))

    let subset = layOut 400 entries |> Array.chunkBySize every |> Array.map Array.head
    replay subset memoryBytes 0 (fun _ -> false) |> List.sumBy _.Ranges.Count

let tests =
    testList "read plans" [
        Check.propertyTimes 50 "any layout is served in order, within the limits" (fun (seed: int) ->
            let random = Random(seed + int Check.seed)

            let anySize bits =
                1 + random.Next(1 <<< random.Next(4, bits))

            let count = random.Next(1, 12)

            let entries =
                List.init 20 (fun _ -> List.init (random.Next 12) (fun _ -> random.Next count, anySize 24))

            let plans =
                replay (layOut count entries) (anySize 25) (anySize 25) (fun chunk -> chunk.Length % 5 = 0)

            (plans |> List.sumBy _.Pieces.Count) = List.sumBy List.length entries)

        Check.propertyTimes 12 "a subset of thin partitions takes at most 1.5 requests per object" (fun (seed: int) ->
            let random = Random(seed + int Check.seed)
            let skew = float (random.Next(1, 4))

            requestsForSubset random skew (random.Next(1, 6)) (random.Next(400_000, 2_000_000))
            <= 150)

        testCase "the gaps around a sparse subset do not make its partitions count as starved" (fun () ->
            for seed in 1..10 do
                Expect.isLessThanOrEqual (requestsForSubset (Random seed) 3.0 5 470_000) 150 "requests")

        testCase "new records are not starved by the backlog of other partitions" (fun () ->
            let backlog = List.replicate 600 [ 0, 1000; 1, 1000 ]
            let partitions = layOut 3 (backlog @ List.replicate 10 [ 2, 999 ])
            let first = replay partitions 100_000 0 (fun _ -> false) |> List.head
            Expect.equal (first.Pieces.FindAll(fun piece -> piece.Length = 999).Count) 10 "in the first response")

        Check.propertyTimes
            50
            "each partition gets a tenth of an equal share, wherever its records are"
            (fun (seed: int) ->
                let random = Random(seed + int Check.seed)
                let count, responseBytes = random.Next(2, 20), 2_000_000
                let lengths = Array.init count (fun _ -> 100 <<< random.Next 9)
                let starts = Array.init count (fun _ -> random.Next 3 * 30)

                let entries = [
                    for entry in 0..89 ->
                        [
                            for one in 0 .. count - 1 do
                                if entry >= starts[one] then
                                    one, lengths[one]
                        ]
                ]

                let partitions = layOut count entries

                let limits =
                    ReadLimits(responseBytes, true, IsBehind = true, MemoryBytes = 100_000_000L)

                let plan =
                    ReadPlanner.Plan(fromStart partitions, limits, ReadPrice.Local, (fun _ _ -> Nullable()))

                Seq.init count id
                |> Seq.forall (fun one ->
                    let taken = plan.Pieces.FindAll(fun piece -> piece.Partition = one).Count

                    taken = partitions[one].Length
                    || (taken + 1) * lengths[one] > responseBytes / count / 10))

        testCase "a thin topic is served in the first response of another's backlog" (fun () ->
            let entry = [ for one in 0..11 -> one, 50_000 ] @ [ 12, 270 ]

            let first =
                replay (layOut 13 (List.replicate 120 entry)) (8 <<< 20) 0 (fun _ -> false)
                |> List.head

            Expect.equal (first.Pieces.FindAll(fun piece -> piece.Partition = 12).Count) 120 "its batches")

        testCase "the first partition and cached records are served although others are buffered" (fun () ->
            let wanted =
                fromStart (layOut 3 (List.replicate 600 [ 1, 1000 ] @ [ [ 0, 999 ]; [ 2, 998 ] ]))

            let held = Map [ 1000, 1000L; 998, 0L ]

            let locate =
                LocateBytes(fun chunk _ -> Option.toNullable (held.TryFind chunk.Length))

            let plan =
                ReadPlanner.Plan(wanted, ReadLimits(100_000, true, IsBehind = true), price, locate)

            Expect.equal (plan.Pieces |> Seq.countBy _.Partition |> List.ofSeq) [ 0, 1; 2, 1; 1, 98 ] "batches")

        testCase "reading ahead in one partition grows with its memory" (fun () ->
            let partitions = layOut 1 (List.replicate 50 [ 0, 1 <<< 20 ])

            let requests mebibytes =
                (replay partitions (8 <<< 20) (mebibytes <<< 20) (fun _ -> false)).Head.AheadRanges.Count

            Expect.equal (List.map requests [ 0; 8; 24; 128 ]) [ 0; 7; 23; 31 ] "up to 32 responses")
    ]
