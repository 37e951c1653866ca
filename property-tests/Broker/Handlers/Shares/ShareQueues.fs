/// Share groups at one broker: members, sessions, locks and offsets.
module Tansu.PropertyTests.Handlers.ShareQueues

open System
open System.Text
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Engine
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.Broker.Shares
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.GroupRig
open Tansu.PropertyTests.Handlers.ShareRequests

let private lost = ErrorCode.InvalidRecordState

/// Runs a test with the members `a` and `b`, and one partition with one batch.
let private queueTest name records configs (body: Rig -> Node -> Worker -> Worker -> Task<unit>) =
    nodeTest name (fun rig node ->
        task {
            let! topicId = queue node 1 records configs
            let! a = worker node "a" topicId
            let! b = worker node "b" topicId
            do! body rig node a b
        })

let private deleteTopic (node: Node) =
    node.Do(fun desk ->
        desk.Ask<_, DeleteTopicsResponse>(DeleteTopicsRequest(TopicNames = [| "t" |], TimeoutMs = 20_000), 5))

let private members =
    testList "members" [
        nodeTest "partitions follow the members, the subscriptions and the topics" (fun _ node ->
            task {
                let! a = worker node "a" Guid.Empty
                Expect.isEmpty a.Partitions "no such topic"
                let! topicId = queue node 4 0 []
                do! a.Beat()
                Expect.equal a.Partitions [ 0; 1; 2; 3 ] "a topic that was created since the last heartbeat"
                let! b = worker node "b" topicId
                do! a.Beat()
                Expect.equal (a.Partitions, b.Partitions) ([ 0; 1 ], [ 2; 3 ]) "two members"
                do! a.Beat [||]
                do! b.Beat()
                Expect.equal (a.Partitions, b.Partitions) ([], [ 0; 1; 2; 3 ]) "an emptied subscription"
            })

        queueTest "an older epoch is accepted, and a fenced member rejoins with epoch 0" 0 [] (fun _ _ a b ->
            task {
                a.Partitions <- []
                do! a.Beat()
                Expect.equal (a.MemberEpoch, a.Partitions) (b.MemberEpoch, [ 0 ]) "the assignment comes again"
                a.MemberEpoch <- 99
                let! error = a.Heartbeat()
                Expect.equal error ErrorCode.FencedMemberEpoch "an epoch that the group never had"
                a.MemberEpoch <- 0
                do! a.Beat()
            })

        aloneTest "heartbeats and handing out write nothing, and a silent member is removed" (fun rig ->
            task {
                let! node = rig.Start()
                let! topicId = queue node 2 9 []
                let! a = worker node "a" topicId
                let! b = worker node "b" topicId
                do! b.Expect(1, [ 0, 0, 1 ], "the first fetch begins the partition")
                let! before = rig.Entries()

                for offset in 1..5 do
                    do! rig.Sleep(seconds 5.0)
                    do! b.Beat()
                    do! b.Expect(1, [ offset, offset, 1 ], "the next record")

                let! after = rig.Entries()
                Expect.equal after before "entries"
                do! rig.Sleep(seconds 30.0)
                do! b.Beat()
                Expect.equal b.Partitions [ 0; 1 ] "the partitions of the silent member"
                let! error = a.Heartbeat()
                Expect.equal error ErrorCode.UnknownMemberId "the silent member"
            })

        nodeTest "a share fetch waits for its MinBytes, and gets nothing with MaxBytes 0" (fun rig node ->
            task {
                let! topicId = queue node 1 2 []
                let! a = worker node "a" topicId
                let! nothing = a.Fetch((fun request -> request.MaxBytes <- 0), [])
                Expect.isEmpty (acquired nothing) "without room"

                let patient (request: ShareFetchRequest) =
                    request.MinBytes <- 500
                    request.MaxWaitMs <- 10_000

                let filled = a.Fetch(patient, [])
                do! rig.Sleep(seconds 3.0)
                do! append node 0 100
                do! rig.Sleep(seconds 1.0)
                Expect.isTrue filled.IsCompleted "enough bytes end the wait"
                Expect.equal (acquired filled.Result) [ 0, 101, 1 ] "both batches"
                do! append node 0 1
                let short = a.Fetch(patient, [ 0, 101, [ accept ] ])
                do! rig.Sleep(seconds 9.0)
                Expect.isFalse short.IsCompleted "finished records do not count"
                let! rest = short
                Expect.equal (acquired rest) [ 102, 102, 1 ] "at the end of the wait"
            })

        nodeTest "an id has one kind of group, and a share group has at most 200 members" (fun _ node ->
            task {
                for number in 1..200 do
                    do! Worker(node, string number, Guid.Empty).Beat()

                let! error = Worker(node, "more", Guid.Empty).Heartbeat()
                Expect.equal error ErrorCode.GroupMaxSizeReached "full"
                let! joined = GroupRequests.join node (GroupRequests.joinRequest "g" "") 3
                Expect.equal joined.ErrorCode ErrorCode.InconsistentGroupProtocol "JoinGroup"
            })
    ]

