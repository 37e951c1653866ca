/// The exhaustive check of `PairMachine`. docs/internals/simulation.md describes its model.
module Tansu.PropertyTests.Domain.Standby.Pairs

open System
open System.Collections.Generic
open Expecto
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Domain.Standby.Drivers
open Tansu.PropertyTests.Domain.Standby.Worlds

let private within actions faults writes = { Actions = actions; Faults = faults; Writes = writes }

/// `PAIR_BOUNDS=3,0,1` replaces the default numbers of actions, faults and writes.
let private allBounds =
    match
        Environment.GetEnvironmentVariable "PAIR_BOUNDS"
        |> Option.ofObj
        |> Option.map _.Split(',')
    with
    | Some [| actions; faults; writes |] -> [ within (int actions) (int faults) (int writes) ]
    | _ -> [ within 1 1 1; within 1 2 0; within 2 0 1; within 2 1 0; within 3 0 0 ]

let private holds (bounds: Bounds) =
    testCase $"all invariants hold with {bounds.Actions} actions, {bounds.Faults} faults and {bounds.Writes} writes"
    <| fun () ->
        let seen = HashSet()

        for found in Explorer.violations realRules bounds seen do
            failtest (Explorer.describe realRules bounds found)

        Expect.isGreaterThan seen.Count 10_000 "visited states"

/// Breaks a rule, and expects the check to find the violation.
let private control (defect: string) (violation: string) (bounds: Bounds) (rules: Rules) =
    testCase $"control: if {defect}, {violation}"
    <| fun () ->
        let found = Explorer.violations rules bounds (HashSet())
        Expect.isTrue (found |> Seq.exists (fst >> (=) violation)) "the check finds the violation"

/// Rules whose rounds take one step in place of another.
let private followsWith (wrong: FollowStep) (right: FollowStep) =
    let follow source target ancestry place =
        let step = PairMachine.follow source target ancestry place
        if step = right then wrong else step

    { realRules with Follow = follow }

let private switchesWith change = {
    realRules with
        Switchover = fun source target -> change >> PairMachine.switchover source target
}

let private choosesWith change = {
    realRules with
        Choose = fun first second -> PairMachine.choose (change first) (change second)
}

let private controls = [
    followsWith FollowStep.Copy FollowStep.RejectDiverged
    |> control "ancestry is ignored" "a store is overwritten" (within 1 0 1)

    followsWith FollowStep.Copy FollowStep.RejectCopy
    |> control "a clone may follow" "a process of the copy writes to production" (within 1 0 1)

    followsWith FollowStep.RejectRole FollowStep.Leave
    |> control "rounds ignore a promotion" "a broker misses a promotion" (within 1 1 0)

    followsWith FollowStep.RejectRole FollowStep.Copy
    |> control "rounds reject every standby" "the standby never catches up" (within 0 0 0)

    { realRules with Confine = fun step _ _ -> step }
    |> control "a start ignores locations" "a process of the copy writes to production" (within 1 0 1)

    { realRules with Promote = fun own hasCut _ -> PairMachine.promote own hasCut Whereabouts.Here }
    |> control "a copy passes for the standby" "a store is fenced without a later promotion" (within 1 0 0)

    switchesWith (fun progress -> { progress with IsSourceClosed = true })
    |> control "shards stay open" "a switchover loses records" (within 1 0 0)

    switchesWith (fun progress -> { progress with IsTargetCurrent = true })
    |> control "the last round is skipped" "an acknowledged record is lost without a promotion" (within 1 1 1)

    { realRules with FollowClosed = fun _ _ _ -> FollowStep.Leave }
    |> control "a closed store is never copied" "the cluster stays down" (within 1 0 0)

    choosesWith (fun sight -> if sight.IsAway then StoreSight.Absent else sight)
    |> control "unreachable means absent" "an empty cluster replaces an existing one" (within 1 1 0)
]

let tests = Tier.ci (testList "standby pair" (List.map holds allBounds @ controls))
