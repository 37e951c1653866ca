/// The data that a group keeps of its members, how they leave, and how classic requests meet groups of other kinds.
module Tansu.PropertyTests.Domain.Memberships

open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.GroupGiven
open Tansu.PropertyTests.Domain.ConsumerGiven
open Tansu.PropertyTests.Domain.KindGiven

let private memberOf memberId (world: World) = (groupOf world).Members[memberId]

let private rejoins memberId = joins (known memberId)

/// Consumer group with the classic member `c` besides `a`.
let private mixed () =
    alone |> joins (keeping [] (newcomer "c"))

let private joining = [
    testCase "a member is described with its own client id, host and instance"
    <| fun () ->
        let one = stableWith [ instance "i" "m1" ] |> memberOf "m1"
        Expect.equal (one.ClientId, one.ClientHost, one.InstanceId) ("client", "/127.0.0.1", "i") "the member"

    testCase "the leader stays while it rejoins, and is replaced if it does not"
    <| fun () ->
        let world = stableWith [ instance "i" "m2" ] |> joins (newcomer "m1")
        Expect.equal (world |> rejoins "m2" |> leader) "m2" "after it has rejoined"
        Expect.equal (world |> endRebalance |> leader) "m1" "after the timeout"

    testCase "a member keeps its assignment until the next generation"
    <| fun () ->
        let world = stable [ "m1"; "m2" ] |> rejoins "m1"
        Expect.equal (memberOf "m1" world).Assignment (bytes "m1") "while it waits"
        Expect.isEmpty (world |> rejoins "m2" |> memberOf "m1").Assignment "afterwards"

    testCase "a waiting member that joins again with other timeouts gets them"
    <| fun () ->
        for sessionMs, rebalanceMs in [ 20_000, 60_000; 10_000, 70_000 ] do
            let join = { known "m1" with SessionTimeoutMs = sessionMs; RebalanceTimeoutMs = rebalanceMs }
            let one = stable [ "m1"; "m2" ] |> rejoins "m1" |> joins join |> memberOf "m1"
            Expect.equal (one.SessionTimeoutMs, one.RebalanceTimeoutMs) (sessionMs, rebalanceMs) "the timeouts"

    testCase "an unknown group refuses a member id before it looks at the protocols"
    <| fun () ->
        nothing
        |> joins (known "m1" |> offering [])
        |> expectOnly (JoinRefused(UnknownMemberId, "m1"))

    testCase "only a UUID of version 7 makes a new member id"
    <| fun () ->
        let id = handedOut startMs
        let other = id.Remove(id.Length - 22, 1).Insert(id.Length - 22, "4")
        nothing |> rejoins id |> expectMembers 0 [ id ]
        nothing |> rejoins other |> expectOnly (JoinRefused(UnknownMemberId, other))
]

let private leaving = [
    testCase "a new generation renews the sessions of only those members that have joined it"
    <| fun () ->
        let before = completingWith [ newcomer "m1"; instance "i" "m2" ]
        let world = before |> assigns |> rejoins "m1" |> endRebalance
        world |> expiresSince (world.Entry - 1L) "m1" |> expectOnly GroupDone
        Expect.equal (world |> expiresSince world.Entry "m1" |> memberIds) [ "m2" ] "silent since the generation"
        Expect.equal (world |> expiresSince before.Entry "m2" |> memberIds) [ "m1" ] "silent since the one before"

    testCase "the session of a member that heartbeats begins with its admission"
    <| fun () ->
        for world in [ nothing |> beats (entering "a"); sharing (); streaming () ] do
            Expect.isEmpty (world |> expiresSince world.Entry "a" |> memberIds) "expired"

    testCase "a member leaves by its id, its instance or both, unless they disagree"
    <| fun () ->
        for memberId, instanceId, refusal, rest in
            [
                "m2", "i", ValueNone, [ "m1" ]
                "", "i", ValueNone, [ "m1" ]
                "m2", null, ValueNone, [ "m1" ]
                "m1", "i", ValueSome FencedInstanceId, [ "m1"; "m2" ]
                "m1", "", ValueSome UnknownMemberId, [ "m1"; "m2" ]
            ] do
            let world =
                stableWith [ newcomer "m1"; instance "i" "m2" ] |> leavesAs memberId instanceId

            Expect.equal (world.Reply, memberIds world) (MembersLeft [| refusal |], rest) $"{memberId} as {instanceId}"

    testCase "members that have left cannot join again with their new ids"
    <| fun () ->
        let first, second = handedOut startMs, handedOut startMs
        let world = stable [ first; second ] |> leaves first |> leaves second
        Expect.isEmpty (world |> rejoins first |> memberIds) "the members"
]

let private otherKinds = [
    testCase "a classic member joins a consumer group, which becomes classic when its other members are gone"
    <| fun () ->
        Expect.equal (joinedAtOnce (mixed ())).MemberId "c" "answered at once"

        for world, kind in
            [
                mixed (), "consumer"
                leaves "a" (mixed ()), "classic"
                expires "a" (mixed ()), "classic"
            ] do
            Expect.equal (GroupKinds.typeName (groupOf world)) kind "the kind"

    testCase "JoinGroup takes over a group of another kind only if it is empty and no share group"
    <| fun () ->
        for world in [ sharing (); expires "a" (sharing ()); streaming () ] do
            for join in [ newcomer "m1"; known "m1" ] do
                world
                |> joins join
                |> expectOnly (JoinRefused(InconsistentGroupProtocol, join.MemberId))

        for world in [ alone; streaming () ] do
            let world = world |> expires "a" |> joins (newcomer "m1")
            Expect.equal (GroupKinds.typeName (groupOf world), memberIds world) ("classic", [ "m1" ]) "the group"
            expectPhase (PreparingRebalance true) world

    testCase "classic requests do not know the members of other protocols"
    <| fun () ->
        for world in [ alone; sharing (); streaming () ] do
            let group = groupOf world
            Expect.equal (Group.heartbeat "a" null group.Generation group) (ValueSome UnknownMemberId) "Heartbeat"

        for world in [ sharing (); streaming () ] do
            world |> leaves "a" |> expectOnly (MembersLeft [| ValueSome UnknownMemberId |])

    testCase "a waiting JoinGroup has to be sent again when its group becomes a consumer group"
    <| fun () ->
        let world = nothing |> joins (newcomer "m1") |> beats (entering "a")
        Expect.equal (progress "m1" 0 world) (JoinFailed RebalanceInProgress) "the answer"

    testCase "a share group is stable with members, and stays as an empty one without"
    <| fun () ->
        sharing ()
        |> inState "Stable"
        |> expires "a"
        |> inState "Empty"
        |> later (2L * GroupSettings.Default.OffsetsRetentionMs)
        |> submit ForgetExpired
        |> expectOnly GroupDone
]

let tests = testList "group memberships" (joining @ leaving @ otherKinds)
