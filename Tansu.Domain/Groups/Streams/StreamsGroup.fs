// The state, commands, events and replies of streams groups (KIP-1071), in which the broker assigns tasks.
namespace Tansu.Domain

/// A task of a streams group: the partitions with one number of a subtopology's source topics.
[<RequireQualifiedAccess>]
type StreamsTask = { Subtopology: string; Number: int }

/// A repartition or changelog topic, which the broker creates.
[<RequireQualifiedAccess>]
type InternalTopic = {
    /// The topic's name.
    Name: string
    /// 0 if the broker has to derive the number.
    PartitionCount: int
    /// 0 for the broker's default.
    ReplicationFactor: int16
    /// The topic's configurations.
    Configs: Map<string, string>
}

/// A part of a topology that only topics connect with the other parts.
[<RequireQualifiedAccess>]
type Subtopology = {
    /// Unique within the topology.
    Id: string
    /// The user's topics that the tasks read.
    Sources: string[]
    /// The repartition topics that the tasks read.
    Repartitions: InternalTopic[]
    /// The repartition topics that the tasks write.
    Sinks: string[]
    /// The changelog topics. Tasks are stateful if there are any.
    Changelogs: InternalTopic[]
    /// Sets of read topics that must have the same number of partitions.
    Copartitions: string[][]
}

/// The topology of an application. The first member brings it, and it stays until the group is deleted.
[<RequireQualifiedAccess>]
type StreamsTopology = { Epoch: int; Subtopologies: Subtopology[] }

/// The facts that a member tells about itself.
[<RequireQualifiedAccess>]
type StreamsProfile = {
    /// The epoch of the member's own topology.
    TopologyEpoch: int
    /// Members of one process share its state directory, so a process holds a task only once.
    ProcessId: string
    /// The host of `application.server`, for interactive queries; null for none.
    Host: string | null
    /// The port of `application.server`.
    Port: int
    /// The `client.tag.*` settings.
    Tags: Map<string, string>
    /// Whether the client reports the offsets of its tasks. Otherwise a warm-up would have no end.
    ReportsOffsets: bool
}

/// A member of a streams group, apart from its session and its active tasks.
[<RequireQualifiedAccess>]
type StreamsMember = {
    /// The member's facts.
    Profile: StreamsProfile
    /// The standby tasks that the member may run.
    Standby: Set<StreamsTask>
    /// The warm-up tasks that the member may run.
    Warmup: Set<StreamsTask>
    /// The standby and warm-up tasks that the member has to give up, and still runs.
    Closing: Set<StreamsTask>
    /// The standby tasks that the assignor has given to the member.
    TargetStandby: Set<StreamsTask>
    /// The warm-up tasks that the assignor has given to the member.
    TargetWarmup: Set<StreamsTask>
    /// The changelog offsets of standby and warm-up tasks, and of tasks that wait for a warm-up in the member's
    /// process. Until the first assignment, those of all the member's state.
    Offsets: Map<StreamsTask, int64>
    /// The ends of the changelogs of standby and warm-up tasks.
    EndOffsets: Map<StreamsTask, int64>
}

/// The facts about one run of an application, from its first member to its last.
[<RequireQualifiedAccess>]
type StreamsRun = {
    /// The time at which the first member joined, in milliseconds since 1970.
    StartedAtMs: int64
    /// The member that has asked all others to shut down; null for none.
    ShutdownBy: string | null
    /// `streams.num.standby.replicas`, kept so that a change leads to a new assignment.
    StandbyCount: int
}

/// The state of a streams group. `Group.Generation` is its group epoch.
[<RequireQualifiedAccess>]
type StreamsGroup = {
    /// The application's topology.
    Topology: StreamsTopology
    /// Member epochs, the topology's topics, and active tasks. These are handed over like the partitions of a consumer
    /// group, by the same rules and events: see `StreamsState.keyOf`.
    Active: ConsumerGroup
    /// The members by id.
    Members: Map<string, StreamsMember>
    /// The current run.
    Run: StreamsRun
    /// The processors and stores of the topology, which the broker does not read; empty until a member has sent them.
    Description: byte[]
}

