namespace Tansu.Domain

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

/// The state of a classic group, whose leader assigns the partitions.
type ClassicGroup = {
    /// The group's state.
    Phase: GroupPhase
    /// The entry at which the phase began. A command that ends a phase after a timeout names this entry, so that it
    /// cannot end a later phase.
    PhaseEntry: int64
    /// The entry at which a member last joined.
    LastJoinEntry: int64
    /// The protocol chosen for this generation; null before the first.
    ProtocolName: string | null
    /// The member id of the leader; null if there is none.
    Leader: string | null
} with

    /// The state before the first member.
    static member Initial = { Phase = Empty; PhaseEntry = 0L; LastJoinEntry = 0L; ProtocolName = null; Leader = null }
