/// The order of the duties, their guard, and the calendar. Tests Duties.fs and Uptime.fs in Maintenance.
module Tansu.PropertyTests.Domain.Calendars

open System
open Expecto
open Tansu.Domain

let private calendar: DutyCalendar = {
    OriginMs = 500L
    RunInterval = TimeSpan.FromSeconds 3.0
    ClaimLease = TimeSpan.FromSeconds 1.0
    ErasePeriod = TimeSpan.FromSeconds 10.0
}

let private settled: DutyGuard = { DoubtsClock = false; IsNewCopy = false; IsWaking = false }

/// The duties that start one after the other, while these run since so many seconds.
let private picked guard (running: (Duty * float) list) =
    let running = [ for duty, seconds in running -> struct (duty, TimeSpan.FromSeconds seconds) ]

    Duties.all
    |> List.unfold (fun waiting ->
        Duties.next guard (TimeSpan.FromMinutes 5.0) running waiting
        |> ValueOption.map (fun duty -> duty, List.except [ duty ] waiting)
        |> ValueOption.toOption)

let private without duties = List.except duties Duties.all

/// Reads the clocks each second for a while. A reading is the monotonic clock's step, the wall clock's step and the
/// wall clock's lead over the store's, in seconds.
let private after (readings: (int * (float * float * float)) list) =
    (Uptime.start TimeSpan.Zero 0L, readings |> List.collect (fun (count, one) -> List.replicate count one))
    ||> List.fold (fun uptime (step, wallStep, lead) ->
        let wallClockMs = uptime.ReadAtMs + int64 (wallStep * 1000.0)

        Uptime.read
            (uptime.ReadAt + TimeSpan.FromSeconds step)
            wallClockMs
            (wallClockMs - int64 (lead * 1000.0))
            uptime)

let private awake seconds = seconds, (1.0, 1.0, 0.0)

