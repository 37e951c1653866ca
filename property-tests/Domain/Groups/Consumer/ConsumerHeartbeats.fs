/// Heartbeats, commits and timeouts of consumer groups (KIP-848). Tests ConsumerRules.fs and Reconciliation.fs.
module Tansu.PropertyTests.Domain.ConsumerHeartbeats

open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.Given
open Tansu.PropertyTests.Domain.GroupGiven
open Tansu.PropertyTests.Domain.ConsumerGiven

let private all = Some [ 0..3 ]

let private rebalances = [
    testCase "a member gives partitions up before another one gets them"
    <| fun () ->
        alone
        |> told 2 all
        |> inState "Stable"
        |> beats (entering "b")
        |> told 3 (Some [])
        |> inState "Reconciling"
        |> beats (resting "a" 2)
        |> told 2 (Some [ 0; 1 ])
        |> beats (resting "b" 3)
        |> told 3 None
        |> beats (owning "a" 2 [ 0; 1; 2 ])
        |> told 2 None
        |> beats (owning "a" 2 [ 0; 1 ])
        |> told 3 None
        |> beats (resting "b" 3)
        |> told 3 (Some [ 2; 3 ])
        |> inState "Stable"
        |> beats (resting "b" -1)
        |> told -1 None
        |> inState "Assigning"
        |> beats (resting "a" 3)
        |> told 4 all
        |> beats (resting "a" -1)
        |> inState "Empty"
        |> ignore

    testCase "a heartbeat that changes nothing is answered without a command"
    <| fun () ->
        for beat in
            [
                resting "a" 3
                owning "a" 3 [ 0; 1 ]
                { entering "b" with ConsumerHeartbeat.Epoch = 3 }
            ] do
            Expect.isTrue (ConsumerRules.judge pair.Settings pair.NowMs beat (groupOf pair)).IsAnswered "answered"

    testCase "the assignor runs once in its interval, and a member that waits for it is told so"
    <| fun () ->
        let slow (beat: ConsumerHeartbeat) : ConsumerHeartbeat = { beat with AssignmentIntervalMs = 1000 }

        let waiting =
            alone
            |> later 999L
            |> beats (slow (entering "b"))
            |> told 2 (Some [])
            |> inState "Assigning"

        Expect.equal
            waiting.Reply
            (ConsumersAnswered { ConsumerReply.Epoch = 2; Assignment = Some [||]; IsWaiting = true })
            "waits"

        waiting
        |> later 1L
        |> beats (slow (resting "a" 2))
        |> told 2 (Some [ 0; 1 ])
        |> ignore

    testCase "most members choose the assignor"
    <| fun () ->
        let ranged =
            pair |> beats { resting "b" 3 with ConsumerHeartbeat.Assignor = "range" }

        Expect.equal (ConsumerState.assignorOf (ConsumerState.ofGroup (groupOf ranged))) "range" "the only wish"

        pair
        |> beats { resting "b" 3 with ConsumerHeartbeat.Assignor = "other" }
        |> refusedWith _.IsUnsupportedAssignor

    testCase "a member that keeps its partitions beyond its rebalance timeout is removed"
    <| fun () ->
        let timeout = Array.exactlyOne (GroupKinds.timeouts 0 (groupOf revoking))
        Expect.equal timeout.AfterMs 60_000 "its rebalance timeout"
        revoking |> ask timeout.Command |> beats (resting "b" 3) |> told 4 all |> ignore
        pair |> ask timeout.Command |> expectOnly GroupDone
        Expect.isEmpty (GroupKinds.timeouts 0 (groupOf pair)) "a group at rest has none"
]

