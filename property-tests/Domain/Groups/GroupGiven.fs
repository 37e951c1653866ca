/// Shorthands for the tests of consumer groups. They use public commands only, each in its own entry.
module Tansu.PropertyTests.Domain.GroupGiven

open System
open System.Text
open Expecto
open Tansu.Domain
open Tansu.PropertyTests.Domain.Given

/// State of a group's shard, with the events and the reply of the last command.
type World = {
    Shard: ShardState
    Settings: GroupSettings
    Entry: int64
    NowMs: int64
    Events: GroupEvent list
    Reply: GroupReply
}

let groupId = "g"

/// Start time of the tests, late enough for member ids that were made a while before.
let startMs = 1_000_000_000L

let nothing = {
    Shard = Shard.initial
    Settings = GroupSettings.Default
    Entry = 0L
    NowMs = startMs
    Events = []
    Reply = GroupDone
}

let limited settings = { nothing with Settings = settings }

let shardSettingsOf (world: World) = { shardSettings with Groups = world.Settings }

/// State of the group, or the initial state if nothing has happened to it yet.
let groupOf (world: World) =
    Shard.group groupId world.Shard |> ValueOption.defaultValue Group.initial

/// Decides a command and applies its events as one entry.
let submit (command: ShardCommand) (world: World) =
    let decision =
        Shard.decide (shardSettingsOf world) world.Shard command (at world.NowMs)

    let context = { EntryNumber = world.Entry + 1L; TimeMs = world.NowMs }

    {
        world with
            Shard = evolveShard world.Shard decision.Events context
            Entry = world.Entry + 1L
            Events = [
                for event in decision.Events do
                    match event with
                    | GroupChanged(_, event) -> event
                    | _ -> ()
            ]
            Reply =
                match decision.Reply with
                | GroupAnswered reply -> reply
                | _ -> GroupDone
    }

let ask (command: GroupCommand) (world: World) =
    submit (AskGroup(groupId, command)) world

let later (milliseconds: int64) (world: World) = { world with NowMs = world.NowMs + milliseconds }

/// Subscription to these topics as consumers send it with JoinGroup.
let subscription (topics: string list) = [|
    let int16Bytes (value: int) = [| byte (value >>> 8); byte value |]
    yield! int16Bytes 0
    yield! [| 0uy; 0uy |]
    yield! int16Bytes topics.Length

    for topic in topics do
        yield! int16Bytes topic.Length
        yield! Encoding.UTF8.GetBytes topic

    yield! [| 0xFFuy; 0xFFuy; 0xFFuy; 0xFFuy |]
|]

let protocol name = { Name = name; Metadata = subscription [ "t" ] }

/// JoinGroup of a new member, which gets this member id.
let newcomer memberId : GroupJoin = {
    MemberId = ""
    NewMemberId = memberId
    InstanceId = null
    ClientId = "client"
    ClientHost = "/127.0.0.1"
    SessionTimeoutMs = 10_000
    RebalanceTimeoutMs = 60_000
    ProtocolType = "consumer"
    Protocols = [| protocol "range" |]
    RequiresKnownMemberId = false
    CanSkipAssignment = false
}

/// JoinGroup of a member that has joined before.
let known memberId = { newcomer memberId with MemberId = memberId; NewMemberId = "unused" }

let instance instanceId memberId = { newcomer memberId with InstanceId = instanceId }

let offering (protocols: string list) (join: GroupJoin) = {
    join with
        Protocols = [| for name in protocols -> protocol name |]
}

let joins (join: GroupJoin) = ask (Join join)

/// Ends the join phase because the initial rebalance delay has passed since the last join.
let endDelay (world: World) =
    let group = groupOf world
    ask (EndJoin(group.Classic.PhaseEntry, group.Classic.LastJoinEntry)) world

/// Ends the join phase because the rebalance timeout has passed.
let endRebalance (world: World) =
    ask (EndJoin((groupOf world).Classic.PhaseEntry, -1L)) world

let bytes (text: string) = Encoding.ASCII.GetBytes text

let syncOf memberId (world: World) : GroupSync = {
    MemberId = memberId
    InstanceId = null
    Generation = (groupOf world).Generation
    ProtocolType = "consumer"
    ProtocolName = (groupOf world).Classic.ProtocolName
    Assignments = [||]
}

/// Syncs the leader, which assigns to each member the member's own id.
let assigns (world: World) =
    let group = groupOf world

    ask
        (Sync {
            syncOf group.Classic.Leader world with
                InstanceId = group.Members[group.Classic.Leader].InstanceId
                Assignments = [| for memberId in group.Members.Keys -> struct (memberId, bytes memberId) |]
        })
        world

/// Group whose members have joined and wait for the leader's assignment.
let completingWith (members: GroupJoin list) =
    (nothing, members)
    ||> List.fold (fun world join -> joins join world)
    |> endDelay

/// Group whose members have their assignments. The first member by name leads.
let stableWith (members: GroupJoin list) = completingWith members |> assigns

let stable (memberIds: string list) =
    stableWith (List.map newcomer memberIds)

let completing (memberIds: string list) =
    completingWith (List.map newcomer memberIds)

let memberIds (world: World) = [ for memberId in (groupOf world).Members.Keys -> memberId ]

/// Checks that the last command was answered with this reply and stored nothing.
let expectOnly (reply: GroupReply) (world: World) =
    Expect.equal world.Reply reply "the reply"
    Expect.isEmpty world.Events "nothing is stored"

let expectPhase (phase: GroupPhase) (world: World) =
    Expect.equal (groupOf world).Classic.Phase phase "the phase"

/// Checks the generation and the members.
let expectMembers (generation: int) (expected: string list) (world: World) =
    Expect.equal (groupOf world).Generation generation "the generation"
    Expect.equal (memberIds world) expected "the members"

let leader (world: World) = (groupOf world).Classic.Leader

/// Returns the answer of a join that did not have to wait.
let joinedAtOnce (world: World) =
    match world.Reply with
    | JoinAccepted joined -> joined
    | _ -> failtest "not answered at once"

/// Returns the answer to this member's JoinGroup as it stands now.
let progress memberId generation (world: World) =
    let group = groupOf world

    let instanceId =
        match group.Members.TryFind memberId with
        | Some groupMember -> groupMember.InstanceId
        | None -> null

    Group.joinProgress memberId instanceId generation group

let key topic index = { TopicId = topicId topic; Partition = index }

let offset topic index offset : OffsetToCommit = {
    Partition = key topic index
    Offset = offset
    LeaderEpoch = -1
    Metadata = ""
}

/// Commit of a client that is not a member, as of a consumer that assigns partitions to itself.
let simpleCommit (offsets: OffsetToCommit list) : GroupCommit = {
    MemberId = ""
    InstanceId = null
    Generation = -1
    Broker = 1L
    KnownCommitEntry = 0L
    Offsets = Array.ofList offsets
}

let commitOf memberId generation offsets = { simpleCommit offsets with MemberId = memberId; Generation = generation }

let commits (commit: GroupCommit) = ask (CommitOffsets commit)

let committed (world: World) =
    [
        for KeyValue(partition, offset) in (groupOf world).Offsets ->
            partition.TopicId.Value, partition.Partition, offset.Offset
    ]
    |> List.sort

/// Member id as a broker makes it at this time.
let handedOut (timeMs: int64) =
    $"client-{Guid.CreateVersion7(DateTimeOffset.FromUnixTimeMilliseconds timeMs)}"
