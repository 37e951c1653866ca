/// Shorthands for the tests of streams groups (KIP-1071). The first letter of a member's id names its process.
module Tansu.PropertyTests.Domain.StreamsGiven

open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.GroupGiven

let internalTopic name count : InternalTopic = {
    Name = name
    PartitionCount = count
    ReplicationFactor = 0s
    Configs = Map.empty
}

/// Stateless subtopology that reads these topics.
let reading id (sources: string list) : Subtopology = {
    Id = id
    Sources = Array.ofList sources
    Repartitions = [||]
    Sinks = [||]
    Changelogs = [||]
    Copartitions = [||]
}

/// Subtopology `0`, which reads `t` and has the changelog `log`.
let stateful: Subtopology = { reading "0" [ "t" ] with Changelogs = [| internalTopic "log" 0 |] }

let topologyOf (parts: Subtopology list) : StreamsTopology = { Epoch = 0; Subtopologies = Array.ofList parts }

let taskOf subtopology number : StreamsTask = { Subtopology = subtopology; Number = number }

/// Active, standby and warm-up tasks of subtopology `0`.
let tasks (active: int list, standby: int list, warmup: int list) : StreamsAssignment =
    let all numbers = set (List.map (taskOf "0") numbers)
    { Active = all active; Standby = all standby; Warmup = all warmup }

/// The parts of a heartbeat that tests vary. Offsets are those of subtopology `0`.
[<NoComparison; NoEquality>]
type App = {
    Brings: StreamsTopology
    Finds: SubscribedTopic list
    Standbys: int
    Warmups: int
    DelayMs: int
    IntervalMs: int
    Instance: string | null
    /// None for the epoch that the member has been told.
    AtEpoch: int option
    Tells: StreamsProfile -> StreamsProfile
    /// Makes the tasks that the member names from those that it has been told.
    Names: StreamsAssignment -> StreamsAssignment option
    Reached: (int * int64) list
    Ends: (int * int64) list
    ShutsDown: bool
}

/// Application with this number of stateful tasks, which accepts a lag of 10 records.
let appOf (taskCount: int) = {
    Brings = topologyOf [ stateful ]
    Finds = [ ConsumerGiven.found "t" 1 taskCount; ConsumerGiven.found "log" 2 taskCount ]
    Standbys = 0
    Warmups = 0
    DelayMs = 0
    IntervalMs = 0
    Instance = null
    AtEpoch = None
    Tells = id
    Names = Some
    Reached = []
    Ends = []
    ShutsDown = false
}

let app = appOf 4

let naming (owned: StreamsAssignment) (app: App) = { app with Names = fun _ -> Some owned }

let leaving (app: App) = { app with AtEpoch = Some ConsumerState.LeaveEpoch }

let assigned memberId (world: World) =
    StreamsState.assignmentOf memberId (groupOf world)

let target memberId (world: World) =
    StreamsState.targetOf memberId (groupOf world)

/// Heartbeat of a member that has had all its replies. An unknown member joins.
let request (app: App) (memberId: string) (world: World) : StreamsHeartbeat =
    let known = ConsumerGiven.consumerOf memberId world
    let epoch = defaultArg app.AtEpoch known.Progress.Epoch

    let offsets (pairs: (int * int64) list) =
        Map [ for number, offset in pairs -> taskOf "0" number, offset ]

    let common: ConsumerHeartbeat = {
        ConsumerGiven.entering memberId with
            Epoch = epoch
            InstanceId = app.Instance
            Names = Some [||]
            Topics = Array.ofList app.Finds
            KnownEntry = known.ProgressEntry
            AssignmentIntervalMs = app.IntervalMs
    }

    let profile: StreamsProfile = {
        StreamsState.newcomer.Profile with
            TopologyEpoch = app.Brings.Epoch
            ProcessId = memberId.Substring(0, 1)
            ReportsOffsets = true
    }

    let settings: StreamsSettings = {
        StandbyCount = app.Standbys
        WarmupCount = app.Warmups
        AcceptableLag = 10L
        InitialDelayMs = app.DelayMs
    }

    {
        Common = common
        Topology = if epoch = 0 then Some app.Brings else None
        Profile = app.Tells profile
        Owned =
            app.Names(
                if epoch = 0 then
                    tasks ([], [], [])
                else
                    assigned memberId world
            )
        Offsets = offsets app.Reached
        EndOffsets = offsets app.Ends
        AsksShutdown = app.ShutsDown
        Settings = settings
        SmallTasks = Map.empty
    }

/// An entry must not grow with the members that stay as they are.
let private expectNews (group: Group) (event: GroupEvent) =
    match event with
    | StreamsChanged(StreamsEvent.MembersChanged members) ->
        Expect.isFalse members.IsEmpty "the event names a member"

        for KeyValue(memberId, one) in members do
            Expect.isFalse (StreamsState.memberOf memberId group = one) "a stored member has changed"
    | ConsumersChanged(ConsumerEvent.TargetsAssigned(_, targets, _)) ->
        for struct (memberId, keys) in targets do
            Expect.notEqual (ConsumerState.memberOf memberId group).Target keys "a stored target has changed"
    | _ -> ()

    Group.evolve group event { EntryNumber = 0L; TimeMs = 0L }

/// Sends a heartbeat. Checks that a broker answers it alone exactly if a running member is accepted without a change.
let sends (beat: StreamsHeartbeat) (world: World) =
    let after = ask (AskStreams(StreamsCommand.Heartbeat beat)) world

    let rests =
        beat.Common.Epoch > 0 && after.Reply.IsStreamsAnswered && after.Events.IsEmpty

    List.fold expectNews (groupOf world) after.Events |> ignore

    match StreamsRules.judge world.Settings world.NowMs beat (groupOf world) with
    | GroupHeartbeat.Answered reply -> Expect.isTrue (rests && reply = after.Reply) "the answer without a command"
    | GroupHeartbeat.Submits _ -> Expect.isFalse rests "a command is needed"

    after

let replyOf (world: World) : StreamsReply =
    match world.Reply with
    | StreamsAnswered reply -> reply
    | GroupRefused refusal -> failtest $"refused with %A{refusal}"
    | _ -> failtest "no reply to a heartbeat"

/// Sends the heartbeats of these members in turn, and checks that each is accepted.
let beats (app: App) (memberIds: string list) (world: World) =
    (world, memberIds)
    ||> List.fold (fun world memberId ->
        let after = sends (request app memberId world) world
        replyOf after |> ignore
        after)

/// Lets these members join, and then lets all members finish the rebalance.
let joined (app: App) (newcomers: string list) (world: World) =
    let entered = beats app newcomers world
    beats app (List.replicate 3 (memberIds entered) |> List.concat) entered

/// Group at epoch 3 that `a` and then `b` have joined.
let pairOf (app: App) = joined app [ "a"; "b" ] nothing

/// Checks the tasks that a member may run.
let runs memberId roles (world: World) =
    Expect.equal (assigned memberId world) (tasks roles) $"the tasks of {memberId}"
    world

/// Checks the tasks that a member is to get.
let aimsAt memberId roles (world: World) =
    Expect.equal (target memberId world) (tasks roles) $"the target of {memberId}"
    world

/// Checks the statuses of the last reply, and whether the member should ask again soon.
let reports (codes: StreamsStatusCode list) (isWaiting: bool) (world: World) =
    let reply = replyOf world
    Expect.equal ([ for status in reply.Statuses -> status.Code ], reply.IsWaiting) (codes, isWaiting) "the statuses"
    world
