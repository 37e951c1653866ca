/// The APIs of streams groups (KIP-1071). Epochs, statuses and texts are those that Kafka 4.4 has answered.
module Tansu.PropertyTests.Handlers.StreamsGroups

open System
open Expecto
open Tansu.Engine
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Broker.Requests
open Tansu.PropertyTests
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.GroupRig
open Tansu.PropertyTests.Handlers.GroupRequests

type Request = StreamsGroupHeartbeatRequest
type private Part = StreamsGroupHeartbeatRequest.Subtopology

let private pair key value =
    StreamsGroupHeartbeatRequest.KeyValue(Key = key, Value = value)

let private info name count =
    StreamsGroupHeartbeatRequest.TopicInfo(Name = name, Partitions = count)

let private reading (sources: string list) =
    Part(SubtopologyId = "0", SourceTopics = Array.ofList sources)

let private logging (changelog: StreamsGroupHeartbeatRequest.TopicInfo) =
    Part(SubtopologyId = "0", SourceTopics = [| "a" |], StateChangelogTopics = [| changelog |])

let private together sources repartitions = [|
    StreamsGroupHeartbeatRequest.CopartitionGroup(SourceTopics = sources, RepartitionSourceTopics = repartitions)
|]

/// Topic `b` goes through repartition topic `r`, and is joined with topic `a` into a store.
let private joining (fixedCount: int) = [
    Part(SubtopologyId = "0", SourceTopics = [| "b" |], RepartitionSinkTopics = [| "r" |])
    Part(
        SubtopologyId = "1",
        SourceTopics = [| "a" |],
        RepartitionSourceTopics = [| info "r" fixedCount |],
        StateChangelogTopics = [|
            StreamsGroupHeartbeatRequest.TopicInfo(Name = "log", TopicConfigs = [| pair "cleanup.policy" "compact" |])
        |],
        CopartitionGroups = together [| 0s |] [| 0s |]
    )
]

let rest memberId epoch =
    Request(GroupId = "g", MemberId = memberId, MemberEpoch = epoch)

let private but (change: Request -> unit) (request: Request) =
    change request
    request

let private runningNothing =
    but (fun request ->
        request.ActiveTasks <- [||]
        request.StandbyTasks <- [||]
        request.WarmupTasks <- [||])

let entering memberId (parts: StreamsGroupHeartbeatRequest.Subtopology list) =
    rest memberId 0
    |> runningNothing
    |> but (fun request ->
        request.RebalanceTimeoutMs <- 30_000
        request.ProcessId <- $"of-{memberId}"
        request.Topology <- StreamsGroupHeartbeatRequest.TopologyData(Subtopologies = Array.ofList parts))

let private simple memberId = entering memberId [ reading [ "a" ] ]

let private send (request: Request) (desk: Desk) =
    desk.Ask<_, StreamsGroupHeartbeatResponse>(request, 1)

/// The error, or the epoch, the number of active tasks and the statuses.
let private textOf (response: StreamsGroupHeartbeatResponse) =
    if response.ErrorCode <> ErrorCode.None then
        $"{response.ErrorCode} {response.ErrorMessage}".Trim()
    else
        String.concat " " [
            $"epoch {response.MemberEpoch}"
            if not (isNull response.ActiveTasks) then
                $"tasks {response.ActiveTasks |> Array.sumBy _.Partitions.Length}"
            for status in response.Status do
                $"[{status.StatusCode} {status.StatusDetail}]"
        ]

let private expectAnswers (desk: Desk) (steps: (Request * string) list) =
    task {
        for request, expected in steps do
            let! response = send request desk
            Expect.equal (textOf response) expected "the answer"
    }

let private describeAt (desk: Desk) =
    task {
        let request =
            StreamsGroupDescribeRequest(GroupIds = [| "g" |], IncludeTopologyDescription = true)

        let! response = desk.Ask<_, StreamsGroupDescribeResponse>(request, 1)
        return response.Groups[0]
    }

