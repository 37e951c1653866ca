/// A reset of a running group, and the late commits of its members. Tests GroupRejoin.fs.
module Tansu.PropertyTests.Domain.GroupRejoins

open System.Collections.Immutable
open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.GroupGiven
open Tansu.PropertyTests.Domain.ConsumerGiven

let private reset = ask (ResetAndRejoin [| offset 1 0 5L |])

let private offsetsOf (world: World) = [ for _, partition, at in committed world -> partition, at ]

let private late = [ offset 1 0 4L ]

let private inTransaction memberId generation (offsets: OffsetToCommit list) =
    CommitInTransaction {
        MemberId = memberId
        InstanceId = null
        Generation = generation
        ProducerId = 7L
        ProducerEpoch = 0s
        Number = 1L
        Known = ImmutableDictionary.Empty
        Offsets = Array.ofList offsets
    }
    |> ask

/// Checks that no form of a commit by a member of that generation is accepted.
let private rejectsCommitsOf memberId generation (world: World) =
    for attempt in
        [
            commits (commitOf memberId generation late)
            commits (commitOf memberId -1 late)
            ask (CommitWithRetention(commitOf memberId -1 late, 1000L))
            inTransaction memberId generation late
            inTransaction memberId -1 late
        ] do
        attempt world |> refusedWith (fun _ -> true)

