namespace Tansu.Domain

/// Applies the events of the classic protocol, and reads the state that they leave.
[<RequireQualifiedAccess>]
module internal ClassicState =
    /// Whether the group waits for members to join.
    let isPreparing (group: Group) =
        match group.Classic.Phase with
        | PreparingRebalance _ -> true
        | Empty
        | CompletingRebalance
        | Stable -> false

    /// The state in Kafka's words.
    let stateName (classic: ClassicGroup) =
        match classic.Phase with
        | Empty -> "Empty"
        | PreparingRebalance _ -> "PreparingRebalance"
        | CompletingRebalance -> "CompletingRebalance"
        | Stable -> "Stable"

    /// The time for which a group waits for the members that a reset has removed: the clients' usual session timeout.
    [<Literal>]
    let private RejoinMs = 45_000

    /// A phase lasts at most for the longest rebalance timeout of all members.
    let timeouts (initialDelayMs: int) (classic: ClassicGroup) (group: Group) =
        let longestMs () =
            MemberTally.longestRebalanceMs group.Tally

        match classic.Phase with
        | PreparingRebalance _ when group.Members.IsEmpty -> [|
            { AfterMs = RejoinMs; Command = EndJoin(classic.PhaseEntry, classic.LastJoinEntry) }
          |]
        | PreparingRebalance isInitial -> [|
            { AfterMs = longestMs (); Command = EndJoin(classic.PhaseEntry, -1L) }

            if isInitial then
                { AfterMs = initialDelayMs; Command = EndJoin(classic.PhaseEntry, classic.LastJoinEntry) }
          |]
        | CompletingRebalance -> [| { AfterMs = longestMs (); Command = EndSync classic.PhaseEntry } |]
        | Empty
        | Stable -> [||]

    // Applying events.

    /// Applies `MemberJoined`.
    let joined
        (context: EntryContext)
        (protocolType: string)
        (replaces: string | null)
        (newcomer: GroupMember)
        (group: Group)
        : Group =
        let replaced =
            match replaces with
            | null -> Map.tryFind newcomer.MemberId group.Members
            | old -> Map.tryFind old group.Members

        let same = Map.tryFind newcomer.MemberId group.Members

        let added =
            group
            |> GroupMembers.add {
                newcomer with
                    Assignment =
                        match replaced with
                        | Some old -> old.Assignment
                        | None -> [||]
                    HasJoined = isPreparing group
                    SeenAtEntry = context.EntryNumber
                    CommitEntry =
                        match same with
                        | Some before -> before.CommitEntry
                        | None -> 0L
                    CommitBroker =
                        match same with
                        | Some before -> before.CommitBroker
                        | None -> 0L
            }

        let rest =
            match replaces with
            | NonNull old when old <> newcomer.MemberId -> GroupMembers.remove [| old |] added
            | _ -> added

        {
            rest with
                ProtocolType = protocolType
                Kind =
                    Classic {
                        group.Classic with
                            LastJoinEntry = context.EntryNumber
                            Leader =
                                if not (isNull replaces) && group.Classic.Leader = replaces then
                                    newcomer.MemberId
                                else
                                    group.Classic.Leader
                    }
        }

    let private inPhase (context: EntryContext) phase (group: Group) = {
        group.Classic with
            Phase = phase
            PhaseEntry = context.EntryNumber
    }

    /// Applies `RebalanceStarted`.
    let startRebalance (context: EntryContext) isInitial (group: Group) : Group = {
        GroupMembers.resetJoins id group with
            Kind = Classic(inPhase context (PreparingRebalance isInitial) group)
    }

    /// Applies `GenerationStarted`.
    let startGeneration
        (context: EntryContext)
        (generation: int)
        (leader: string | null)
        (protocolName: string | null)
        (removed: string[])
        (group: Group)
        : Group =
        let phase = if isNull leader then Empty else CompletingRebalance

        // Members that waited for the generation are alive: they are answered now.
        let answer (one: GroupMember) = {
            one with
                Assignment = [||]
                SeenAtEntry =
                    if one.HasJoined then
                        context.EntryNumber
                    else
                        one.SeenAtEntry
        }

        {
            GroupMembers.resetJoins answer (GroupMembers.remove removed group) with
                Generation = generation
                Kind = Classic { inPhase context phase group with Leader = leader; ProtocolName = protocolName }
                EmptySinceMs = if isNull leader then context.TimeMs else group.EmptySinceMs
        }

    /// Applies `MembersAssigned`.
    let assign (context: EntryContext) (assignments: struct (string * byte[])[]) (group: Group) : Group =
        let give members (struct (memberId, assignment)) =
            match Map.tryFind memberId members with
            | Some groupMember -> Map.add memberId { groupMember with Assignment = assignment } members
            | None -> members

        {
            group with
                Members = Array.fold give group.Members assignments
                Kind = Classic(inPhase context Stable group)
        }

    // Reading the state.

    /// The refusal for a client that is not this member of a classic group; none if it is.
    let problem (memberId: string) (instanceId: string | null) (group: Group) =
        match GroupMembers.problem memberId instanceId group with
        | ValueNone when not (GroupMember.isClassic group.Members[memberId]) -> ValueSome UnknownMemberId
        | other -> other

    /// Describes the generation to a member.
    let describe canSkip (memberId: string) (group: Group) : JoinedGroup = {
        MemberId = memberId
        Generation = group.Generation
        ProtocolType = group.ProtocolType |> Option.ofObj |> Option.defaultValue ""
        ProtocolName = group.Classic.ProtocolName |> Option.ofObj |> Option.defaultValue ""
        Leader = group.Classic.Leader |> Option.ofObj |> Option.defaultValue ""
        SkipAssignment = canSkip && group.Classic.Leader = memberId
        Members =
            if group.Classic.Leader = memberId then
                group.Members.Values |> Seq.toArray
            else
                [||]
    }

    /// The progress of a SyncGroup.
    let syncProgress (sync: GroupSync) (group: Group) : SyncProgress =
        // A group that has just become classic has no protocol name until its rebalance ends.
        let differs (wanted: string | null) (actual: string | null) =
            not (isNull wanted || isNull actual) && wanted <> actual

        match problem sync.MemberId sync.InstanceId group with
        | ValueSome refusal -> SyncFailed refusal
        | ValueNone when sync.Generation <> group.Generation -> SyncFailed IllegalGeneration
        | ValueNone when
            differs sync.ProtocolType group.ProtocolType
            || differs sync.ProtocolName group.Classic.ProtocolName
            ->
            SyncFailed InconsistentGroupProtocol
        | ValueNone ->
            match group.Classic.Phase with
            | Empty -> SyncFailed UnknownMemberId
            | PreparingRebalance _ -> SyncFailed RebalanceInProgress
            | CompletingRebalance when group.Classic.Leader = sync.MemberId -> BringsAssignment
            | CompletingRebalance -> StillSyncing
            | Stable ->
                IsAssigned(
                    group.ProtocolType |> Option.ofObj |> Option.defaultValue "",
                    group.Classic.ProtocolName |> Option.ofObj |> Option.defaultValue "",
                    group.Members[sync.MemberId].Assignment
                )

    /// The progress of a JoinGroup that waits for the generation after `generation`.
    let joinProgress (memberId: string) (instanceId: string | null) (generation: int) (group: Group) : JoinProgress =
        match problem memberId instanceId group with
        | ValueSome refusal -> JoinFailed refusal
        | ValueNone when group.Generation > generation -> HasJoinedGroup(describe false memberId group)
        | ValueNone -> StillJoining

    /// The refusal of a Heartbeat; none if the member may go on.
    let heartbeat (memberId: string) (instanceId: string | null) (generation: int) (group: Group) : Refusal voption =
        match problem memberId instanceId group with
        | ValueSome refusal -> ValueSome refusal
        | ValueNone when generation <> group.Generation -> ValueSome IllegalGeneration
        | ValueNone when isPreparing group -> ValueSome RebalanceInProgress
        | ValueNone -> ValueNone

    /// The refusal of a commit. Unlike OffsetCommit, TxnOffsetCommit need not name a member, and may come while the
    /// leader assigns. It must name one while the group waits for the members that a reset has removed.
    let commitProblem (committer: Committer) (classic: ClassicGroup) (group: Group) =
        let claimsMembership =
            committer.Epoch >= 0
            || committer.MemberId <> ""
            || not (isNull committer.InstanceId)

        if committer.Epoch < 0 && classic.Phase.IsEmpty then
            ValueNone
        elif not claimsMembership then
            if committer.IsTransactional && not group.Members.IsEmpty then
                ValueNone
            else
                ValueSome UnknownMemberId
        else
            match GroupMembers.problem committer.MemberId committer.InstanceId group with
            | ValueSome refusal -> ValueSome refusal
            | ValueNone when committer.Epoch <> group.Generation -> ValueSome IllegalGeneration
            | ValueNone when classic.Phase.IsCompletingRebalance && not committer.IsTransactional ->
                ValueSome RebalanceInProgress
            | ValueNone -> ValueNone

    /// The topics that members read; none if their metadata does not tell.
    let subscribedTopics (group: Group) =
        // A former consumer group has no protocol until its first rebalance ends.
        let isChosen (protocol: GroupProtocol) =
            group.Classic.ProtocolName = protocol.Name
            || (isNull group.Classic.ProtocolName
                && group.Classic.Phase = PreparingRebalance false)

        let union (topics: Set<string> voption) (groupMember: GroupMember) =
            match topics, Array.tryFind isChosen groupMember.Protocols with
            | ValueSome topics, Some protocol ->
                match ConsumerProtocol.subscribedTopics protocol.Metadata with
                | ValueSome more -> ValueSome(Array.fold (fun topics topic -> Set.add topic topics) topics more)
                | ValueNone -> ValueNone
            | _ -> ValueNone

        Seq.fold union (ValueSome Set.empty) group.Members.Values
