/// Causes the disasters of docs/operations/disaster-recovery.md, and recovers with the commands as they stand there.
module Tansu.PropertyTests.EndToEnd.Runbook

open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RecipeRig
open Tansu.PropertyTests.EndToEnd.StandbyScene

/// The headings of the recipes that these tests follow.
let headings = [
    "Setup"
    "Run a drill"
    "Promote the standby"
    "When the region returns"
    "Switch back"
    "Replace a lost disk"
    "Recover after a snapshot restore"
    "Read from the standby"
]

let private disk =
    inScene "a drill, a lost disk, the way back and a restored snapshot" (fun scene ->
        let operator = Operator scene
        operator.Follow "Setup" |> ignore
        use traffic = new Traffic(operator.Address, "orders", "shop")
        traffic.ExpectFlow "the setup"
        Expect.stringContains (operator.Follow "Run a drill") "recovery point" "the drill"
        operator.CrashAfter "one"

        operator.Type "rm -r /srv/tansu/data" |> ignore
        operator.Follow "Replace a lost disk" |> ignore
        Expect.equal (valuesAt operator.Broker) [ "one" ] "after the failover"
        traffic.ExpectFlow "the failover"

        Expect.stringContains
            (operator.Follow "Switch back")
            "s3://test/west/tansu is now the standby"
            "the switchover"

        traffic.ExpectFlow "the switchover"
        operator.CrashAfter "two"

        operator.Type "cp -a /srv/tansu/data /srv/tansu/snapshot" |> ignore
        operator.Follow "Setup" |> ignore
        traffic.ExpectFlow "the restart"
        operator.CrashAfter "three"

        operator.Type "rm -r /srv/tansu/data; mv /srv/tansu/snapshot /srv/tansu/data"
        |> ignore

        operator.Type(List.head (linesOf "Setup")) |> ignore
        Waiting.until "the divergence is reported" (fun () -> operator.Broker.Process.Log.Contains "diverged")
        operator.Broker.Process.Terminate() |> ignore
        operator.Follow "Recover after a snapshot restore" |> ignore
        traffic.ExpectFlow "the second failover"
        awaitStandby operator.Broker
        Expect.equal (valuesAt operator.Broker) [ "one"; "two"; "three" ] "nothing is lost")

let private region =
    inScene "a lost region, and its return" (fun scene ->
        let operator = Operator scene
        operator.Type(List.last (linesOf "Promote the standby")) |> ignore
        use traffic = new Traffic(operator.Address, "orders", "shop")
        traffic.ExpectFlow "the setup"
        let replicated = traffic.Acknowledged
        awaitStandby operator.Broker
        operator.Follow "Read from the standby" |> ignore
        Expect.isEmpty (replicated - numbersIn operator.Other "orders") "records that the read replica lacks"
        operator.Other.Process.Kill()
        operator.CrashAfter "one"
        scene.Away [ "east", 0 ]
        operator.Follow "Promote the standby" |> ignore
        let beforeFailover = traffic.Acknowledged - replicated
        traffic.ExpectFlow "the failover"
        send operator.Broker [ "two" ]
        scene.Away []
        operator.Broker.Process.Terminate() |> ignore
        operator.Follow "When the region returns" |> ignore
        traffic.ExpectFlow "the restart"
        operator.Follow "Switch back" |> ignore
        traffic.ExpectFlow "the switchover"
        Expect.isEmpty (traffic.Acknowledged - beforeFailover - numbersIn operator.Broker "orders") "lost records"
        Expect.equal (valuesAt operator.Broker) [ "one"; "two" ] "nothing is lost")

let tests = testList "runbook" [ disk; region ]
