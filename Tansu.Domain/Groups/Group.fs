namespace Tansu.Domain

open System.Collections.Immutable

/// The protocol of a group, with the state that only this protocol needs. A group id has one kind at a time.
type GroupKind =
    /// A leader assigns the partitions. A group that never had a member is classic too.
    | Classic of classic: ClassicGroup
    /// The broker assigns the partitions (KIP-848).
    | Consumers of consumers: ConsumerGroup
    /// Members share partitions, and acknowledge single records (KIP-932).
    | Share of share: ShareGroup
    /// The broker assigns the tasks of a Kafka Streams application (KIP-1071).
    | Streams of streams: StreamsGroup

/// A group of any kind.
type Group = {
    /// The group's protocol, with its state.
    Kind: GroupKind
    /// Such as `consumer` or `connect`; null for a group that never had a member.
    ProtocolType: string | null
    /// The generation of a classic group, and the group epoch of the other kinds.
    Generation: int
    /// The members by id.
    Members: Map<string, GroupMember>
    /// The tally of `Members`, which `GroupMembers` changes together with them.
    Tally: MemberTally
    /// Members that have left while their ids were still new, or that a reset has removed. A classic member must not
    /// join with such an id again, and others not at once.
    Departed: string[]
    /// The committed offsets. Those of a topic are deleted with it.
    Offsets: ImmutableDictionary<TopicPartition, CommittedOffset>
    /// The time at which the last member left, in milliseconds since 1970.
    EmptySinceMs: int64
    /// The transactional producers that have committed offsets lately, by producer id.
    Transactions: ImmutableDictionary<int64, GroupTransaction>
} with

    /// The state of the classic protocol; the initial one in a group of another kind.
    member this.Classic =
        match this.Kind with
        | Classic classic -> classic
        | _ -> ClassicGroup.Initial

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

/// The inputs of a group's rules besides the group and the command.
[<RequireQualifiedAccess; NoComparison; NoEquality>]
type GroupContext = {
    /// The limits of groups.
    Settings: GroupSettings
    /// The deciding broker's clock, in milliseconds since 1970.
    NowMs: int64
    /// Tells deleted topics.
    IsDeleted: TopicId -> bool
}

/// The member that a client says it is, when it commits offsets.
[<RequireQualifiedAccess; NoComparison; NoEquality>]
type Committer = {
    /// Empty from a client that names no member.
    MemberId: string
    /// Null for a dynamic member.
    InstanceId: string | null
    /// The generation or member epoch; -1 from a client that names no member.
    Epoch: int
    /// Whether the request is TxnOffsetCommit.
    IsTransactional: bool
    /// The offsets.
    Offsets: OffsetToCommit[]
}
