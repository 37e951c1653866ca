/// Commits that compete with other brokers, with transactions and with expiry. Tests GroupOffsets.fs.
module Tansu.PropertyTests.Domain.OffsetRaces

open System.Collections.Generic
open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.GroupGiven
open Tansu.PropertyTests.Domain.ConsumerGiven
open Tansu.PropertyTests.Domain.KindGiven

let private one = [ offset 1 0 5L ]

let private retentionMs = GroupSettings.Default.OffsetsRetentionMs

let private brokers = [
    testCase "another broker commits for a member only if it knew the member's last commit, also after a rejoin"
    <| fun () ->
        let moves host =
            beats { resting "a" 2 with ClientHost = host }

        // Version 0.4.0 may have stored the complement of the broker's id.
        for stored in [ 77L; ~~~77L ] do
            for start, generation, meanwhile in
                [
                    stable [ "a"; "b" ], 1, id
                    stable [ "a"; "b" ], 1, joins (known "a")
                    alone, 2, moves "/127.0.0.2" >> moves "/127.0.0.3"
                ] do
                let commitAt broker knownEntry value =
                    commits {
                        commitOf "a" generation [ offset 1 0 value ] with
                            Broker = broker
                            KnownCommitEntry = knownEntry
                    }

                let first = start |> commitAt stored 0L 5L
                let world = meanwhile first
                world |> commitAt 88L 0L 4L |> expectOnly (GroupRefused CommitOvertaken)
                world |> commitAt 88L first.Entry 6L |> expectOffsets [ 6L ]
                world |> commitAt 77L 0L 7L |> expectOffsets [ 7L ]

    testCase "a failed commit is remembered for half a minute"
    <| fun () ->
        let sent =
            RetriedCommits.arrive 0L one.Head Unchecked.defaultof<_>
            |> RetriedCommits.finish 10L 5L true

        Expect.equal [ for ms in [ 30_009L; 30_010L ] -> RetriedCommits.isSettled ms sent ] [ false; true ] "settled"

    testCase "only a commit without a generation creates a group"
    <| fun () ->
        for command, refusal in
            [
                (fun generation -> CommitOffsets(commitOf "" generation one)), GroupIdNotFound
                (fun generation -> CommitWithRetention(commitOf "" generation one, 1000L)), GroupIdNotFound
                (fun generation -> CommitInTransaction { pendingCommit one with Generation = generation }),
                IllegalGeneration
            ] do
            nothing |> ask (command 0) |> expectOnly (GroupRefused refusal)

            nothing
            |> ask (command -1)
            |> accepted
            |> ask (command 0)
            |> expectOnly (GroupRefused UnknownMemberId)

    testCase "a repeated commit ends the retention time of the one before"
    <| fun () ->
        let commit = commitOf "m1" 1 one

        let world =
            stable [ "m1" ]
            |> ask (CommitWithRetention(commit, 1000L))
            |> accepted
            |> commits commit

        world
        |> leaves "m1"
        |> later 1000L
        |> submit ForgetExpired
        |> expectOffsets [ 5L ]
]

