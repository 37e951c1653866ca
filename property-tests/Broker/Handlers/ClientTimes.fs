/// The times that clients name in their requests and in the settings of their groups.
module Tansu.PropertyTests.Handlers.ClientTimes

open System
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.CommandLine
open Tansu.Broker.Settings
open Tansu.PropertyTests.Handlers.GroupRequests
open Tansu.PropertyTests.Handlers.GroupRig

/// Lets two members join at one broker, and send heartbeats there for longer than their rebalance timeout of 30 s.
/// The follower sends SyncGroup to these brokers. Returns the answer to its last heartbeat.
let private followerAfterTimeout (rig: Rig) (node: Node) (syncsAt: Node list) =
    task {
        let first, second =
            join node (joinRequest "g" "") 3, join node (joinRequest "g" "") 3

        let! one = first
        let! other = second

        let follower =
            if one.MemberId = one.Leader then
                other.MemberId
            else
                one.MemberId

        let! _ = sync node (syncRequest "g" one.Leader 1 []) 5

        for elsewhere in syncsAt do
            let! synced = sync elsewhere (syncRequest "g" follower 1 []) 5
            Expect.equal synced.ErrorCode ErrorCode.None "assigned"

        for _ in 1..8 do
            for memberId in [ one.Leader; follower ] do
                let! error = heartbeat node "g" memberId 1
                Expect.equal error ErrorCode.None "within the timeout"

            do! rig.Sleep(seconds 4.0)

        return! heartbeat node "g" follower 1
    }

let tests =
    testList "times of clients" [
        for syncs, expected in [ 0, ErrorCode.UnknownMemberId; 1, ErrorCode.None ] do
            aloneTest $"after {syncs} SyncGroup within the rebalance timeout, a heartbeat gets {expected}" (fun rig ->
                task {
                    let! node = rig.Start(seconds 1.0)
                    let! error = followerAfterTimeout rig node (List.replicate syncs node)
                    Expect.equal error expected "after the timeout"
                })

        rigTest "a member that has sent SyncGroup to another broker stays" (fun rig ->
            task {
                let! node = rig.Start(seconds 1.0)
                let! other = rig.Start(seconds 1.0)
                let! error = followerAfterTimeout rig node [ other ]
                Expect.equal error ErrorCode.None "after the timeout"
            })

        nodeTest "an offset expires by the retention time of its commit, also at another broker" (fun rig node ->
            task {
                let! _ = create node "t" 2

                for partition, retentionMs in [ 0, 60_000L; 1, -1L ] do
                    let request = commitRequest "g" "t" [ partition, 5L ]
                    request.RetentionTimeMs <- retentionMs
                    let! errors = commitIn 4 node request
                    Expect.allEqual errors ErrorCode.None "committed"

                node.Kill()
                let! other = rig.Start()
                let! before = committed other "g"
                do! rig.Sleep(seconds 900.0)
                let! after = committed other "g"
                Expect.equal (Seq.length before, Seq.length after) (2, 1) "the other offset stays"
            })

        nodeTest "DeleteTopics waits its own timeout for a slow store, also for an unknown id" (fun _ node ->
            task {
                node.Far(seconds 6.0)

                let unknown =
                    DeleteTopicsRequest.DeleteTopicState(Name = null, TopicId = Guid.NewGuid())

                let request = DeleteTopicsRequest(Topics = [| unknown |], TimeoutMs = 60_000)
                let! response = node.Do(fun desk -> desk.Ask<_, DeleteTopicsResponse>(request, 6))
                Expect.equal response.Responses[0].ErrorCode ErrorCode.UnknownTopicId "the true answer"
            })

        testCaseTask "a group's session timeout stays above its heartbeat interval" (fun () ->
            let session, interval = "share.session.timeout.ms", "share.heartbeat.interval.ms"

            let options =
                BrokerOptions.Defaults
                    .With(fst BrokerFlags.GroupTimeLimits[session], seconds 1.0)
                    .With(fst BrokerFlags.GroupTimeLimits[interval], seconds 1.0)

            task {
                use! desk = Desk.Desk.Open(BrokerSettings(Options = options))

                for change, expected in
                    [
                        (session, 0y, "5000"), ErrorCode.InvalidConfig
                        (interval, 0y, "1000"), ErrorCode.None
                        (session, 0y, "5000"), ErrorCode.None
                        (interval, 1y, null), ErrorCode.InvalidConfig
                    ] do
                    let! error = Administering.change desk 32y "g" [ change ]
                    Expect.equal error expected $"{change}"
            })
    ]
