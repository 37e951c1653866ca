/// Requests of classic members in a consumer group. Tests Migration.fs and ClassicConsumers.fs.
module Tansu.PropertyTests.Domain.MixedGroups

open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.Given
open Tansu.PropertyTests.Domain.GroupGiven
open Tansu.PropertyTests.Domain.ConsumerGiven

let private rejoin = { known "c" with RebalanceTimeoutMs = 7000 }

/// Group at epoch 3, in which the classic member `c` with instance id `i` waits for two partitions of `a`.
let private waiting =
    alone
    |> later 1000L
    |> joins { instance "i" "c" with RebalanceTimeoutMs = 7000 }

/// The same group after `a` has given up the partitions 2 and 3.
let private released =
    waiting |> beats (resting "a" 2) |> beats (owning "a" 2 [ 0; 1 ])

/// The same group after `c` has got them.
let private mixed = joins rejoin released

let private sized count (world: World) = { world with Settings = { GroupSettings.Default with MaxSize = count } }

let private joining = [
    testCase "JoinGroup is refused for a bad session timeout, member id or protocol, and in a full group"
    <| fun () ->
        for world, join, refusal in
            [
                mixed, { newcomer "d" with SessionTimeoutMs = 5999 }, InvalidSessionTimeout
                mixed, known "d", UnknownMemberId
                mixed, known "a", UnknownMemberId
                mixed, { known "d" with InstanceId = "i" }, FencedInstanceId
                alone, { newcomer "d" with ProtocolType = "connect" }, InconsistentGroupProtocol
                mixed, offering [ "sticky" ] (newcomer "d"), InconsistentGroupProtocol
                sized 2 mixed, newcomer "d", GroupMaxSizeReached
            ] do
            world |> joins join |> expectOnly (JoinRefused(refusal, join.MemberId))

    testCase "a new classic member raises the epoch, and gets its preferred protocol and no leader"
    <| fun () ->
        let world =
            sized 3 mixed
            |> later 1000L
            |> joins (offering [ "sticky"; "range" ] (newcomer "d"))

        let joined = joinedAtOnce world
        Expect.equal (joined.MemberId, joined.Generation, joined.ProtocolName, joined.Leader) ("d", 4, "sticky", "") "d"
        expectMembers 4 [ "a"; "c"; "d" ] world

    testCase "only a new dynamic member has to ask again with its member id, if its version can"
    <| fun () ->
        let id = handedOut startMs

        let strict (join: GroupJoin) =
            joins { join with RequiresKnownMemberId = true } mixed

        strict (newcomer id) |> expectOnly (JoinRefused(MemberIdRequired, id))
        strict (known id) |> expectMembers 4 [ "a"; "c"; id ]
        strict (instance "j" "d") |> expectMembers 4 [ "a"; "c"; "d" ]

    testCase "a static member of either protocol succeeds a classic one without a rebalance, even in a full group"
    <| fun () ->
        let full = sized 2 mixed |> joins rejoin
        Expect.equal ((joinedAtOnce full).Generation, (groupOf full).Members["c"].InstanceId) (3, "i") "still static"
        let succeeded = joins (instance "i" "d") full
        expectMembers 3 [ "a"; "d" ] succeeded
        Expect.equal (synced "d" 3 succeeded) (Some [ 2; 3 ]) "the partitions of its predecessor"

        full
        |> beats { entering "d" with InstanceId = "i" }
        |> told 3 (Some [ 2; 3 ])
        |> expectMembers 3 [ "a"; "d" ]
]

let private running = [
    testCase "a classic member has its rebalance timeout to join again, once there is a new epoch or a free partition"
    <| fun () ->
        for world, isDue in
            [
                waiting, false
                released, true
                mixed, false
                beats (entering "b") mixed, true
            ] do
            let answer = Group.heartbeat "c" "i" 3 (groupOf world)
            let times = [ for timeout in GroupKinds.timeouts 0 (groupOf world) -> timeout.AfterMs ]

            Expect.equal
                (answer, times)
                (if isDue then
                     ValueSome RebalanceInProgress, [ 7000 ]
                 else
                     ValueNone, [])
                "c"

        let fence = (GroupKinds.timeouts 0 (groupOf released)).[0].Command
        released |> ask fence |> expectMembers 4 [ "a" ]
        mixed |> ask fence |> expectOnly GroupDone

    testCase "Heartbeat, SyncGroup and OffsetCommit of a classic member need its epoch as their generation"
    <| fun () ->
        for generation in [ 2; 4 ] do
            let sync = { syncOf "c" mixed with Generation = generation }
            Expect.equal (Group.heartbeat "c" null generation (groupOf mixed)) (ValueSome IllegalGeneration) "Heartbeat"
            Expect.equal (Group.syncProgress sync (groupOf mixed)) (SyncFailed IllegalGeneration) "SyncGroup"

            mixed
            |> commits (commitOf "c" generation [ offset 1 2 7L ])
            |> refusedWith _.IsIllegalGeneration

    testCase "SyncGroup may leave the protocol out, but not name one that the member has not offered"
    <| fun () ->
        let answer name =
            Group.syncProgress { syncOf "c" mixed with ProtocolName = name } (groupOf mixed)

        let assigned =
            IsAssigned("consumer", "range", ConsumerProtocol.writeAssignment 0 [| "t", [| 2; 3 |] |])

        Expect.equal
            (List.map answer [ null; "range"; "sticky" ])
            [ assigned; assigned; SyncFailed InconsistentGroupProtocol ]
            "the answers"

    testCase "classic members get no partition of a deleted topic, by a join or by a downgrade"
    <| fun () ->
        let deleted = mixed |> submit (RemoveTopics [| topicId 1 |]) |> later 1000L
        Expect.equal (deleted |> joins (newcomer "d") |> synced "d" 4) (Some []) "a new member"

        let classic =
            deleted
            |> beats (resting "a" 3)
            |> beats (resting "a" -1)
            |> inState "PreparingRebalance"

        Expect.equal (ConsumerProtocol.readAssignment (groupOf classic).Members["c"].Assignment) (Some [||]) "the rest"
]

let private upgrading = [
    testCase "an upgrade needs the topics of the classic members, so a broker looks them up"
    <| fun () ->
        let classic =
            completingWith [
                { newcomer "c" with Protocols = [| { Name = "range"; Metadata = subscription [ "u" ] } |] }
            ]

        Expect.equal (Array.sort (ConsumerRules.topicsToFind [| "t" |] (groupOf classic))) [| "t"; "u" |] "the topics"
        classic |> beats (entering "a") |> refusedWith _.IsCommitOvertaken

    testCase "an upgrade keeps the generation, and the assigned partitions that exist"
    <| fun () ->
        let world =
            completing [ "c" ] |> assigning [ "c", [ -1; 0; 3; 4 ] ] |> beats (entering "a")

        let progress = (consumerOf "c" world).Progress
        Expect.equal (progress.Epoch, [ for held in progress.Assigned -> held.Key.Partition ]) (1, [ 0; 3 ]) "c"
        Expect.equal (world.Events |> List.filter _.IsEpochRaised) [ EpochRaised 2 ] "only the join raises the epoch"
]

let tests =
    testList "classic members of consumer groups" (joining @ running @ upgrading)