let private transactions = [
    testCase "the later of a plain and a pending commit counts"
    <| fun () ->
        let plain, pending = commits (commitOf "m1" 1 one), pends [ offset 1 0 9L ]

        for steps, expected in
            [
                plain >> pending, 9L
                pending >> later 1L >> plain, 5L
                plain >> pending >> later 1L >> plain, 5L
            ] do
            stable [ "m1" ] |> steps |> endsTransaction true |> expectOffsets [ expected ]

    testCase "pending offsets admit no other transaction of their producer before they have ended"
    <| fun () ->
        let world, commit = nothing |> pends one, pendingCommit [ offset 1 1 9L ]

        world
        |> ask (CommitInTransaction commit)
        |> accepted
        |> endsTransaction true
        |> expectOffsets [ 5L; 9L ]

        for next in [ { commit with Number = 2L }; { commit with ProducerEpoch = 1s } ] do
            world
            |> ask (CommitInTransaction next)
            |> expectOnly (GroupRefused TransactionEnded)

    testCase "a fenced member learns of that even if its pending commit was overtaken"
    <| fun () ->
        for generation, refusal in [ 1, CommitOvertaken; 0, IllegalGeneration ] do
            let late = { pendingCommit [ offset 1 0 4L ] with MemberId = "m1"; Generation = generation }

            stable [ "m1" ]
            |> pends one
            |> ask (CommitInTransaction late)
            |> expectOnly (GroupRefused refusal)

    testCase "pending offsets go with their topic, and other topics leave the group as it is"
    <| fun () ->
        let world = nothing |> pends [ offset 1 0 5L; offset 2 0 9L ]

        world
        |> submit (RemoveTopics [| Given.topicId 1 |])
        |> endsTransaction true
        |> expectOffsets [ 9L ]

        let group = groupOf world
        Expect.isTrue (obj.ReferenceEquals(Group.forgetTopics (HashSet [ Given.topicId 3 ]) group, group)) "no copy"
]

let private expiring = [
    testCase "an offset does not expire beside a pending one"
    <| fun () ->
        let world = nothing |> commits (simpleCommit one) |> pends one |> later retentionMs
        world |> submit ForgetExpired |> expectOffsets [ 5L ]
        world |> endsTransaction false |> submit ForgetExpired |> expectOffsets []

    testCase "offsets of unread topics expire only while the members are known consumers"
    <| fun () ->
        let both = [ offset 1 0 5L; offset 2 0 9L ]
        let consumers = alone |> commits (commitOf "a" 2 both)
        let joined = completingWith [ { newcomer "m1" with ProtocolType = "connect" } ]

        let connect =
            joined |> ask (Sync { syncOf "m1" joined with ProtocolType = "connect" })

        for world, expected in
            [
                consumers, [ 5L ]
                consumers |> pends [ offset 2 0 10L ], [ 5L; 9L ]
                consumers |> expires "a", [ 5L; 9L ]
                connect |> commits (commitOf "m1" 1 both), [ 5L; 9L ]
            ] do
            world
            |> later (2L * retentionMs)
            |> ask (ExpireOffsets [| struct (key 1 0, "t"); struct (key 2 0, "u") |])
            |> expectOffsets expected

    testCase "OffsetDelete spares only the topics that a running streams group reads"
    <| fun () ->
        streaming ()
        |> ask (DeleteOffsets [| struct (key 1 0, "t"); struct (key 2 0, "u") |])
        |> expectOnly (OffsetsDeletion [| OffsetInUse; OffsetGone |])

    testCase "a grace goes by the commit for an offset with its own retention, and by the last leave for others"
    <| fun () ->
        let world =
            stable [ "m1" ]
            |> ask (CommitWithRetention(commitOf "m1" 1 one, 1000L))
            |> commits (commitOf "m1" 1 [ offset 1 1 9L ])
            |> later 10L
            |> leaves "m1"

        for sparedMs, gone in [ startMs, key 1 1; world.NowMs, key 1 0 ] do
            let expired =
                GroupOffsets.expiredExcept ((=) sparedMs) world.Settings 0L (world.NowMs + retentionMs)

            Expect.equal (expired (groupOf world)) [| OffsetsDeleted [| gone |] |] "the other offset expires"

    testCase "a group forgets a producer exactly when partitions do"
    <| fun () ->
        let world = stable [ "m1" ] |> pends one |> later 10L |> endsTransaction true

        for idleMs, events in [ 999L, []; 1000L, [ GroupProducersForgotten [| 7L |] ] ] do
            Expect.equal (world |> later idleMs |> submit ForgetExpired).Events events $"after {idleMs} ms"
]

let tests = testList "competing offsets" (brokers @ transactions @ expiring)
