namespace Tansu.Domain

/// JoinGroup.
type GroupJoin = {
    /// Empty for a new member.
    MemberId: string
    /// The id for a new member; see `MemberIds.isHandedOut`.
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
