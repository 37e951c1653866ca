/// The settings of share groups, and what follows from a verdict. Tests Groups/Share/ShareSettings.fs, ShareTurns.fs
/// and ShareLocks.fs.
module Tansu.PropertyTests.Domain.ShareVerdicts

open System
open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.ShareGiven

let private defaults = ShareSettings.ofConfigs Map.empty

/// Applies verdicts to a member's only lock, with a retry backoff and a limit of five deliveries.
let private judge (locked: ShareRange) isBatched (verdicts: (int * int * AcknowledgeType) list) =
    let sent = [|
        for first, last, verdict in verdicts ->
            { FirstAcknowledged = first; LastAcknowledged = last; Verdict = verdict }
    |]

    [
        { Locked = locked; LockOwner = "a"; LockedUntilMs = 90L; IsBatched = isBatched }
    ]
    |> ShareLocks.acknowledge { defaults with BackoffMs = 1000 } 20L "a" sent (SharePartition.startingAt 0L)
    |> ValueOption.get

let private accept = AcknowledgeType.Accept
let private release = AcknowledgeType.Release
let private reject = AcknowledgeType.Reject

let tests =
    testList "verdicts in a share group" [
        test "follow the group's settings, else the broker's, else Kafka's defaults" {
            let kafka = {
                DeliveryLimit = 5s
                MaxLocks = 2000
                LockMs = 30_000
                BackoffMs = 0
                MaxBackoffMs = 3_600_000
                MayRenew = true
                ReadsCommitted = false
                StartAgeMs = ValueNone
                ShareHeartbeatMs = 5000
                ShareSessionMs = 45_000
                DeadLetterTopic = ""
                CopiesDeadLetters = false
            }

            let ofBroker = Map [ "share.session.timeout.ms", "50000" ]
            let usual = { kafka with ShareSessionMs = 50_000 }
            let reset = "share.auto.offset.reset"
            Expect.equal (ShareSettings.ofConfigs Map.empty) kafka "the defaults"

            for name, value, expected in
                [
                    "share.session.timeout.ms", "60000", { usual with ShareSessionMs = 60_000 }
                    "share.renew.acknowledge.enable", "false", { usual with MayRenew = false }
                    "share.isolation.level", "read_committed", { usual with ReadsCommitted = true }
                    "errors.deadletterqueue.copy.record.enable", "true", { usual with CopiesDeadLetters = true }
                    reset, "earliest", { usual with StartAgeMs = ValueSome Int64.MaxValue }
                    reset, "by_duration:P1DT2H3M4.5S", { usual with StartAgeMs = ValueSome 93_784_500L }
                    reset, "by_duration:pt2m", { usual with StartAgeMs = ValueSome 120_000L }
                ] do
                let ofGroup = ShareSettings.ofGroup ofBroker (Map [ "g", Map [ name, value ] ])
                Expect.equal (ofGroup "g", ofGroup "other") (expected, usual) $"{name}={value}"
        }

        test "make a record suspect after half of its deliveries, but not before the third" {
            for limit, trusted, last in [ 2, 2, []; 3, 2, [ 3 ]; 4, 2, [ 4 ]; 5, 3, [ 5 ]; 10, 5, [ 10 ] ] do
                let settings = { defaults with DeliveryLimit = int16 limit }

                let where holds =
                    [ 1..limit ] |> List.filter (fun count -> holds (range 7 7 count))

                let awaits (next: ShareRange) = [ range 0 6 0; { next with Deliveries = next.Deliveries - 1s } ]
                let most = ShareTurns.mostDeliveries settings
                Expect.equal (where (ShareTurns.isSuspect settings)) [ trusted + 1 .. limit ] $"suspect of {limit}"
                Expect.equal (where (ShareTurns.isLastChance settings)) last $"last of {limit}"
                Expect.equal (where (awaits >> ShareTurns.awaitLastChance settings)) last $"awaited of {limit}"

                Expect.equal
                    [ most true true; most true false; most false true; most false false ]
                    [ int16 trusted; int16 trusted; int16 limit - 1s; ShareRange.Finished ]
                    "a fetch adds no suspect to other records, and no second last chance"
        }

        test "pause only released records, and give up only those that are rejected or released at the limit" {
            for count, verdict, effects in
                [
                    1, accept, "finished"
                    1, AcknowledgeType.Gap, "finished"
                    1, reject, "finished rejected"
                    1, release, "returned paused"
                    3, release, "returned paused"
                    4, release, "returned paused last"
                    4, accept, "finished"
                    5, accept, "finished succeeded"
                    5, reject, "finished rejected"
                    5, release, "finished exhausted failed"
                    5, AcknowledgeType.Unsent, ""
                ] do
                let judged = range 3 5 count
                let ended = judge (range 2 6 count) false [ 3, 5, verdict ]

                let whenever (effect: string) value =
                    if effects.Contains effect then [ value ] else []

                let dead isRejected = { Dead = judged; IsRejected = isRejected }
                let story = $"verdict {int verdict} on delivery {count}"
                Expect.equal ended.Outcomes (whenever "finished" (finished 3 5) @ whenever "returned" judged) story

                Expect.equal
                    ended.DeadLetters
                    (whenever "rejected" (dead true) @ whenever "exhausted" (dead false))
                    story

                Expect.equal ended.NewPauses (whenever "paused" { Paused = judged; PausedSinceMs = 20L }) story
                Expect.equal ended.ReleasedForLast (whenever "last" judged) story

                Expect.equal
                    [ for held in ended.RemainingLocks -> held.Locked ]
                    [ range 2 2 count; range 6 6 count ]
                    story

                let succeeded = ValueOption.toList ended.LastSucceeded
                Expect.equal succeeded (whenever "succeeded" true @ whenever "failed" false) story
        }

        test "count a release in a batch of last attempts only for a single record beside accepted ones" {
            for verdicts, returned, dead in
                [
                    [ 0, 1, accept; 2, 2, release; 3, 4, accept ], [], [ range 2 2 5 ]
                    [ 0, 0, release; 1, 4, accept ], [], [ range 0 0 5 ]
                    [ 0, 3, accept; 4, 4, release ], [], [ range 4 4 5 ]
                    [ 0, 0, accept; 1, 2, release; 3, 4, accept ], [ range 1 2 4 ], []
                    [ 0, 0, accept; 1, 1, release; 2, 2, release; 3, 4, accept ], [ range 1 2 4 ], []
                    [ 2, 2, release ], [ range 2 2 4 ], []
                    [ 0, 2, reject; 3, 4, release ], [ range 3 4 4 ], [ range 0 2 5 ]
                ] do
                let ended = judge (range 0 4 5) true verdicts
                let letters = [ for letter in ended.DeadLetters -> letter.Dead ]
                Expect.equal (ShareRange.without [] ended.Outcomes, letters) (returned, dead) $"after {verdicts}"
        }

        test "find no gap in records that are given back unread" {
            for first, readBelow in [ 0, 0L; 4, 0L; 4, 4L ] do
                let unsent = { FirstAcknowledged = first; LastAcknowledged = 9L; Verdict = AcknowledgeType.Unsent }
                let expected = { Delivered = []; Undelivered = [| unsent |]; GapsFound = [] }
                Expect.equal (ShareLocks.deliver [ range first 9 1 ] [] readBelow) expected $"from {first}"
        }
    ]
