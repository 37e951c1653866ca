/// The records that a holder hands out. Tests Groups/Share/ShareHolding.fs, ShareLocks.fs and LastAttempts.fs.
module Tansu.PropertyTests.Domain.ShareFetches

open System
open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.ShareGiven

/// A partition with its holder, whose outcomes are stored at once.
[<NoComparison>]
type private Queue = { Stored: SharePartition; Holding: ShareHolding; AtMs: int64 }

let private settings = { ShareSettings.ofConfigs Map.empty with LockMs = 9000; BackoffMs = 10; MaxBackoffMs = 10 }

let private caller = {
    CallerBroker = ValueNone
    CallerSession = 0L
    CalledAtMs = 0L
    MostDeliveries = ShareRange.Finished
}

let private wish = { WishedFrom = 0L; WishedBelow = 300L; MostRecords = 150; BatchRestFrom = -1L }

let private queueOf (settled: ShareRange list) = {
    Stored = SharePartition.settle settled (SharePartition.startingAt 0L)
    Holding = ShareHolding.start 1L 1000L
    AtMs = 1000L
}

let private after (milliseconds: int64) (queue: Queue) = { queue with AtMs = queue.AtMs + milliseconds }

let private fetchesWith settings caller wish memberId (expected: ShareRange list) (queue: Queue) =
    let struct (holding, acquired, _) =
        ShareHolding.acquire settings queue.AtMs memberId caller wish queue.Stored queue.Holding

    Expect.equal acquired expected $"the records of {memberId}"
    { queue with Holding = holding }

let private fetches memberId expected queue =
    fetchesWith settings caller wish memberId expected queue

let private tryAcknowledge verdict memberId (first: int) (last: int) (queue: Queue) =
    let sent = [| { FirstAcknowledged = first; LastAcknowledged = last; Verdict = verdict } |]
    ShareHolding.acknowledge settings queue.AtMs memberId caller sent queue.Stored queue.Holding

let private acknowledges verdict memberId first last (queue: Queue) =
    let ended = (tryAcknowledge verdict memberId first last queue).Value

    let holding =
        ShareHolding.learn settings queue.AtMs ended queue.Holding
        |> ShareHolding.endLocks queue.AtMs ended.RemainingLocks ended.Outcomes

    if ended.Outcomes.IsEmpty then
        { queue with Holding = holding }
    else
        let stored = SharePartition.settle ended.Outcomes queue.Stored
        { queue with Stored = stored; Holding = ShareHolding.stored ended.Outcomes holding }

let private accepts memberId first last queue =
    acknowledges AcknowledgeType.Accept memberId first last queue

let private releases memberId first last queue =
    acknowledges AcknowledgeType.Release memberId first last queue

let private tick (queue: Queue) =
    ShareHolding.tick settings queue.AtMs true (Func<_, _, _>(fun _ _ -> false)) queue.Holding

/// Queue whose first records have one attempt left. Member `a` has released them, except for those that have crashed
/// it. Member `b` has the first delivery of record 299.
let private outage (count: int) (crashed: ShareRange list) =
    let lockOf owner locked = { Locked = locked; LockOwner = owner; LockedUntilMs = 5000L; IsBatched = false }
    let released = ShareRange.without crashed [ range 0 (count - 1) 4 ]
    let locks = List.map (lockOf "a") released @ [ lockOf "b" (range 299 299 1) ]
    let queue = queueOf crashed

    ({ queue with Holding = { queue.Holding with HeldLocks = locks } }, released)
    ||> List.fold (fun queue one -> releases "a" (int one.First) (int one.Last) queue)
    |> after 10L

let private succeeds offset queue =
    queue |> fetches "a" [ range offset offset 5 ] |> accepts "a" offset offset

