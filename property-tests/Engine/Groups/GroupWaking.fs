/// GroupWatch and GroupTimer: when the loop that watches over groups wakes. News from members must not wait for a timer
/// that is due later.
module Tansu.PropertyTests.Replica.GroupWaking

open System
open System.Collections.Generic
open Expecto
open Tansu.Engine.Groups
open Tansu.Domain
open Tansu.PropertyTests.Host

let private groupMember: GroupMember = {
    MemberId = "one"
    InstanceId = null
    ClientId = "client"
    ClientHost = "/127.0.0.1"
    SessionTimeoutMs = 6000
    RebalanceTimeoutMs = 60_000
    Protocols = [||]
    Assignment = [||]
    HasJoined = true
    SeenAtEntry = 5L
    CommitEntry = 0L
    CommitBroker = 0L
}

let private since (entry: int64) phase : Group = {
    Group.initial with
        Kind =
            Classic { Phase = phase; PhaseEntry = entry; LastJoinEntry = entry; ProtocolName = "range"; Leader = "one" }
        ProtocolType = "consumer"
        Generation = 1
        Members = Map.ofList [ "one", groupMember ]
        Tally = MemberTally.ofMembers (Map.ofList [ "one", groupMember ])
}

let private group phase = since 5L phase

/// Makes the next plan, and joins those of all groups.
let private planOf (clocks: GroupTimer) =
    let struct (listed, nextIn) = clocks.Plan false
    let plans: GroupPlan[] = [| for struct (_, plan) in listed -> plan |]

    {|
        PhaseEnds = plans |> Array.collect _.Due
        Expiries = plans |> Array.collect _.Silent
        Marks = plans |> Array.filter _.IsMarkDue |> Array.collect _.Heard
        NextIn = nextIn
    |}

let private only (group: Group) : IReadOnlyDictionary<string, Group> =
    dict [ "group", group ] |> Dictionary :> _

/// Clocks that know a group with one member. The returned function makes the next plan.
let private known phase isShared =
    let time = ManualTime()

    let clocks =
        GroupTimer(
            GroupCoordinatorOptions(
                TimeProvider = time,
                IsShared = isShared,
                InitialRebalanceDelay = TimeSpan.FromMilliseconds 200.0
            )
        )

    let groups = only (group phase)
    clocks.LearnAll(fun () -> groups)
    time, clocks, (fun () -> planOf clocks)

let private seconds (value: float) = TimeSpan.FromSeconds value

let tests =
    testList "waking for groups" [
        testCase "the first who joins at this broker waits for the initial delay only"
        <| fun () ->
            let _, clocks, plan = known (PreparingRebalance true) true
            Expect.isEmpty (plan().PhaseEnds) "nobody here belongs to it yet"
            Expect.isTrue (clocks.Hear("group", "one", true, 1)) "the loop is woken"
            Expect.equal (plan().NextIn) (seconds 0.2) "the initial delay"

        testCase "the only broker there can be waits for nobody else"
        <| fun () ->
            let _, _, plan = known (PreparingRebalance true) false
            Expect.equal (plan().NextIn) (seconds 0.2) "the initial delay"

        testCase "whoever comes from another broker is told of at once, and wakes the loop once for that"
        <| fun () ->
            let time, clocks, plan = known Stable true
            Expect.isEmpty (plan().Marks) "nobody has spoken"
            Expect.isTrue (clocks.Hear("group", "one")) "now it is this broker's group"
            Expect.hasLength (plan().Marks) 1 "it is passed on"
            Expect.isFalse (clocks.Hear("group", "one")) "once"
            Expect.isEmpty (plan().Marks) "and no more"
            time.Advance(seconds 1.0)
            Expect.isFalse (clocks.Hear("group", "one")) "it goes on"
            time.Advance(seconds 1.0)
            Expect.hasLength (plan().Marks) 1 "a third of the session later"

        testCase "a rebalance that is not known yet does not end by the time of the phase before it"
        <| fun () ->
            let time, clocks, _ = known Stable true
            time.Advance(TimeSpan.FromMinutes 10.0)
            let begun = since 9L (PreparingRebalance false)
            Expect.isEmpty (planOf clocks).PhaseEnds "it is seen, and not learned"
            Expect.isTrue (clocks.Learn("group", begun, fun _ -> false)) "the loop is woken"
            Expect.isEmpty (planOf clocks).PhaseEnds "its time begins"
            time.Advance(TimeSpan.FromSeconds 70.0)
            Expect.hasLength (planOf clocks).PhaseEnds 1 "and ends"

        testCase "a slow store gives the silent time for others to tell of them, once until a sign of life"
        <| fun () ->
            let time, clocks, plan = known Stable true
            // The member expires after 11 s: its session of 6 s, and 5 s because another broker may hear it.
            time.Advance(seconds 10.5)
            clocks.GiveTime(seconds 5.0, isOnce = true)
            time.Advance(seconds 9.5)
            Expect.isEmpty (plan().Expiries) "five more, and five because it is not heard here"
            clocks.GiveTime(seconds 5.0, isOnce = true)
            time.Advance(seconds 0.5)
            Expect.hasLength (plan().Expiries) 1 "not again"
            time.Advance(seconds 5.0)
            let told = { groupMember with SeenAtEntry = 8L }

            clocks.Learn("group", { group Stable with Members = Map.ofList [ "one", told ] }, fun _ -> false)
            |> ignore

            time.Advance(seconds 10.5)
            clocks.GiveTime(seconds 5.0, isOnce = true)
            time.Advance(seconds 9.5)
            Expect.isEmpty (plan().Expiries) "again after a sign of life"

        testCase "a slow store takes no time from anybody"
        <| fun () ->
            let time, clocks, plan = known Stable true
            clocks.GiveTime(seconds 5.0, isOnce = false)
            time.Advance(seconds 10.9)
            Expect.isEmpty (plan().Expiries) "six and five"
    ]