let private locks =
    testList "locks" [
        queueTest "only released records come again" 6 [] (fun _ node a b ->
            task {
                do! a.Expect(4, [ 0, 3, 1 ], "no more than asked for")
                do! b.Expect(4, [ 4, 5, 1 ], "the rest")
                do! b.Acknowledge([ 3, 4, [ accept ] ], lost)
                do! a.Acknowledge [ 0, 3, [ accept; release; reject; release ] ]
                do! b.Expect(9, [ 1, 1, 2; 3, 3, 2 ], "the released ones")
                do! b.Acknowledge [ 3, 5, [ accept ] ]
                let! offsets = progress node
                Expect.equal offsets [ 1, 1 ] "start offset and lag"
            })

        queueTest "a lock runs out unless it is renewed, and a late acknowledgement is refused" 2 [] (fun rig _ a b ->
            task {
                do! a.Expect(2, [ 0, 1, 1 ], "both")
                do! rig.Sleep(seconds 20.0)
                do! a.Acknowledge [ 0, 0, [ renew ] ]
                do! b.Expect(2, [], "both are locked")
                do! rig.Sleep(seconds 12.0)
                do! b.Expect(2, [ 1, 1, 2 ], "the one that was not renewed")
                do! a.Acknowledge([ 1, 1, [ accept ] ], lost)
                do! a.Acknowledge [ 0, 0, [ accept ] ]
            })

        queueTest "a test's clock ends locks" 1 [] (fun _ node a b ->
            task {
                do! a.Expect(1, [ 0, 0, 1 ], "first")
                do! node.Do(fun desk -> task { do! desk.Broker.Cluster.Shares.SkipTimeAsync(seconds 31.0) })
                do! b.Expect(1, [ 0, 0, 2 ], "again")
            })

        queueTest "a poison record's last delivery comes alone" 8 [] (fun _ node a _ ->
            task {
                let alone first last = [ for one in first..last -> one, one, 5 ]

                let halves =
                    [ 0, 3, 4 ]
                    @ alone 0 3
                    @ [ 4, 5, 4 ]
                    @ alone 4 5
                    @ [ 6, 6, 4; 6, 6, 5; 7, 7, 4; 7, 7, 5 ]

                for first, last, count in [ 0, 7, 1; 0, 7, 2; 0, 7, 3 ] @ halves do
                    do! a.Expect(500, [ first, last, count ], "the next delivery")
                    do! a.Acknowledge [ first, last, [ release ] ]

                let! offsets = progress node
                Expect.equal offsets [ 8, 0 ] "all are given up"
            })

        queueTest "a fetch that waits during a last delivery gets no other last one" 2 [] (fun rig _ a _ ->
            task {
                for count in 1..3 do
                    do! a.Expect(9, [ 0, 1, count ], "together")
                    do! a.Acknowledge [ 0, 1, [ release ] ]

                do! a.Expect(9, [ 0, 0, 4 ], "one half")
                do! a.Expect(9, [ 1, 1, 4 ], "the other half")
                do! a.Acknowledge [ 0, 1, [ release ] ]
                do! a.Expect(9, [ 0, 0, 5 ], "the poison")
                let waiting = a.Fetch((fun request -> request.MaxWaitMs <- 2000), [])
                do! rig.Sleep(seconds 0.1)
                do! a.Acknowledge [ 0, 0, [ release ] ]
                let! response = waiting
                Expect.isEmpty (acquired response) "the member may be ending"
                do! a.Expect(9, [ 1, 1, 5 ], "a new fetch shows that it lives")
            })

        for fetches in [ 1; 3 ] do
            nodeTest $"a poison record spares other partitions, with {fetches} fetches a poll" (fun _ node ->
                task {
                    let! topicId = queue node 3 8 []
                    let! a = worker node "a" topicId
                    let finished = ResizeArray<int * int>()

                    for _ in 1..60 do
                        let polled = ResizeArray<int * int>()
                        a.SessionEpoch <- 0

                        for partitions in List.splitInto fetches [ 0; 1; 2 ] do
                            a.Partitions <- partitions
                            let! response = a.Fetch(ignore, [])

                            for one in response.Responses[0].Partitions do
                                for range in one.AcquiredRecords do
                                    for offset in range.FirstOffset .. range.LastOffset do
                                        polled.Add((one.PartitionIndex, int offset))

                        if not (polled.Contains((0, 1))) then
                            for partition, offset in polled do
                                a.Partitions <- [ partition ]
                                do! a.Acknowledge [ offset, offset, [ accept ] ]
                                finished.Add((partition, offset))

                        let! _ = a.Fetch((fun request -> request.ShareSessionEpoch <- -1), [])
                        ()

                    let! offsets = progress node
                    Expect.equal (finished.Count, offsets) (23, List.replicate 3 (8, 0)) "only the poison is given up"
                })

        queueTest
            "records beyond the limit of locks wait for the oldest"
            150
            [ "share.partition.max.record.locks", "100" ]
            (fun rig _ a b ->
                task {
                    do! a.Expect(500, [ 0, 99, 1 ], "the window")

                    let waiting =
                        rig.Spawn(fun () -> b.Fetch((fun request -> request.MaxWaitMs <- 20_000), []))

                    do! rig.Sleep(seconds 0.1)

                    let! took =
                        rig.Timed(fun () ->
                            task {
                                do! a.Acknowledge [ 0, 9, [ accept ] ]
                                let! response = waiting
                                Expect.equal (acquired response) [ 100, 109, 1 ] "the room that was made"
                            })

                    Expect.isLessThan took (seconds 0.2) "the acknowledgement wakes the fetch"
                })

        queueTest "a fetch gets whole batches, and gives back what its bytes have no room for" 5 [] (fun _ node a b ->
            task {
                for _ in 1..2 do
                    do! append node 0 5

                let! whole =
                    a.Fetch(
                        (fun request ->
                            request.MaxRecords <- 2
                            request.ShareAcquireMode <- 0y),
                        []
                    )

                Expect.equal (acquired whole) [ 0, 4, 1 ] "to the end of the batch"
                let! small = a.Fetch((fun request -> request.MaxBytes <- 1), [])
                Expect.equal (acquired small) [ 5, 9, 1 ] "one batch"
                Expect.equal small.Responses[0].Partitions[0].Records.Length (batch 5).Length "its bytes"
                do! b.Expect(500, [ 10, 14, 1 ], "a first delivery")
            })

        nodeTest "no partition starves, whatever the member sends between its fetches" (fun _ node ->
            task {
                let! topicId = queue node 3 100 []
                let! a = worker node "a" topicId
                let served = ResizeArray<int>()

                for _ in 1..3 do
                    let! response = a.Fetch((fun request -> request.MaxRecords <- 1), [])
                    do! a.Acknowledge []
                    do! a.Acknowledge []

                    served.AddRange [
                        for one in response.Responses[0].Partitions do
                            if one.Records.Length > 0 then
                                one.PartitionIndex
                    ]

                Expect.equal (List.sort (List.ofSeq served)) [ 0; 1; 2 ] "each in turn"
            })

        queueTest
            "markers, aborted and open transactions are not delivered"
            0
            [ "share.isolation.level", "read_committed" ]
            (fun _ node a _ ->
                task {
                    do!
                        node.Do(fun desk ->
                            task {
                                let producer = TransactionRig.Transactor("id", true)
                                do! producer.Initialize desk

                                for isCommit in [ false; true ] do
                                    let! _ = producer.Produce(desk, "t", [ 0, "value" ])
                                    do! producer.End(desk, isCommit)

                                let! _ = producer.Produce(desk, "t", [ 0, "open" ])
                                ()
                            })

                    do! a.Expect(500, [ 2, 2, 1 ], "the committed record")
                    do! a.Acknowledge [ 2, 2, [ accept ] ]
                    let! offsets = progress node
                    Expect.equal offsets [ 4, 1 ] "up to the open transaction"
                })

        queueTest
            "exactly the committed records are delivered, however the transactions of producers interleave"
            0
            [ "share.isolation.level", "read_committed" ]
            (fun rig node a _ ->
                task {
                    let random, committed = rig.Scheduler.Random, ResizeArray<int>()
                    let producers = [ for id in 1..3 -> TransactionRig.Transactor($"id-{id}", true), ResizeArray() ]

                    let step (producer: TransactionRig.Transactor, pending: ResizeArray<int>) isLast (desk: Desk) =
                        task {
                            pending.Add(int (desk.Partition("t", 0).HighWatermark))
                            let! _ = producer.Produce(desk, "t", [ 0, "value" ])

                            if isLast then
                                let isCommit = random.Next 2 = 0
                                do! producer.End(desk, isCommit)
                                committed.AddRange(if isCommit then pending else ResizeArray())
                                pending.Clear()
                        }

                    for producer, _ in producers do
                        do! node.Do(fun desk -> producer.Initialize desk)

                    for _ in 1..60 do
                        do! node.Do(step (List.randomChoiceWith random producers) (random.Next 3 = 0))

                    for producer in producers do
                        do! node.Do(step producer true)

                    let! response = a.Fetch(ignore, [])

                    let delivered =
                        acquired response |> List.collect (fun (first, last, _) -> [ first..last ])

                    Expect.equal delivered (List.sort (List.ofSeq committed)) "the offsets"
                })

        queueTest
            "rejected records go to the dead-letter topic only if it asks for them"
            3
            [ "errors.deadletterqueue.copy.record.enable", "true" ]
            (fun _ node a _ ->
                task {
                    do! a.Expect(3, [ 0, 2, 1 ], "all")

                    for offset, name, isEnabled in [ 1, "dlq.closed", "false"; 2, "dlq.open", "true" ] do
                        let! _ =
                            node.Do(fun desk ->
                                desk.Create(name, 1, [ "errors.deadletterqueue.group.enable", isEnabled ]))

                        do! configure node "g" [ "errors.deadletterqueue.topic.name", name ]
                        do! a.Acknowledge [ offset, offset, [ reject ] ]
                        Expect.equal (node.Desk.Partition(name, 0).HighWatermark) (if offset = 2 then 1L else 0L) name

                    let! read =
                        node.Do(fun desk -> desk.Ask<_, FetchResponse>(fetch "dlq.open" [ wanted 0 0L 10_000 ], 12))

                    let text =
                        Encoding.Latin1.GetString(read.Responses[0].Partitions[0].Records.Joined().ToArray())

                    for part in
                        [
                            String('\001', 20)
                            "__dlq.errors.offset\0022"
                            "__dlq.errors.group\002g"
                            "Offset rejected by client."
                        ] do
                        Expect.stringContains text part "the value and the headers"
                })
    ]

