namespace Tansu.Domain

open System
open System.Collections.Generic

/// Decides the commands of a classic group by Kafka's rules, but without timers. A broker submits a command when a
/// timeout has passed. The command names the phase or the sign of life that it is about, and changes nothing if that is
/// no longer the last one.
[<RequireQualifiedAccess>]
module GroupRules =
    /// How long a client may take to join with a new member id (KIP-394), in milliseconds.
    [<Literal>]
    let MemberIdMs = 300_000L

    /// The most characters of a client's name in a member id, since many entries contain ids.
    [<Literal>]
    let MaxNameInMemberId = 255

    /// Makes a member id for a client with this name.
    let memberId (name: string) (id: Guid) =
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

    /// Finds the names among these protocols that all members offer. A client may name thousands, so each name is
    /// looked up and not searched for.
    let private offeredByAll (group: Group) (protocols: GroupProtocol[]) =
        let names = HashSet(protocols |> Seq.map _.Name)

        for groupMember in group.Members.Values do
            names.IntersectWith(groupMember.Protocols |> Seq.map _.Name)

        names

    let private supports (protocolType: string) (protocols: GroupProtocol[]) (group: Group) =
        if group.Members.IsEmpty then
            protocolType <> "" && protocols.Length > 0
        else
            group.ProtocolType = protocolType && (offeredByAll group protocols).Count > 0

    /// Finds the protocol that most members prefer among those that all support. If several have equal votes, the first
    /// by name wins.
    let private selectProtocol (group: Group) : string =
        let common =
            group.Members.Values
            |> Seq.tryHead
            |> Option.map (fun first -> offeredByAll group first.Protocols)

        let vote (groupMember: GroupMember) =
            groupMember.Protocols
            |> Array.tryFind (fun protocol -> common |> Option.exists _.Contains(protocol.Name))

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

        let rest =
            Array.fold (fun members id -> Map.remove id members) group.Members removed

        let candidates = rest |> Map.filter (fun _ groupMember -> groupMember.HasJoined)

        if rest.IsEmpty then
            GroupChange.add (GenerationStarted(group.Generation + 1, null, null, removed)) change
        elif candidates.IsEmpty then
            if removed.Length = 0 then
                change
            else
                GroupChange.add (MembersRemoved removed) change
        else
            let leader =
                match group.Leader with
                | null -> candidates.Values |> Seq.head |> _.MemberId
                | leader when candidates.ContainsKey leader -> leader
                | _ -> candidates.Values |> Seq.head |> _.MemberId

            let protocolName = selectProtocol { group with Members = rest }
            GroupChange.add (GenerationStarted(group.Generation + 1, leader, protocolName, removed)) change

    /// Ends the time to join early if all members have joined.
    let private endJoinIfComplete (change: GroupChange) =
        match change.Group.Phase with
        | PreparingRebalance false when change.Group.Members |> Map.forall (fun _ groupMember -> groupMember.HasJoined) ->
            endJoin change
        // The last member left during the initial delay.
        | PreparingRebalance true when change.Group.Members.IsEmpty -> endJoin change
        | PreparingRebalance _
        | Empty
        | CompletingRebalance
        | Stable -> change

    let private startRebalance (change: GroupChange) =
        match change.Group.Phase with
        | PreparingRebalance _ -> change
        | Empty -> GroupChange.add (RebalanceStarted true) change
        | CompletingRebalance
        | Stable -> GroupChange.add (RebalanceStarted false) change

    /// Removes members, so that the others have to join again.
    let private remove (memberIds: string[]) (group: Group) =
        if memberIds.Length = 0 then
            GroupChange.unchanged group
        else
            GroupChange.unchanged group
            |> GroupChange.add (MembersRemoved memberIds)
            |> startRebalance
            |> endJoinIfComplete

    let private newcomer (join: GroupJoin) memberId : GroupMember = {
        MemberId = memberId
        InstanceId = join.InstanceId
        ClientId = join.ClientId
        ClientHost = join.ClientHost
        SessionTimeoutMs = join.SessionTimeoutMs
        RebalanceTimeoutMs = join.RebalanceTimeoutMs
        Protocols = join.Protocols
        Assignment = [||]
        HasJoined = false
        SeenAtEntry = 0L
        CommitEntry = 0L
        CommitBroker = 0L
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

        match group.Phase with
        | Stable when group.ProtocolName = selectProtocol replaced.Group ->
            let answer = Group.describe join.CanSkipAssignment memberId replaced.Group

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

        match group.Phase with
        // The client repeats its request, perhaps to another broker, because the first reply was lost.
        | PreparingRebalance _ when groupMember.HasJoined && isSame ->
            GroupChange.refused (JoinAwaits(memberId, group.Generation))
        | CompletingRebalance when groupMember.Protocols = join.Protocols ->
            GroupChange.refused (JoinAccepted(Group.describe false memberId group))
        // With unchanged protocols, only a leader starts a rebalance by joining again: it has seen a change, such as
        // new partitions.
        | Stable when groupMember.Protocols = join.Protocols && group.Leader <> memberId ->
            GroupChange.refused (JoinAccepted(Group.describe false memberId group))
        | PreparingRebalance _
        | CompletingRebalance
        | Stable
        // A static member may leave out its instance id when it joins again.
        | Empty -> rebalanceWith { join with InstanceId = groupMember.InstanceId } memberId null group

    /// Whether the group has room for a member. During a rebalance only members that have joined count, so that new
    /// ones need not wait until the sessions of dead ones expire. A member that rejoins too late may find the group
    /// full.
    let private hasRoom (settings: GroupSettings) (joining: GroupMember option) (group: Group) =
        match group.Phase with
        | Empty -> true
        | PreparingRebalance _ ->
            let hasJoined =
                match joining with
                | Some groupMember -> groupMember.HasJoined
                | None -> false

            let joined =
                group.Members.Values
                |> Seq.filter (fun groupMember -> groupMember.HasJoined)
                |> Seq.length

            hasJoined || joined < settings.MaxSize
        | CompletingRebalance
        | Stable -> joining.IsSome || group.Members.Count < settings.MaxSize

    let private join (settings: GroupSettings) (nowMs: int64) (join: GroupJoin) (group: Group) =
        let refuse refusal =
            GroupChange.refused (JoinRefused(refusal, join.MemberId))

        let holder =
            match join.InstanceId with
            | null -> None
            | instanceId -> Group.instance instanceId group

        let isMember = group.Members.ContainsKey join.MemberId

        let isNew =
            join.MemberId = ""
            || (not isMember && isNull join.InstanceId && isHandedOut nowMs join.MemberId)

        if
            join.SessionTimeoutMs < settings.MinSessionTimeoutMs
            || join.SessionTimeoutMs > settings.MaxSessionTimeoutMs
        then
            refuse InvalidSessionTimeout
        elif not isNew && not isMember && holder.IsNone then
            refuse UnknownMemberId
        elif not (supports join.ProtocolType join.Protocols group) then
            refuse InconsistentGroupProtocol
        elif not isNew then
            match Group.problem join.MemberId join.InstanceId group with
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

    let private endJoinPhase phaseEntry lastJoinEntry (group: Group) =
        let isMeant =
            group.PhaseEntry = phaseEntry
            && (lastJoinEntry < 0L || group.LastJoinEntry = lastJoinEntry)

        if isMeant && Group.isPreparing group then
            GroupChange.unchanged group |> endJoin |> GroupChange.decided GroupDone
        else
            GroupChange.refused GroupDone

    let private sync (sync: GroupSync) (group: Group) =
        match Group.syncProgress sync group with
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

    let private endSync phaseEntry (group: Group) =
        match group.Phase, group.Leader with
        | CompletingRebalance, NonNull leader when group.PhaseEntry = phaseEntry ->
            remove [| leader |] group |> GroupChange.decided GroupDone
        | _ -> GroupChange.refused GroupDone

    let private leave (members: LeavingMember[]) (group: Group) =
        let gone = ResizeArray<string>()

        let judge (leaving: LeavingMember) =
            let found =
                match leaving.InstanceId with
                | null -> Ok leaving.MemberId
                | instanceId when leaving.MemberId = "" ->
                    match Group.instance instanceId group with
                    | Some holder -> Ok holder.MemberId
                    | None -> Error UnknownMemberId
                | _ -> Ok leaving.MemberId

            match found with
            | Error refusal -> ValueSome refusal
            | Ok memberId ->
                let instanceId = if leaving.MemberId = "" then null else leaving.InstanceId

                match Group.problem memberId instanceId group with
                | ValueNone when gone.Contains memberId -> ValueSome UnknownMemberId
                | ValueNone ->
                    gone.Add memberId
                    ValueNone
                | refusal -> refusal

        let refusals = Array.map judge members
        remove (gone.ToArray()) group |> GroupChange.decided (MembersLeft refusals)

    let private expireMembers (members: struct (string * int64)[]) (group: Group) =
        let silent = [|
            for struct (memberId, seenAtEntry) in members do
                match Map.tryFind memberId group.Members with
                | Some groupMember when groupMember.SeenAtEntry = seenAtEntry -> memberId
                | Some _
                | None -> ()
        |]

        remove silent group |> GroupChange.decided GroupDone

    /// Decides one command. `group` is none if no group has that id; `isDeleted` tells deleted topics.
    let decide
        (settings: GroupSettings)
        (nowMs: int64)
        (isDeleted: TopicId -> bool)
        (group: Group voption)
        (command: GroupCommand)
        =
        let known = ValueOption.defaultValue Group.initial group
        let isThere = group.IsSome && not (Group.isForgotten known)

        match command with
        | Join request -> join settings nowMs request known
        | EndJoin(phaseEntry, lastJoinEntry) -> endJoinPhase phaseEntry lastJoinEntry known
        | Sync request -> sync request known
        | EndSync phaseEntry -> endSync phaseEntry known
        | Leave members -> leave members known
        | ExpireMembers members -> expireMembers members known
        | CommitOffsets commit when not isThere && commit.Generation >= 0 ->
            GroupChange.refused (GroupRefused GroupIdNotFound)
        | CommitInTransaction commit when not isThere && commit.Generation >= 0 ->
            GroupChange.refused (GroupRefused IllegalGeneration)
        | CommitInTransaction commit -> GroupOffsets.commitInTransaction settings isDeleted commit known
        | CommitOffsets commit -> GroupOffsets.commit settings isDeleted commit known
        | ExpireOffsets partitions -> GroupOffsets.expireUnread settings nowMs partitions known
        | DeleteOffsets _
        | DeleteGroup when not isThere -> GroupChange.refused (GroupRefused GroupIdNotFound)
        | DeleteOffsets partitions -> GroupOffsets.delete partitions known
        | DeleteGroup when not known.Members.IsEmpty -> GroupChange.refused (GroupRefused NonEmptyGroup)
        | DeleteGroup ->
            GroupChange.unchanged known
            |> GroupChange.add GroupDeleted
            |> GroupChange.decided GroupDone
