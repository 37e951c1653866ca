/// Effects of the flags for consumer groups and transactions.
module Tansu.PropertyTests.EndToEnd.CoordinatorFlags

open System
open System.Threading
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.CommandLine
open Tansu.Broker.Core
open Tansu.Broker.Memory
open Tansu.Broker.Network
open Tansu.Broker.Runtime
open Tansu.Broker.Settings
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.GroupRig
open Tansu.PropertyTests.Handlers.GroupRequests

/// Joins a group as a new member, in a version that needs no member id first.
let private joinWith (broker: FlaggedBroker) (sessionTimeoutMs: int) =
    let request = joinRequest "g" ""
    request.SessionTimeoutMs <- sessionTimeoutMs
    request.RebalanceTimeoutMs <- 10_000
    broker.Connect().Ask<JoinGroupResponse>(RawClients.frame request 3).ErrorCode

let private initProducer (caller: Caller) (timeoutMs: int) =
    let request =
        InitProducerIdRequest(TransactionalId = "x", TransactionTimeoutMs = timeoutMs)

    caller.Ask<InitProducerIdResponse>(RawClients.frame request 2).ErrorCode

/// Starts a broker from flags as the program does, but in virtual time and without a network.
let private startIn (rig: Rig) (flags: string list) =
    let arguments = "broker" :: "--storage-engine" :: "memory://" :: flags

    let options =
        match CommandLine.Parse(Array.ofList arguments, "1", Func<string, string>(fun _ -> null), "") with
        | RunBroker(options, _) -> options
        | _ -> failtest "the flags are refused"

    let owner = rig.Scheduler.NewProcess("broker", TimeSpan.Zero)
    let memory = MemoryPlan.For(options, 1L <<< 30)
    let log = Serilog.Core.Logger.None

    let settings = BrokerSettings.From(options, memory, Array.ofList options.Listeners)

    let start () =
        let listeners = new KafkaListeners(ConnectionOptions owner.Time, log)
        let ports = BrokerPorts(settings, memory, listeners, log, owner.Time)
        OpenCluster.OpenAsync(ports, Reopening(), CommitRetries owner.Time, null, CancellationToken.None)

    task {
        let! broker = rig.Scheduler.Spawn(owner, start)
        return Node(rig.Scheduler, owner, Desk.Of broker.Core, Way())
    }

let private offsetsRetention =
    let flag = "--offsets-retention-minutes"

    let check (rig: Rig) =
        task {
            let! node = startIn rig [ flag; "3"; "--compaction-interval"; "5000" ]

            // An offset with the time of the start itself would count as one from before the start.
            do! rig.Sleep(seconds 1.0)
            let! _ = node.Do(fun desk -> desk.Create("t", 1, []))
            let! _ = commit node (commitRequest "g" "t" [ 0, 7L ])
            do! rig.Sleep(seconds 170.0)
            let! before = committed node "g"
            Expect.equal before [ ("t", 0), 7L ] "before its time"
            do! rig.Sleep(seconds 20.0)
            let! after = committed node "g"
            Expect.isEmpty after "after its time"
        }

    { flag = flag; test = rigTest $"{flag} is how long an offset is kept" check }

let private consumerSession =
    let flag = "--group-consumer-session-timeout-ms"

    let check (rig: Rig) =
        task {
            let! node = startIn rig [ flag; "8000" ]
            let! joined = consumerBeat node (consumerJoin "a")
            do! rig.Sleep(seconds 15.0)
            let! late = consumerBeat node (consumerRest "a" joined.MemberEpoch)
            Expect.equal late.ErrorCode ErrorCode.UnknownMemberId "after its session"
        }

    { flag = flag; test = rigTest $"{flag} is how long a member may be silent" check }

let private consumerInterval =
    let flag = "--group-consumer-heartbeat-interval-ms"

    let check (rig: Rig) =
        task {
            let! node = startIn rig [ flag; "700" ]
            let! joined = consumerBeat node (consumerJoin "a")
            Expect.equal joined.HeartbeatIntervalMs 700 "the interval"
        }

    { flag = flag; test = rigTest $"{flag} is told to members" check }

let private shareDefault flag (value: int) (setting: Tansu.Domain.ShareSettings -> int) =
    let check (rig: Rig) =
        task {
            let! node = startIn rig [ flag; string value ]
            Expect.equal (setting (node.Desk.Broker.Cluster.Shares.SettingsOf "g")) value "of a group without its own"
        }

    { flag = flag; test = rigTest $"{flag} is the default of share groups" check }