let private sessions =
    testList "sessions" [
        queueTest "the last fetch carries acknowledgements, and releases the other records" 3 [] (fun _ _ a b ->
            task {
                do! a.Expect(3, [ 0, 2, 1 ], "all")

                let! last =
                    a.Fetch((fun request -> request.ShareSessionEpoch <- -1), [ 1, 1, [ accept ] ])

                Expect.equal
                    (acquired last, last.Responses[0].Partitions[0].AcknowledgeErrorCode)
                    ([], ErrorCode.None)
                    "closed"

                do! b.Expect(3, [ 0, 0, 2; 2, 2, 2 ], "at once")
                let! after = a.Fetch(ignore, [])
                Expect.equal after.ErrorCode ErrorCode.ShareSessionNotFound "gone"
            })

        queueTest "wrong epochs and malformed acknowledgements change nothing" 3 [] (fun _ _ a _ ->
            task {
                let! first = a.Fetch(ignore, [ 0, 0, [ accept ] ])
                Expect.equal first.ErrorCode ErrorCode.InvalidRequest "acknowledgements in the first request"
                a.SessionEpoch <- 0
                do! a.Expect(3, [ 0, 2, 1 ], "all")

                for wrong in
                    [
                        [ 1, 0, [ accept ] ]
                        [ -1, 0, [ accept ] ]
                        [ 0, 1, [ accept ]; 1, 2, [ accept ] ]
                        [ 0, 2, [ accept; accept ] ]
                        [ 0, 2, [] ]
                        [ 0, 2, [ 5y ] ]
                    ] do
                    do! a.Acknowledge(wrong, ErrorCode.InvalidRequest)

                do! a.Acknowledge([ 0, Int32.MaxValue, [ accept ] ], lost)
                do! a.Acknowledge [ 0, 2, [ release ] ]
                let! skipping = a.Fetch((fun request -> request.ShareSessionEpoch <- 77), [])
                Expect.equal skipping.ErrorCode ErrorCode.InvalidShareSessionEpoch "another epoch"
            })

        deskTest "sessions have a limit, and end with their connection" (fun desk ->
            task {
                let sessions = ShareSessions(desk.Broker.Cluster.Shares, 10L)

                let five = [|
                    for index in 0..4 ->
                        ({ TopicId = Tansu.Domain.TopicId Guid.Empty; Partition = index }: Tansu.Domain.TopicPartition)
                |]

                use connection = new CancellationTokenSource()

                let enter id token =
                    let struct (_, error) = sessions.Enter("g", id, 0, five, [||], "g", token)
                    error

                Expect.equal (enter "a" connection.Token) ErrorCode.None "the first"
                Expect.equal (enter "b" CancellationToken.None) ErrorCode.ShareSessionLimitReached "no room"
                connection.Cancel()
                Expect.equal (enter "b" CancellationToken.None) ErrorCode.None "the room of the closed one"
            })

        // An empty session counts as two partitions.
        for limit, maxPartitions, maxSessions, few in [ "sessions", 10_000L, 200, 16; "partitions", 400L, 10_000, 128 ] do
            deskTest $"at the limit of {limit}, no session is closed, and a small user gets the reserve" (fun desk ->
                task {
                    let sessions =
                        ShareSessions(desk.Broker.Cluster.Shares, maxPartitions, MaxSessions = maxSessions)

                    let admitted epoch (user: string) count =
                        let enter number =
                            let struct (_, error) =
                                sessions.Enter(user, string number, epoch, [||], [||], user, CancellationToken.None)

                            error = ErrorCode.None

                        List.length (List.filter enter [ 1..count ])

                    Expect.equal (admitted 0 "ads" 300) 200 "a sole user gets the limit"
                    Expect.equal (admitted 0 "shop" 300) few "another user"
                    Expect.equal (admitted 1 "ads" 300, admitted 1 "shop" 300) (200, few) "their next fetches"
                    Expect.equal (admitted 0 "ads" 300) 200 "sessions that are opened again"
                })
    ]

