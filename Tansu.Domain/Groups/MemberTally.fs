namespace Tansu.Domain

open System
open System.Collections.Generic

/// The large metadata of a protocol, with the protocol's place among those of its member.
[<RequireQualifiedAccess; CustomEquality; CustomComparison>]
type PlacedMetadata = {
    /// The index in `GroupMember.Protocols`.
    Place: int
    /// The metadata.
    Bytes: byte[]
} with

    /// Compares the ends first, since subscriptions begin with the same topics and differ in the owned partitions.
    member private this.Order(other: PlacedMetadata) =
        let orderFrom (start: int) =
            ReadOnlySpan(this.Bytes).Slice(start).SequenceCompareTo(ReadOnlySpan(other.Bytes).Slice start)

        if this.Place <> other.Place then
            compare this.Place other.Place
        elif this.Bytes.Length <> other.Bytes.Length then
            compare this.Bytes.Length other.Bytes.Length
        else
            match orderFrom (max 0 (this.Bytes.Length - 64)) with
            | 0 -> orderFrom 0
            | order -> order

    override this.GetHashCode() = this.Bytes.Length

    override this.Equals(other: obj) =
        match other with
        | :? PlacedMetadata as other -> this.Order other = 0
        | _ -> false

    interface IComparable with
        member this.CompareTo(other: obj) = this.Order(unbox<PlacedMetadata> other)

/// Counts over the members of a group, so that no request of one member walks over all of them. The tally follows from
/// the members, and is never stored.
[<RequireQualifiedAccess>]
type MemberTally = {
    /// The number of members.
    Count: int
    /// The number of members that speak the classic protocol.
    Classics: int
    /// The number of members that wait for the next generation.
    Joined: int
    /// The number of classic members with each list of protocol names. Most groups have one list.
    Offers: Map<string[], int>
    /// The number of members with each rebalance timeout in milliseconds.
    RebalanceTimeouts: Map<int, int>
    /// The sorted member ids of each instance id. There are two between the events that replace a static member.
    Instances: Map<string, string list>
    /// The array that members share for each large metadata, and their number.
    Metadata: Map<PlacedMetadata, struct (byte[] * int)>
    /// The memory of that metadata.
    MetadataBytes: int64
}

/// Keeps a tally up to date.
[<RequireQualifiedAccess; CompilationRepresentation(CompilationRepresentationFlags.ModuleSuffix)>]
module MemberTally =
    /// The tally of a group without members.
    let empty: MemberTally = {
        Count = 0
        Classics = 0
        Joined = 0
        Offers = Map.empty
        RebalanceTimeouts = Map.empty
        Instances = Map.empty
        Metadata = Map.empty
        MetadataBytes = 0L
    }

    let private step (change: int) (key: 'Key) (counts: Map<'Key, int>) =
        match defaultArg (counts.TryFind key) 0 + change with
        | 0 -> counts.Remove key
        | count -> counts.Add(key, count)

    let private stepInstance (change: int) (one: GroupMember) (instances: Map<string, string list>) =
        match one.InstanceId with
        | null -> instances
        | instanceId ->
            let others =
                defaultArg (instances.TryFind instanceId) [] |> List.filter ((<>) one.MemberId)

            match (if change > 0 then one.MemberId :: others else others) with
            | [] -> instances.Remove instanceId
            | memberIds -> instances.Add(instanceId, List.sort memberIds)

    let private stepMetadata (change: int) (tally: MemberTally) (place: int, protocol: GroupProtocol) : MemberTally =
        if not (GroupMember.isShared protocol) then
            tally
        else
            let key: PlacedMetadata = { Place = place; Bytes = protocol.Metadata }

            let struct (shared, before) =
                defaultArg (tally.Metadata.TryFind key) (struct (protocol.Metadata, 0))

            let after = before + change

            let bytes =
                if min before after = 0 then
                    HeapBytes.MapEntry + HeapBytes.ofBytes shared
                else
                    HeapBytes.ofRepeated shared.Length

            {
                tally with
                    Metadata =
                        if after = 0 then
                            tally.Metadata.Remove key
                        else
                            tally.Metadata.Add({ key with Bytes = shared }, struct (shared, after))
                    MetadataBytes = tally.MetadataBytes + int64 change * bytes
            }

    /// Counts a member in, with a change of 1, or out, with -1.
    let internal count (change: int) (one: GroupMember) (tally: MemberTally) : MemberTally =
        let counted: MemberTally = {
            tally with
                Count = tally.Count + change
                Classics = tally.Classics + (if GroupMember.isClassic one then change else 0)
                Joined = tally.Joined + (if one.HasJoined then change else 0)
                Offers =
                    if GroupMember.isClassic one then
                        step change (one.Protocols |> Array.map _.Name) tally.Offers
                    else
                        tally.Offers
                RebalanceTimeouts = step change one.RebalanceTimeoutMs tally.RebalanceTimeouts
                Instances = stepInstance change one tally.Instances
        }

        if counted.Count = 0 then
            empty
        else
            Array.indexed one.Protocols |> Array.fold (stepMetadata change) counted

    /// Counts all members.
    let ofMembers (members: Map<string, GroupMember>) =
        Map.fold (fun tally _ one -> count 1 one tally) empty members

    /// Replaces large metadata by the equal array that a member has at the same place of its protocols.
    let internal sharingMetadata (tally: MemberTally) (one: GroupMember) =
        let share place (protocol: GroupProtocol) =
            match tally.Metadata.TryFind { Place = place; Bytes = protocol.Metadata } with
            | Some(struct (shared, _)) -> { protocol with Metadata = shared }
            | None -> protocol

        GroupMember.withProtocols (Array.mapi share one.Protocols) one

    /// Finds the names that all members of the classic protocol offer. A client may name thousands, so each name is
    /// looked up and not searched for.
    let internal offeredByAll (tally: MemberTally) =
        let names = HashSet(Seq.tryHead tally.Offers.Keys |> Option.defaultValue [||])

        for offer in tally.Offers.Keys do
            names.IntersectWith offer

        names

    /// The longest rebalance timeout of all members in milliseconds, and at least 0.
    let internal longestRebalanceMs (tally: MemberTally) =
        if tally.Count = 0 then
            0
        else
            max 0 (fst (Map.maxKeyValue tally.RebalanceTimeouts))