let private epochs = [
    testCase "a fenced member joins again with epoch 0"
    <| fun () ->
        pair |> beats (resting "a" 4) |> refusedWith _.IsFencedMemberEpoch
        pair |> beats (owning "a" 1 []) |> refusedWith _.IsFencedMemberEpoch
        pair |> beats (resting "c" 3) |> refusedWith _.IsUnknownMemberId
        pair |> beats (entering "a") |> told 3 (Some [ 0; 1 ]) |> ignore

    testCase "the previous epoch counts after lost replies, unless the member still owns what it has given up"
    <| fun () ->
        pair |> beats (owning "a" 2 [ 0; 1; 2 ]) |> refusedWith _.IsFencedMemberEpoch

        pair
        |> beats (owning "a" 2 [ 0; 1 ])
        |> told 3 None
        |> beats (resting "b" -1)
        |> beats (owning "a" 2 [ 0; 1 ])
        |> told 4 all
        |> beats (owning "a" 2 [ 0; 1 ])
        |> told 4 all
        |> ignore

    testCase "a late heartbeat releases nothing"
    <| fun () ->
        let late: ConsumerHeartbeat = { owning "a" 2 [] with KnownEntry = (consumerOf "a" alone).ProgressEntry }

        revoking
        |> ask (AskConsumers(ConsumerCommand.Heartbeat late))
        |> refusedWith _.IsCommitOvertaken

    testCase "an older epoch commits only for partitions that the member has owned since"
    <| fun () ->
        let grown = pair |> beats (resting "b" -1) |> beats (resting "a" 3)

        let commit epoch number =
            commits (commitOf "a" epoch [ offset 1 number 7L ])

        for epoch, number in [ 4, 3; 3, 0; 2, 1 ] do
            Expect.equal (committed (commit epoch number grown)) [ (topicId 1).Value, number, 7L ] "committed"

        for epoch, number in [ 3, 3; 1, 0; 5, 0 ] do
            commit epoch number grown |> refusedWith _.IsStaleMemberEpoch

        for numbers in [ [ 0; 3 ]; [ 3; 0 ] ] do
            grown
            |> commits (commitOf "a" 3 [ for number in numbers -> offset 1 number 7L ])
            |> refusedWith _.IsStaleMemberEpoch

        Expect.isNonEmpty (committed (commit 2 3 revoking)) "a partition that is being given up"

        grown
        |> commits (simpleCommit [ offset 1 0 7L ])
        |> refusedWith _.IsUnknownMemberId

    testCase "a commit in a transaction is judged in the same way, and need not name a member"
    <| fun () ->
        let commit memberId epoch number =
            let commit: TransactionalCommit = {
                MemberId = memberId
                InstanceId = null
                Generation = epoch
                ProducerId = 1L
                ProducerEpoch = 0s
                Number = 1L
                Known = Group.initial.Offsets
                Offsets = [| offset 1 number 7L |]
            }

            ask (CommitInTransaction commit) pair

        Expect.equal (commit "a" 2 0).Reply (OffsetsJudged [| ValueNone |]) "kept"
        Expect.equal (commit "" -1 0).Reply (OffsetsJudged [| ValueNone |]) "no member"
        commit "a" 2 3 |> refusedWith _.IsStaleMemberEpoch

    testCase "OffsetFetch is answered for an older epoch, so that no client skips records while many members join"
    <| fun () ->
        let problems = [
            for id, epoch in [ "a", 2; "a", 3; null, -1; "a", 4; "c", 3 ] ->
                ConsumerState.fetchProblem id epoch (groupOf pair)
        ]

        Expect.equal
            problems
            [
                ValueNone
                ValueNone
                ValueNone
                ValueSome StaleMemberEpoch
                ValueSome UnknownMemberId
            ]
            "refusals"
]

let private seeing (topics: SubscribedTopic list) (beat: ConsumerHeartbeat) : ConsumerHeartbeat = {
    beat with
        Topics = Array.ofList topics
}

