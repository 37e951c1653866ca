// The state, commands, events and replies of consumer groups (KIP-848), in which the broker assigns.
namespace Tansu.Domain

open System.Collections.Immutable

/// A topic that members subscribe to, as a broker found it in the catalog.
[<RequireQualifiedAccess>]
type SubscribedTopic = {
    /// The topic's name.
    Name: string
    /// The topic's id; empty if there is no such topic.
    Id: TopicId
    /// 0 if there is no such topic. In a group's state it is -1 from the topic's deletion to the next heartbeat.
    PartitionCount: int
}

/// The wishes of a member.
[<RequireQualifiedAccess>]
type ConsumerSubscription = {
    /// The topics that the member has named, sorted.
    Names: string[]
    /// The member's regular expression; empty for none.
    Regex: string
    /// The topics that match the expression and that the member may describe, sorted.
    Matched: string[]
    /// The preferred assignor; null for none.
    Assignor: string | null
    /// The member's `client.rack`; null for none.
    RackId: string | null
}

/// A partition that a member owns.
[<Struct; RequireQualifiedAccess; NoComparison>]
type HeldPartition = {
    /// The partition.
    Key: TopicPartition
    /// The member epoch with which the member got the partition (KIP-1251).
    SinceEpoch: int
}

/// A member's way to its target assignment.
[<RequireQualifiedAccess>]
type ConsumerProgress = {
    /// The member epoch: the epoch of the last assignment for which the member has given up everything.
    Epoch: int
    /// The epoch that the member still has if the last reply was lost.
    PreviousEpoch: int
    /// The partitions that the member may read.
    Assigned: HeldPartition[]
    /// The partitions that the member has to give up, and still owns.
    Revoking: HeldPartition[]
}

/// A member of a consumer group, apart from its session.
[<RequireQualifiedAccess>]
type ConsumerMember = {
    /// The member's wishes.
    Subscription: ConsumerSubscription
    /// The member's epoch and partitions.
    Progress: ConsumerProgress
    /// The entry that last changed `Progress`.
    ProgressEntry: int64
    /// The partitions that the assignor has given to the member.
    Target: TopicPartition[]
}

/// The state of a consumer group. `Group.Generation` is its group epoch.
[<RequireQualifiedAccess>]
type ConsumerGroup = {
    /// The members by id.
    Members: Map<string, ConsumerMember>
    /// The topics that members subscribe to, by name. Subscriptions refer to these strings instead of copying them.
    Topics: Map<string, SubscribedTopic>
    /// The group epoch for which the targets were made.
    AssignmentEpoch: int
    /// The time of that assignment, in milliseconds since 1970.
    AssignedAtMs: int64
    /// The member that owns each partition. Not stored, since it follows from `Members`.
    Owners: ImmutableDictionary<TopicPartition, string>
}

/// ConsumerGroupHeartbeat, with what the broker has looked up for it. A client leaves out what has not changed.
[<RequireQualifiedAccess>]
type ConsumerHeartbeat = {
    /// The id that the member has chosen.
    MemberId: string
    /// The member's epoch; 0 joins, -1 leaves, and -2 leaves for a while.
    Epoch: int
    /// Null for a dynamic member, or if unchanged.
    InstanceId: string | null
    /// Null if unchanged.
    RackId: string | null
    /// The client's `client.id`.
    ClientId: string
    /// The client's address.
    ClientHost: string
    /// -1 if unchanged.
    RebalanceTimeoutMs: int
    /// The subscribed topics; none if unchanged.
    Names: string[] option
    /// The regular expression; empty to drop it, and null if unchanged.
    Regex: string | null
    /// Null if unchanged.
    Assignor: string | null
    /// The partitions that the member owns; none if unchanged.
    Owned: TopicPartition[] option
    /// The expression that the broker took to be the member's, with the sorted topics that match it.
    Matched: string * string[]
    /// The topics of `ConsumerRules.topicsToFind`.
    Topics: SubscribedTopic[]
    /// The member's `ProgressEntry` as the broker knew it when the request came; 0 for an unknown member.
    KnownEntry: int64
    /// `consumer.session.timeout.ms`.
    SessionTimeoutMs: int
    /// `consumer.assignment.interval.ms`: the least time between two assignments.
    AssignmentIntervalMs: int
}

/// The commands of a consumer group.
[<RequireQualifiedAccess>]
type ConsumerCommand =
    /// ConsumerGroupHeartbeat.
    | Heartbeat of heartbeat: ConsumerHeartbeat
    /// Removes a member that has made no progress since that entry for its whole rebalance timeout.
    | Fence of memberId: string * progressEntry: int64

/// The events of a consumer group. Each of them makes a classic group a consumer group.
[<RequireQualifiedAccess>]
type ConsumerEvent =
    /// A member joined, or changed its wishes. A static member takes over the partitions of the one that it replaces.
    | Subscribed of memberId: string * replaces: (string | null) * subscription: ConsumerSubscription
    /// A member got another epoch or other partitions.
    | Progressed of memberId: string * progress: ConsumerProgress
    /// Subscribed topics were created, deleted, or got more partitions.
    | TopicsFound of topics: SubscribedTopic[]
    /// The assignor ran. Members whose target stays are left out. No member subscribes to the dropped topics.
    | TargetsAssigned of epoch: int * targets: struct (string * TopicPartition[])[] * dropped: string[]

/// The reply to ConsumerGroupHeartbeat.
[<RequireQualifiedAccess>]
type ConsumerReply = {
    /// The member's epoch.
    Epoch: int
    /// The partitions that the member may read; none if the member knows them.
    Assignment: TopicPartition[] option
    /// Whether the member waits for an assignment or for partitions of others, and so should ask again soon.
    IsWaiting: bool
}
