namespace Tansu.Domain

open System.Collections.Generic
open System.Collections.Immutable

/// Applies the events of a consumer group, and reads its state.
[<RequireQualifiedAccess>]
module ConsumerState =
    /// The epoch with which a member leaves.
    [<Literal>]
    let LeaveEpoch = -1

    /// The epoch of a static member that has left for a while. Its partitions wait for it until its session ends.
    [<Literal>]
    let AwayEpoch = -2

    /// A group without members.
    let initial: ConsumerGroup = {
        Members = Map.empty
        Topics = Map.empty
        AssignmentEpoch = 0
        AssignedAtMs = 0L
        Owners = ImmutableDictionary<TopicPartition, string>.Empty
    }

    /// A member before its first heartbeat.
    let newcomer: ConsumerMember =
        let subscription: ConsumerSubscription = {
            Names = [||]
            Regex = ""
            Matched = [||]
            Assignor = null
            RackId = null
        }

        let progress: ConsumerProgress = { Epoch = 0; PreviousEpoch = 0; Assigned = [||]; Revoking = [||] }
        { Subscription = subscription; Progress = progress; ProgressEntry = 0L; Target = [||] }

    /// The state of a consumer group, or the active tasks of a streams group; the initial state for another kind.
    let ofGroup (group: Group) =
        match group.Kind with
        | Consumers consumers -> consumers
        | Streams streams -> streams.Active
        | _ -> initial

    /// Finds a member; a newcomer if the group has none of that id.
    let memberOf (memberId: string) (group: Group) : ConsumerMember =
        defaultArg ((ofGroup group).Members.TryFind memberId) newcomer

    /// The result of looking for a topic that does not exist.
    let missing (name: string) : SubscribedTopic = { Name = name; Id = TopicId System.Guid.Empty; PartitionCount = 0 }

    /// The topics that a member has named or that match its expression. A topic may be there twice.
    let topicsOf (one: ConsumerMember) =
        Array.append one.Subscription.Names one.Subscription.Matched

    /// Leaves out the topics that the group has exactly so. Each heartbeat brings all, and one walk over the group's
    /// topics takes a fraction of the time of a lookup for each.
    let internal withoutKnown (found: SubscribedTopic[]) (consumers: ConsumerGroup) : SubscribedTopic[] =
        let news = Dictionary<string, SubscribedTopic> found.Length

        for topic in found do
            news[topic.Name] <- topic

        let drop (name: string) (known: SubscribedTopic) =
            match news.TryGetValue name with
            | true, topic when topic.Equals known -> news.Remove name |> ignore
            | _ -> ()

        if found.Length > 0 then
            Map.iter drop consumers.Topics

        Seq.toArray news.Values

    /// A partition that a member gets with an epoch.
    let held (epoch: int) (key: TopicPartition) : HeldPartition = { Key = key; SinceEpoch = epoch }

    /// The partitions that a member owns.
    let ownedBy (one: ConsumerMember) : HeldPartition[] =
        Array.append one.Progress.Assigned one.Progress.Revoking

    /// Finds the owner of each partition.
    let ownersOf (members: Map<string, ConsumerMember>) =
        let owners = initial.Owners.ToBuilder()

        for KeyValue(memberId, one) in members do
            for held in ownedBy one do
                owners[held.Key] <- memberId

        owners.ToImmutable()

    /// The assignor that most members prefer.
    let assignorOf (consumers: ConsumerGroup) : string =
        Assignors.names
        |> Array.maxBy (fun name ->
            consumers.Members.Values
            |> Seq.sumBy (fun one -> if one.Subscription.Assignor = name then 1 else 0))

    /// Whether a member has exactly its target.
    let isReconciled (consumers: ConsumerGroup) (one: ConsumerMember) =
        one.Progress.Epoch = consumers.AssignmentEpoch
        && one.Progress.Revoking.Length = 0
        && one.Progress.Assigned.Length = one.Target.Length

    /// The state in Kafka's words.
    let internal stateName (consumers: ConsumerGroup) (group: Group) =
        if group.Members.IsEmpty then
            "Empty"
        elif group.Generation > consumers.AssignmentEpoch then
            "Assigning"
        elif Seq.forall (isReconciled consumers) consumers.Members.Values then
            "Stable"
        else
            "Reconciling"

    /// Whether a classic member has to join again: for a new epoch, to give up partitions, or to get free ones.
    let internal mustRejoin (group: Group) (one: ConsumerMember) =
        one.Progress.Epoch < group.Generation
        || one.Progress.Revoking.Length > 0
        || (one.Progress.Assigned.Length < one.Target.Length
            && not (Array.forall (ofGroup group).Owners.ContainsKey one.Target))

    /// A member has its rebalance timeout to give up partitions, and a classic one to join again.
    /// Runs for every entry that changes the group, so it looks no member up that can have no timeout.
    let internal timeouts (consumers: ConsumerGroup) (group: Group) : GroupTimeout[] =
        let found = ResizeArray<GroupTimeout>()

        let isClassic (memberId: string) =
            group.Members.TryFind memberId |> Option.exists GroupMember.isClassic

        consumers.Members
        |> Map.iter (fun memberId one ->
            if
                one.Progress.Revoking.Length > 0
                || (group.Tally.Classics > 0 && isClassic memberId && mustRejoin group one)
            then
                found.Add {
                    AfterMs = group.Members[memberId].RebalanceTimeoutMs
                    Command = AskConsumers(ConsumerCommand.Fence(memberId, one.ProgressEntry))
                })

        found.ToArray()

    /// The topics that members subscribe to.
    let internal subscribedTopics (consumers: ConsumerGroup) =
        consumers.Members.Values |> Seq.collect topicsOf |> HashSet |> Set.ofSeq

    /// The refusal of a commit. An older epoch may commit for partitions that the member has owned since (KIP-1251).
    let internal commitProblem (committer: Committer) (consumers: ConsumerGroup) (group: Group) =
        let isAnonymous =
            committer.Epoch < 0 && committer.MemberId = "" && isNull committer.InstanceId

        match consumers.Members.TryFind committer.MemberId with
        | _ when
            (committer.Epoch < 0 && group.Members.IsEmpty)
            || (isAnonymous && committer.IsTransactional)
            ->
            ValueNone
        | None -> ValueSome UnknownMemberId
        | Some one when committer.Epoch = one.Progress.Epoch -> ValueNone
        | Some one ->
            let kept =
                HashSet [|
                    for held in ownedBy one do
                        if held.SinceEpoch <= committer.Epoch then
                            held.Key
                |]

            if
                committer.Epoch < one.Progress.Epoch
                && committer.Offsets |> Array.forall (fun offset -> kept.Contains offset.Partition)
            then
                ValueNone
            elif GroupMember.isClassic group.Members[committer.MemberId] then
                ValueSome IllegalGeneration
            else
                ValueSome StaleMemberEpoch

    /// The refusal of an OffsetFetch that names a member. An older epoch is no reason: epochs rise quickly while many
    /// members join, and some clients take the refusal for "no offset" and skip records.
    let fetchProblem (memberId: string | null) (epoch: int) (group: Group) : Refusal voption =
        match group.Kind, memberId with
        | (Consumers _ | Streams _), NonNull memberId when epoch >= 0 ->
            match (ofGroup group).Members.TryFind memberId with
            | None -> ValueSome UnknownMemberId
            | Some one when epoch > one.Progress.Epoch -> ValueSome StaleMemberEpoch
            | Some _ -> ValueNone
        | _ -> ValueNone

    // Applying events.

    let private withMember
        (memberId: string)
        (after: ConsumerMember option)
        (consumers: ConsumerGroup)
        : ConsumerGroup =
        let keysOf (one: ConsumerMember option) =
            HashSet(one |> Option.toArray |> Array.collect ownedBy |> Array.map _.Key)

        let had, has = keysOf (consumers.Members.TryFind memberId), keysOf after
        let owners = consumers.Owners.ToBuilder()

        for key in had do
            // A static member's successor may own the partition by now.
            if not (has.Contains key) && owners.Contains(KeyValuePair(key, memberId)) then
                owners.Remove key |> ignore

        for key in has do
            if not (had.Contains key) then
                owners[key] <- memberId

        {
            consumers with
                Members = Map.change memberId (fun _ -> after) consumers.Members
                Owners = owners.ToImmutable()
        }

    /// Drops members. The first member of an emptied group gets its assignment at once.
    let internal withoutMembers (memberIds: string[]) (consumers: ConsumerGroup) : ConsumerGroup =
        let rest: ConsumerGroup =
            Array.fold (fun rest id -> withMember id None rest) consumers memberIds

        if rest.Members.IsEmpty then
            { rest with Topics = Map.empty; AssignedAtMs = 0L }
        else
            rest

    /// Marks deleted topics, so that the next heartbeat raises the epoch. None if the group has none of them.
    let internal withoutTopics (topicIds: HashSet<TopicId>) (consumers: ConsumerGroup) : ConsumerGroup option =
        let mark _ (topic: SubscribedTopic) : SubscribedTopic =
            if topicIds.Contains topic.Id then
                { topic with PartitionCount = -1 }
            else
                topic

        if consumers.Topics.Values |> Seq.exists (fun topic -> topicIds.Contains topic.Id) then
            Some { consumers with Topics = Map.map mark consumers.Topics }
        else
            None

    /// Adds the topics that are new to the group, and returns the names as the strings that the group keeps. A long
    /// list is usually that of other members too, which spares a lookup of each name.
    let private await
        (listOf: ConsumerSubscription -> string[])
        (wanted: ConsumerSubscription)
        (consumers: ConsumerGroup)
        =
        let names = listOf wanted

        let add (topics: Map<string, SubscribedTopic>) name =
            match topics.TryGetValue name with
            | true, known -> known.Name, topics
            | _ -> name, topics.Add(name, missing name)

        let equalList () =
            consumers.Members.Values
            |> Seq.map (_.Subscription >> listOf)
            |> Seq.filter (fun known -> known.Length = names.Length)
            |> Seq.truncate 4
            |> Seq.tryFind (fun known -> System.Linq.Enumerable.SequenceEqual(known, names))

        match (if names.Length < 32 then None else equalList ()) with
        | Some known -> known, consumers
        | None ->
            let kept, topics = Array.mapFold add consumers.Topics names
            kept, { consumers with Topics = topics }

    let private apply (context: EntryContext) (event: ConsumerEvent) (group: Group) : ConsumerGroup =
        let consumers = ofGroup group

        match event with
        | ConsumerEvent.Subscribed(memberId, replaces, subscription) ->
            let before = memberOf (defaultArg (Option.ofObj replaces) memberId) group
            let names, consumers = await _.Names subscription consumers
            let matched, consumers = await _.Matched subscription consumers

            let after: ConsumerMember = {
                before with
                    Subscription = { subscription with Names = names; Matched = matched }
            }

            withMember memberId (Some after) consumers
        | ConsumerEvent.Progressed(memberId, progress) ->
            let after: ConsumerMember = {
                memberOf memberId group with
                    Progress = progress
                    ProgressEntry = context.EntryNumber
            }

            withMember memberId (Some after) consumers
        | ConsumerEvent.TopicsFound found ->
            let replace (topics: Map<string, SubscribedTopic>) (topic: SubscribedTopic) =
                let name = (defaultArg (topics.TryFind topic.Name) topic).Name
                topics.Add(name, { topic with Name = name })

            { consumers with Topics = Array.fold replace consumers.Topics found }
        | ConsumerEvent.TargetsAssigned(epoch, targets, dropped) ->
            let aim (members: Map<string, ConsumerMember>) (struct (memberId, target)) =
                let after: ConsumerMember = { memberOf memberId group with Target = target }
                members.Add(memberId, after)

            {
                consumers with
                    Members = Array.fold aim consumers.Members targets
                    Topics = GroupMember.without dropped consumers.Topics
                    AssignmentEpoch = epoch
                    AssignedAtMs = context.TimeMs
            }

    /// Applies one event.
    let internal evolve (context: EntryContext) (event: ConsumerEvent) (group: Group) : Group =
        match group.Kind with
        | Streams streams -> { group with Kind = Streams { streams with Active = apply context event group } }
        | _ -> { group with Kind = Consumers(apply context event group); ProtocolType = ConsumerProtocol.Type }
