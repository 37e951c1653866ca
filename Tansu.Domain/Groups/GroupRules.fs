namespace Tansu.Domain

/// Hands a group's commands to the rules of its kind, and decides those that all kinds share. No rule has a timer:
/// `GroupWatch` says when a broker has to submit a command.
[<RequireQualifiedAccess>]
module GroupRules =
    let private remove (memberIds: string[]) (group: Group) =
        if Group.isClassic group then
            ClassicRules.remove memberIds group
        elif group.Kind.IsConsumers then
            ConsumerRules.remove memberIds group
        else
            GroupChange.unchanged group |> GroupChange.remove memberIds

    let private leave (context: GroupContext) (members: LeavingMember[]) (group: Group) =
        let gone = ResizeArray<string>()

        let judge (leaving: LeavingMember) =
            let found =
                match leaving.InstanceId with
                | null -> Ok leaving.MemberId
                | instanceId when leaving.MemberId = "" ->
                    match GroupMembers.withInstance instanceId group with
                    | Some holder -> Ok holder.MemberId
                    | None -> Error UnknownMemberId
                | _ -> Ok leaving.MemberId

            match found with
            | Error refusal -> ValueSome refusal
            | Ok memberId ->
                let instanceId = if leaving.MemberId = "" then null else leaving.InstanceId

                // An operator may remove any member of a consumer group.
                let problem =
                    if group.Kind.IsConsumers then
                        GroupMembers.problem memberId instanceId group
                    else
                        ClassicState.problem memberId instanceId group

                match problem with
                | ValueNone when gone.Contains memberId -> ValueSome UnknownMemberId
                | ValueNone ->
                    gone.Add memberId
                    ValueNone
                | refusal -> refusal

        let refusals = Array.map judge members
        let removed = remove (gone.ToArray()) group

        match gone.ToArray() |> Array.filter (MemberIds.isHandedOut context.NowMs) with
        | [||] -> removed
        | departed -> GroupChange.add (MembersDeparted departed) removed
        |> GroupChange.decided (MembersLeft refusals)

    let private expireMembers (members: struct (string * int64)[]) (group: Group) =
        let silent = [|
            for struct (memberId, seenAtEntry) in members do
                match Map.tryFind memberId group.Members with
                | Some groupMember when groupMember.SeenAtEntry = seenAtEntry -> memberId
                | Some _
                | None -> ()
        |]

        remove silent group |> GroupChange.decided GroupDone

    /// Decides one command. `group` is none if no group has that id.
    let decide (context: GroupContext) (group: Group voption) (command: GroupCommand) =
        let settings = context.Settings
        let known = ValueOption.defaultValue Group.initial group
        let isThere = group.IsSome && not (Group.isForgotten known)

        match command with
        | AskConsumers(ConsumerCommand.Heartbeat beat as asked) ->
            GroupRejoin.heartbeat context.NowMs beat known (fun () -> ConsumerRules.decide context known asked)
        | AskStreams(StreamsCommand.Heartbeat beat as asked) ->
            GroupRejoin.heartbeat context.NowMs beat.Common known (fun () -> StreamsRules.decide context known asked)
        | AskConsumers command -> ConsumerRules.decide context known command
        | Join request when known.Kind.IsConsumers && not known.Members.IsEmpty -> Migration.join context request known
        | Join request when not (GroupKinds.yieldsToClassic known) ->
            GroupChange.refused (JoinRefused(InconsistentGroupProtocol, request.MemberId))
        | Join request -> ClassicRules.join settings context.NowMs request known
        | EndJoin(phaseEntry, lastJoinEntry) -> ClassicRules.endJoinPhase phaseEntry lastJoinEntry known
        | Sync request -> ClassicRules.sync request known
        | EndSync phaseEntry -> ClassicRules.endSync phaseEntry known
        | Leave members -> leave context members known
        | AskShare share -> ShareRules.decide context known share
        | AskStreams streams -> StreamsRules.decide context known streams
        | ExpireMembers members -> expireMembers members known
        | CommitWithRetention(commit, _)
        | CommitOffsets commit when not isThere && commit.Generation >= 0 ->
            GroupChange.refused (GroupRefused GroupIdNotFound)
        | CommitWithRetention(commit, _)
        | CommitOffsets commit when GroupRejoin.isLate context.NowMs commit.MemberId known ->
            GroupChange.refused (GroupRefused UnknownMemberId)
        | CommitInTransaction commit when GroupRejoin.isLate context.NowMs commit.MemberId known ->
            GroupChange.refused (GroupRefused UnknownMemberId)
        | CommitInTransaction commit when not isThere && commit.Generation >= 0 ->
            GroupChange.refused (GroupRefused IllegalGeneration)
        | CommitInTransaction commit -> GroupOffsets.commitInTransaction settings context.IsDeleted commit known
        | CommitOffsets commit -> GroupOffsets.commit context commit known
        | CommitWithRetention(commit, retentionMs) -> GroupOffsets.commitWithRetention context retentionMs commit known
        | ResetAndRejoin offsets -> GroupRejoin.reset context offsets known
        | ResetAsPreviewed(offsets, seen, hadMembers) ->
            GroupRejoin.resetAsPreviewed context offsets seen hadMembers known
        | ExpireOffsets partitions -> GroupOffsets.expireUnread settings context.NowMs partitions known
        | DeleteOffsets _
        | DeleteGroup when not isThere -> GroupChange.refused (GroupRefused GroupIdNotFound)
        | DeleteOffsets partitions -> GroupOffsets.delete partitions known
        | DeleteGroup when not known.Members.IsEmpty -> GroupChange.refused (GroupRefused NonEmptyGroup)
        | DeleteGroup ->
            GroupChange.unchanged known
            |> GroupChange.add GroupDeleted
            |> GroupChange.decided GroupDone