/// The flag moves a limit of a group's setting to `limit`. The value `beyond` is the next one outside.
let private groupLimit flag (setting: string) (limit: int) (beyond: int) =
    let set (node: Node) (value: int) =
        let config =
            AlterConfigsRequest.AlterableConfig(Name = setting, Value = $" {value}")

        let group =
            AlterConfigsRequest.AlterConfigsResource(ResourceType = 32y, ResourceName = "g", Configs = [| config |])

        node.Do(fun desk -> desk.Ask<_, AlterConfigsResponse>(AlterConfigsRequest(Resources = [| group |]), 2))

    let check (rig: Rig) =
        task {
            let! usual = startIn rig []
            let! refused = set usual limit
            Expect.equal refused.Responses[0].ErrorCode ErrorCode.InvalidConfig "without the flag"
            let! node = startIn rig [ flag; string limit ]
            let! taken = set node limit
            Expect.equal taken.Responses[0].ErrorCode ErrorCode.None "at the limit"
            let! outside = set node beyond
            Expect.stringContains outside.Responses[0].ErrorMessage $" {limit} " "the refusal names the limit"
        }

    { flag = flag; test = rigTest $"{flag} limits the setting of a group" check }

let private shareJoin (number: int) =
    ShareGroupHeartbeatRequest(GroupId = "g", MemberId = string number, SubscribedTopicNames = [| "t" |])

let private largeShareGroup =
    let flag = "--group-max-size"

    let check (rig: Rig) =
        task {
            let! node = startIn rig [ flag; "5000" ]
            let! _ = node.Do(fun desk -> desk.Create("t", 4, []))

            for number in 1..1001 do
                let! answer =
                    node.Do(fun desk -> desk.Ask<_, ShareGroupHeartbeatResponse>(shareJoin number, 1))

                Expect.equal (answer.ErrorCode = ErrorCode.None) (number <= 1000) $"member {number} is admitted"
        }

    { flag = flag; test = rigTest $"{flag} lets a share group grow to 1000 members" check }

let private producerExpiration =
    let flag = "--producer-id-expiration-ms"

    let check (rig: Rig) =
        task {
            let! node = startIn rig [ flag; "60000" ]
            let! _ = node.Do(fun desk -> desk.Create("t", 1, []))

            let builder =
                Records.RecordBatchBuilder(ProducerId = 7L, ProducerEpoch = 0s, BaseSequence = 0)

            builder.Append(1L, ReadOnlyMemory [| 1uy |], ReadOnlyMemory [| 1uy |], ReadOnlySpan.Empty)
            let bytes = builder.Build()

            for pause in [ 0.0; 50.0; 70.0 ] do
                do! rig.Sleep(seconds pause)
                let! answers = node.Do(fun desk -> desk.Produce("t", [ 0, bytes ]))
                Expect.equal answers.Head.BaseOffset (if pause < 60.0 then 0L else 1L) $"the same batch after {pause} s"
        }

    { flag = flag; test = rigTest $"{flag} is how long a repeated batch is recognised" check }

/// Sends a heartbeat to streams group `g`, whose only task reads topic `t` and is stateful.
let private streamsBeat (node: Node) (memberId: string) (epoch: int) =
    let request =
        StreamsGroupHeartbeatRequest(GroupId = "g", MemberId = memberId, MemberEpoch = epoch)

    if epoch = 0 then
        let part =
            StreamsGroupHeartbeatRequest.Subtopology(
                SubtopologyId = "0",
                SourceTopics = [| "t" |],
                StateChangelogTopics = [| StreamsGroupHeartbeatRequest.TopicInfo(Name = "log") |]
            )

        request.Topology <- StreamsGroupHeartbeatRequest.TopologyData(Subtopologies = [| part |])
        request.RebalanceTimeoutMs <- 30_000
        request.ActiveTasks <- [||]
        request.StandbyTasks <- [||]
        request.WarmupTasks <- [||]

    node.Do(fun desk -> desk.Ask<_, StreamsGroupHeartbeatResponse>(request, 1))

/// Lets members `a` and `b` join, and checks the answer to the next heartbeat of `b` after a time.
let private streamsRow flag (value: int) effect (afterSeconds: float) (expect: StreamsGroupHeartbeatResponse -> unit) =
    let check (rig: Rig) =
        task {
            let! node = startIn rig [ flag; string value ]
            let! _ = node.Do(fun desk -> desk.Create("t", 1, []))
            let! _ = streamsBeat node "a" 0
            let! joined = streamsBeat node "b" 0
            do! rig.Sleep(seconds afterSeconds)
            let! answer = streamsBeat node "b" joined.MemberEpoch
            expect answer
        }

    { flag = flag; test = rigTest $"{flag} {effect}" check }

