/// The work that is due by the calendar. Tests Maintenance/Duties.fs.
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

let tests =
    testList "duties" [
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
            Expect.equal (Duties.lastErasureMs 500L 1000L 7000L 8000L) 8000L "collected"
            Expect.equal (Duties.lastErasureMs 500L 1000L 0L 8000L) 500L "never collected"
            Expect.equal (Duties.lastErasureMs 500L 1001L 7000L 8000L) 500L "a longer recovery window"
    ]
