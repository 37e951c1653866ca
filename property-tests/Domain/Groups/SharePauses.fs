/// Properties of the retry backoff of share groups. Tests Groups/Share/SharePause.fs through a partition's holder.
module Tansu.PropertyTests.Domain.SharePauses

open System
open Expecto
open Tansu.Domain
open Tansu.PropertyTests

let private caller = {
    CallerBroker = ValueSome(struct (Guid.Empty, 2))
    CallerSession = 0L
    CalledAtMs = 0L
    MostDeliveries = ShareRange.Finished
}

let private offsets (ranges: ShareRange list) =
    ranges |> List.collect (fun range -> [ int range.First .. int range.Last ])

/// Compares each fetch with a model that keeps every offset by itself. No record is delivered often enough to be
/// suspect.
let private history (seed: int) =
    let random = Random seed

    let settings = {
        ShareSettings.ofConfigs Map.empty with
            DeliveryLimit = 1000s
            MaxLocks = random.Next(1, 12)
            LockMs = 300
            BackoffMs = random.Next 4 * 70
            MaxBackoffMs = random.Next 2000
    }

    let count = 80
    let deliveries = Array.zeroCreate<int> count
    let readyAtMs = Array.zeroCreate<int64> count
    let isFinished = Array.zeroCreate<bool> count
    let mutable partition = SharePartition.startingAt 0L
    let mutable holding = ShareHolding.start 1L 0L

    let fail (atMs: int64) (offset: int) =
        let pauseMs = float settings.BackoffMs * 2.0 ** float (deliveries[offset] - 1)
        readyAtMs[offset] <- atMs + int64 (min pauseMs (float settings.MaxBackoffMs))

    for nowMs in 0L..50L..10_000L do
        for held in holding.HeldLocks do
            if held.LockedUntilMs <= nowMs then
                offsets [ held.Locked ] |> List.iter (fail held.LockedUntilMs)

        let isGone = random.Next 20 = 0

        let struct (ticked, due) =
            ShareHolding.tick settings nowMs false (Func<_, _, _>(fun _ _ -> isGone)) holding

        let expired = if due.IsSome then due.Value.Outcomes else []
        partition <- SharePartition.settle expired partition
        holding <- ShareHolding.stored expired ticked

        let unfinished = [ 0 .. count - 1 ] |> List.filter (fun one -> not isFinished[one])
        let isPaused one = readyAtMs[one] > nowMs
        let locked = offsets [ for held in holding.HeldLocks -> held.Locked ]

        let expected =
            match List.skipWhile isPaused unfinished with
            | [] -> []
            | oldest :: _ as rest ->
                let windowEnd = oldest + settings.MaxLocks - (unfinished.Length - rest.Length)

                rest
                |> List.filter (fun one -> one < windowEnd && not (isPaused one || List.contains one locked))

        let wish = { WishedFrom = 0L; WishedBelow = count; MostRecords = random.Next 5; BatchRestFrom = -1L }

        let struct (after, acquired, _) =
            ShareHolding.acquire settings nowMs "a" caller wish partition holding

        holding <- after
        Expect.equal (offsets acquired) (List.truncate wish.MostRecords expected) $"the records at {nowMs} ms"

        for one in offsets acquired do
            deliveries[one] <- deliveries[one] + 1

        let begun = unfinished |> List.filter (fun one -> deliveries[one] > 0)
        Expect.isLessThanOrEqual begun.Length settings.MaxLocks "records that are delivered and unfinished"

        for one in offsets acquired do
            let acknowledge verdict = [| { FirstAcknowledged = one; LastAcknowledged = one; Verdict = verdict } |]

            let verdicts =
                match random.Next 3 with
                | 0 ->
                    isFinished[one] <- true
                    acknowledge AcknowledgeType.Accept
                | 1 ->
                    fail nowMs one
                    acknowledge AcknowledgeType.Release
                | _ -> [||]

            let ended =
                (ShareHolding.acknowledge settings nowMs "a" caller verdicts partition holding).Value

            partition <- SharePartition.settle ended.Outcomes partition
            holding <- ShareHolding.pause ended.NewPauses { holding with HeldLocks = ended.RemainingLocks }

let tests =
    Check.propertyTimes 50 "share groups deliver exactly the records whose retry backoff has ended" history
