/// Manual replica assignments: when they are stored, and which nodes they select.
module Tansu.PropertyTests.Domain.ReplicaAssignments

open System
open Expecto
open Tansu.Domain

let private topic: Topic = {
    Id = TopicId Guid.Empty
    Name = "t"
    PartitionCount = 2
    FirstShard = 0
    ReplicationFactor = 3
    Configs = Map.empty
    CreatedAtMs = 0L
    Spreads = [||]
    AssignedReplicas = Map [ 0, [| 3; 1; 2 |] ]
}

let tests =
    testList "replica assignments" [
        testCase "only changed assignments of existing partitions are stored"
        <| fun () ->
            let events =
                { Events = [||]; Reply = TopicsJudged [| TopicChanged topic |] }
                |> PreferredReplicas.assign [| Map [ for index in 0..2 -> index, [| 3; 1; 2 |] ] |]
                |> _.Events

            Expect.equal events [| ReplicasAssigned(topic.Id, Map [ 1, [| 3; 1; 2 |] ]) |] "the events"

        testCase "the first assigned node that can lead does, and dead nodes are left out"
        <| fun () ->
            let all = [| 1; 2; 3; 4 |]
            Expect.equal (PreferredReplicas.among all all topic 0) [| 3; 1; 2 |] "all are live"
            Expect.equal (PreferredReplicas.among [| 1; 2 |] [| 1; 2 |] topic 0) [| 1; 2 |] "the leader is dead"
            Expect.equal (PreferredReplicas.among all [| 2; 4 |] topic 0) [| 2; 3; 1 |] "in a zone"
            Expect.isEmpty (PreferredReplicas.among all [| 4 |] topic 0) "in a zone without a replica"
            Expect.isEmpty (PreferredReplicas.among all all topic 1) "not assigned"
            Expect.equal (PreferredReplicas.among all all { topic with ReplicationFactor = 1 } 0) [| 3 |] "fewer"
    ]