let tests =
    testList "fetches of a share group" [
        test "take suspect records without others, half as many each time, and alone at last" {
            for limit, settled, expected in
                [
                    5s, [ range 0 9 2 ], [ range 0 9 3; range 10 149 1 ]
                    5s, [ range 0 1 2; range 2 3 3 ], [ range 0 1 3 ]
                    5s, [ range 0 1 3; range 2 5 1; range 6 11 3 ], [ range 0 1 4; range 6 7 4 ]
                    5s, [ range 0 9 4 ], [ range 0 0 5 ]
                    10s, [ range 0 15 5 ], [ range 0 7 6 ]
                    10s, [ range 0 15 6 ], [ range 0 3 7 ]
                    10s, [ range 0 2 8 ], [ range 0 0 9 ]
                    2s, [ range 0 9 1 ], [ range 0 9 2; range 10 149 1 ]
                ] do
                queueOf settled
                |> fetchesWith { settings with DeliveryLimit = limit } caller wish "a" expected
                |> ignore
        }

        test "pass over records whose next delivery is higher than the caller allows" {
            queueOf [ range 0 1 3; range 2 3 2; range 4 5 4 ]
            |> fetchesWith settings { caller with MostDeliveries = 3s } wish "a" [ range 2 3 3; range 6 153 1 ]
            |> ignore
        }

        test "complete a batch only with records that were never delivered" {
            let rest = { wish with WishedBelow = 10L; BatchRestFrom = 4L }

            queueOf [ range 6 7 1 ]
            |> fetchesWith settings caller rest "a" [ range 4 5 1; range 8 9 1 ]
            |> ignore
        }

        test "lock records for the lock duration, which a renewal begins again" {
            let locked = queueOf [] |> fetches "a" [ range 0 149 1 ]
            let renewed = locked |> after 500L |> acknowledges AcknowledgeType.Renew "a" 0 149

            for queue in [ locked; renewed ] do
                for passedMs, isHeld in [ 8999L, true; 9000L, false ] do
                    let judged =
                        queue |> after passedMs |> tryAcknowledge AcknowledgeType.Accept "a" 0 149

                    Expect.equal judged.IsSome isHeld $"after {passedMs} ms"
        }

        test "finish deleted records with one command at a time, and again if that fails" {
            let deleted = [ finished 0 9 ]

            let finishes (start: int64) (expected: ShareRange list) holding =
                let stored = SharePartition.startingAt start

                let struct (next, _, outcomes) =
                    ShareHolding.acquire settings 0L "a" caller { wish with WishedFrom = 10L } stored holding

                Expect.equal outcomes expected "the outcomes"
                next

            ShareHolding.start 1L 0L
            |> ShareHolding.endLocks 0L [] [ finished 20 21 ]
            |> finishes 9L deleted
            |> finishes 9L []
            |> ShareHolding.stored deleted
            |> finishes 9L deleted
            |> ShareHolding.stored deleted
            |> finishes 10L []
            |> ignore
        }

        test "leave nothing in the holder's memory once their records are given back" {
            let queue =
                queueOf []
                |> fetches "a" [ range 0 149 1 ]
                |> fetches "b" [ range 150 299 1 ]
                |> acknowledges AcknowledgeType.Unsent "a" 0 149

            let struct (ticked, _) = tick queue
            Expect.equal (List.ofSeq ticked.Callers.Keys) [ "b" ] "only owners are remembered"
            let returned = queue |> acknowledges AcknowledgeType.Unsent "b" 150 299
            Expect.isTrue (ShareHolding.isIdle returned.Holding) "idle"
        }

        test "keep the holder writing while it has locks, but not for pauses alone" {
            let paused = queueOf [] |> fetches "a" [ range 0 149 1 ] |> releases "a" 0 9

            for queue, isDue in [ paused, true; accepts "a" 10 149 paused, false ] do
                let struct (_, due) = queue |> after ShareHolding.SignOfLifeMs |> tick
                Expect.equal due.IsSome isDue "a sign of life"
        }

        test "count each single last attempt of a member" {
            let queue =
                queueOf [ range 0 2 4 ]
                |> fetches "a" [ range 0 0 5 ]
                |> fetches "b" [ range 1 1 5 ]
                |> fetches "a" [ range 2 2 5 ]
                |> fetches "c" [ range 3 152 1 ]

            let counts = [
                for one in [ "a"; "b"; "c" ] -> ShareHolding.lastChances settings one queue.Holding
            ]

            Expect.equal counts [ 2; 1; 0 ] "last chances"
        }

        test "batch 10 to 100 last attempts, but do not overtake an older record that must come alone" {
            for count, last in [ 10, 1; 11, 10; 102, 100 ] do
                outage count [] |> succeeds 0 |> fetches "a" [ range 1 last 5 ] |> ignore

            outage 30 [ range 1 1 4 ]
            |> succeeds 0
            |> succeeds 1
            |> fetches "a" [ range 2 29 5 ]
            |> ignore
        }

        test "batch last attempts only while the latest one has succeeded, whatever happens to other records" {
            let waiting = outage 30 []
            waiting |> accepts "b" 299 299 |> fetches "a" [ range 0 0 5 ] |> ignore

            waiting
            |> succeeds 0
            |> releases "b" 299 299
            |> fetches "a" [ range 1 29 5 ]
            |> ignore

            waiting
            |> fetches "c" [ range 0 0 5 ]
            |> succeeds 1
            |> releases "c" 0 0
            |> fetches "a" [ range 2 2 5 ]
            |> ignore
        }
    ]
