namespace Tansu.Domain

open System.Collections.Generic

/// The steps that bring a consumer group's members to their targets, whichever protocol a member speaks.
[<RequireQualifiedAccess>]
module internal Reconciliation =
    /// Adds an event of a consumer group.
    let add (event: ConsumerEvent) (change: GroupChange) =
        GroupChange.add (ConsumersChanged event) change

    /// Sorts names, each once.
    let sorted (names: string[]) = names |> Array.distinct |> Array.sort

    /// Stores a member's session and wishes if they have changed. `replaced` is the static member that it succeeds.
    /// Also returns whether a new assignment is needed.
    let enter
        (session: GroupMember)
        (replaced: string option)
        (subscription: ConsumerSubscription)
        (change: GroupChange)
        =
        let memberId = session.MemberId

        let before =
            (ConsumerState.ofGroup change.Group).Members.TryFind(defaultArg replaced memberId)

        let isAdmitted =
            change.Group.Members.TryFind memberId
            |> Option.exists (fun known ->
                session = {
                              known with
                                  Assignment = [||]
                                  HasJoined = false
                                  SeenAtEntry = 0L
                                  CommitEntry = 0L
                                  CommitBroker = 0L
                          })

        let isSubscribed =
            replaced.IsNone
            && before |> Option.exists (fun one -> one.Subscription = subscription)

        let entered =
            change
            |> GroupChange.addIf (not isAdmitted) (MemberAdmitted session)
            |> GroupChange.addIf
                (not isSubscribed)
                (ConsumersChanged(ConsumerEvent.Subscribed(memberId, Option.toObj replaced, subscription)))
            |> GroupChange.addIf replaced.IsSome (MembersRemoved(Option.toArray replaced))

        entered,
        before
        |> Option.forall (fun one -> { subscription with RackId = one.Subscription.RackId } <> one.Subscription)

    /// Finds the topics that have changed. A broker's catalog may be behind, so only what cannot go back counts: new
    /// topics, more partitions, and deletions that have reached the shard.
    let changedTopics
        (context: GroupContext)
        (found: SubscribedTopic[])
        (consumers: ConsumerGroup)
        : SubscribedTopic[] = [|
        let unlessDeleted (topic: SubscribedTopic) =
            if context.IsDeleted topic.Id then
                ConsumerState.missing topic.Name
            else
                topic

        for topic in ConsumerState.withoutKnown (Array.map unlessDeleted found) consumers do
            match consumers.Topics.TryFind topic.Name with
            | Some known when
                topic.PartitionCount > known.PartitionCount
                && (known.PartitionCount <= 0 || known.Id = topic.Id)
                ->
                topic
            | _ -> ()
    |]

    /// Whether the targets are out of date, and the last assignment is long enough ago. The interval bounds the share
    /// of a shard's time that the assignor takes while many members join.
    let isAssignmentDue (nowMs: int64) (intervalMs: int) (group: Group) =
        let consumers = ConsumerState.ofGroup group

        group.Generation > consumers.AssignmentEpoch
        && nowMs - consumers.AssignedAtMs >= int64 intervalMs

    /// Runs the assignor if that is due.
    let assign (nowMs: int64) (intervalMs: int) (change: GroupChange) =
        let group = change.Group
        let consumers = ConsumerState.ofGroup group

        if isAssignmentDue nowMs intervalMs group then
            let topics = [|
                for topic in consumers.Topics.Values do
                    if topic.PartitionCount > 0 then
                        topic
            |]

            let places = Dictionary<string, int>()
            topics |> Array.iteri (fun place topic -> places[topic.Name] <- place)
            let subscribed = HashSet<string>()
            let members = Map.toArray consumers.Members

            let placesOf (names: string[]) =
                subscribed.UnionWith names

                names
                |> Array.map (fun name -> places.GetValueOrDefault(name, -1))
                |> Array.filter (fun place -> place >= 0)
                |> Array.distinct
                |> Array.sort

            // Members usually have the same topics, so each first tries the places of the member before it.
            let assignee (lastNames: string[], lastPlaces: int[]) (memberId: string, one: ConsumerMember) =
                let names = ConsumerState.topicsOf one

                let found: Assignee = {
                    Name = defaultArg (Option.ofObj group.Members[memberId].InstanceId) memberId
                    Topics =
                        if System.Linq.Enumerable.SequenceEqual(names, lastNames) then
                            lastPlaces
                        else
                            placesOf names
                    Current = one.Target
                }

                found, (names, found.Topics)

            let assignor =
                if ConsumerState.assignorOf consumers = "range" then
                    Assignors.range
                else
                    Assignors.uniform

            let targets = assignor topics (fst (Array.mapFold assignee ([||], [||]) members))

            let changed = [|
                for (memberId, one), target in Array.zip members targets do
                    if not (System.Linq.Enumerable.SequenceEqual(one.Target, target)) then
                        struct (memberId, target)
            |]

            let dropped = [|
                for name in consumers.Topics.Keys do
                    if not (subscribed.Contains name) then
                        name
            |]

            add (ConsumerEvent.TargetsAssigned(group.Generation, changed, dropped)) change
        else
            change

    /// A member's target. While the next assignment is awaited, topics that the member no longer wants are left out.
    let private targetOf (one: ConsumerMember) (group: Group) =
        let consumers = ConsumerState.ofGroup group

        if group.Generation = consumers.AssignmentEpoch || one.Target.Length = 0 then
            one.Target
        else
            let names = HashSet(ConsumerState.topicsOf one)
            let wanted = HashSet<TopicId>()

            consumers.Topics
            |> Map.iter (fun name topic ->
                if names.Contains name then
                    wanted.Add topic.Id |> ignore)

            one.Target |> Array.filter (fun key -> wanted.Contains key.TopicId)

    /// The next step of a member that says what it owns, or with none that nothing has changed. A member first gives up
    /// what it must. Only then does it get the new epoch, and those partitions of its target that nobody owns.
    let advance (memberId: string) (owned: TopicPartition[] option) (group: Group) : ConsumerProgress =
        let consumers = ConsumerState.ofGroup group
        let one = ConsumerState.memberOf memberId group
        let progress = one.Progress

        let ownsAny (partitions: HeldPartition[]) =
            partitions.Length > 0
            && owned |> Option.forall (HashSet(partitions |> Array.map _.Key).Overlaps)

        if
            ownsAny progress.Revoking
            || (ConsumerState.isReconciled consumers one
                && group.Generation = consumers.AssignmentEpoch)
        then
            progress
        else
            let target = targetOf one group
            let wanted = HashSet target

            let kept, lost =
                progress.Assigned |> Array.partition (fun held -> wanted.Contains held.Key)

            if ownsAny lost then
                { progress with Assigned = kept; Revoking = lost }
            else
                wanted.ExceptWith(kept |> Array.map _.Key)

                let gained: HeldPartition[] = [|
                    for key in target do
                        if
                            wanted.Contains key
                            && consumers.Owners.GetValueOrDefault(key, memberId) = memberId
                        then
                            ConsumerState.held consumers.AssignmentEpoch key
                |]

                {
                    progress with
                        Epoch = consumers.AssignmentEpoch
                        Assigned = Array.append kept gained
                        Revoking = [||]
                }
