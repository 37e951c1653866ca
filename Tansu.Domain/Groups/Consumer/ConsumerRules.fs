namespace Tansu.Domain

open System.Collections.Generic

/// Decides the commands of a consumer group (KIP-848).
[<RequireQualifiedAccess>]
module ConsumerRules =
    /// The regular expression that a member has after a heartbeat; empty for none.
    let regexOf (memberId: string) (regex: string | null) (group: Group) : string =
        defaultArg (Option.ofObj regex) (ConsumerState.memberOf memberId group).Subscription.Regex

    /// The topics that a broker has to look up for a heartbeat: those that it subscribes to, and those of the group.
    let topicsToFind (subscribed: string[]) (group: Group) : string[] =
        let names = HashSet subscribed
        names.UnionWith (ConsumerState.ofGroup group).Topics.Keys

        if Group.isClassic group then
            names.UnionWith(Migration.topicsOf group)

        Seq.toArray names

    /// Removes members. A group that has only classic members then becomes classic.
    let internal remove (memberIds: string[]) (group: Group) =
        let removed = GroupChange.unchanged group |> GroupChange.remove memberIds

        if memberIds.Length = 0 then
            removed
        else
            Migration.downgrade removed

    let internal requestProblem (beat: ConsumerHeartbeat) =
        let isBlank (text: string | null) =
            not (isNull text) && System.String.IsNullOrWhiteSpace text

        let invalid reason = ValueSome(InvalidRequest reason)

        match beat.Assignor with
        | _ when isBlank beat.MemberId -> invalid "MemberId can't be empty."
        | _ when isBlank beat.InstanceId -> invalid "InstanceId can't be empty."
        | _ when isBlank beat.RackId -> invalid "RackId can't be empty."
        | _ when beat.Epoch < ConsumerState.AwayEpoch -> invalid "MemberEpoch is invalid."
        | _ when beat.Epoch = ConsumerState.AwayEpoch && isNull beat.InstanceId -> invalid "InstanceId can't be null."
        | _ when beat.Epoch = 0 && beat.RebalanceTimeoutMs = -1 ->
            invalid "RebalanceTimeoutMs must be provided in first request."
        | _ when beat.Epoch = 0 && beat.Owned <> Some [||] -> invalid "TopicPartitions must be empty when (re-)joining."
        | _ when beat.Epoch = 0 && beat.Names.IsNone && isNull beat.Regex ->
            invalid "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining."
        | NonNull name when not (Array.contains name Assignors.names) ->
            ValueSome(
                UnsupportedAssignor $"ServerAssignor {name} is not supported. Supported assignors: uniform, range."
            )
        | _ -> ValueNone

    /// The previous epoch counts if the member owns nothing that it has lost since: then only a reply went missing.
    let private epochProblem (beat: ConsumerHeartbeat) (progress: ConsumerProgress) =
        let isRepeated () =
            beat.Epoch = progress.PreviousEpoch
            && beat.Owned
               |> Option.exists (
                   HashSet(Array.append progress.Assigned progress.Revoking |> Array.map _.Key).IsSupersetOf
               )

        if beat.Epoch = progress.Epoch || (beat.Epoch < progress.Epoch && isRepeated ()) then
            ValueNone
        else
            ValueSome(
                FencedMemberEpoch
                    $"The member has epoch {beat.Epoch}, but the group coordinator expects {progress.Epoch}. The member must abandon all its partitions and rejoin."
            )

    let internal holderOf (beat: ConsumerHeartbeat) (group: Group) =
        Option.ofObj beat.InstanceId
        |> Option.bind (fun id -> GroupMembers.withInstance id group)

    let internal memberProblem (settings: GroupSettings) (beat: ConsumerHeartbeat) (group: Group) =
        if beat.Epoch = 0 then
            match holderOf beat group with
            | Some holder when holder.MemberId = beat.MemberId -> ValueNone
            | Some _ when group.Members.ContainsKey beat.MemberId -> ValueSome FencedInstanceId
            | Some holder when
                GroupMember.isClassic holder
                || (ConsumerState.memberOf holder.MemberId group).Progress.Epoch = ConsumerState.AwayEpoch
                ->
                ValueNone
            | Some _ -> ValueSome UnreleasedInstanceId
            | None when group.Members.ContainsKey beat.MemberId || group.Tally.Count < settings.MaxSize -> ValueNone
            | None -> ValueSome GroupMaxSizeReached
        else
            match GroupMembers.problem beat.MemberId beat.InstanceId group with
            | ValueNone when beat.Epoch > 0 -> epochProblem beat (ConsumerState.memberOf beat.MemberId group).Progress
            | other -> other

    /// A late heartbeat would release partitions that the member got after sending it. A live client asks again.
    let internal latenessProblem (beat: ConsumerHeartbeat) (group: Group) =
        if
            beat.Epoch >= 0
            && beat.KnownEntry <> (ConsumerState.memberOf beat.MemberId group).ProgressEntry
        then
            ValueSome CommitOvertaken
        else
            ValueNone

    let internal leave (beat: ConsumerHeartbeat) (group: Group) =
        let progress = (ConsumerState.memberOf beat.MemberId group).Progress

        if beat.Epoch = ConsumerState.LeaveEpoch then
            remove [| beat.MemberId |] group
        else
            GroupChange.unchanged group
            |> Reconciliation.add (
                ConsumerEvent.Progressed(beat.MemberId, { progress with Epoch = beat.Epoch; Revoking = [||] })
            )

    let private sessionOf (beat: ConsumerHeartbeat) (group: Group) =
        let known = group.Members.TryFind beat.MemberId

        GroupMember.create
            beat.MemberId
            (match known with
             | Some one when isNull beat.InstanceId -> one.InstanceId
             | _ -> beat.InstanceId)
            beat.ClientId
            beat.ClientHost
            beat.SessionTimeoutMs
            (match known with
             | Some one when beat.RebalanceTimeoutMs = -1 -> one.RebalanceTimeoutMs
             | _ -> beat.RebalanceTimeoutMs)

    let private subscriptionOf (beat: ConsumerHeartbeat) (group: Group) : ConsumerSubscription =
        let before =
            (if beat.Epoch = 0 then
                 ConsumerState.newcomer
             else
                 ConsumerState.memberOf beat.MemberId group)
                .Subscription

        let regex = defaultArg (Option.ofObj beat.Regex) before.Regex

        {
            Names = defaultArg (Option.map Reconciliation.sorted beat.Names) before.Names
            Regex = regex
            Matched =
                if regex = "" then [||]
                elif fst beat.Matched = regex then snd beat.Matched
                else before.Matched
            Assignor =
                if isNull beat.Assignor then
                    before.Assignor
                else
                    beat.Assignor
            RackId = if isNull beat.RackId then before.RackId else beat.RackId
        }

    /// The most characters of topic names that one heartbeat stores for other members, so that its entry stays small.
    [<Literal>]
    let private MaxSpreadLength = 500_000L

    /// Gives the topics that a member is the first to match to all members with its expression, so that one assignment
    /// spreads them. A member that may not describe them drops them with its next heartbeat, before it gets any.
    let private spreadMatches (memberId: string) (wanted: ConsumerSubscription) (before: Group) (change: GroupChange) =
        let alike (group: Group) = [|
            for KeyValue(id, one) in (ConsumerState.ofGroup group).Members do
                if one.Subscription.Regex = wanted.Regex then
                    id, one.Subscription
        |]

        let fresh = HashSet wanted.Matched

        for matched in HashSet(alike before |> Array.map (fun (_, known) -> known.Matched), HashIdentity.Reference) do
            fresh.ExceptWith matched

        let others =
            alike change.Group
            |> Array.filter (fun (id, _) -> fresh.Count > 0 && id <> memberId)

        let lengthOf (_, known: ConsumerSubscription) =
            Seq.concat [ known.Names; known.Matched; [| known.Regex; yield! fresh |] ]
            |> Seq.sumBy (fun name -> int64 name.Length)

        let extend change (id, known: ConsumerSubscription) =
            let matched = Reconciliation.sorted [| yield! known.Matched; yield! fresh |]
            Reconciliation.add (ConsumerEvent.Subscribed(id, null, { known with Matched = matched })) change

        let totals = others |> Seq.scan (fun total other -> total + lengthOf other) 0L

        if totals |> Seq.exists (fun total -> total > MaxSpreadLength) then
            change
        else
            Array.fold extend change others

    /// Stores the member's changes and those of the topics, and raises the group epoch for them.
    let internal update (context: GroupContext) (beat: ConsumerHeartbeat) (change: GroupChange) =
        let group = change.Group

        let replaced =
            (if beat.Epoch = 0 then holderOf beat group else None)
            |> Option.map _.MemberId
            |> Option.filter ((<>) beat.MemberId)

        let subscription = subscriptionOf beat group

        let entered, isNew =
            match Reconciliation.enter (sessionOf beat group) replaced subscription change with
            | entered, true when subscription.Matched.Length > 0 ->
                spreadMatches beat.MemberId subscription group entered, true
            | other -> other

        match Reconciliation.changedTopics context beat.Topics (ConsumerState.ofGroup entered.Group) with
        | [||] when isNew -> GroupChange.raiseEpoch entered
        | [||] -> entered
        | topics ->
            entered
            |> Reconciliation.add (ConsumerEvent.TopicsFound topics)
            |> GroupChange.raiseEpoch

    /// Takes the member's next step, and answers.
    let private answer (beat: ConsumerHeartbeat) (change: GroupChange) =
        let one = ConsumerState.memberOf beat.MemberId change.Group
        let after = Reconciliation.advance beat.MemberId beat.Owned change.Group

        let isChanged =
            not (obj.ReferenceEquals(after, one.Progress)) && after <> one.Progress

        let assigned = after.Assigned |> Array.map _.Key

        let hasMissed =
            beat.Epoch <> one.Progress.Epoch
            && beat.Owned |> Option.forall (HashSet(assigned).SetEquals >> not)

        // After a failure a client sends all fields, since it may have missed a reply.
        let isFull =
            beat.RebalanceTimeoutMs <> -1
            && beat.Owned.IsSome
            && (beat.Names.IsSome || not (isNull beat.Regex))

        let reply: ConsumerReply = {
            Epoch = after.Epoch
            Assignment =
                if isFull || hasMissed || (isChanged && after.Assigned <> one.Progress.Assigned) then
                    Some assigned
                else
                    None
            IsWaiting =
                change.Group.Generation > (ConsumerState.ofGroup change.Group).AssignmentEpoch
                || assigned.Length < one.Target.Length
        }

        change
        |> GroupChange.decidedWith
            isChanged
            (ConsumersChanged(ConsumerEvent.Progressed(beat.MemberId, { after with PreviousEpoch = beat.Epoch })))
            (ConsumersAnswered reply)

    /// Checks a heartbeat. Returns the group to go on with, which is upgraded if it was classic.
    let private admit (context: GroupContext) (beat: ConsumerHeartbeat) (group: Group) : Result<GroupChange, Refusal> =
        let problem =
            requestProblem beat
            |> ValueOption.orElseWith (fun () ->
                if group.Kind.IsConsumers || (Group.isClassic group && beat.Epoch = 0) then
                    memberProblem context.Settings beat group
                elif Group.isForgotten group then
                    ValueSome GroupIdNotFound
                else
                    ValueSome(
                        WrongGroupType $"The group is a {GroupKinds.typeName group} group, not a consumer group."
                    ))

        match problem with
        | ValueSome refusal -> Error refusal
        | ValueNone when Group.isClassic group -> Migration.upgrade context beat.Topics group
        | ValueNone -> Ok(GroupChange.unchanged group)

    let private heartbeat (context: GroupContext) (beat: ConsumerHeartbeat) (group: Group) =
        match admit context beat group with
        | Error refusal -> GroupChange.refused (GroupRefused refusal)
        | Ok _ when beat.Epoch < 0 ->
            let reply: ConsumerReply = { Epoch = beat.Epoch; Assignment = None; IsWaiting = false }
            leave beat group |> GroupChange.decided (ConsumersAnswered reply)
        | Ok _ when (latenessProblem beat group).IsSome -> GroupChange.refused (GroupRefused CommitOvertaken)
        | Ok change ->
            update context beat change
            |> Reconciliation.assign context.NowMs beat.AssignmentIntervalMs
            |> answer beat

    /// The context for a heartbeat that is answered without the shard.
    let internal restingContext (settings: GroupSettings) (nowMs: int64) : GroupContext = {
        Settings = settings
        NowMs = nowMs
        IsDeleted = fun _ -> false
    }

    /// Leaves out the topics that a running member's group has already, since each would travel to the log's writer.
    let private withoutKnownTopics (beat: ConsumerHeartbeat) (group: Group) : ConsumerHeartbeat =
        match group.Kind with
        | Consumers consumers when beat.Epoch <> 0 && beat.Names.IsNone && isNull beat.Regex -> {
            beat with
                Topics = ConsumerState.withoutKnown beat.Topics consumers
          }
        | _ -> beat

    /// Answers a heartbeat from a broker's known state if it changes nothing. Never runs the assignor.
    let judge (settings: GroupSettings) (nowMs: int64) (beat: ConsumerHeartbeat) (group: Group) : GroupHeartbeat =
        let context = restingContext settings nowMs

        let mayRest =
            beat.Epoch > 0
            && group.Kind.IsConsumers
            && not (Reconciliation.isAssignmentDue context.NowMs beat.AssignmentIntervalMs group)

        match
            (if mayRest then
                 admit context beat group |> Result.toOption
             else
                 None)
            |> Option.map (update context beat >> answer beat)
        with
        | Some decision when decision.Events.Length = 0 -> GroupHeartbeat.Answered decision.Reply
        | _ -> GroupHeartbeat.Submits(AskConsumers(ConsumerCommand.Heartbeat(withoutKnownTopics beat group)))

    /// Decides one command.
    let internal decide (context: GroupContext) (group: Group) (command: ConsumerCommand) =
        match command with
        | ConsumerCommand.Heartbeat beat -> heartbeat context beat group
        | ConsumerCommand.Fence(memberId, progressEntry) ->
            match (ConsumerState.ofGroup group).Members.TryFind memberId with
            | Some one when one.ProgressEntry = progressEntry ->
                remove [| memberId |] group |> GroupChange.decided GroupDone
            | _ -> GroupChange.refused GroupDone
