namespace Tansu.Domain

open System

/// A protocol for the assignment of partitions that a member supports.
type GroupProtocol = {
    /// Such as `range` or `cooperative-sticky`.
    Name: string
    /// Data of the member for the leader, which the broker does not read.
    Metadata: byte[]
}

/// A member of a group of any kind, with its session. The kind keeps what else it knows of the member.
type GroupMember = {
    /// The id that a broker gave the member, or that the member chose.
    MemberId: string
    /// The `group.instance.id` of a static member (KIP-345); null for a dynamic member.
    InstanceId: string | null
    /// The client's `client.id`.
    ClientId: string
    /// The address from which it last joined.
    ClientHost: string
    /// The member is removed after this time without a sign of life, in milliseconds.
    SessionTimeoutMs: int
    /// The longest time for the member to rejoin or to give up partitions, in milliseconds.
    RebalanceTimeoutMs: int
    /// The supported protocols, the preferred one first; empty unless the member speaks the classic protocol.
    Protocols: GroupProtocol[]
    /// The leader's assignment in this generation; empty until there is one.
    Assignment: byte[]
    /// Whether the member waits for the next generation.
    HasJoined: bool
    /// The entry with the last sign of life. Brokers compare entry numbers here, since their clocks may differ.
    SeenAtEntry: int64
    /// The entry with the member's last OffsetCommit; 0 for none.
    CommitEntry: int64
    /// The broker that took that OffsetCommit; see `GroupCommit.Broker`. Version 0.4.0 may store its complement.
    CommitBroker: int64
}

/// Makes and finds members.
[<RequireQualifiedAccess; CompilationRepresentation(CompilationRepresentationFlags.ModuleSuffix)>]
module GroupMember =
    /// A member that does not speak the classic protocol, before it is in a group.
    let create memberId (instanceId: string | null) clientId clientHost sessionTimeoutMs rebalanceTimeoutMs = {
        MemberId = memberId
        InstanceId = instanceId
        ClientId = clientId
        ClientHost = clientHost
        SessionTimeoutMs = sessionTimeoutMs
        RebalanceTimeoutMs = rebalanceTimeoutMs
        Protocols = [||]
        Assignment = [||]
        HasJoined = false
        SeenAtEntry = 0L
        CommitEntry = 0L
        CommitBroker = 0L
    }

    /// A member with the protocols of its JoinGroup.
    let withProtocols (protocols: GroupProtocol[]) (groupMember: GroupMember) = {
        groupMember with
            Protocols = protocols
    }

    /// Members share equal metadata from this length, such as a subscription to many topics.
    [<Literal>]
    let SharedMetadataBytes = 1024

    /// Whether members share a protocol's metadata if it is equal.
    let internal isShared (protocol: GroupProtocol) =
        protocol.Metadata.Length >= SharedMetadataBytes

    /// Whether the member has joined with JoinGroup.
    let isClassic (groupMember: GroupMember) = groupMember.Protocols.Length > 0

    /// Drops members from a map by member id.
    let without (memberIds: string[]) (members: Map<string, 'Value>) =
        Array.fold (fun members id -> Map.remove id members) members memberIds

/// The ids that brokers give to members of the classic protocol.
[<RequireQualifiedAccess>]
module MemberIds =
    /// How long a client may take to join with a new member id (KIP-394), in milliseconds.
    [<Literal>]
    let MemberIdMs = 300_000L

    /// The most characters of a client's name in a member id, since many entries contain ids.
    [<Literal>]
    let MaxNameInMemberId = 255

    /// Makes a member id for a client with this name.
    let create (name: string) (id: Guid) =
        let length =
            if name.Length <= MaxNameInMemberId then
                name.Length
            elif Char.IsHighSurrogate name[MaxNameInMemberId - 1] then
                MaxNameInMemberId - 1
            else
                MaxNameInMemberId

        $"{name.Substring(0, length)}-{id:D}"

    /// Whether a broker may have made this member id a short while ago. An id ends with a UUID of version 7, whose
    /// first 48 bits are the time. So each broker accepts the new ids of all others without a list of them.
    let isHandedOut (nowMs: int64) (memberId: string) =
        let start = memberId.Length - 36

        start > 0
        && start <= MaxNameInMemberId + 1
        && memberId[start - 1] = '-'
        && match Guid.TryParseExact(memberId.Substring start, "D") with
           | true, id when id.Version = 7 ->
               let bytes = id.ToByteArray(bigEndian = true)
               let mutable timeMs = 0L

               for index in 0..5 do
                   timeMs <- timeMs * 256L + int64 bytes[index]

               abs (nowMs - timeMs) <= MemberIdMs
           | _ -> false
