namespace Tansu.Domain

open System.Collections.Immutable

/// A protocol for the assignment of partitions that a member supports.
type GroupProtocol = {
    /// Such as `range` or `cooperative-sticky`.
    Name: string
    /// Data of the member for the leader, which the broker does not read.
    Metadata: byte[]
}

/// A member of a group.
type GroupMember = {
    /// The id that a broker gave the member.
    MemberId: string
    /// The `group.instance.id` of a static member (KIP-345); null for a dynamic member.
    InstanceId: string | null
    /// The client's `client.id`.
    ClientId: string
    /// The address from which it last joined.
    ClientHost: string
    /// The member is removed after this time without a sign of life, in milliseconds.
    SessionTimeoutMs: int
    /// The longest time for the member to rejoin, in milliseconds.
    RebalanceTimeoutMs: int
    /// The supported protocols, the preferred one first.
    Protocols: GroupProtocol[]
    /// The leader's assignment in this generation; empty until there is one.
    Assignment: byte[]
    /// Whether the member waits for the next generation.
    HasJoined: bool
    /// The entry with the last sign of life. Brokers compare entry numbers here, since their clocks may differ.
    SeenAtEntry: int64
    /// The entry with the member's last OffsetCommit; 0 for none.
    CommitEntry: int64
    /// The broker that took that OffsetCommit; see `GroupCommit.Broker`.
    CommitBroker: int64
}

/// The states of Kafka's classic groups. A dead group is not kept at all.
[<Struct>]
type GroupPhase =
    /// The group has no members, but may have committed offsets.
    | Empty
    /// The group waits for members to join. The initial rebalance, of an empty group, also waits for further members
    /// (`group.initial.rebalance.delay.ms`).
    | PreparingRebalance of isInitial: bool
    /// The group waits for the leader's assignment.
    | CompletingRebalance
    /// All members have an assignment.
    | Stable

/// A consumer group of the classic type, whose leader assigns the partitions.
type Group = {
    /// Such as `consumer` or `connect`; null for a group that never had a member.
    ProtocolType: string | null
    /// The group's state.
    Phase: GroupPhase
    /// The entry at which the phase began. A command that ends a phase after a timeout names this entry, so that it
    /// cannot end a later phase.
    PhaseEntry: int64
    /// The entry at which a member last joined.
    LastJoinEntry: int64
    /// The number of rebalances so far.
    Generation: int
    /// The protocol chosen for this generation; null before the first.
    ProtocolName: string | null
    /// The member id of the leader; null if there is none.
    Leader: string | null
    /// The members by id.
    Members: Map<string, GroupMember>
    /// The committed offsets. Those of a topic are deleted with it.
    Offsets: ImmutableDictionary<TopicPartition, CommittedOffset>
    /// The time at which the last member left, in milliseconds since 1970.
    EmptySinceMs: int64
    /// The transactional producers that have committed offsets lately, by producer id.
    Transactions: ImmutableDictionary<int64, GroupTransaction>
}

/// The limits of groups, the same on every broker of a cluster.
type GroupSettings = {
    /// `group.min.session.timeout.ms`.
    MinSessionTimeoutMs: int
    /// `group.max.session.timeout.ms`.
    MaxSessionTimeoutMs: int
    /// `group.max.size`: the most members of one group.
    MaxSize: int
    /// `offset.metadata.max.bytes`, in characters of UTF-16 as in Kafka.
    MaxMetadataLength: int
    /// `offsets.retention.minutes`, in milliseconds.
    OffsetsRetentionMs: int64
} with

    /// Kafka's defaults.
    static member Default = {
        MinSessionTimeoutMs = 6_000
        MaxSessionTimeoutMs = 1_800_000
        MaxSize = System.Int32.MaxValue
        MaxMetadataLength = 4096
        OffsetsRetentionMs = 7L * 24L * 3_600_000L
    }

/// JoinGroup.
type GroupJoin = {
    /// Empty for a new member.
    MemberId: string
    /// The id for a new member; see `GroupRules.isHandedOut`.
    NewMemberId: string
    /// Null for a dynamic member.
    InstanceId: string | null
    /// The client's `client.id`.
    ClientId: string
    /// The client's address.
    ClientHost: string
    /// See `GroupMember.SessionTimeoutMs`.
    SessionTimeoutMs: int
    /// See `GroupMember.RebalanceTimeoutMs`.
    RebalanceTimeoutMs: int
    /// Such as `consumer`.
    ProtocolType: string
    /// The supported protocols, the preferred one first.
    Protocols: GroupProtocol[]
    /// Whether a new dynamic member must ask again with its id before it joins (KIP-394, version 4).
    RequiresKnownMemberId: bool
    /// Whether the client knows that a leader need not always assign (KIP-814, version 9).
    CanSkipAssignment: bool
}

/// SyncGroup.
type GroupSync = {
    /// The member that asks.
    MemberId: string
    /// Null for a dynamic member.
    InstanceId: string | null
    /// The generation that the member is in.
    Generation: int
    /// Null if the client does not say (before version 5).
    ProtocolType: string | null
    /// Null if the client does not say.
    ProtocolName: string | null
    /// The leader's assignments by member id; empty from others.
    Assignments: struct (string * byte[])[]
}

/// A member as LeaveGroup names it.
[<Struct>]
type LeavingMember = {
    /// Empty when only the instance is named.
    MemberId: string
    /// Null for a dynamic member.
    InstanceId: string | null
}