/// A member's tasks in all roles.
[<RequireQualifiedAccess>]
type StreamsAssignment = { Active: Set<StreamsTask>; Standby: Set<StreamsTask>; Warmup: Set<StreamsTask> }

/// The `streams.*` settings of a group that only this protocol has.
[<RequireQualifiedAccess>]
type StreamsSettings = {
    /// `streams.num.standby.replicas`.
    StandbyCount: int
    /// `streams.num.warmup.replicas`: the most warm-up tasks of the whole group.
    WarmupCount: int
    /// `streams.acceptable.recovery.lag`, in records.
    AcceptableLag: int64
    /// `streams.initial.rebalance.delay.ms`.
    InitialDelayMs: int
}

/// StreamsGroupHeartbeat. A client leaves out what has not changed.
[<RequireQualifiedAccess>]
type StreamsHeartbeat = {
    /// The fields that consumer groups have too. A member subscribes to nothing there, and owns nothing.
    Common: ConsumerHeartbeat
    /// Only a joining member has it.
    Topology: StreamsTopology option
    /// The member's facts, with those filled in that the request has left out.
    Profile: StreamsProfile
    /// The tasks that the member runs; none if unchanged.
    Owned: StreamsAssignment option
    /// The changelog offsets of the member's state; empty if unchanged.
    Offsets: Map<StreamsTask, int64>
    /// The ends of those changelogs; empty if unchanged.
    EndOffsets: Map<StreamsTask, int64>
    /// Whether all members are to shut down.
    AsksShutdown: bool
    /// The group's settings.
    Settings: StreamsSettings
    /// The numbers of the tasks whose whole changelogs are within the acceptable lag, by subtopology. Empty if the
    /// broker expects no assignment.
    SmallTasks: Map<string, int[]>
}

/// The commands of a streams group. `ConsumerCommand.Fence` applies to it too.
[<RequireQualifiedAccess>]
type StreamsCommand =
    /// StreamsGroupHeartbeat.
    | Heartbeat of heartbeat: StreamsHeartbeat
    /// StreamsGroupTopologyDescriptionUpdate.
    | Describe of memberId: string * topologyEpoch: int * description: byte[]
    /// Counts a member's warm-up tasks as caught up, since it has had them too long after that entry.
    | EndWarmup of memberId: string * progressEntry: int64

/// The events of a streams group, besides those of its active tasks.
[<RequireQualifiedAccess>]
type StreamsEvent =
    /// The first member brought the topology, which makes the group a streams group.
    | TopologySet of topology: StreamsTopology
    /// Members joined, or have changed.
    | MembersChanged of members: Map<string, StreamsMember>
    /// A run began, or has changed.
    | RunChanged of run: StreamsRun
    /// A member sent the topology's description.
    | Described of description: byte[]

/// Kafka's numbers for the conditions that a heartbeat reports.
type StreamsStatusCode =
    | StaleTopology = 0
    | MissingSourceTopics = 1
    | IncorrectlyPartitionedTopics = 2
    | MissingInternalTopics = 3
    | ShutdownApplication = 4
    | AssignmentDelayed = 5
    | MissingClientTags = 6

/// A condition of the group or the member, with a text for a person.
[<RequireQualifiedAccess>]
type StreamsStatus = { Code: StreamsStatusCode; Detail: string }

/// The reply to StreamsGroupHeartbeat.
[<RequireQualifiedAccess>]
type StreamsReply = {
    /// The member's epoch.
    Epoch: int
    /// The tasks that the member may run; none if the member knows them.
    Assignment: StreamsAssignment option
    /// The conditions that hold.
    Statuses: StreamsStatus[]
    /// Whether the member waits for an assignment or for tasks of others, and so should ask again soon.
    IsWaiting: bool
    /// Whether the member has warm-up tasks, and so should report their offsets often.
    IsWarmingUp: bool
}