let rows = [
    streamsRow "--group-streams-session-timeout-ms" 8000 "is how long a member may be silent" 15.0
    <| fun answer -> Expect.equal answer.ErrorCode ErrorCode.UnknownMemberId "after its session"

    streamsRow "--group-streams-heartbeat-interval-ms" 700 "is told to members" 4.0
    <| fun answer -> Expect.equal answer.HeartbeatIntervalMs 700 "the interval"

    streamsRow "--group-streams-num-standby-replicas" 1 "gives a second process a standby task" 4.0
    <| fun answer -> Expect.equal (answer.StandbyTasks |> Array.collect _.Partitions) [| 0 |] "the standby task"

    consumerSession
    consumerInterval
    shareDefault "--group-share-session-timeout-ms" 8000 _.ShareSessionMs
    shareDefault "--group-share-heartbeat-interval-ms" 700 _.ShareHeartbeatMs
    shareDefault "--group-share-record-lock-duration-ms" 600_000 _.LockMs
    shareDefault "--group-share-delivery-count-limit" 20 (_.DeliveryLimit >> int)
    shareDefault "--group-share-partition-max-record-locks" 9000 _.MaxLocks
    groupLimit "--group-share-min-record-lock-duration-ms" "share.record.lock.duration.ms" 2000 1999
    groupLimit "--group-share-max-record-lock-duration-ms" "share.record.lock.duration.ms" 600_000 600_001
    groupLimit "--group-share-max-delivery-count-limit" "share.delivery.count.limit" 20 21
    groupLimit "--group-share-max-partition-max-record-locks" "share.partition.max.record.locks" 9000 9001
    for kind in [ "consumer"; "share"; "streams" ] do
        groupLimit $"--group-{kind}-min-session-timeout-ms" $"{kind}.session.timeout.ms" 6000 5999
        groupLimit $"--group-{kind}-max-session-timeout-ms" $"{kind}.session.timeout.ms" 600_000 600_001
        groupLimit $"--group-{kind}-min-heartbeat-interval-ms" $"{kind}.heartbeat.interval.ms" 500 499
        groupLimit $"--group-{kind}-max-heartbeat-interval-ms" $"{kind}.heartbeat.interval.ms" 20_000 20_001
    producerExpiration
    largeShareGroup

    brokerRow "--group-share-max-share-sessions" "1" [] "refuses a further session"
    <| fun broker ->
        let caller = broker.Connect()

        for number, expected in [ 1, ErrorCode.None; 2, ErrorCode.ShareSessionLimitReached ] do
            caller.Ask<ShareGroupHeartbeatResponse>(RawClients.frame (shareJoin number) 1)
            |> ignore

            let request = ShareFetchRequest(GroupId = "g", MemberId = string number)
            Expect.equal (caller.Ask<ShareFetchResponse>(RawClients.frame request 1).ErrorCode) expected "the session"

    brokerRow "--group-initial-rebalance-delay-ms" "1000" [] "makes the first member wait"
    <| fun broker -> takesAtLeast 1000 (fun () -> Expect.equal (joinWith broker 10_000) ErrorCode.None "joined")

    brokerRow "--group-min-session-timeout-ms" "20000" [] "refuses a shorter session"
    <| fun broker ->
        Expect.equal (joinWith broker 19_999) ErrorCode.InvalidSessionTimeout "below the limit"
        Expect.equal (joinWith broker 20_000) ErrorCode.None "at the limit"

    brokerRow "--group-max-session-timeout-ms" "20000" [] "refuses a longer session"
    <| fun broker ->
        Expect.equal (joinWith broker 20_001) ErrorCode.InvalidSessionTimeout "above the limit"
        Expect.equal (joinWith broker 20_000) ErrorCode.None "at the limit"

    brokerRow "--group-max-size" "1" [] "refuses a further member"
    <| fun broker ->
        Expect.equal (joinWith broker 60_000) ErrorCode.None "the first member"
        Expect.equal (joinWith broker 60_000) ErrorCode.GroupMaxSizeReached "the second member"

    offsetsRetention

    brokerRow "--offset-metadata-max-bytes" "10" [] "refuses a longer text"
    <| fun broker ->
        let caller = broker.Connect()
        caller.Produce 1

        let commitWith (length: int) =
            let request = commitRequest "g" "t" [ 0, 1L ]
            request.Topics[0].Partitions[0].CommittedMetadata <- String('x', length)
            caller.Ask<OffsetCommitResponse>(RawClients.frame request 8).Topics[0].Partitions[0].ErrorCode

        Expect.equal (commitWith 11) ErrorCode.OffsetMetadataTooLarge "above the limit"
        Expect.equal (commitWith 10) ErrorCode.None "at the limit"

    brokerRow "--transaction-max-timeout-ms" "5000" [] "refuses a longer timeout"
    <| fun broker ->
        let caller = broker.Connect()
        Expect.equal (initProducer caller 5_001) ErrorCode.InvalidTransactionTimeout "above the limit"
        Expect.equal (initProducer caller 5_000) ErrorCode.None "at the limit"

    brokerRow "--transactional-id-expiration-ms" "1000" [ "COMPACTION_INTERVAL", "100" ] "forgets an idle id"
    <| fun broker ->
        let caller = broker.Connect()
        let list = RawClients.frame (ListTransactionsRequest()) 0

        takesAtLeast 1000 (fun () ->
            Expect.equal (initProducer caller 5_000) ErrorCode.None "the id is made"

            soon "the id is gone" (fun () -> caller.Ask<ListTransactionsResponse>(list).TransactionStates.Length = 0))
]