/// The commands of a group. Requests that change nothing, such as Heartbeat and OffsetFetch, read its state instead.
type GroupCommand =
    // Members.

    /// JoinGroup.
    | Join of join: GroupJoin
    /// Ends the phase that began at that entry, since its time to join is over. `lastJoinEntry` names the last join if
    /// the initial delay has passed since then. It is -1 if the rebalance timeout has passed: members that have not
    /// joined are then removed.
    | EndJoin of phaseEntry: int64 * lastJoinEntry: int64
    /// SyncGroup of the leader.
    | Sync of sync: GroupSync
    /// Removes the leader, which has not assigned in time in the phase that began at that entry.
    | EndSync of phaseEntry: int64
    /// LeaveGroup.
    | Leave of members: LeavingMember[]
    /// Removes members whose session timeout has passed, by the clock of some broker, since the entry with their last
    /// sign of life.
    | ExpireMembers of members: struct (string * int64)[]

    // Offsets.

    /// OffsetCommit.
    | CommitOffsets of commit: GroupCommit
    /// TxnOffsetCommit.
    | CommitInTransaction of commit: TransactionalCommit
    /// OffsetDelete, with the name of each partition's topic.
    | DeleteOffsets of partitions: struct (TopicPartition * string)[]
    /// Deletes those of these offsets that have expired because no member reads their topic.
    | ExpireOffsets of partitions: struct (TopicPartition * string)[]

    // The whole group.

    /// DeleteGroups.
    | DeleteGroup

/// The events of a group.
type GroupEvent =
    // Members.

    /// A member joined, rejoined, or replaced the member with its instance id.
    | MemberJoined of protocolType: string * replaces: (string | null) * joined: GroupMember
    /// All members have to join again.
    | RebalanceStarted of isInitial: bool
    /// The next generation began without the removed members, which had not joined. Without a leader the group is
    /// empty.
    | GenerationStarted of generation: int * leader: (string | null) * protocolName: (string | null) * removed: string[]
    /// The leader assigned partitions.
    | MembersAssigned of assignments: struct (string * byte[])[]
    /// Members left, or gave no sign of life.
    | MembersRemoved of memberIds: string[]
    /// Members gave a sign of life.
    | MembersSeen of memberIds: string[]

    // Offsets.

    /// A broker took offsets from a member; the member id is empty for a client that is none.
    | OffsetsCommitted of memberId: string * broker: int64 * offsets: OffsetToCommit[]
    /// A client deleted offsets, or they expired.
    | OffsetsDeleted of partitions: TopicPartition[]
    /// Offsets were committed in a transaction, and count once it has committed.
    | PendingOffsetsCommitted of producerId: int64 * producerEpoch: int16 * number: int64 * offsets: OffsetToCommit[]
    /// A transaction ended: its offsets count, or are dropped.
    | PendingOffsetsEnded of producerId: int64 * producerEpoch: int16 * number: int64 * isCommit: bool
    /// Transactional producers were removed, since they have not committed for long.
    | GroupProducersForgotten of producerIds: int64[]

    // The whole group.

    /// The group was deleted.
    | GroupDeleted

/// The reply to a member about its generation.
type JoinedGroup = {
    /// The member's own id.
    MemberId: string
    /// The generation.
    Generation: int
    /// Such as `consumer`.
    ProtocolType: string
    /// The chosen protocol.
    ProtocolName: string
    /// The member id of the leader.
    Leader: string
    /// Whether the leader need not assign, since nothing has changed (KIP-814).
    SkipAssignment: bool
    /// All members if this one is the leader; empty otherwise.
    Members: GroupMember[]
}

/// The replies to a group's commands.
type GroupReply =
    // Members.

    /// Refuses Join. The client is to use this member id when it asks again.
    | JoinRefused of refusal: Refusal * memberId: string
    /// Lets the member wait for the generation after this one; see `Group.joinProgress`.
    | JoinAwaits of memberId: string * generation: int
    /// Answers Join with the generation: at once if nothing has changed for the member, or after the rebalance.
    | JoinAccepted of joined: JoinedGroup
    /// Answers Sync: the result is in the group's state; see `Group.syncProgress`.
    | SyncTaken
    /// Answers Leave, for each member in the order of the command.
    | MembersLeft of refusals: Refusal voption[]

    // Offsets.

    /// Answers CommitOffsets and CommitInTransaction: offsets without a refusal are committed.
    | OffsetsJudged of refusals: Refusal voption[]
    /// Answers DeleteOffsets.
    | OffsetsDeletion of outcomes: OffsetDeletion[]

    // Any command.

    /// Refuses the whole command.
    | GroupRefused of refusal: Refusal
    /// Answers a command that has no result.
    | GroupDone

/// The progress of a JoinGroup that waits.
type JoinProgress =
    /// The member goes on waiting.
    | StillJoining
    /// The next generation has begun.
    | HasJoinedGroup of joined: JoinedGroup
    /// The member was left out.
    | JoinFailed of refusal: Refusal

/// The progress of a SyncGroup.
type SyncProgress =
    /// The member goes on waiting for the leader.
    | StillSyncing
    /// The member is the leader and brings the assignments, which are to be submitted.
    | BringsAssignment
    /// The member has its assignment.
    | IsAssigned of protocolType: string * protocolName: string * assignment: byte[]
    /// The member is not in this group, or not in this generation.
    | SyncFailed of refusal: Refusal
