/// The part of a simulated member that only a streams group (KIP-1071) needs. The topology has one stateful
/// subtopology, so a task stands for the partition with its number, and `ConsumerMembers` does the rest.
module Tansu.PropertyTests.Simulation.StreamsClient

open System
open Tansu.Codec.Messages

/// The configurations of the group. The changelog is empty, so tasks move without a warm-up.
let configs (standbyCount: int) = [
    "streams.session.timeout.ms", "20000"
    "streams.num.standby.replicas", string standbyCount
    "streams.num.warmup.replicas", "1"
    "streams.acceptable.recovery.lag", "10"
]

/// The broker creates the changelog topic.
let private topologyOf (sources: string[]) =
    let changelog = StreamsGroupHeartbeatRequest.TopicInfo(Name = "changelog")

    let part =
        StreamsGroupHeartbeatRequest.Subtopology(
            SubtopologyId = "0",
            SourceTopics = sources,
            StateChangelogTopics = [| changelog |]
        )

    StreamsGroupHeartbeatRequest.TopologyData(Subtopologies = [| part |])

let private idsOf (numbers: int[]) = [|
    if numbers.Length > 0 then
        StreamsGroupHeartbeatRequest.TaskIds(SubtopologyId = "0", Partitions = numbers)
|]

let private offsetOf (number: int) (offset: int64) =
    StreamsGroupHeartbeatRequest.TaskOffset(SubtopologyId = "0", Partition = number, Offset = offset)

/// The tasks of a member, and the translation of its heartbeats. The first two members share a process.
type Tasks(number: int, random: Random, findings: Findings) =
    let mutable active: int[] = [||]
    let mutable standby: int[] = [||]
    let mutable warmup: int[] = [||]

    /// Makes the heartbeat of a streams group from that of a consumer group.
    member _.Request(beat: ConsumerGroupHeartbeatRequest) =
        if beat.MemberEpoch <= 0 then
            active <- [||]
            standby <- [||]
            warmup <- [||]

        StreamsGroupHeartbeatRequest(
            GroupId = beat.GroupId,
            MemberId = beat.MemberId,
            MemberEpoch = beat.MemberEpoch,
            InstanceId = beat.InstanceId,
            RebalanceTimeoutMs = beat.RebalanceTimeoutMs,
            Topology =
                (if beat.MemberEpoch = 0 then
                     topologyOf beat.SubscribedTopicNames
                 else
                     null),
            ProcessId = $"p{number / 2}",
            ActiveTasks = idsOf active,
            StandbyTasks = idsOf standby,
            WarmupTasks = idsOf warmup,
            TaskOffsets = [| for one in warmup -> offsetOf one (random.NextInt64 15L) |],
            TaskEndOffsets = [| for one in warmup -> offsetOf one 4L |]
        )

    /// Adopts the assignment of a response, if it has one. Returns the active tasks.
    member _.Adopt(response: StreamsGroupHeartbeatResponse) =
        if not (isNull response.ActiveTasks) then
            active <- response.ActiveTasks |> Array.collect _.Partitions

            if
                Array.append standby warmup
                |> Array.exists (fun one -> Array.contains one active)
            then
                findings.Count "standby and warm-up tasks that became active"

            standby <- response.StandbyTasks |> Array.collect _.Partitions
            warmup <- response.WarmupTasks |> Array.collect _.Partitions

        active
