/// TxnOffsetCommit fences a member as OffsetCommit does (KIP-447), in every protocol and phase of a group.
module Tansu.PropertyTests.Domain.TransactionalCommits

open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.GroupGiven

let private groups () = [
    "waiting for its assignment", completing [ "a"; "b" ]
    "stable", stable [ "a"; "b" ]
    "rebalancing", stable [ "a" ] |> joins (newcomer "b")
    "in its second generation", stable [ "a" ] |> joins (newcomer "b") |> joins (known "a") |> assigns
    "with a replaced static member", stableWith [ instance "i" "a" ] |> joins (instance "i" "b")
    "of one consumer", ConsumerGiven.alone
    "of consumers that revoke", ConsumerGiven.revoking
    "of consumers that have revoked", ConsumerGiven.pair
]

let private inTransaction (commit: GroupCommit) : TransactionalCommit = {
    MemberId = commit.MemberId
    InstanceId = commit.InstanceId
    Generation = commit.Generation
    ProducerId = 7L
    ProducerEpoch = 0s
    Number = 1L
    Known = Group.initial.Offsets
    Offsets = commit.Offsets
}

let tests =
    testCase "a commit in a transaction fences the same members and generations as a plain commit" (fun () ->
        for name, world in groups () do
            for memberId, instanceId in List.allPairs [ "a"; "b"; "stranger"; "" ] [ null; "i"; "unknown" ] do
                for generation, partition in List.allPairs [ -1 .. 4 ] [ 0; 3 ] do
                    let commit = {
                        commitOf memberId generation [ offset 1 partition 5L ] with
                            InstanceId = instanceId
                    }

                    let isAnonymous = memberId = "" && isNull instanceId && generation < 0

                    // A transaction need not name a member, and may commit while the leader assigns.
                    let expected =
                        match (commits commit world).Reply with
                        | GroupRefused refusal when isAnonymous || refusal = RebalanceInProgress ->
                            OffsetsJudged [| ValueNone |]
                        | reply -> reply

                    Expect.equal
                        (ask (CommitInTransaction(inTransaction commit)) world).Reply
                        expected
                        $"a group {name}: '{memberId}' as '{instanceId}' at {generation}, partition {partition}")
