/// The console's charts add up brokers whose clocks and start times differ.
module Tansu.PropertyTests.Host.ChartSums

open Expecto
open Tansu.Web.Charts

/// Returns the records of each interval. Each broker has pairs of a time in seconds and a count.
let private increments (brokers: (int * int) list list) =
    let samplesOf pairs = [|
        for seconds: int, records: int in pairs ->
            Array.append [| 1000L * int64 seconds; int64 records |] (Array.zeroCreate 6)
    |]

    HistorySum.Of(9_000_000L, List.map samplesOf brokers)
    |> Seq.pairwise
    |> Seq.map (fun (before, after) -> int (round (after[1] - before[1])))
    |> List.ofSeq

let tests =
    testList "the sum of the charts" [
        testCase "ignores the difference between clocks"
        <| fun () ->
            let brokers = [ [ 0, 0; 5, 50; 9, 90 ]; [ 7200, 0; 7205, 5; 7209, 9 ] ]
            Expect.equal (increments brokers) [ 44; 55 ] "records"

        testCase "covers the oldest broker, and has no spike where another one begins"
        <| fun () ->
            let brokers = [ [ 17, 1000; 19, 1002 ]; [ 0, 0; 19, 190 ] ]
            Expect.equal (increments brokers) [ 40; 50; 50; 52 ] "records"

        testCase "stays bounded and never decreases when a clock jumps"
        <| fun () ->
            let steps = increments [ [ 0, 0; 900_000, 10 ]; [ 50, 0; 55, 5; 10, 10; 15, 15 ] ]
            Expect.hasLength steps History.MaxSamples "intervals"
            Expect.all steps (fun records -> records >= 0) "records"
    ]
