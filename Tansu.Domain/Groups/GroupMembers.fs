/// Adds, removes and finds the members of a group, and keeps their tally.
[<RequireQualifiedAccess>]
module internal Tansu.Domain.GroupMembers

let private tallyWithout (memberId: string) (group: Group) =
    match group.Members.TryFind memberId with
    | Some known -> MemberTally.count -1 known group.Tally
    | None -> group.Tally

/// Adds a member, or replaces the one with its id.
let add (one: GroupMember) (group: Group) : Group =
    let sharing = MemberTally.sharingMetadata group.Tally one

    {
        group with
            Members = group.Members.Add(one.MemberId, sharing)
            Tally = MemberTally.count 1 sharing (tallyWithout one.MemberId group)
    }

/// Removes those of these members that the group has.
let remove (memberIds: string[]) (group: Group) : Group =
    let without (group: Group) (memberId: string) : Group = {
        group with
            Members = group.Members.Remove memberId
            Tally = tallyWithout memberId group
    }

    Array.fold without group memberIds

/// Changes all members, none of which waits for a generation afterwards. `change` must keep what the tally counts.
let resetJoins (change: GroupMember -> GroupMember) (group: Group) : Group = {
    group with
        Members = group.Members |> Map.map (fun _ one -> { change one with HasJoined = false })
        Tally =
            if group.Tally.Joined = 0 then
                group.Tally
            else
                { group.Tally with Joined = 0 }
}

/// Finds the member with an instance id.
let withInstance (instanceId: string) (group: Group) =
    group.Tally.Instances.TryFind instanceId
    |> Option.map (fun memberIds -> group.Members[memberIds.Head])

/// The refusal for a client that is not this member; none if it is.
let problem (memberId: string) (instanceId: string | null) (group: Group) =
    match instanceId with
    | null when group.Members.ContainsKey memberId -> ValueNone
    | null -> ValueSome UnknownMemberId
    | instanceId ->
        match withInstance instanceId group with
        | None -> ValueSome UnknownMemberId
        | Some holder when holder.MemberId <> memberId -> ValueSome FencedInstanceId
        | Some _ -> ValueNone
