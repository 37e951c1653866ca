/// A broker's next step after each ending.
module Tansu.PropertyTests.Domain.LifeCycles

open System
open Expecto
open Tansu.Domain

let private endings = [
    BrokerEnding.Refilled
    BrokerEnding.RolledBack
    yield! Seq.map BrokerEnding.Moved (Enum.GetValues<StoreRole>())
]

let tests =
    testList "the life cycle" [
        testCase "reopens a cluster that was open, and gives up on one that never opens"
        <| fun () ->
            for hasStandby, ending in List.allPairs [ false; true ] endings do
                Expect.notEqual (LifeCycle.next hasStandby 0 ending) BrokerStep.Exit $"{ending}"
                Expect.equal (LifeCycle.next hasStandby LifeCycle.MaxFailedOpens ending) BrokerStep.Exit $"{ending}"

        testCase "reads a standby only if it has no other store"
        <| fun () ->
            let next hasStandby =
                LifeCycle.next hasStandby 1 (BrokerEnding.Moved StoreRole.Following)

            Expect.equal (next false, next true) (BrokerStep.ReopenReadOnly, BrokerStep.Reopen) "the steps"

        testCase "stops when it is told to, whatever has failed before"
        <| fun () -> Expect.equal (LifeCycle.next true 100 BrokerEnding.Stopped) BrokerStep.Stop "the step"
    ]
