/// Session and rebalance timeouts of groups, measured by brokers whose clocks disagree.
module Tansu.PropertyTests.Handlers.GroupTimes

open System
open System.Threading.Tasks
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.PropertyTests
open Tansu.PropertyTests.Handlers.GroupRig
open Tansu.PropertyTests.Handlers.GroupRequests

let private test name body = ordersTest 3 name body

let private sessionSeconds (count: int) (request: JoinGroupRequest) =
    request.SessionTimeoutMs <- count * 1000

let private between (low: float) (high: float) (span: TimeSpan) what =
    Expect.isGreaterThanOrEqual span.TotalSeconds low what
    Expect.isLessThanOrEqual span.TotalSeconds high what

/// Waits until the group has this state. Returns how long that took.
let private untilState (rig: Rig) (node: Node) group state =
    rig.Timed(fun () ->
        task {
            let mutable now = ""

            while now <> state do
                let! found = stateOf node group
                now <- found

                if now <> state then
                    do! rig.Sleep(seconds 0.5)
        })

/// Sends a heartbeat every second until the member is told to join again. Returns how long that took.
let private untilRebalance (rig: Rig) (one: Consumer) (node: Node) =
    rig.Timed(fun () ->
        task {
            let mutable error = ErrorCode.None

            while error = ErrorCode.None do
                do! rig.Sleep(seconds 1.0)
                let! told = one.Heartbeat node
                error <- told

            Expect.equal error ErrorCode.RebalanceInProgress "told"
        })

/// Lets two members join at different brokers and wait for the assignment. Returns the leader first.
let private joinedAtTwo (rig: Rig) =
    task {
        let! one = rig.Start()
        let! other = rig.Start()
        let a, b = Consumer "group", Consumer "group"
        let joining = rig.Spawn(fun () -> a.Join one)
        do! b.Join other
        do! joining

        return
            if a.IsLeader then
                (a, one), (b, other)
            else
                (b, other), (a, one)
    }