let private configure (settings: (string * string) list) (desk: Desk) =
    let configs = [|
        for name, value in settings ->
            IncrementalAlterConfigsRequest.AlterableConfig(Name = $"streams.{name}", Value = value)
    |]

    let resource =
        IncrementalAlterConfigsRequest.AlterConfigsResource(ResourceType = 32y, ResourceName = "g", Configs = configs)

    desk.Ask<_, IncrementalAlterConfigsResponse>(IncrementalAlterConfigsRequest(Resources = [| resource |]), 1)

/// Creates topic `a` with two partitions and `b` with three, and lets the group assign at once.
let private prepare (desk: Desk) =
    task {
        let! _ = desk.Create("a", 2, [])
        let! _ = desk.Create("b", 3, [])

        let! _ =
            configure [ "initial.rebalance.delay.ms", "0"; "assignment.interval.ms", "0" ] desk

        return ()
    }

let private preparedTest name (body: Desk -> Threading.Tasks.Task<unit>) =
    testCaseTask name (fun () ->
        task {
            use! desk = Desk.Open()
            do! prepare desk
            do! body desk
        })

let private dialogue name (steps: (Request * string) list) =
    preparedTest name (fun desk -> expectAnswers desk steps)

let private dialogues = [
    let invalid reason = $"InvalidRequest {reason}"
    let wrong reason = $"StreamsInvalidTopology {reason}"
    let unsolved = "Failed to compute number of partitions for all repartition topics"

    let circle sinks =
        Part(SubtopologyId = "0", RepartitionSourceTopics = [| info "r" 0 |], RepartitionSinkTopics = sinks)

    let running id number =
        rest "m" 2
        |> runningNothing
        |> but (fun request ->
            request.ActiveTasks <- [|
                StreamsGroupHeartbeatRequest.TaskIds(SubtopologyId = id, Partitions = number)
            |])

    dialogue "invalid requests and topologies are refused" [
        simple "", invalid "MemberId can't be empty."
        simple "m" |> but (fun one -> one.GroupId <- ""), invalid "GroupId can't be empty."
        simple "m" |> but (fun one -> one.Topology <- null), invalid "Topology must be non-null when (re-)joining."
        simple "m" |> but (fun one -> one.WarmupTasks <- null), invalid "WarmupTasks must be empty when (re-)joining."
        simple "m" |> but (fun one -> one.MemberEpoch <- 1), invalid "Topology can only be provided when (re-)joining."
        rest "m" 1 |> but (fun one -> one.ActiveTasks <- [||]),
        invalid "If one task-type is non-null, all must be non-null."
        rest "m" -3, invalid "MemberEpoch is -3, but must be greater than or equal to -2."
        rest "m" 1, "GroupIdNotFound"
        entering "m" [ Part(SourceTopicRegex = [| "a.*" |]) ],
        invalid "Regular expressions for source topics are not supported yet."
        entering "m" [ reading [ "__consumer_offsets" ] ],
        wrong "Use of Kafka internal topics __consumer_offsets in a Kafka Streams topology is prohibited."
        entering "m" [ reading [ "a b" ] ], wrong "Topic names a b are not valid topic names."
        entering "m" [ logging (info "c" 3) ],
        wrong "Changelog topic c must have an undefined partition count, but it is set to 3."
        entering "m" [ reading [] ], wrong "No source topics found for subtopology 0"
        entering "m" [ circle [||] ],
        wrong $"{unsolved}, because a repartition source topic is never used as a sink topic."
        entering "m" [ circle [| "r" |] ],
        wrong $"{unsolved}. There may be loops in the topology that cannot be resolved."
        simple "m", "epoch 2 tasks 2"
        entering "n" [ reading [ "b" ] ], invalid "Topology updates are not supported yet."
        rest "z" 1, "UnknownMemberId"
        running "7" [| 0 |], invalid "Subtopology 7 does not exist in the topology."
        running "0" [| 5 |], invalid "Task 5 for subtopology 0 is invalid. Number of tasks for this subtopology: 2"
    ]

    // Kafka has none of these limits.
    let large = [| for number in 1..100 -> pair $"k{number}" (String('x', 30_000)) |]

    dialogue "topologies and members beyond the limits are refused with the way out" [
        entering "m" [ reading [ for number in 1..10_000 -> $"t{number}" ] ],
        wrong "The topology contains more than 10000 subtopologies and topics. Split the application."
        entering "m" [
            logging (StreamsGroupHeartbeatRequest.TopicInfo(Name = "c", TopicConfigs = large))
        ],
        wrong "The topology needs more than 4 MiB of memory. Split the application."
        entering "m" [ Part(SourceTopics = [| "a" |], CopartitionGroups = together [| 1s |] [||]) ],
        wrong "A copartition group refers to a topic that its subtopology does not read."
        simple "m" |> but (fun one -> one.ClientTags <- large[..0]),
        invalid "The member's process id, endpoint and tags need more than 16 KiB of memory."
        running "0" [| 0..10_000 |], invalid "The member reports more tasks than the limit of 10000 per group."
    ]

    for name, parts, status in
        [
            "missing source topics",
            [ reading [ "a"; "m1"; "m2"; "m3"; "m4"; "m5" ] ],
            "1 Source topics m1, m2, m3 and 2 additional topics are missing."
            "topics that are not copartitioned",
            [
                Part(SourceTopics = [| "a"; "b" |], CopartitionGroups = together [| 0s; 1s |] [||])
            ],
            "2 Following topics do not have the same number of partitions: [{a=2, b=3}]"
            "a wrong fixed number of partitions",
            joining 5,
            "2 Number of partitions [5] of repartition topic [r] doesn't match number of partitions [2] of the source topic."
            "a changelog of another size",
            [ logging (info "b" 0) ],
            "2 Existing topic b has different number of partitions: expected 2, found 3"
            "a topic that cannot be created",
            [
                logging (StreamsGroupHeartbeatRequest.TopicInfo(Name = "k", TopicConfigs = [| pair "nonsense" "1" |]))
            ],
            "3 Internal topics are missing: k; Creation failed: k (Unknown topic config name: nonsense)."
        ] do
        dialogue $"a status tells of {name}" [ entering "m" parts, $"epoch 2 tasks 0 [{status}]" ]

    let shutdown =
        "[4 Streams group member m encountered a fatal error and requested a shutdown for the entire application.]"

    dialogue "members hand tasks over, and hear of a shutdown until all have left" [
        simple "m", "epoch 2 tasks 2"
        simple "n", "epoch 3 tasks 0"
        rest "m" 2, "epoch 2 tasks 1"
        rest "n" 3, "epoch 3"
        running "0" [| 0 |], "epoch 3"
        rest "n" 3, "epoch 3 tasks 1"
        rest "m" 3 |> but (fun one -> one.ShutdownApplication <- true), $"epoch 3 {shutdown}"
        rest "m" -1, "epoch -1"
        rest "n" 3, $"epoch 4 tasks 2 {shutdown}"
        rest "n" -1, "epoch -1"
        simple "o", "epoch 6 tasks 2"
    ]

    dialogue "a member with an older topology is told so" [
        simple "m" |> but (fun one -> one.Topology.Epoch <- 2), "epoch 2 tasks 2"
        entering "n" [ reading [ "b" ] ],
        "epoch 3 tasks 0 [0 The member's topology epoch 0 is behind the group's topology epoch 2.]"
    ]

    let asStatic =
        but (fun one ->
            one.InstanceId <- "i"
            one.ProcessId <- "process")

    dialogue "a static member comes back to its tasks without a rebalance" [
        asStatic (simple "m"), "epoch 2 tasks 2"
        asStatic (simple "n"), "UnreleasedInstanceId"
        asStatic (rest "m" -2), "epoch -2"
        asStatic (simple "n"), "epoch 2 tasks 2"
        asStatic (rest "m" 2), "FencedInstanceId"
    ]
]

