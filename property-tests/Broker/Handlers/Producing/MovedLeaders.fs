/// The batches that a connection gets rejected after a partition's leader has moved.
module Tansu.PropertyTests.Handlers.MovedLeaders

open System
open Expecto
open Tansu.Broker.Network
open Tansu.Domain
open Tansu.PropertyTests.Host

let private topic: Topic = {
    Id = TopicId Guid.Empty
    Name = "t"
    PartitionCount = 1
    FirstShard = 0
    ReplicationFactor = 1
    Configs = Map.empty
    CreatedAtMs = 0L
    Spreads = [||]
    AssignedReplicas = Map.empty
}

/// Begins a round at the given sequence, and returns whether a later batch is rejected.
let private afterRejecting (sequence: int) (isCurrent: bool ref) =
    let leaders = {
        new ISettledLeaders with
            member _.HasNoRoleHere = false
            member _.IsCurrent() = isCurrent.Value
            member _.IsElsewhere(_, _, _) = true
            member _.HintOf(_, _) = failtest "a rejection has no hint"
    }

    let moves = LeaderMoves(ManualTime())
    moves.Learn(1, leaders)
    Expect.isTrue (moves.Rejects(topic, 0, sequence, false)) "the first batch"
    fun later -> moves.Rejects(topic, 0, later, false)

let tests =
    testList "moved leaders" [
        testCase "later batches are rejected until the first one is retried"
        <| fun () ->
            let rejects = afterRejecting 10 (ref true)
            Expect.equal (List.map rejects [ 11; 10; 11 ]) [ true; false; false ] "before and after the retry"

        testCase "a partition that returns with the next change is served at once"
        <| fun () ->
            let isCurrent = ref true
            let rejects = afterRejecting 10 isCurrent
            isCurrent.Value <- false
            Expect.isFalse (rejects 20) "another broker has stored the retry"
    ]