let private offsets =
    testList "offsets" [
        for reset, expected in
            [
                "latest", [ 3, 3, 1 ]
                "by_duration:P1D", [ 1, 3, 1 ]
                "by_duration:P99999999999999D", [ 0, 3, 1 ]
            ] do
            nodeTest $"a new group begins where {reset} says" (fun _ node ->
                task {
                    let! topicId = queue node 1 0 []
                    do! configure node "g" [ "share.auto.offset.reset", reset ]
                    let nowMs = node.Desk.Broker.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds()

                    for ageMs, records in [ 90_000_000L, 1; 60_000L, 2 ] do
                        let! _ =
                            node.Do(fun desk ->
                                desk.Produce("t", [ 0, batchAt CompressionCodec.None (nowMs - ageMs) records 1 ]))

                        ()

                    let! a = worker node "a" topicId
                    let! first = a.Fetch(ignore, [])
                    do! append node 0 1
                    let! second = a.Fetch(ignore, [])
                    let all = acquired first @ acquired second
                    let (from, _, _), (_, last, count) = List.head all, List.last all
                    Expect.equal [ from, last, count ] expected "records"
                })

        queueTest "a reset needs an empty group, and voids locks and delivery counts" 4 [] (fun _ node a b ->
            task {
                do! a.Expect(4, [ 0, 3, 1 ], "all")
                do! a.Acknowledge [ 0, 2, [ accept; accept; release ] ]
                let! refused = startAt node 1L
                Expect.equal refused.ErrorCode ErrorCode.NonEmptyGroup "members"

                for one in [ a; b ] do
                    one.MemberEpoch <- -1
                    do! one.Beat()

                let! _ = startAt node 1L
                do! a.Acknowledge([ 3, 3, [ accept ] ], lost)
                do! b.Expect(4, [ 1, 3, 1 ], "anew")
            })

        queueTest "deleted records are passed over" 5 [] (fun rig node a _ ->
            task {
                do! a.Expect(1, [ 0, 0, 1 ], "the first")
                let partition = DeleteRecordsRequest.DeleteRecordsPartition(Offset = 3L)

                let topic =
                    DeleteRecordsRequest.DeleteRecordsTopic(Name = "t", Partitions = [| partition |])

                let! _ =
                    node.Do(fun desk ->
                        desk.Ask<_, DeleteRecordsResponse>(
                            DeleteRecordsRequest(Topics = [| topic |], TimeoutMs = 20_000),
                            2
                        ))

                do! a.Expect(9, [ 3, 4, 1 ], "the rest")
                do! a.Acknowledge [ 3, 4, [ accept ] ]
                do! rig.Sleep(seconds 1.0)
                let! offsets = progress node
                Expect.equal offsets [ 5, 0 ] "nothing is left"
            })

        queueTest "the progress dies with the topic's id" 3 [] (fun _ node a _ ->
            task {
                do! a.Expect(3, [ 0, 2, 1 ], "all")
                do! a.Acknowledge [ 0, 2, [ accept ] ]
                let! _ = deleteTopic node
                let group = node.Desk.Broker.Cluster.ShardOf("g").Groups.Find "g"
                Expect.isEmpty (Tansu.Domain.ShareState.ofGroup group).Progress "no state is left"
                let! old = a.Fetch(ignore, [])
                Expect.equal old.Responses[0].Partitions[0].ErrorCode ErrorCode.UnknownTopicId "the old id"
                let! topicId = queue node 1 2 []
                let! c = worker node "c" topicId
                do! c.Expect(3, [ 0, 1, 1 ], "the new topic from its start")
            })
    ]

