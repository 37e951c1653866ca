namespace Tansu.Domain

open System

/// A topic that members of a share group subscribe to.
type ShareTopic = {
    /// The topic's name.
    SharedName: string
    /// The topic's id.
    SharedId: Guid
    /// The number of partitions.
    SharedPartitions: int
}

/// The part of a share group's member that other kinds of groups do not have.
type ShareMember = {
    /// The client's rack; null for none.
    ShareRackId: string | null
    /// The names of the member's topics, sorted. Members with the same topics share the array.
    ShareSubscription: string[]
    /// The member's partitions, by topic id.
    ShareAssignment: Map<Guid, int[]>
}

/// A share group (KIP-932). Members may share partitions, so an assignment takes effect at once, and all members have
/// its epoch.
type ShareGroup = {
    /// The members by id.
    Sharers: Map<string, ShareMember>
    /// The group epoch for which the assignment was made.
    SharedAtEpoch: int
    /// The topics of the assignment, by name.
    SharedTopics: Map<string, ShareTopic>
    /// The progress, by topic id and partition.
    Progress: Map<Guid, Map<int, SharePartition>>
}

/// A ShareGroupHeartbeat, with what the shard does not know.
type ShareHeartbeat = {
    /// The member's session.
    Beating: GroupMember
    /// The member epoch: 0 joins, -1 leaves.
    BeatEpoch: int
    /// The member's rack; null if it has not changed.
    BeatRackId: string | null
    /// Whether the request names the member's topics.
    NamesTopics: bool
    /// The names of the member's topics, sorted: those of the request, or else those that the broker knew.
    BeatSubscription: string[]
    /// The topics among them that exist.
    BeatTopics: ShareTopic[]
}

/// A start offset that an operator sets.
[<Struct; NoComparison>]
type ShareOffset = {
    /// The partition.
    OffsetOf: TopicPartition
    /// The first offset to deliver.
    StartsAt: int64
}

/// The commands of a share group.
[<RequireQualifiedAccess; NoComparison>]
type ShareCommand =
    /// ShareGroupHeartbeat.
    | Heartbeat of heartbeat: ShareHeartbeat
    /// Makes a broker the holder of a partition, unless another holder was heard after `heardAtEntry`. The group begins
    /// a new partition at `startOffset`; with -1 the partition must be known.
    | Take of partition: TopicPartition * holderId: Guid * nodeId: int * heardAtEntry: int64 * startOffset: int64
    /// Stores outcomes of deliveries for the holder that took the partition at that entry. Without outcomes this is a
    /// sign of life.
    | Settle of partition: TopicPartition * holderId: Guid * heldSinceEntry: int64 * outcomes: ShareRange list
    /// AlterShareGroupOffsets.
    | SetOffsets of offsets: ShareOffset[]
    /// DeleteShareGroupOffsets.
    | DropTopics of topicIds: Guid[]
    /// Leaves a partition without a holder, if this broker holds it. The progress stays.
    | Vacate of partition: TopicPartition * holderId: Guid

/// The events of a share group.
[<RequireQualifiedAccess; NoComparison>]
type ShareEvent =
    /// A member has joined, or has changed its rack or topics.
    | Subscribed of memberId: string * rackId: (string | null) * topics: string[]
    /// The group has a new assignment for these topics. Members that are not named keep their partitions.
    | Assigned of epoch: int * topics: ShareTopic[] * changed: Map<string, Map<Guid, int[]>>
    /// A broker has become the holder of a partition. The start offset counts only for a new partition.
    | Taken of partition: TopicPartition * holderId: Guid * nodeId: int * startOffset: int64
    /// Records were finished, or came back after a delivery.
    | Settled of partition: TopicPartition * outcomes: ShareRange list
    /// Start offsets were set. These partitions lose their delivery counts and their holders.
    | OffsetsSet of offsets: ShareOffset[]
    /// An operator has deleted the progress in topics.
    | TopicsDropped of topicIds: Guid[]

/// The replies to a share group's commands.
[<RequireQualifiedAccess; NoComparison>]
type ShareReply =
    /// Answers Heartbeat. The assignment is left out if the member has it.
    | Beaten of memberEpoch: int * assignment: Map<Guid, int[]> voption
    /// Answers Take, Settle and Vacate: whether the sender is the holder.
    | Held of isHolder: bool
    /// Answers DropTopics: whether the group had progress in each topic.
    | Dropped of wereKnown: bool[]
