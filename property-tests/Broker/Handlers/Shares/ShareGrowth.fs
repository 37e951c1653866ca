/// Partitions that are added to a queue's topic begin at their first record.
module Tansu.PropertyTests.Handlers.ShareGrowth

open System.Threading.Tasks
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.PropertyTests.Handlers.GroupRig
open Tansu.PropertyTests.Handlers.ShareRequests

/// Adds the second partition, with three records.
let private grow (node: Node) =
    task {
        let topic =
            CreatePartitionsRequest.CreatePartitionsTopic(Name = "t", Count = 2, Assignments = null)

        let request = CreatePartitionsRequest(Topics = [| topic |], TimeoutMs = 20_000)
        let! _ = node.Do(fun desk -> desk.Ask<_, CreatePartitionsResponse>(request, 3))
        do! append node 1 3
    }

let private leave (one: Worker) =
    task {
        one.MemberEpoch <- -1
        do! one.Beat()
    }

/// Runs a test with a member that has begun at the end of a partition with two records.
let private growthTest name (body: Rig -> Node -> Worker -> (Node -> Task<Worker>) -> Task<unit>) =
    nodeTest name (fun rig node ->
        task {
            let! topicId = queue node 1 2 []
            do! configure node "g" [ "share.auto.offset.reset", "latest" ]
            let! a = worker node "a" topicId
            do! a.Expect(9, [], "the older records")
            do! body rig node a (fun at -> worker at "b" topicId)
        })

let private expectAdded (node: Node) (join: unit -> Task<Worker>) =
    task {
        let! before = progress node
        Expect.equal before [ 2, 0; 0, 3 ] "the lag, before any heartbeat"
        let! one = join ()
        do! one.Expect(9, [ 0, 2, 1 ], "the first records of the added partition")
    }

let tests =
    testList "added partitions" [
        growthTest "a running member gets the first records" (fun _ node a _ ->
            task {
                do! grow node

                do!
                    expectAdded node (fun () ->
                        task {
                            do! a.Beat()
                            return a
                        })
            })

        growthTest "an empty group gets them, also at another broker" (fun rig node a join ->
            task {
                do! leave a
                do! grow node
                node.Kill()
                let! other = rig.Start()
                do! expectAdded other (fun () -> join other)
            })

        growthTest "a group that has read another topic meanwhile gets them" (fun _ node a join ->
            task {
                do! a.Beat [| "other" |]
                do! grow node
                do! expectAdded node (fun () -> join node)
            })

        nodeTest "a group that only a reset has made gets them" (fun _ node ->
            task {
                let! topicId = node.Do(fun desk -> desk.Create("t", 1, []))
                do! append node 0 2
                let! _ = startAt node 2L
                do! grow node
                do! expectAdded node (fun () -> worker node "a" topicId)
            })

        nodeTest "a reset of one partition of a new topic begins the others at their first record" (fun _ node ->
            task {
                let! topicId = node.Do(fun desk -> desk.Create("t", 2, []))
                do! append node 0 2
                do! append node 1 3
                let! _ = startAt node 2L
                do! expectAdded node (fun () -> worker node "a" topicId)
            })

        nodeTest "a group that has not fetched yet gets them, but no older records" (fun _ node ->
            task {
                let! topicId = node.Do(fun desk -> desk.Create("t", 1, []))
                do! append node 0 2
                let! a = worker node "a" topicId
                do! grow node
                do! a.Beat()
                do! a.Expect(9, [ 0, 2, 1 ], "only the added partition")
            })

        growthTest "a group whose offsets were deleted begins all partitions anew" (fun _ node a join ->
            task {
                do! leave a
                let topic = DeleteShareGroupOffsetsRequest.Topic(TopicName = "t")
                let request = DeleteShareGroupOffsetsRequest(GroupId = "g", Topics = [| topic |])

                let! deleted =
                    node.Do(fun desk -> desk.Ask<_, DeleteShareGroupOffsetsResponse>(request, 0))

                Expect.equal deleted.Responses[0].ErrorCode ErrorCode.None "deleted"
                do! grow node
                let! b = join node
                do! b.Expect(9, [], "as share.auto.offset.reset says")
            })
    ]