let tests =
    testList "duties" [
        testCase "a run does every duty once, and the early erasure only after a wake"
        <| fun () ->
            Expect.equal (picked settled []) (without [ Duty.EarlyErasure ]) "settled"
            Expect.equal (picked { settled with IsWaking = true } []) Duties.all "waking"

        testCase "a doubtful clock stops all that destroys, and a new copy all that expires"
        <| fun () ->
            Expect.equal
                (picked { settled with DoubtsClock = true; IsWaking = true } [])
                [ Duty.FinishChanges; Duty.ArchiveClients; Duty.Merging; Duty.MoveObjects ]
                "clock"

            Expect.equal
                (picked { settled with IsNewCopy = true; IsWaking = true } [])
                (without [ Duty.ExpireClients; Duty.Retention; Duty.RetentionInChunks; Duty.Compaction ])
                "copy"

        testCase "a new copy with a full disk applies only size limits and short retentions"
        <| fun () ->
            let limits (configs: (string * string) list) =
                let rules = Cleanup.makingRoom 600_000L (Cleanup.ofConfigs (Map configs))
                rules.RetentionMs, rules.RetentionBytes, rules.Compacts

            Expect.equal (limits [ "retention.bytes", "5"; "cleanup.policy", "compact,delete" ]) (-1L, 5L, false) "size"
            Expect.equal (limits [ "retention.ms", "600000" ]) (600_000L, -1L, false) "a short retention"

        testCase "a new copy keeps all records, unless an erasure is requested or its disk is short of space"
        <| fun () ->
            let rules =
                Cleanup.ofConfigs (Map [ "cleanup.policy", "compact,delete"; "retention.bytes", "5" ])

            let copy = { settled with IsNewCopy = true }

            let effects guard isRequested isShort =
                let found = Uptime.guarded guard isRequested isShort rules
                found.KeptFrom.IsSome, found.Deletes, found.Compacts, found.RetentionMs > 0L

            Expect.equal (effects settled true true) (false, true, true, true) "a settled cluster"
            Expect.equal (effects copy false false) (true, true, true, true) "a new copy"
            Expect.equal (effects copy true true) (false, false, true, true) "an erasure"
            Expect.equal (effects copy false true) (false, true, false, false) "a full disk"

        testCase "compaction by key gives way after a second, but not to itself or during merging"
        <| fun () ->
            Expect.isEmpty (picked settled [ Duty.Compaction, 0.9 ]) "within its time"

            Expect.equal
                (picked settled [ Duty.Compaction, 1.0 ])
                (without [ Duty.Compaction; Duty.EarlyErasure ])
                "later"

            Expect.isEmpty (picked settled [ Duty.Compaction, 900.0; Duty.Merging, 800.0 ]) "merging"

        testCase "a broker is waking for ten minutes after a start, and after any kind of suspension"
        <| fun () ->
            let isWaking readings =
                (Uptime.guard Uptime.Grace (after readings)).IsWaking

            Expect.equal (isWaking [ awake 599 ], isWaking [ awake 600 ]) (true, false) "after a start"

            for suspension in [ 1.0, 9000.0, 0.0; 9000.0, 9000.0, 0.0; 9000.0, 1.0, 0.0 ] do
                Expect.isTrue (isWaking [ awake 700; 1, suspension; awake 599 ]) $"after {suspension}"
                Expect.isFalse (isWaking [ awake 700; 1, suspension; awake 600 ]) $"long after {suspension}"

        testCase "a copy is new for ten minutes of service, to which no suspension counts"
        <| fun () ->
            let isNew readings =
                (Uptime.guard (TimeSpan.FromMinutes 9.0) (after readings)).IsNewCopy

            let suspension = 1, (9000.0, 9000.0, 0.0)
            Expect.isTrue (isNew [ awake 30; suspension; awake 29 ]) "before"
            Expect.isFalse (isNew [ awake 30; suspension; awake 30 ]) "after"

        testCase "a clock that leads the store's is doubted for a minute awake"
        <| fun () ->
            let doubts readings =
                (Uptime.guard Uptime.Grace (after readings)).DoubtsClock

            let leading seconds = seconds, (1.0, 1.0, 61.0)
            Expect.isFalse (doubts [ 5, (1.0, 1.0, 60.0) ]) "a small lead"
            Expect.isTrue (doubts [ awake 1; leading 30; 1, (9000.0, 9000.0, 61.0); leading 30 ]) "across a suspension"
            Expect.isFalse (doubts [ awake 1; leading 61 ]) "a lasting lead"
            Expect.isFalse (doubts [ leading 1 ]) "a lead from the start on"
            Expect.isFalse (doubts [ leading 5; awake 1 ]) "corrected"

        testCase "a run is overdue one interval after the last claim, or after the cluster's creation"
        <| fun () ->
            let claimed = { Shard.initial with Compactor = ValueSome { Broker = 1L; AtMs = 6000L } }

            for state, nowMs, expected in
                [
                    Shard.initial, 3499L, (false, false)
                    Shard.initial, 3500L, (true, false)
                    claimed, 0L, (false, false)
                    claimed, 8999L, (false, false)
                    claimed, 9000L, (true, false)
                    claimed, 10_500L, (true, true)
                ] do
                let found = Duties.overdue calendar (fun _ -> ValueNone) nowMs state
                Expect.equal (found.Maintenance, found.StandbyAudit) expected $"at {nowMs}"

        testCase "garbage collection dates an erasure, unless the time for which garbage is kept has changed"
        <| fun () ->
            Expect.equal (Duties.lastErasureMs 500L 1000L 7000L 7500L 8000L) 8000L "collected"
            Expect.equal (Duties.lastErasureMs 500L 1000L 0L 7500L 8000L) 500L "never collected"
            Expect.equal (Duties.lastErasureMs 500L 1001L 7000L 7500L 8000L) 7500L "a longer recovery window"
    ]