let private brokers =
    let twoTest name (body: Rig -> Node -> Worker -> Worker -> Task<unit>) =
        ordersTest 3 name (fun rig ->
            task {
                let! one = rig.Start()
                let! other = rig.Start()
                let! topicId = queue one 1 4 []
                let! a = worker one "a" topicId
                let! b = worker other "b" topicId
                do! a.Expect(3, [ 0, 2, 1 ], "at the first broker")
                do! a.Acknowledge [ 0, 1, [ accept; release ] ]
                do! body rig one a b
            })

    let ask (rig: Rig) (b: Worker) (times: int) =
        task {
            for _ in 1..times do
                do! b.Expect(9, [], "another broker holds the partition")
                do! rig.Sleep(seconds 2.0)
        }

    testList "at brokers without links" [
        ordersTest 3 "a group begins by the setting that another broker has just changed" (fun rig ->
            task {
                let! one = rig.Start()
                let! other = rig.Start()
                let! topicId = one.Do(fun desk -> desk.Create("t", 1, []))
                do! append one 0 4
                let! b = worker other "b" topicId
                do! configure one "g" [ "share.auto.offset.reset", "earliest" ]
                do! b.Expect(9, [ 0, 3, 1 ], "the records from before the first fetch")
            })

        rigTest "a rejected record is a dead letter or comes again, whenever its holder crashes" (fun rig ->
            task {
                let! one = rig.Start()

                let! _ =
                    one.Do(fun desk -> desk.Create("dlq.t", 1, [ "errors.deadletterqueue.group.enable", "true" ]))

                let! topicId = queue one 1 1 [ "errors.deadletterqueue.topic.name", "dlq.t" ]
                let! a = worker one "a" topicId
                do! a.Expect(1, [ 0, 0, 1 ], "the record")
                one.Slow(seconds 1.0)
                let rejecting = rig.Spawn(fun () -> a.Acknowledge [ 0, 0, [ reject ] ])
                let seen = ResizeArray()

                // A crash may leave any of these states.
                for _ in 1..30 do
                    do! rig.Sleep(seconds 0.1)
                    let group = one.Desk.Broker.Cluster.Shards[0].Replica.Current.State.Groups["g"]
                    let stored = (Tansu.Domain.ShareState.ofGroup group).Progress[topicId].[0]
                    seen.Add(stored.ShareStartOffset, one.Desk.Partition("dlq.t", 0).HighWatermark)

                do! rejecting

                Expect.sequenceEqual
                    (Seq.distinct seen)
                    [ 0L, 0L; 0L, 1L; 1L, 1L ]
                    "the start offset, and the dead letters"
            })

        twoTest "a holder with locks keeps the partition" (fun rig _ a b ->
            task {
                do! ask rig b 12
                do! a.Acknowledge [ 2, 2, [ accept ] ]
            })

        twoTest "another broker takes over from a dead one, with all that was acknowledged" (fun rig one _ b ->
            task {
                one.Kill()
                do! ask rig b 5
                do! b.Expect(9, [ 1, 1, 2; 2, 3, 1 ], "all but the accepted record")
            })

        twoTest "a holder that stops in order leaves the partition free, with its progress" (fun _ one a b ->
            task {
                do! a.Acknowledge [ 2, 2, [ accept ] ]
                do! one.Stop()
                do! b.Expect(9, [ 1, 1, 2; 3, 3, 1 ], "at once")
            })

        twoTest "a holder that was cut off hands nothing out, and its locks are void" (fun rig one a b ->
            task {
                one.Cut true
                do! ask rig b 5
                do! b.Expect(9, [ 1, 1, 2; 2, 3, 1 ], "at the new holder")
                do! b.Acknowledge [ 3, 3, [ accept ] ]
                do! a.Expect(9, [], "without the store")
                one.Cut false
                do! a.Expect(9, [], "with the store")
                do! a.Acknowledge([ 2, 2, [ accept ] ], lost)
            })
    ]

let tests = testList "share groups" [ members; locks; sessions; offsets; brokers ]
