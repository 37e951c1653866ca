/// Properties of the assignor and of the locks of share groups.
module Tansu.PropertyTests.Domain.ShareLaws

open System
open System.Collections.Generic
open Expecto
open Tansu.Domain
open Tansu.PropertyTests

let private spreadOf (counts: int seq) = Seq.max counts - Seq.min counts

let private assignor (seed: int) =
    let random = Random seed
    let partitions = random.Next(1, 30)
    let mutable assigned: int[][] = [||]

    for _ in 1..20 do
        let joins = assigned.Length < 2 || random.Next 3 > 0

        let present =
            if joins then
                Array.append assigned [| [||] |]
            else
                Array.removeAt (random.Next assigned.Length) assigned

        let loads = Array.zeroCreate present.Length
        assigned <- ShareAssignor.assign (random.Next 9) partitions loads present
        let readers = assigned |> Array.concat |> Array.countBy id
        Expect.equal (readers |> Array.map fst |> Array.sort) [| 0 .. partitions - 1 |] "complete"
        Expect.all assigned (fun one -> one.Length > 0) "no member is idle"
        Expect.isLessThanOrEqual (spreadOf (Seq.map Array.length assigned)) 1 "members are balanced"
        Expect.isLessThanOrEqual (spreadOf (Seq.map snd readers)) 1 "partitions are balanced"
        Expect.equal (ShareAssignor.assign 0 partitions loads assigned) assigned "a balanced assignment stays"

        if joins then
            let gained =
                Array.map2 (fun before after -> Array.except before after) present assigned

            Expect.isEmpty (Array.concat gained[.. gained.Length - 2]) "only the new member gains partitions"

/// Compares the ranges with a model that keeps each offset by itself.
let private locks (seed: int) =
    let random = Random seed
    let settings = { ShareSettings.ofConfigs Map.empty with MaxLocks = random.Next(1, 40) }
    let endOffset = 60L
    let counts = Array.zeroCreate<int16>(int endOffset)
    let owners = Dictionary<int64, string>()
    let finished = HashSet<int64>()
    let mutable partition = SharePartition.startingAt 0L
    let mutable held: ShareLock list = []
    let mutable steps = 0

    while partition.ShareStartOffset < endOffset do
        steps <- steps + 1
        Expect.isLessThan steps 20_000 "the queue empties"
        let memberId = string (random.Next 3)
        let wish = { WishedFrom = 0L; WishedBelow = endOffset; MostRecords = random.Next(0, 9); BatchRestFrom = -1L }

        let struct (acquired, after) =
            ShareLocks.acquire settings 0L memberId wish partition [] [] [] held

        held <- after

        Expect.isLessThanOrEqual
            (List.sumBy ShareRange.length acquired)
            (int64 wish.MostRecords)
            "no more than asked for"

        for range in acquired do
            Expect.isLessThan range.Last (partition.ShareStartOffset + int64 settings.MaxLocks) "within the window"

            if range.Deliveries = settings.DeliveryLimit then
                Expect.equal (List.map ShareRange.length acquired) [ 1L ] "the last delivery comes alone"

            for offset in range.First .. range.Last do
                Expect.isTrue (not (finished.Contains offset) && owners.TryAdd(offset, memberId)) "a free record"
                counts[int offset] <- counts[int offset] + 1s
                Expect.equal range.Deliveries counts[int offset] "the delivery count"

        let first = partition.ShareStartOffset + random.NextInt64(int64 settings.MaxLocks)
        let offsets = [ first .. first + random.NextInt64 3L ]

        let verdict: AcknowledgeType =
            LanguagePrimitives.EnumOfValue(sbyte (random.Next(1, 6)))

        let sent = { FirstAcknowledged = first; LastAcknowledged = List.last offsets; Verdict = verdict }
        let judged = ShareLocks.acknowledge settings 0L memberId [| sent |] partition held

        Expect.equal
            judged.IsSome
            (offsets |> List.forall (fun one -> owners.GetValueOrDefault one = memberId))
            "only the owner"

        match judged with
        | ValueNone -> ()
        | ValueSome ended ->
            held <- ended.RemainingLocks
            partition <- SharePartition.settle ended.Outcomes partition

            for offset in offsets do
                if verdict <> AcknowledgeType.Renew then
                    owners.Remove offset |> ignore

                if verdict = AcknowledgeType.Unsent then
                    counts[int offset] <- counts[int offset] - 1s
                elif
                    verdict <> AcknowledgeType.Renew
                    && (verdict <> AcknowledgeType.Release || counts[int offset] = 5s)
                then
                    finished.Add offset |> ignore

        Expect.equal (SharePartition.lag 0L endOffset partition) (endOffset - int64 finished.Count) "the lag"

/// The other partitions have records at random.
let private turns (seed: int) =
    let random = Random seed

    let mutable order: TopicPartition[] =
        Array.init (random.Next(1, 12)) (fun number -> { TopicId = TopicId Guid.Empty; Partition = number })

    let busy = order[random.Next order.Length]
    let mutable waited = 0

    for _ in 1..100 do
        let served = order |> Array.find (fun key -> key = busy || random.Next 4 > 0)
        order <- ShareTurns.after served order
        waited <- if served = busy then 0 else waited + 1
        Expect.isLessThan waited order.Length "fetches that began elsewhere"

let tests =
    testList "share groups" [
        Check.property "an assignment is complete, balanced and sticky" assignor
        Check.property "among n partitions, one with records is served first within n fetches" turns
        Check.propertyTimes 30 "a record has one owner at a time, and is delivered until it is finished" locks

        test "offsets between the batches that were read are gaps, and those after them are given back" {
            let range first last count : ShareRange = { First = first; Last = last; Deliveries = count }

            let delivery =
                ShareLocks.deliver [ range 0L 9L 2s ] [ range 2L 3L 0s; range 6L 6L 0s ] 8L

            Expect.equal delivery.Delivered [ range 2L 3L 2s; range 6L 6L 2s ] "delivered"
            Expect.equal [ for gap in delivery.GapsFound -> gap.First, gap.Last ] [ 0L, 1L; 4L, 5L; 7L, 7L ] "gaps"

            Expect.equal
                [
                    for one in delivery.Undelivered -> one.FirstAcknowledged, one.LastAcknowledged
                ]
                [ 0L, 1L; 4L, 5L; 7L, 9L ]
                "given back"
        }
    ]
