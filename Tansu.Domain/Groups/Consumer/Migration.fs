namespace Tansu.Domain

open System.Collections.Generic

/// Changes a running group between the classic and the consumer kind, and lets classic members join a consumer group.
[<RequireQualifiedAccess>]
module internal Migration =
    /// Kafka's default of `consumer.assignment.interval.ms`. JoinGroup does not bring the group's settings.
    [<Literal>]
    let private AssignmentIntervalMs = 1000

    let private wishesOf (classic: ClassicSubscription) : ConsumerSubscription = {
        ConsumerState.newcomer.Subscription with
            Names = Reconciliation.sorted classic.Topics
            RackId = classic.RackId
    }

    /// The members of a classic group with their subscriptions and assignments; none unless all can be read.
    let private read (group: Group) =
        // Keep each name once, since the subscriptions of a large group take three times their bytes as strings.
        let names = Dictionary<string, string>()

        let shared (name: string) =
            if names.TryAdd(name, name) then name else names[name]

        let members = [|
            for one in group.Members.Values do
                match ClassicConsumers.subscriptionOf one.Protocols, ConsumerProtocol.readAssignment one.Assignment with
                | Some subscription, Some assignment ->
                    one.MemberId, { subscription with Topics = Array.map shared subscription.Topics }, assignment
                | _ -> ()
        |]

        if
            members.Length = group.Tally.Count
            && (members.Length = 0 || group.ProtocolType = ConsumerProtocol.Type)
        then
            Some members
        else
            None

    /// The topics whose ids an upgrade of a classic group needs.
    let topicsOf (group: Group) : string[] =
        let names = HashSet<string>()

        for _, subscription, assignment in defaultArg (read group) [||] do
            names.UnionWith subscription.Topics
            names.UnionWith(Array.map fst subscription.Owned)
            names.UnionWith(Array.map fst assignment)

        Seq.toArray names

    /// Makes a classic group a consumer group, in which each member keeps its partitions and its generation.
    let upgrade (context: GroupContext) (found: SubscribedTopic[]) (group: Group) : Result<GroupChange, Refusal> =
        let topics =
            Map [
                for topic in found ->
                    topic.Name,
                    (if context.IsDeleted topic.Id then
                         ConsumerState.missing topic.Name
                     else
                         topic)
            ]

        match read group with
        | None ->
            Error(
                WrongGroupType
                    "Cannot upgrade the classic group to a consumer group: its members are not consumers, or use a \
                     custom assignor. Stop them first."
            )
        // The broker did not know all members when it looked their topics up.
        | Some _ when not (Array.forall topics.ContainsKey (topicsOf group)) -> Error CommitOvertaken
        | Some members ->
            let epoch = max 1 group.Generation
            let taken = HashSet<TopicPartition>()

            let take named =
                ClassicConsumers.partitionsOf topics named |> Array.filter taken.Add

            // During a rebalance only the subscription tells what a cooperative member still owns.
            let assigned = members |> Array.map (fun (_, _, assignment) -> take assignment)

            let owned =
                members
                |> Array.mapi (fun index (_, subscription, _) -> Array.append assigned[index] (take subscription.Owned))

            let events = [|
                for (memberId, subscription, _), keys in Array.zip members owned do
                    let held = keys |> Array.map (ConsumerState.held epoch)
                    ConsumerEvent.Subscribed(memberId, null, wishesOf subscription)

                    ConsumerEvent.Progressed(
                        memberId,
                        { ConsumerProgress.Epoch = epoch; PreviousEpoch = epoch; Assigned = held; Revoking = [||] }
                    )

                if members.Length > 0 then
                    ConsumerEvent.TopicsFound(Seq.toArray topics.Values)

                    let targets =
                        Array.map2 (fun (memberId, _, _) keys -> struct (memberId, keys)) members owned

                    ConsumerEvent.TargetsAssigned(epoch, targets, [||])
            |]

            let raised =
                GroupChange.unchanged group
                |> GroupChange.addIf (group.Generation < epoch) (EpochRaised epoch)

            Ok(Array.fold (fun change event -> Reconciliation.add event change) raised events)

    /// Makes the group classic again if it has only classic members. Waits until they have the same epoch, which
    /// becomes the generation: with another one a member would lose its partitions and its last commit.
    let downgrade (change: GroupChange) =
        let group = change.Group
        let consumers = ConsumerState.ofGroup group

        if group.Tally.Classics = group.Tally.Count then
            match
                consumers.Members.Values
                |> Seq.map _.Progress.Epoch
                |> Seq.distinct
                |> Seq.toList
            with
            | [ epoch ] ->
                let write = ClassicConsumers.assignmentWriter consumers

                let assignments = [|
                    for KeyValue(memberId, one) in consumers.Members ->
                        struct (memberId, write group.Members[memberId] (ConsumerState.ownedBy one))
                |]

                change
                |> GroupChange.add (EpochRaised epoch)
                |> GroupChange.add (MembersAssigned assignments)
                |> GroupChange.add (RebalanceStarted false)
            | _ -> change
        else
            change

    let private accept
        (context: GroupContext)
        (join: GroupJoin)
        memberId
        replaced
        (classic: ClassicSubscription)
        (group: Group)
        =
        let session = ClassicRules.newcomer join memberId

        let entered, isNew =
            Reconciliation.enter session replaced (wishesOf classic) (GroupChange.unchanged group)

        let assigned =
            (if isNew then GroupChange.raiseEpoch entered else entered)
            |> Reconciliation.assign context.NowMs AssignmentIntervalMs

        let owned =
            ClassicConsumers.partitionsOf (ConsumerState.ofGroup group).Topics classic.Owned

        let progress = Reconciliation.advance memberId (Some owned) assigned.Group

        let joined: JoinedGroup = {
            MemberId = memberId
            Generation = progress.Epoch
            ProtocolType = ConsumerProtocol.Type
            ProtocolName = join.Protocols[0].Name
            Leader = ""
            SkipAssignment = false
            Members = [||]
        }

        // The event also ends the member's time to join, so it is there even if nothing has changed.
        assigned
        |> Reconciliation.add (ConsumerEvent.Progressed(memberId, progress))
        |> downgrade
        |> GroupChange.decided (JoinAccepted joined)

    /// Judges a JoinGroup in a consumer group that has members. The answer never waits.
    let join (context: GroupContext) (join: GroupJoin) (group: Group) =
        let refuse refusal =
            GroupChange.refused (JoinRefused(refusal, join.MemberId))

        let isNew = ClassicRules.isNewcomer context.NowMs join group

        let memberId =
            if join.MemberId = "" then
                join.NewMemberId
            else
                join.MemberId

        let holder =
            Option.ofObj join.InstanceId
            |> Option.bind (fun id -> GroupMembers.withInstance id group)

        let problem =
            if isNew then
                ValueNone
            else
                ClassicState.problem join.MemberId join.InstanceId group

        match ClassicConsumers.subscriptionOf join.Protocols with
        | _ when not (ClassicRules.allowsSession context.Settings join) -> refuse InvalidSessionTimeout
        | _ when problem.IsSome -> refuse problem.Value
        | Some classic when
            join.ProtocolType = ConsumerProtocol.Type
            && ClassicRules.supports join.ProtocolType join.Protocols group
            ->
            if not isNew then
                accept context { join with InstanceId = group.Members[memberId].InstanceId } memberId None classic group
            elif holder.IsNone && group.Tally.Count >= context.Settings.MaxSize then
                GroupChange.refused (JoinRefused(GroupMaxSizeReached, ""))
            elif join.MemberId = "" && isNull join.InstanceId && join.RequiresKnownMemberId then
                GroupChange.refused (JoinRefused(MemberIdRequired, memberId))
            else
                accept context join memberId (holder |> Option.map _.MemberId) classic group
        | _ -> refuse InconsistentGroupProtocol