/// Deletes the records of the second task's changelog.
let private emptyChangelog (desk: Desk) =
    task {
        let all =
            DeleteRecordsRequest.DeleteRecordsPartition(PartitionIndex = 1, Offset = -1L)

        let topic =
            DeleteRecordsRequest.DeleteRecordsTopic(Name = "log", Partitions = [| all |])

        let! _ =
            desk.Ask<_, DeleteRecordsResponse>(DeleteRecordsRequest(TimeoutMs = 20_000, Topics = [| topic |]), 2)

        ()
    }

let private alone = [
    preparedTest "the broker creates internal topics, and tells the partitions of each endpoint" (fun desk ->
        task {
            let endpoint = StreamsGroupHeartbeatRequest.UserEndpointData(Host = "h", Port = 1us)

            let first =
                entering "m" (joining 0) |> but (fun one -> one.UserEndpoint <- endpoint)

            do! expectAnswers desk [ first, "epoch 2 tasks 0 [3 Internal topics are missing: log, r]" ]
            let! ready = send (rest "m" 2) desk
            Expect.equal (textOf ready) "epoch 3 tasks 5" "ready"

            Expect.equal
                [
                    for topic in ready.PartitionsByUserEndpoint[0].ActivePartitions ->
                        topic.Topic, topic.Partitions.Length
                ]
                [ "b", 3; "a", 2; "r", 2 ]
                "the endpoint"

            let knowing =
                rest "m" 3
                |> but (fun one -> one.EndpointInformationEpoch <- ready.EndpointInformationEpoch)

            let! again = send knowing desk
            Expect.isNull again.PartitionsByUserEndpoint "told once"
            let log = desk.Broker.Cluster.Catalog.TopicsByName["log"]
            Expect.equal (log.PartitionCount, log.Configs) (2, Map [ "cleanup.policy", "compact" ]) "the changelog"
            let! described = describeAt desk

            Expect.equal
                (described.GroupState, described.AssignorName, described.Members[0].ProcessId)
                ("Stable", "sticky", "of-m")
                "described"

            Expect.equal described.Topology.Subtopologies[1].StateChangelogTopics[0].Partitions 2 "derived"
        })

    preparedTest "a source topic that is created later reassigns" (fun desk ->
        task {
            do!
                expectAnswers desk [
                    entering "m" [ reading [ "late" ] ], "epoch 2 tasks 0 [1 Source topics late are missing.]"
                ]

            let! described = describeAt desk
            Expect.equal described.GroupState "NotReady" "the state"
            let! _ = desk.Create("late", 2, [])
            do! expectAnswers desk [ rest "m" 2, "epoch 3 tasks 2" ]
        })

    preparedTest "a status tells of missing tags, and of the assignment interval" (fun desk ->
        task {
            let! _ =
                configure [ "rack.aware.assignment.tags", "zone,row"; "assignment.interval.ms", "15000" ] desk

            let tagged keys =
                but (fun one -> one.ClientTags <- [| for key in keys -> pair key "1" |])

            do!
                expectAnswers desk [
                    tagged [ "row" ] (simple "m"),
                    "epoch 2 tasks 2 [6 Missing required client tags for rack-aware standby assignment: [zone]. Configure them via 'client.tag.<tagKey>' in your Streams config.]"
                    tagged [ "row"; "zone" ] (simple "n"),
                    "epoch 2 tasks 0 [5 Assignment delayed due to the configured assignment interval.]"
                ]
        })

    preparedTest "the group asks for the topology's description, and keeps it" (fun desk ->
        task {
            let update epoch (names: string list) =
                task {
                    let nodes = [|
                        for name in names -> StreamsGroupTopologyDescriptionUpdateRequest.Node(Name = name)
                    |]

                    let request =
                        StreamsGroupTopologyDescriptionUpdateRequest(
                            GroupId = "g",
                            MemberId = "m",
                            TopologyEpoch = epoch
                        )

                    request.TopologyDescription.Subtopologies <- [|
                        StreamsGroupTopologyDescriptionUpdateRequest.Subtopology(Nodes = nodes)
                    |]

                    let! response =
                        desk.Ask<_, StreamsGroupTopologyDescriptionUpdateResponse>(request, 0)

                    return response.ErrorCode
                }

            let! first = send (simple "m") desk
            let! before = describeAt desk
            let! stale = update 1 [ "source" ]
            let! large = update 0 (List.replicate 20 (String('x', 30_000)))
            let! taken = update 0 [ "source" ]
            let! second = send (simple "n") desk
            let! after = describeAt desk

            Expect.equal
                [ stale; large; taken ]
                [
                    ErrorCode.InvalidRequest
                    ErrorCode.StreamsTopologyDescriptionUpdateFailed
                    ErrorCode.None
                ]
                "updates"

            Expect.equal (first.TopologyDescriptionRequired, second.TopologyDescriptionRequired) (true, false) "asked"
            Expect.equal (before.TopologyDescriptionStatus, after.TopologyDescriptionStatus) (1y, 3y) "stored"
            Expect.equal after.TopologyDescription.Subtopologies[0].Nodes[0].Name "source" "the node"
        })

    preparedTest "internal topics count towards the quota of mutations" (fun desk ->
        task {
            let entry =
                AlterClientQuotasRequest.EntryData(
                    Entity = [|
                        AlterClientQuotasRequest.EntityData(EntityType = "user", EntityName = null)
                    |],
                    Ops = [|
                        AlterClientQuotasRequest.OpData(Key = "controller_mutation_rate", Value = 0.001)
                    |]
                )

            let! _ =
                desk.Ask<_, AlterClientQuotasResponse>(AlterClientQuotasRequest(Entries = [| entry |]), 1)

            let! response = send (entering "m" (joining 0)) desk
            Expect.stringContains (textOf response) "The throttling quota has been exceeded" "the second topic"
        })

    preparedTest "a test's clock ends the session of a member" (fun desk ->
        task {
            let! _ = send (simple "m") desk
            do! desk.Broker.Cluster.SkipTimeAsync(seconds 60.0)
            let! described = describeAt desk
            Expect.isEmpty described.Members "removed"
        })

    for records, isDeleted, isSmall in [ 0, false, true; 4, false, true; 5, false, false; 5, true, true ] do
        preparedTest
            $"only a task with a small changelog moves without a warm-up: {records} records, deleted {isDeleted}"
            (fun desk ->
                task {
                    let! _ = configure [ "acceptable.recovery.lag", "4" ] desk
                    let! _ = desk.Create("log", 2, [])

                    if records > 0 then
                        let! _ = desk.Produce("log", [ 1, batch records ])
                        ()

                    if isDeleted then
                        do! emptyChangelog desk

                    let! _ = send (entering "m" [ logging (info "log" 0) ]) desk
                    let! _ = send (entering "n" [ logging (info "log" 0) ]) desk
                    let! described = describeAt desk
                    let target = described.Members[1].TargetAssignment

                    Expect.equal
                        (target.ActiveTasks.Length, target.WarmupTasks.Length)
                        (if isSmall then 1, 0 else 0, 1)
                        "active and warm-up tasks"
                })

    for isDeleted in [ false; true ] do
        preparedTest $"a warm-up without a known end needs an empty changelog: deleted {isDeleted}" (fun desk ->
            task {
                let! _ = configure [ "acceptable.recovery.lag", "4" ] desk
                let! _ = desk.Create("log", 2, [])
                let! _ = desk.Produce("log", [ 1, batch 5 ])
                let! _ = send (entering "m" [ logging (info "log" 0) ]) desk
                let! joined = send (entering "n" [ logging (info "log" 0) ]) desk
                Expect.equal joined.WarmupTasks[0].Partitions [| 1 |] "warming up"

                if isDeleted then
                    do! emptyChangelog desk

                let unknown =
                    StreamsGroupHeartbeatRequest.TaskOffset(
                        SubtopologyId = "0",
                        Partition = 1,
                        Offset = Int64.MaxValue
                    )

                let! _ =
                    send
                        (rest "n" joined.MemberEpoch
                         |> but (fun one -> one.TaskEndOffsets <- [| unknown |]))
                        desk

                let! described = describeAt desk

                Expect.equal
                    described.Members[1].TargetAssignment.ActiveTasks.Length
                    (if isDeleted then 1 else 0)
                    "moved"
            })

    testCaseTask "a group beyond the memory for the state is refused with the way out" (fun () ->
        task {
            use! desk =
                Desk.Open(
                    options =
                        ClusterOptions(AdvertisedHost = "localhost", AdvertisedPort = 9092, StateBytes = 500_000L)
                )

            let! response =
                send (entering "m" [ reading [ for number in 1..9000 -> $"t{number}" ] ]) desk

            Expect.equal response.ErrorCode ErrorCode.CoordinatorNotAvailable "the client asks again"
            Expect.stringContains response.ErrorMessage "--memory-limit" "the way out"
        })

    testCaseTask "a member needs Describe on all topics, and Create on internal ones" (fun () ->
        task {
            use! desk = Desk.Open(acls = AclSettings(SuperUsers = Set.singleton "User:root"))
            desk.Principal <- "User:root"
            do! prepare desk

            let allow resourceType name operation =
                task {
                    let acl =
                        CreateAclsRequest.AclCreation(
                            ResourceType = resourceType,
                            ResourceName = name,
                            ResourcePatternType = 3y,
                            Principal = "User:bob",
                            Host = "*",
                            Operation = operation,
                            PermissionType = 3y
                        )

                    desk.Principal <- "User:root"
                    let! _ = desk.Ask<_, CreateAclsResponse>(CreateAclsRequest(Creations = [| acl |]), 3)
                    desk.Principal <- "User:bob"
                }

            let request = entering "m" [ logging (info "log" 0) ]
            let missing = "3 Internal topics are missing: log"
            do! allow 2y "a" 8y
            do! expectAnswers desk [ request, "GroupAuthorizationFailed" ]
            do! allow 3y "g" 3y
            do! expectAnswers desk [ request, "TopicAuthorizationFailed" ]
            do! allow 2y "log" 8y

            do!
                expectAnswers desk [
                    request, $"epoch 2 tasks 0 [{missing}; Unauthorized to CREATE on topics log.]"
                ]

            do! allow 2y "log" 5y
            do! expectAnswers desk [ rest "m" 2, $"epoch 2 [{missing}]"; rest "m" 2, "epoch 3 tasks 2" ]
        })
]