let private topics = [
    testCase "a new topic or partition is assigned at the next heartbeat, and an older catalog undoes nothing"
    <| fun () ->
        nothing
        |> beats (entering "a" |> seeing [ ConsumerState.missing "t" ])
        |> told 2 (Some [])
        |> beats (resting "a" 2)
        |> told 3 all
        |> beats (resting "a" 3 |> seeing [ found "t" 1 5 ])
        |> told 4 (Some [ 0..4 ])
        |> beats (resting "a" 4)
        |> told 4 None
        |> beats (resting "a" 4 |> seeing [ ConsumerState.missing "t" ])
        |> told 4 None
        |> ignore

    testCase "a deleted topic is revoked, and one of the same name is assigned"
    <| fun () ->
        alone
        |> submit (RemoveTopics [| topicId 1 |])
        |> beats (resting "a" 2 |> seeing [ ConsumerState.missing "t" ])
        |> told 2 (Some [])
        |> beats (owning "a" 2 [] |> seeing [ found "t" 2 2 ])
        |> told 4 (Some [ 0; 1 ])
        |> ignore

    testCase "an expression follows the topics, and an emptied one revokes them"
    <| fun () ->
        let matching names (beat: ConsumerHeartbeat) : ConsumerHeartbeat = { beat with Matched = "t.*", names }

        nothing
        |> beats (matching [||] { entering "a" with ConsumerHeartbeat.Names = None; ConsumerHeartbeat.Regex = "t.*" })
        |> told 2 (Some [])
        |> beats (matching [| "t" |] (resting "a" 2))
        |> told 3 all
        |> beats { resting "a" 3 with ConsumerHeartbeat.Regex = "" }
        |> told 3 (Some [])
        |> ignore

    testCase "a new topic is spread at once over the members with its expression that may describe it"
    <| fun () ->
        let matching names (beat: ConsumerHeartbeat) =
            beats { beat with ConsumerHeartbeat.Matched = "t.*", names }

        let joins id =
            matching [||] { entering id with ConsumerHeartbeat.Names = None; ConsumerHeartbeat.Regex = "t.*" }

        let created =
            nothing
            |> joins "a"
            |> joins "b"
            |> matching [| "t" |] (resting "a" 2)
            |> told 4 (Some [ 0; 2 ])

        created
        |> matching [| "t" |] (resting "b" 3)
        |> told 4 (Some [ 1; 3 ])
        |> ignore

        created
        |> matching [||] (resting "b" 3)
        |> told 5 None
        |> matching [| "t" |] (resting "a" 4)
        |> told 5 all
        |> inState "Stable"
        |> ignore

    testCase "the offsets of a subscribed topic cannot be deleted"
    <| fun () ->
        let asked = DeleteOffsets [| struct (key 1 0, "t"); struct (key 2 0, "u") |]
        pair |> ask asked |> expectOnly (OffsetsDeletion [| OffsetInUse; OffsetGone |])
        pair |> ask DeleteGroup |> refusedWith _.IsNonEmptyGroup
]

let private members = [
    testCase "a static member gets its partitions back without a rebalance, once its predecessor has left"
    <| fun () ->
        let fixed' (beat: ConsumerHeartbeat) : ConsumerHeartbeat = { beat with InstanceId = "i" }
        let world = nothing |> beats (fixed' (entering "a"))
        world |> beats (fixed' (entering "b")) |> refusedWith _.IsUnreleasedInstanceId

        let back =
            world
            |> beats (fixed' (resting "a" -2))
            |> told -2 None
            |> beats (fixed' (entering "b"))
            |> told 2 all

        expectMembers 2 [ "b" ] back
        back |> beats (fixed' (resting "a" 2)) |> refusedWith _.IsFencedInstanceId

        back
        |> ask (Leave [| { MemberId = ""; InstanceId = "i" } |])
        |> expectMembers 3 []

    testCase "a full group and an invalid first heartbeat are refused"
    <| fun () ->
        { alone with Settings = { GroupSettings.Default with MaxSize = 1 } }
        |> beats (entering "b")
        |> refusedWith _.IsGroupMaxSizeReached

        nothing |> beats (resting "a" 1) |> refusedWith _.IsGroupIdNotFound

        for beat in
            [
                resting "a" 0
                entering " "
                resting "a" -2
                resting "a" -3
                { entering "a" with ConsumerHeartbeat.Owned = None }
            ] do
            nothing |> beats beat |> refusedWith _.IsInvalidRequest
]

let tests = testList "consumer groups" (rebalances @ epochs @ topics @ members)