let tests =
    testList "a reset with rejoin" [
        testCase "removes classic members and sets only its own offsets, in one entry"
        <| fun () ->
            let world =
                stableWith [ newcomer "m1"; instance "i" "m2" ]
                |> commits (commitOf "m1" 1 [ offset 1 0 4L; offset 1 1 9L ])
                |> reset

            Expect.equal (world.Reply, memberIds world, offsetsOf world) (GroupDone, [], [ 0, 5L; 1, 9L ]) "the group"
            Expect.equal (groupOf world).EmptySinceMs world.NowMs "the other offsets' retention starts now"

            for memberId, instanceId in [ "m1", null; "m2", "i" ] do
                Expect.equal
                    (Group.heartbeat memberId instanceId 1 (groupOf world))
                    (ValueSome UnknownMemberId)
                    memberId

            rejectsCommitsOf "m1" 1 world
            let rejoined = world |> joins (instance "i" "m3") |> endDelay |> assigns
            expectMembers 3 [ "m3" ] rejoined
            rejectsCommitsOf "m1" 1 rejoined

        testCase "keeps a classic member from joining with its id, and so with its positions"
        <| fun () ->
            let id = handedOut startMs

            stable [ id ]
            |> reset
            |> joins (known id)
            |> expectOnly (JoinRefused(UnknownMemberId, id))

        testCase "delays the joins of a classic group until its other members have had a heartbeat"
        <| fun () ->
            let delayOf join (world: World) =
                GroupRejoin.joinDelayMs world.NowMs join (groupOf world)

            let world = stable [ "m1" ] |> reset
            let delays = [ for ms in [ 0L; 4000L; 7000L ] -> delayOf (newcomer "m2") (later ms world) ]
            Expect.equal delays [ 6000L; 2000L; 0L ] "a new member"
            Expect.equal (delayOf (known "m1") world) 0L "a removed id is rejected at once"

            let left =
                stable [ "m1" ] |> ask (Leave [| { MemberId = "m1"; InstanceId = null } |])

            Expect.equal (delayOf (newcomer "m2") left) 0L "an ordinary empty group"

        testCase "rejects commits without a member until a classic group gives up waiting"
        <| fun () ->
            let world = stable [ "m1" ] |> reset
            world |> commits (simpleCommit late) |> refusedWith _.IsUnknownMemberId
            world |> inTransaction "" -1 late |> refusedWith _.IsUnknownMemberId

            let timeout = GroupKinds.timeouts 0 (groupOf world) |> Array.exactlyOne
            Expect.equal timeout.AfterMs 45_000 "a usual session"
            world |> joins (newcomer "m2") |> ask timeout.Command |> expectOnly GroupDone
            let ended = world |> ask timeout.Command |> inState "Empty"
            Expect.equal (ended |> commits (simpleCommit late) |> offsetsOf) [ 0, 4L ] "an ordinary reset"

        testCase "makes the members of a consumer group wait ten seconds, and rejects their commits"
        <| fun () ->
            let world = pair |> reset
            world |> beats (resting "a" 3) |> refusedWith _.IsUnknownMemberId

            for waiting in [ world; later 9999L world; world |> later 5000L |> reset ] do
                waiting |> beats (entering "a") |> refusedWith _.IsCommitOvertaken
                rejectsCommitsOf "a" 3 waiting

            let rejoined =
                world |> later 10_000L |> beats (entering "a") |> told 5 (Some [ 0; 1; 2; 3 ])

            rejectsCommitsOf "a" 3 rejoined
            rejectsCommitsOf "b" 3 rejoined
            Expect.equal (rejoined |> commits (commitOf "a" 5 [ offset 1 0 6L ]) |> offsetsOf) [ 0, 6L ] "progress"

            let again = rejoined |> beats (resting "a" -1) |> beats (entering "a")
            Expect.equal (memberIds again) [ "a" ] "a later join does not wait"

        testCase "does not hinder an operator's commit, or a removed consumer that later assigns partitions itself"
        <| fun () ->
            let world = alone |> reset
            Expect.equal (world |> commits (simpleCommit late) |> offsetsOf) [ 0, 4L ] "the operator"
            let assigning = world |> later 300_000L |> commits (commitOf "a" -1 late)
            Expect.equal (offsetsOf assigning) [ 0, 4L ] "the consumer"

        testCase "tells a removed consumer to rejoin after a classic member has taken the group"
        <| fun () ->
            let world = alone |> reset |> joins (newcomer "m1")
            world |> beats (resting "a" 2) |> refusedWith _.IsUnknownMemberId

        testCase "outlasts the commit of a transaction that was open, even one of the same millisecond"
        <| fun () ->
            let markers: MarkersToWrite = {
                ProducerId = 7L
                Number = 1L
                IsCommit = true
                Partitions = [||]
                Groups = [| groupId |]
                Marker = { ProducerEpoch = 0s; Length = 0; TimestampMs = 0L }
            }

            let world =
                stable [ "m1" ]
                |> inTransaction "m1" 1 [ offset 1 0 4L; offset 1 1 9L ]
                |> reset
                |> submit (WriteMarkers markers)

            Expect.equal (offsetsOf world) [ 0, 5L; 1, 9L ] "the transaction counts only in its other partition"

        testCase "does what its preview showed, or nothing"
        <| fun () ->
            let atTen = stable [ "m1" ] |> commits (commitOf "m1" 1 [ offset 1 0 10L ])

            for seen, wanted, hadMembers, isMade in
                [
                    10L, 11L, true, true
                    // The group has advanced within a skipped range, or before a replay.
                    3L, 20L, true, true
                    3L, 0L, true, true
                    // The group has passed the skipped records, or was reset.
                    3L, 4L, true, false
                    3L, 10L, true, false
                    3L, 3L, true, false
                    12L, 13L, true, false
                    -1L, 20L, true, false
                    // A member has joined.
                    10L, 11L, false, false
                ] do
                let world =
                    atTen |> ask (ResetAsPreviewed([| offset 1 0 wanted |], [| seen |], hadMembers))

                let expected = if isMade then [], [ 0, wanted ] else [ "m1" ], [ 0, 10L ]
                Expect.equal (memberIds world, offsetsOf world) expected $"from {seen} to {wanted}"

        testCase "is a plain commit for a group without members"
        <| fun () -> Expect.equal (nothing |> reset |> inState "Empty" |> offsetsOf) [ 0, 5L ] "the offsets"

        testCase "leaves members alone that are not consumers"
        <| fun () ->
            stableWith [ { newcomer "m1" with ProtocolType = "connect" } ]
            |> reset
            |> refusedWith _.IsWrongGroupType
    ]