let private sessions =
    testList "a session" [
        test "of a silent member ends in time, and not before" (fun rig ->
            task {
                let! node = rig.Start()
                let alive, silent = Consumer "group", Consumer "group"
                do! gather rig [ alive, node; silent, node ]
                let! took = untilRebalance rig alive node
                between 10.0 11.5 took "told"
                do! alive.Join node
                Expect.equal alive.Members [ alive.Id ] "it is alone"
                let! error = silent.Heartbeat node
                Expect.equal error ErrorCode.UnknownMemberId "the silent one"
            })

        test "of the last member ends too, and the group is empty" (fun rig ->
            task {
                let! node = rig.Start()
                do! gather rig [ Consumer "group", node ]
                let! took = untilState rig node "group" "Empty"
                between 10.0 11.0 took "empty"
            })

        test "of a member whose broker was killed ends by whichever broker lives" (fun rig ->
            task {
                let! one = rig.Start()
                let! other = rig.Start()
                let alive, silent = Consumer "group", Consumer "group"
                do! gather rig [ alive, one; silent, other ]
                other.Kill()
                let! took = untilRebalance rig alive one
                between 10.0 11.5 took "told"
            })

        test "of members that a broker knows only from the log ends there too, somewhat later" (fun rig ->
            task {
                let! one = rig.Start()
                let! other = rig.Start()
                do! gather rig [ Consumer "group", other ]
                let! state = stateOf one "group"
                Expect.equal state "Stable" "it has heard of it"
                other.Kill()
                let! took = untilState rig one "group" "Empty"
                between 10.0 16.0 took "empty"
            })

        test "ends also where every commit is slow" (fun rig ->
            task {
                let! node = rig.Start()
                let alive, silent = Consumer "group", Consumer "group"
                do! gather rig [ alive, node; silent, node ]
                node.Slow(seconds 2.5)
                let! took = untilRebalance rig alive node
                between 10.0 30.0 took "told"
            })

        test "goes on as long as any broker hears the member" (fun rig ->
            task {
                let! one = rig.Start()
                let! other = rig.Start()
                // The third broker looks at the group, but has none of its members.
                let! third = rig.Start()
                let a, b = Consumer "group", Consumer "group"
                do! gather rig [ a, one; b, other ]
                let! state = stateOf third "group"
                Expect.equal state "Stable" "it has heard of it"
                let beats = [ one, a; other, b ]

                let beating =
                    beats
                    |> List.map (fun (node, member') ->
                        beat rig member' node (seconds 3.0) (TimeSpan.FromMinutes 10.0))

                let! errors = Task.WhenAll beating
                Expect.isEmpty (List.concat errors) "nobody is told anything"
                let! described = describe third "group"
                Expect.equal (described.GroupState, described.Members.Length) ("Stable", 2) "all are there"
            })

        test "goes on while a member goes from broker to broker" (fun rig ->
            task {
                let! nodes = Task.WhenAll [| for _ in 1..3 -> rig.Spawn(fun () -> rig.Start()) |]
                let one, other = Consumer "group", Consumer "group"
                do! gather rig [ one, nodes[0]; other, nodes[1] ]

                for number in 1..60 do
                    for member' in [ one; other ] do
                        let! error = member'.Heartbeat nodes[rig.Scheduler.Random.Next 3]
                        Expect.equal error ErrorCode.None $"heartbeat {number}"

                    do! rig.Sleep(seconds (4.0 + rig.Scheduler.Random.NextDouble() * 5.0))
            })

        test "goes on while the member commits offsets and sends nothing else" (fun rig ->
            task {
                let! node = rig.Start()
                let! _ = create node "t" 1
                let one = Consumer "group"
                do! gather rig [ one, node ]

                for number in 1..10 do
                    do! rig.Sleep(seconds 8.0)
                    let! error = one.TryCommit(node, "t", 0, int64 number)
                    Expect.equal error ErrorCode.None $"commit {number}"
            })

        test "goes on while its JoinGroup waits, at whichever broker" (fun rig ->
            task {
                let! one = rig.Start()
                let! other = rig.Start()
                let slow, waits = Consumer "group", Consumer "group"
                do! gather rig [ slow, one ]
                let joining = rig.Spawn(fun () -> waits.TryJoin other)

                // The member still has to give up partitions before it joins, and shows that it is alive.
                for _ in 1..9 do
                    do! rig.Sleep(seconds 3.0)
                    let! error = slow.Heartbeat one
                    Expect.equal error ErrorCode.RebalanceInProgress "it is to join"

                Expect.isFalse joining.IsCompleted "nearly three sessions"
                do! slow.Join one
                let! error = joining
                Expect.equal error ErrorCode.None "it is in"
                Expect.equal (slow.Generation, waits.Generation) (2, 2) "generation"
            })

        test "goes on while its SyncGroup waits" (fun rig ->
            task {
                let! (leader, atLeader), (follower, atFollower) = joinedAtTwo rig
                let syncing = rig.Spawn(fun () -> follower.TrySync atFollower)
                let! errors = beat rig leader atLeader (seconds 3.0) (seconds 25.0)
                Expect.isEmpty errors "it computes the assignment"
                do! leader.Sync atLeader
                let! error = syncing
                Expect.equal error ErrorCode.None "it is there still"
            })

        test "is whole again after the broker has slept" (fun rig ->
            task {
                let! node = rig.Start()
                let a, b = Consumer "group", Consumer "group"
                do! gather rig [ a, node; b, node ]

                let beating =
                    [ a; b ]
                    |> List.map (fun one -> beat rig one node (seconds 3.0) (TimeSpan.FromMinutes 2.0))

                do! rig.Sleep(seconds 7.0)
                node.Pause(seconds 60.0)
                let! errors = Task.WhenAll beating
                Expect.isEmpty (List.concat errors) "nobody could be heard, so nobody is out"
            })

        test "is not ended by others while its broker sleeps for half of it" (fun rig ->
            task {
                let! one = rig.Start()
                let! other = rig.Start()
                let a, b = Consumer "group", Consumer "group"
                do! gather rig [ a, one; b, other ]

                let beating =
                    [ a, one; b, other ]
                    |> List.map (fun (member', node) -> beat rig member' node (seconds 3.0) (TimeSpan.FromMinutes 4.0))

                for _ in 1..10 do
                    do! rig.Sleep(seconds (10.0 + 10.0 * rig.Scheduler.Random.NextDouble()))
                    one.Pause(seconds 5.5)

                let! errors = Task.WhenAll beating
                Expect.isEmpty (List.concat errors) "it tells of them as soon as it is awake"
            })

        test "is not ended by a broker that has slept while others heard the member" (fun rig ->
            task {
                let! one = rig.Start()
                let! other = rig.Start()
                let a, b = Consumer "group", Consumer "group"
                do! gather rig [ a, one; b, other ]
                let! error = b.Heartbeat one
                Expect.equal error ErrorCode.None "both are its business"

                let beating =
                    [ a; b ]
                    |> List.map (fun member' -> beat rig member' other (seconds 3.0) (TimeSpan.FromMinutes 2.0))

                do! rig.Sleep(seconds 7.0)
                one.Pause(seconds 60.0)
                let! errors = Task.WhenAll beating
                Expect.isEmpty (List.concat errors) "nobody is out"
            })
    ]

let private storms =
    testList "while the store is away" [
        test "members are told that all is well, and nobody is out when it is back" (fun rig ->
            task {
                let! one = rig.Start()
                let! other = rig.Start()
                let a, b = Consumer "group", Consumer "group"
                do! gather rig [ a, one; b, other ]

                let beating =
                    [ a, one; b, other ]
                    |> List.map (fun (member', node) -> beat rig member' node (seconds 3.0) (TimeSpan.FromMinutes 3.0))

                do! rig.Sleep(seconds (10.0 * rig.Scheduler.Random.NextDouble()))

                for node in [ one; other ] do
                    node.Cut true

                do! rig.Sleep(seconds 20.0)
                let! error = (Consumer "other").TryJoin one
                Expect.equal error ErrorCode.CoordinatorNotAvailable "nobody can join"
                // COORDINATOR_NOT_AVAILABLE would not do here. Java's producer would look for the coordinator of a
                // transactional id that it does not have, and Java's admin client would give up.
                let! producer =
                    one.Do(fun desk -> desk.Ask<_, InitProducerIdResponse>(InitProducerIdRequest(), 4))

                Expect.equal producer.ErrorCode ErrorCode.CoordinatorLoadInProgress "nor get a producer id"

                let! listed =
                    one.Do(fun desk -> desk.Ask<_, ListTransactionsResponse>(ListTransactionsRequest(), 1))

                Expect.equal listed.ErrorCode ErrorCode.CoordinatorLoadInProgress "nor list transactions"
                do! rig.Sleep(seconds 20.0)

                for node in [ one; other ] do
                    node.Cut false

                let! errors = Task.WhenAll beating
                Expect.isEmpty (List.concat errors) "nobody is told anything else"
                let! state = stateOf one "group"
                Expect.equal state "Stable" "state"
            })

        test "the session of a member that dies goes on, and the others are told soon after it is back" (fun rig ->
            task {
                let! one = rig.Start()
                let! other = rig.Start()
                let alive, silent = Consumer "group", Consumer "group"
                do! gather rig [ alive, one; silent, other ]

                for node in [ one; other ] do
                    node.Cut true

                let! errors = beat rig alive one (seconds 3.0) (seconds 40.0)
                Expect.isEmpty errors "all is well"

                for node in [ one; other ] do
                    node.Cut false

                let! took = untilRebalance rig alive one
                between 0.0 8.0 took "told"
            })

        test "a commit that was stuck in the outage does not renew a session" (fun rig ->
            task {
                let! one = rig.Start()
                let! _ = create one "t" 1

                let gone =
                    Consumer("group", change = fun request -> request.SessionTimeoutMs <- 45_000)

                do! gather rig [ gone, one ]
                one.Slow(seconds 100.0)
                let! _ = gone.TryCommit(one, "t", 0, 1L)
                one.Slow TimeSpan.Zero
                do! rig.Sleep(seconds 110.0)
                let! offsets = committed one "group"
                let! state = stateOf one "group"
                Expect.equal (offsets, state) ([ ("t", 0), 1L ], "Empty") "20 s after the outage"
            })

        for name, software, expected in
            [
                "Java may seek back to the offset of a failed commit", "apache-kafka-java", 1L
                "the retry of a failed commit does not undo a later one", "librdkafka", 2L
            ] do
            test name (fun rig ->
                task {
                    let! one = rig.Start()

                    let hello =
                        ApiVersionsRequest(ClientSoftwareName = software, ClientSoftwareVersion = "2")

                    do! one.Do(fun desk -> desk.Ask<_, ApiVersionsResponse>(hello, 3)) :> Task
                    let! _ = create one "t" 1

                    let reader =
                        Consumer("group", change = fun request -> request.SessionTimeoutMs <- 45_000)

                    do! gather rig [ reader, one ]
                    one.Slow(seconds 12.0)
                    let! failure = reader.TryCommit(one, "t", 0, 1L)
                    Expect.equal failure ErrorCode.CoordinatorNotAvailable "the first commit"
                    one.Slow TimeSpan.Zero
                    let! _ = reader.TryCommit(one, "t", 0, 2L)
                    let! _ = reader.TryCommit(one, "t", 0, 1L)
                    let! offsets = committed one "group"
                    Expect.equal offsets [ ("t", 0), expected ] "offsets"
                })

        for name, software, isSameConnection, waits in
            [
                "librdkafka's new member id replaces the one that has committed", "librdkafka", true, false
                "a new member on another connection waits for the old one", "librdkafka", false, true
                "a library that may share connections waits for the old member", "sarama", true, true
            ] do
            test name (fun rig ->
                task {
                    let! one = rig.Start()
                    let second = Node(rig.Scheduler, one.Process, one.Desk.Connect(), Way())

                    let hello =
                        ApiVersionsRequest(ClientSoftwareName = software, ClientSoftwareVersion = "2")

                    for node in [ one; second ] do
                        do! node.Do(fun desk -> desk.Ask<_, ApiVersionsResponse>(hello, 3)) :> Task

                    let! _ = create one "t" 1
                    let old, fresh = Consumer "group", Consumer "group"
                    do! gather rig [ old, one ]
                    let! _ = old.TryCommit(one, "t", 0, 1L)
                    do! gather rig [ old, one ]
                    let! _ = join one (joinRequest "group" "") 9
                    let! error = old.TryCommit(one, "t", 0, 2L)
                    Expect.equal error ErrorCode.None "neither a rejoin nor a request for an id removes the member"
                    let! _ = commit one (commitRequest "group" "t" [ 0, 2L ])
                    let! took = rig.Timed(fun () -> fresh.Join(if isSameConnection then one else second))
                    Expect.equal (took > seconds 9.0) waits "the wait for the old session"
                    Expect.equal fresh.Members [ fresh.Id ] "the members"
                })
    ]

let private retention =
    rigTest "offsets without members are forgotten after a week, and not before" (fun rig ->
        task {
            let! node = rig.Start()
            let! _ = create node "t" 1
            let! errors = commit node (commitRequest "simple" "t" [ 0, 1L ])
            Expect.equal errors [ ErrorCode.None ] "committed"
            let one = Consumer "group"
            do! gather rig [ one, node ]
            let! error = one.TryCommit(node, "t", 0, 2L)
            Expect.equal error ErrorCode.None "committed"
            let! errors = beat rig one node (seconds 8.0) (TimeSpan.FromHours 1.0)
            Expect.isEmpty errors "all is well"
            do! one.Leave node
            do! rig.Sleep(TimeSpan.FromHours(7.0 * 24.0 - 1.5))
            let! offsets = committed node "simple"
            Expect.equal offsets.Length 1 "within a week"
            do! rig.Sleep(TimeSpan.FromHours 1.0)
            let! state = stateOf node "simple"
            Expect.equal state "Dead" "a week after the commit"
            let! offsets = committed node "group"
            Expect.equal offsets.Length 1 "within a week after the last member left"
            do! rig.Sleep(TimeSpan.FromHours 1.0)
            let! state = stateOf node "group"
            Expect.equal state "Dead" "after it"
        })
    |> Tier.ci

let private rebalances =
    testList "a rebalance" [
        test "ends at the rebalance timeout without the absent" (fun rig ->
            task {
                let! one = rig.Start()
                let! other = rig.Start()
                let change = sessionSeconds 60

                let here, absent =
                    Consumer("group", change = change), Consumer("group", change = change)

                do! gather rig [ here, one; absent, other ]
                let fresh = Consumer("group", change = change)

                let! took =
                    rig.Timed(fun () ->
                        task {
                            let joining = rig.Spawn(fun () -> fresh.Join other)
                            do! rig.Sleep(seconds 1.0)
                            do! here.Join one
                            do! joining
                        })

                between 30.0 31.0 took "by the longest of the members' timeouts"
                let leader = [ here; fresh ] |> List.find _.IsLeader
                Expect.equal (List.sort leader.Members) (List.sort [ here.Id; fresh.Id ]) "members"
                let! error = absent.Heartbeat other
                Expect.equal error ErrorCode.UnknownMemberId "the absent"
            })

        test "goes on at another broker when the one that began it is killed" (fun rig ->
            task {
                let! one = rig.Start()
                let! other = rig.Start()
                let change = sessionSeconds 60

                let here, absent =
                    Consumer("group", change = change), Consumer("group", change = change)

                do! gather rig [ here, one; absent, other ]
                let lost = Consumer("group", change = change)
                rig.Spawn(fun () -> lost.TryJoin other) |> ignore
                do! rig.Sleep(seconds 5.0)
                other.Kill()
                let! took = rig.Timed(fun () -> here.Join one)
                between 24.0 31.0 took "it ends all the same"
                // Member `lost` may still be there: its request had reached the store, and its session is not over.
                Expect.isFalse (List.contains absent.Id here.Members) "without the absent"
            })

        test "of a new group waits for more members a little, and not for ever" (fun rig ->
            task {
                let! node = rig.Start(seconds 3.0)
                let first = Consumer "group"
                let! took = rig.Timed(fun () -> first.Join node)
                between 3.0 3.5 took "one"

                let! took =
                    rig.Timed(fun () ->
                        task {
                            let members = [ for _ in 1..3 -> Consumer "other" ]

                            let joining = [
                                for index, one in List.indexed members ->
                                    rig.Spawn(fun () ->
                                        task {
                                            do! rig.Sleep(seconds (2.0 * float index))
                                            do! one.Join node
                                        })
                            ]

                            let! _ = Task.WhenAll joining
                            Expect.allEqual [ for one in members -> one.Generation ] 1 "one generation"
                        })

                between 7.0 7.5 took "three seconds after the last of three"
            })

        test "without the leader's assignment ends without the leader" (fun rig ->
            task {
                let! (leader, atLeader), (follower, atFollower) = joinedAtTwo rig
                let beating = beat rig leader atLeader (seconds 3.0) (seconds 29.0)
                let mutable error = ErrorCode.None

                let! took =
                    rig.Timed(fun () ->
                        task {
                            let! told = follower.TrySync atFollower
                            error <- told
                        })

                Expect.equal error ErrorCode.RebalanceInProgress "the follower is to join again"
                between 29.0 31.0 took "after the rebalance timeout"
                let! errors = beating
                Expect.isEmpty errors "the leader was alive"
                let! error = leader.Heartbeat atLeader
                Expect.equal error ErrorCode.UnknownMemberId "but is out"
                do! follower.Join atFollower
                Expect.isTrue follower.IsLeader "the follower leads"
                do! follower.Sync atFollower
            })
    ]

let tests = testList "times of groups" [ sessions; storms; rebalances; retention ]
