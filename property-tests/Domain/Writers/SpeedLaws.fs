/// The estimate of a store's round trip and throughput.
module Tansu.PropertyTests.Domain.SpeedLaws

open Expecto
open Tansu.Domain.Writers
open Tansu.PropertyTests

/// Writes one after another on a line with this round trip and rate.
let private write (roundTrip: float) (bytesPerSecond: float) (sizes: int64 list) (speed: Speed) =
    let step (before: Speed) (bytes: int64) =
        let took = roundTrip + float bytes / bytesPerSecond
        let now = before.BusySince + took

        Speed.afterWrite now bytes took true before
        |> Speed.afterTransfer now bytes took (Speed.allowedRoundTrip before) bytes before

    List.fold step speed sizes

let private fast = write 0.001 200e6 [ 1L; 8_000_000L ] Speed.unknown

let tests =
    testList "speed" [
        Check.property "after any history, a large, a small and a large write reveal both measures of a new line"
        <| fun (history: (uint16 * uint16 * uint16) list) (latency: uint16) (bandwidth: byte) ->
            let roundTrip, bytesPerSecond =
                float (latency % 1500us) / 1e3, 250e3 + 1e4 * float bandwidth

            let step speed (ms: uint16, rate: uint16, kilobytes: uint16) =
                write (float ms / 1e3) (1e4 + 1e4 * float rate) [ 1000L * int64 kilobytes ] speed

            let speed =
                List.fold step Speed.unknown history
                |> write roundTrip bytesPerSecond [ 4_000_000L; 0L; 4_000_000L ]

            Expect.floatClose Accuracy.low speed.RoundTrip roundTrip "the round trip"
            Expect.floatClose Accuracy.low speed.WriteBytesPerSecond bytesPerSecond "the rate"

        Check.property "a write that the round trip explains lowers no estimate"
        <| fun (latency: uint16) (kilobytes: uint16 list) ->
            let roundTrip = float (latency % 2000us) / 1e3
            let before = write roundTrip 200e6 [ 1L; 1L ] fast

            let after =
                write roundTrip 200e6 [ for one in kilobytes -> 100L * int64 one ] before

            Expect.isGreaterThanOrEqual after.BytesPerSecond before.BytesPerSecond "the throughput"
            Expect.isGreaterThanOrEqual after.WriteBytesPerSecond before.WriteBytesPerSecond "the rate"
            Expect.equal after.SlowWrites 0L "slow writes"

        test "after a stall, the throughput recovers with the next transfers that ran side by side" {
            let stalled = write 5.0 200e6 [ 200_000L ] fast

            let finish speed _ =
                Speed.afterTransfer (stalled.BusySince + 2.0) 100_000L 2.0 3.0 4_000_000L stalled speed

            Expect.isLessThan stalled.BytesPerSecond 0.2e6 "after the stall"
            Expect.equal (List.fold finish stalled [ 1..40 ]).BytesPerSecond 2e6 "4 MB in 2 s"
        }

        test "a brief request that sees one commit end 8 s of requests measures the line, not the burst" {
            let start = { Speed.unknown with BusySince = 6.0 }

            let commit speed _ =
                Speed.afterRequest 8.0 1_000_000L 8.0 0.1 8_000_000L Speed.unknown speed

            let committed = List.fold commit start [ 1..8 ]
            let speed = Speed.afterRequest 8.0 200L 2.0 0.1 8_000_000L start committed
            Expect.floatClose Accuracy.low speed.BytesPerSecond 1e6 "8 MB in 8 s"
        }

        test "one late response does not raise the round trip" {
            Expect.isLessThan (write 3.0 200e6 [ 1L ] fast).RoundTrip 0.05 "seconds"
        }

        test "a late database and a thin line take equally long, and a probe tells them apart" {
            let after roundTrip bytesPerSecond =
                let speed = write roundTrip bytesPerSecond [ 700_000L ] fast
                Expect.isTrue (Speed.isProbeDue -10.0 speed) "a probe is due"
                Expect.isFalse (Speed.isProbeDue speed.LongWriteAt speed) "a second probe is due"
                let probed = write roundTrip bytesPerSecond [ 1L; 700_000L; 8_000_000L ] speed
                Speed.isLate 8_000_000 probed, Speed.databaseEntryBytes probed >= 8_000_000

            Expect.equal (after 0.7 200e6, after 0.001 1e6) ((true, true), (false, false)) "late, with full entries"
        }

        test "a database that is only distant gets no probe" {
            let speed = write 0.3 200e6 [ 1L; 1L; 700_000L ] Speed.unknown
            Expect.isFalse (Speed.isProbeDue -10.0 speed) "a probe is due"
        }

        test "a long write counts for 15 s" {
            let speed = write 0.0 1e6 [ 2_000_000L ] Speed.unknown
            let seconds = [ for now in [ 16.0; 18.0 ] -> (Speed.recentLongWrite now speed).TotalSeconds ]
            Expect.equal seconds [ 2.0; 0.0 ] "seconds"
        }
    ]
