namespace Tansu.Domain

/// The commands of a group. Requests that change nothing, such as Heartbeat and OffsetFetch, read its state instead.
type GroupCommand =
    // The classic protocol.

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

    // Share groups.

    /// A command of a share group.
    | AskShare of share: ShareCommand

    // Members of any kind.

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

    // The other kinds.

    /// A command of a consumer group.
    | AskConsumers of consumers: ConsumerCommand
    /// A command of a streams group.
    | AskStreams of streams: StreamsCommand

    // The whole group.

    /// DeleteGroups.
    | DeleteGroup

    // Retention times of commits.

    /// OffsetCommit of the versions 2 to 4 with a retention time.
    | CommitWithRetention of commit: GroupCommit * retentionMs: int64

    // Tansu's own operations.

    /// Sets offsets and removes all members, which then rejoin at those offsets.
    | ResetAndRejoin of offsets: OffsetToCommit[]
    /// The same, unless the group has moved on since a preview. `seen` has the committed offsets that the preview
    /// showed for the first of the `offsets`, with -1 for none.
    | ResetAsPreviewed of offsets: OffsetToCommit[] * seen: int64[] * hadMembers: bool

/// The events of a group.
type GroupEvent =
    // The classic protocol.

    /// A member joined, rejoined, or replaced the member with its instance id.
    | MemberJoined of protocolType: string * replaces: (string | null) * joined: GroupMember
    /// All members have to join again.
    | RebalanceStarted of isInitial: bool
    /// The next generation began without the removed members, which had not joined. Without a leader the group is
    /// empty.
    | GenerationStarted of generation: int * leader: (string | null) * protocolName: (string | null) * removed: string[]
    /// The leader assigned partitions.
    | MembersAssigned of assignments: struct (string * byte[])[]

    // Share groups.

    /// A share group has changed.
    | ShareChanged of change: ShareEvent

    // Members of any kind.

    /// A member that heartbeats has joined, or its client or timeouts have changed.
    | MemberAdmitted of admitted: GroupMember
    /// The members or their topics have changed, so that a new assignment is needed. Also sets the generation of a
    /// group that becomes classic.
    | EpochRaised of epoch: int
    /// Members have left whose ids are still new, or a reset has removed them.
    | MembersDeparted of memberIds: string[]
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

    // The other kinds.

    /// An event of a consumer group, or about the active tasks of a streams group.
    | ConsumersChanged of consumers: ConsumerEvent
    /// An event of a streams group.
    | StreamsChanged of streams: StreamsEvent

    // The whole group.

    /// The group was deleted.
    | GroupDeleted

    // Retention times of commits.

    /// Offsets that were just committed have their own retention time, until their next commit.
    | OffsetRetentionSet of seconds: int * partitions: TopicPartition[]

/// The replies to a group's commands.
type GroupReply =
    // The classic protocol.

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

    // Share groups.

    /// Answers AskShare.
    | ShareAnswered of reply: ShareReply

    // Offsets.

    /// Answers CommitOffsets and CommitInTransaction: offsets without a refusal are committed.
    | OffsetsJudged of refusals: Refusal voption[]
    /// Answers DeleteOffsets.
    | OffsetsDeletion of outcomes: OffsetDeletion[]

    // The other kinds.

    /// Answers ConsumerGroupHeartbeat.
    | ConsumersAnswered of consumers: ConsumerReply
    /// Answers StreamsGroupHeartbeat.
    | StreamsAnswered of streams: StreamsReply

    // Any command.

    /// Refuses the whole command.
    | GroupRefused of refusal: Refusal
    /// Answers a command that has no result.
    | GroupDone

/// A command that is due when a broker has seen it among a group's timeouts for some time. The command names what it is
/// about, such as an entry or an epoch, and changes nothing once that is over. So any number of brokers may submit it.
type GroupTimeout = {
    /// The time, in milliseconds.
    AfterMs: int
    /// The command.
    Command: GroupCommand
}

/// The way to answer a heartbeat.
[<RequireQualifiedAccess>]
type GroupHeartbeat =
    /// The heartbeat changes nothing, so nothing is written.
    | Answered of reply: GroupReply
    /// The end of the log has to decide.
    | Submits of command: GroupCommand