let private inVirtualTime = [
    aloneTest
        "the first assignment waits for more members, and heartbeats that change nothing write nothing"
        (fun rig ->
            task {
                let! node = rig.Start()
                let! _ = create node "a" 2
                let! first = node.Do(send (simple "m"))

                Expect.equal
                    (textOf first, first.HeartbeatIntervalMs, first.TaskOffsetIntervalMs, first.AcceptableRecoveryLag)
                    ("epoch 1 tasks 0 [5 Assignment delayed due to the configured initial rebalance delay.]",
                     500,
                     60_000,
                     10_000L)
                    "delayed"

                do! rig.Sleep(seconds 3.0)
                let! second = node.Do(send (rest "m" 1))
                Expect.equal (textOf second, second.HeartbeatIntervalMs) ("epoch 2 tasks 2", 5000) "assigned"
                let! before = rig.Entries()

                for offset in 1L .. 5L do
                    do! rig.Sleep(seconds 1.0)

                    let offsets = [|
                        StreamsGroupHeartbeatRequest.TaskOffset(SubtopologyId = "0", Offset = offset)
                    |]

                    let! response =
                        node.Do(send (rest "m" 2 |> but (fun one -> one.TaskOffsets <- offsets)))

                    Expect.equal (textOf response) "epoch 2" "all is well"

                let! after = rig.Entries()
                Expect.equal after before "entries"
            })

    rigTest "a member whose broker is killed stays by its heartbeats at another, and a silent one expires" (fun rig ->
        task {
            let! one = rig.Start()
            let! other = rig.Start()
            let! _ = create one "a" 2
            let! _ = one.Do(send (simple "silent"))
            let! joined = one.Do(send (simple "m"))
            one.Kill()
            let epoch = ref joined.MemberEpoch

            for _ in 1..14 do
                do! rig.Sleep(seconds 5.0)
                let! response = other.Do(send (rest "m" epoch.Value))
                epoch.Value <- max epoch.Value response.MemberEpoch

            let! described = other.Do describeAt

            Expect.equal
                [
                    for each in described.Members -> each.MemberId, each.Assignment.ActiveTasks[0].Partitions
                ]
                [ "m", [| 0; 1 |] ]
                "all tasks"

            let! listed =
                other.Do(fun desk ->
                    desk.Ask<_, ListGroupsResponse>(ListGroupsRequest(TypesFilter = [| "Streams" |]), 5))

            Expect.equal
                [
                    for each in listed.Groups -> each.GroupType, each.ProtocolType, each.GroupState
                ]
                [ "streams", "streams", "Stable" ]
                "listed"
        })
]

let tests = testList "streams groups" (dialogues @ alone @ inVirtualTime)
