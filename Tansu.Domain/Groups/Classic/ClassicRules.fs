namespace Tansu.Domain

open System

/// Decides the commands of a classic group by Kafka's rules.
[<RequireQualifiedAccess>]
module internal ClassicRules =
    /// Whether a member with these protocols has one in common with all members of the classic protocol.
    let supports (protocolType: string) (protocols: GroupProtocol[]) (group: Group) =
        if group.Tally.Classics = 0 then
            protocolType <> "" && protocols.Length > 0
        else
            group.ProtocolType = protocolType
            && (MemberTally.offeredByAll group.Tally).Overlaps(protocols |> Seq.map _.Name)

    /// Finds the protocol that most members prefer among those that all support. If several have equal votes, the first
    /// by name wins.
    let private selectProtocol (group: Group) : string =
        let common = MemberTally.offeredByAll group.Tally

        let vote (groupMember: GroupMember) =
            groupMember.Protocols |> Array.tryFind (_.Name >> common.Contains)

        let votes =
            group.Members.Values
            |> Seq.choose vote
            |> Seq.countBy _.Name
            |> Seq.sortWith (fun (left, leftVotes) (right, rightVotes) ->
                match compare rightVotes leftVotes with
                | 0 -> String.CompareOrdinal(left, right)
                | order -> order)
            |> Seq.toArray

        // No votes would mean that members have no protocol in common, which `supports` prevents.
        if votes.Length = 0 then "" else fst votes[0]

    /// Ends the time to join. Dynamic members that have not joined are removed; static members stay until their session
    /// expires. If no member has joined, the group goes on waiting for its static members.
    let private endJoin (change: GroupChange) =
        let group = change.Group

        let removed = [|
            for groupMember in group.Members.Values do
                if not groupMember.HasJoined && isNull groupMember.InstanceId then
                    groupMember.MemberId
        |]

        let rest = GroupMembers.remove removed group

        if rest.Members.IsEmpty then
            GroupChange.add (GenerationStarted(group.Generation + 1, null, null, removed)) change
        elif rest.Tally.Joined = 0 then
            if removed.Length = 0 then
                change
            else
                GroupChange.add (MembersRemoved removed) change
        else
            let leader =
                match group.Classic.Leader with
                | NonNull leader when rest.Members.TryFind leader |> Option.exists _.HasJoined -> leader
                | _ -> rest.Members |> Map.findKey (fun _ groupMember -> groupMember.HasJoined)

            let protocolName = selectProtocol rest
            GroupChange.add (GenerationStarted(group.Generation + 1, leader, protocolName, removed)) change

    /// Ends the time to join early if all members have joined.
    let private endJoinIfComplete (change: GroupChange) =
        match change.Group.Classic.Phase with
        | PreparingRebalance false when change.Group.Tally.Joined = change.Group.Tally.Count -> endJoin change
        // The last member left during the initial delay.
        | PreparingRebalance true when change.Group.Members.IsEmpty -> endJoin change
        | PreparingRebalance _
        | Empty
        | CompletingRebalance
        | Stable -> change

    let private startRebalance (change: GroupChange) =
        match change.Group.Classic.Phase with
        | PreparingRebalance _ -> change
        | Empty -> GroupChange.add (RebalanceStarted true) change
        | CompletingRebalance
        | Stable -> GroupChange.add (RebalanceStarted false) change

    /// Removes members, so that the others have to join again.
    let remove (memberIds: string[]) (group: Group) =
        if memberIds.Length = 0 then
            GroupChange.unchanged group
        else
            GroupChange.unchanged group
            |> GroupChange.add (MembersRemoved memberIds)
            |> startRebalance
            |> endJoinIfComplete

    /// The member that a JoinGroup describes.
    let newcomer (join: GroupJoin) memberId : GroupMember = {
        GroupMember.create
            memberId
            join.InstanceId
            join.ClientId
            join.ClientHost
            join.SessionTimeoutMs
            join.RebalanceTimeoutMs with
            Protocols = join.Protocols
    }

    /// Adds a member, so that the others have to join again.
    let private rebalanceWith (join: GroupJoin) memberId (replaces: string | null) (group: Group) =
        GroupChange.unchanged group
        |> startRebalance
        |> GroupChange.add (MemberJoined(join.ProtocolType, replaces, newcomer join memberId))
        |> endJoinIfComplete
        |> GroupChange.decided (JoinAwaits(memberId, group.Generation))

    /// Gives a static member that joins without its old member id (KIP-345) its place again. The other members need not
    /// join again if the group's protocol stays the same.
    let private replaceStatic (join: GroupJoin) (old: GroupMember) (group: Group) =
        let memberId = join.NewMemberId

        let replaced =
            GroupChange.add
                (MemberJoined(join.ProtocolType, old.MemberId, newcomer join memberId))
                (GroupChange.unchanged group)

        match group.Classic.Phase with
        | Stable when group.Classic.ProtocolName = selectProtocol replaced.Group ->
            let answer = ClassicState.describe join.CanSkipAssignment memberId replaced.Group

            // A leader without KIP-814 would assign partitions now, without knowing the members. So the reply names its
            // old member id as leader.
            let answer =
                if join.CanSkipAssignment || answer.Leader <> memberId then
                    answer
                else
                    { answer with Leader = old.MemberId; Members = [||] }

            GroupChange.decided (JoinAccepted answer) replaced
        | Stable
        | CompletingRebalance
        | PreparingRebalance _
        | Empty -> rebalanceWith join memberId old.MemberId group

    let private joinExisting (join: GroupJoin) (groupMember: GroupMember) (group: Group) =
        let memberId = groupMember.MemberId

        let isSame =
            groupMember.Protocols = join.Protocols
            && groupMember.SessionTimeoutMs = join.SessionTimeoutMs
            && groupMember.RebalanceTimeoutMs = join.RebalanceTimeoutMs

        match group.Classic.Phase with
        // The client repeats its request, perhaps to another broker, because the first reply was lost.
        | PreparingRebalance _ when groupMember.HasJoined && isSame ->
            GroupChange.refused (JoinAwaits(memberId, group.Generation))
        | CompletingRebalance when groupMember.Protocols = join.Protocols ->
            GroupChange.refused (JoinAccepted(ClassicState.describe false memberId group))
        // With unchanged protocols, only a leader starts a rebalance by joining again: it has seen a change, such as
        // new partitions.
        | Stable when groupMember.Protocols = join.Protocols && group.Classic.Leader <> memberId ->
            GroupChange.refused (JoinAccepted(ClassicState.describe false memberId group))
        | PreparingRebalance _
        | CompletingRebalance
        | Stable
        // A static member may leave out its instance id when it joins again.
        | Empty -> rebalanceWith { join with InstanceId = groupMember.InstanceId } memberId null group

    /// Whether the group has room for a member. During a rebalance only members that have joined count, so that new
    /// ones need not wait until the sessions of dead ones expire. A member that rejoins too late may find the group
    /// full.
    let private hasRoom (settings: GroupSettings) (joining: GroupMember option) (group: Group) =
        match group.Classic.Phase with
        | Empty -> true
        | PreparingRebalance _ -> joining |> Option.exists _.HasJoined || group.Tally.Joined < settings.MaxSize
        | CompletingRebalance
        | Stable -> joining.IsSome || group.Tally.Count < settings.MaxSize

    /// Whether a JoinGroup is from a new member: one without an id, or with an id that was just handed out.
    let isNewcomer (nowMs: int64) (join: GroupJoin) (group: Group) =
        join.MemberId = ""
        || (not (group.Members.ContainsKey join.MemberId)
            && isNull join.InstanceId
            && MemberIds.isHandedOut nowMs join.MemberId
            && not (Array.contains join.MemberId group.Departed))

    /// Whether the session timeout of a JoinGroup is within the limits.
    let allowsSession (settings: GroupSettings) (join: GroupJoin) =
        join.SessionTimeoutMs >= settings.MinSessionTimeoutMs
        && join.SessionTimeoutMs <= settings.MaxSessionTimeoutMs

    /// Judges a JoinGroup.
    let join (settings: GroupSettings) (nowMs: int64) (join: GroupJoin) (group: Group) =
        let refuse refusal =
            GroupChange.refused (JoinRefused(refusal, join.MemberId))

        let holder =
            match join.InstanceId with
            | null -> None
            | instanceId -> GroupMembers.withInstance instanceId group

        let isMember = group.Members.ContainsKey join.MemberId

        let isNew = isNewcomer nowMs join group

        if not (allowsSession settings join) then
            refuse InvalidSessionTimeout
        elif not isNew && not isMember && holder.IsNone then
            refuse UnknownMemberId
        elif not (supports join.ProtocolType join.Protocols group) then
            refuse InconsistentGroupProtocol
        elif not isNew then
            match ClassicState.problem join.MemberId join.InstanceId group with
            | ValueSome refusal -> refuse refusal
            | ValueNone ->
                let groupMember = group.Members[join.MemberId]

                if hasRoom settings (Some groupMember) group then
                    joinExisting join groupMember group
                else
                    remove [| groupMember.MemberId |] group
                    |> GroupChange.decided (JoinRefused(GroupMaxSizeReached, ""))
        else
            match holder with
            | Some old -> replaceStatic join old group
            | None when not (hasRoom settings None group) -> GroupChange.refused (JoinRefused(GroupMaxSizeReached, ""))
            | None when join.MemberId = "" && isNull join.InstanceId && join.RequiresKnownMemberId ->
                GroupChange.refused (JoinRefused(MemberIdRequired, join.NewMemberId))
            | None ->
                let memberId =
                    if join.MemberId = "" then
                        join.NewMemberId
                    else
                        join.MemberId

                rebalanceWith join memberId null group

    /// Judges `EndJoin`.
    let endJoinPhase phaseEntry lastJoinEntry (group: Group) =
        let isMeant =
            group.Classic.PhaseEntry = phaseEntry
            && (lastJoinEntry < 0L || group.Classic.LastJoinEntry = lastJoinEntry)

        if isMeant && Group.isPreparing group then
            GroupChange.unchanged group |> endJoin |> GroupChange.decided GroupDone
        else
            GroupChange.refused GroupDone

    /// Judges the leader's SyncGroup.
    let sync (sync: GroupSync) (group: Group) =
        match ClassicState.syncProgress sync group with
        | BringsAssignment ->
            let known =
                sync.Assignments
                |> Array.filter (fun (struct (memberId, _)) -> group.Members.ContainsKey memberId)

            GroupChange.unchanged group
            |> GroupChange.add (MembersAssigned known)
            |> GroupChange.decided SyncTaken
        | StillSyncing
        | IsAssigned _
        | SyncFailed _ -> GroupChange.refused SyncTaken

    /// Judges `EndSync`.
    let endSync phaseEntry (group: Group) =
        match group.Classic.Phase, group.Classic.Leader with
        | CompletingRebalance, NonNull leader when group.Classic.PhaseEntry = phaseEntry ->
            remove [| leader |] group |> GroupChange.decided GroupDone
        | _ -> GroupChange.refused GroupDone
