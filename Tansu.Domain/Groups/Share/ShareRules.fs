namespace Tansu.Domain

open System
open System.Collections.Generic

/// Decides the commands of share groups (KIP-932).
[<RequireQualifiedAccess>]
module ShareRules =
    /// The most members of a share group (`group.share.max.size`), with Kafka's default and upper bound.
    let maxSize (settings: GroupSettings) =
        if settings.MaxSize = GroupSettings.Default.MaxSize then
            200
        else
            min 1000 settings.MaxSize

    /// The refusal for a group of another kind.
    let otherKind = WrongGroupType "The group is not a share group."

    let private refuse refusal =
        GroupChange.refused (GroupRefused refusal)

    let private answer reply change =
        GroupChange.decided (ShareAnswered reply) change

    let private add event change =
        GroupChange.add (ShareChanged event) change

    /// The subscribers of each topic, by their place among the members, with the partitions that they have now.
    let private readersOf (topics: ShareTopic[]) (sharers: ShareMember[]) =
        let readers = topics |> Array.map (fun _ -> ResizeArray<struct (int * int[])>())
        let places = Dictionary<string, int>()
        topics |> Array.iteri (fun place topic -> places[topic.SharedName] <- place)
        let placesOf = Dictionary<string[], int[]> HashIdentity.Reference
        let present = Dictionary<Guid, int[]>()

        for index in 0 .. sharers.Length - 1 do
            let names = sharers[index].ShareSubscription

            if not (placesOf.ContainsKey names) then
                placesOf[names] <- names |> Array.filter places.ContainsKey |> Array.map (fun name -> places[name])

            present.Clear()
            sharers[index].ShareAssignment |> Map.iter (fun id held -> present[id] <- held)

            for place in placesOf[names] do
                readers[place].Add(struct (index, present.GetValueOrDefault(topics[place].SharedId, [||])))

        readers

    /// The new partitions of the members whose partitions change. The topics are ordered by name. Every join comes
    /// here and changes few members, so only these get a new map.
    let private changedAssignments (topics: ShareTopic[]) (share: ShareGroup) =
        let memberIds, sharers = Map.toArray share.Sharers |> Array.unzip
        let readers = readersOf topics sharers
        let counts = Array.zeroCreate<int> sharers.Length
        let loads = Array.zeroCreate<int> sharers.Length
        let hasMoved = Array.zeroCreate<bool> sharers.Length

        let given =
            topics
            |> Array.mapi (fun place topic ->
                let present =
                    Array.init readers[place].Count (fun at -> let struct (_, held) = readers[place][at] in held)

                let earlier =
                    Array.init present.Length (fun at -> let struct (index, _) = readers[place][at] in loads[index])

                let partitions = ShareAssignor.assign place topic.SharedPartitions earlier present

                for at in 0 .. partitions.Length - 1 do
                    let struct (index, held) = readers[place][at]
                    counts[index] <- counts[index] + 1
                    loads[index] <- loads[index] + partitions[at].Length

                    hasMoved[index] <-
                        hasMoved[index]
                        || not (ReadOnlySpan(held).SequenceEqual(ReadOnlySpan partitions[at]))

                partitions)

        let isChanged =
            sharers
            |> Array.mapi (fun index sharer -> hasMoved[index] || counts[index] <> sharer.ShareAssignment.Count)

        let assignments = Array.create sharers.Length Map.empty<Guid, int[]>

        for place in 0 .. topics.Length - 1 do
            for at in 0 .. readers[place].Count - 1 do
                let struct (index, _) = readers[place][at]

                if isChanged[index] then
                    assignments[index] <- assignments[index].Add(topics[place].SharedId, given[place][at])

        Map [
            for index in 0 .. sharers.Length - 1 do
                if isChanged[index] then
                    memberIds[index], assignments[index]
        ]

    /// The group's topics after a heartbeat, which brings news of the member's own topics only.
    let private topicsAfter (beat: ShareHeartbeat) (share: ShareGroup) =
        (GroupMember.without beat.BeatSubscription share.SharedTopics, beat.BeatTopics)
        ||> Array.fold (fun topics topic -> Map.add topic.SharedName topic topics)

    /// Whether the assignment was made for the topics as the heartbeat's broker knows them.
    let knowsTopics (beat: ShareHeartbeat) (share: ShareGroup) =
        Array.choose share.SharedTopics.TryFind beat.BeatSubscription = beat.BeatTopics

    let private reassign (isDeleted: TopicId -> bool) (beat: ShareHeartbeat) (change: GroupChange) =
        let share = ShareState.ofGroup change.Group
        let names = HashSet(Seq.concat (ShareState.subscriptions share))

        let topics =
            (topicsAfter beat share).Values
            |> Seq.filter (_.SharedName >> names.Contains)
            |> Seq.toArray

        let changed = changedAssignments topics share

        // Begin added partitions with their assignment, so that no broker's first fetch begins them at their end.
        let begun =
            topics
            |> Array.filter (fun topic -> not (isDeleted (TopicId topic.SharedId)))
            |> Array.collect (fun topic -> ShareState.added topic share)
            |> Array.map (fun key -> { OffsetOf = key; StartsAt = 0L })

        change
        |> (if begun.Length = 0 then
                id
            else
                add (ShareEvent.OffsetsSet begun))
        |> add (ShareEvent.Assigned(change.Group.Generation, topics, changed))

    let private stay isDeleted (beat: ShareHeartbeat) (group: Group) =
        let session = beat.Beating
        let known = (ShareState.ofGroup group).Sharers.TryFind session.MemberId

        let rackId, subscription =
            match known with
            | Some sharer ->
                (if isNull beat.BeatRackId then
                     sharer.ShareRackId
                 else
                     beat.BeatRackId),
                (if beat.NamesTopics then
                     beat.BeatSubscription
                 else
                     sharer.ShareSubscription)
            | None -> beat.BeatRackId, beat.BeatSubscription

        let mutable change = GroupChange.unchanged group

        match group.Members.TryFind session.MemberId with
        | Some present when beat.BeatEpoch > 0 && present.SessionTimeoutMs = session.SessionTimeoutMs -> ()
        | Some _
        | None -> change <- GroupChange.add (MemberAdmitted session) change

        let hasOtherTopics =
            known |> Option.forall (fun sharer -> sharer.ShareSubscription <> subscription)

        if
            hasOtherTopics
            || known |> Option.exists (fun sharer -> sharer.ShareRackId <> rackId)
        then
            change <- add (ShareEvent.Subscribed(session.MemberId, rackId, subscription)) change

        // A broker that was behind may have looked up other topics than the member's. Such news is left out.
        let news =
            if subscription = beat.BeatSubscription then
                beat
            else
                { beat with BeatSubscription = [||]; BeatTopics = [||] }

        if hasOtherTopics || not (knowsTopics news (ShareState.ofGroup group)) then
            change <- GroupChange.raiseEpoch change

        if (ShareState.ofGroup change.Group).SharedAtEpoch < change.Group.Generation then
            change <- reassign isDeleted news change

        let share = ShareState.ofGroup change.Group

        let assignment =
            if beat.NamesTopics || beat.BeatEpoch <> share.SharedAtEpoch then
                ValueSome share.Sharers[session.MemberId].ShareAssignment
            else
                ValueNone

        answer (ShareReply.Beaten(share.SharedAtEpoch, assignment)) change

    /// An older epoch is accepted: the reply with the newer one may have been lost, and members own nothing to fence.
    let private heartbeat (maxSize: int) isDeleted (beat: ShareHeartbeat) (group: Group) =
        let memberId = beat.Beating.MemberId
        let isMember = group.Members.ContainsKey memberId

        if beat.BeatEpoch <> 0 && not isMember then
            refuse UnknownMemberId
        elif beat.BeatEpoch < 0 then
            GroupChange.unchanged group
            |> GroupChange.remove [| memberId |]
            |> answer (ShareReply.Beaten(beat.BeatEpoch, ValueNone))
        elif beat.BeatEpoch > (ShareState.ofGroup group).SharedAtEpoch then
            refuse (
                FencedMemberEpoch
                    "The member epoch is greater than the group epoch. The member must rejoin with epoch 0."
            )
        elif not isMember && group.Tally.Count >= maxSize then
            refuse GroupMaxSizeReached
        else
            stay isDeleted beat group

    /// Answers a heartbeat that changes nothing; the end of the log has to decide any other.
    let judge (beat: ShareHeartbeat) (group: Group) =
        let submitted = GroupHeartbeat.Submits(AskShare(ShareCommand.Heartbeat beat))

        if group.Kind.IsShare && beat.BeatEpoch > 0 then
            match heartbeat group.Tally.Count (fun _ -> false) beat group with
            | { Events = [||]; Reply = ShareAnswered _ as reply } -> GroupHeartbeat.Answered reply
            | _ -> submitted
        else
            submitted

    let private take (key: TopicPartition) holderId nodeId heardAtEntry (startOffset: int64) (group: Group) =
        let unchanged = GroupChange.unchanged group

        match ShareState.partition key (ShareState.ofGroup group) with
        | ValueNone when startOffset < 0L -> answer (ShareReply.Held false) unchanged
        | ValueSome { Holder = ValueSome holder } when holder.HolderId = holderId || holder.HeardAtEntry <> heardAtEntry ->
            answer (ShareReply.Held(holder.HolderId = holderId)) unchanged
        | ValueSome _
        | ValueNone ->
            unchanged
            |> add (ShareEvent.Taken(key, holderId, nodeId, startOffset))
            |> answer (ShareReply.Held true)

    /// Every acknowledgement comes here, so the event is not applied on trial.
    let private settle key holderId heldSinceEntry outcomes (group: Group) : Decision<GroupEvent, GroupReply> =
        match ShareState.partition key (ShareState.ofGroup group) with
        | ValueSome { Holder = ValueSome holder } when
            holder.HolderId = holderId && holder.HeldSinceEntry = heldSinceEntry
              ->
              {
                  Events = [| ShareChanged(ShareEvent.Settled(key, outcomes)) |]
                  Reply = ShareAnswered(ShareReply.Held true)
              }
        | ValueSome _
        | ValueNone -> GroupChange.refused (ShareAnswered(ShareReply.Held false))

    /// Stores the progress anew, as a restore does. All brokers then see no holder.
    let private vacate key holderId (group: Group) : Decision<GroupEvent, GroupReply> = {
        Events = [|
            match ShareState.partition key (ShareState.ofGroup group) with
            | ValueSome({ Holder = ValueSome holder } as held) when holder.HolderId = holderId ->
                ShareChanged(ShareEvent.OffsetsSet [| { OffsetOf = key; StartsAt = held.ShareStartOffset } |])
                ShareChanged(ShareEvent.Settled(key, held.Settled))
            | ValueSome _
            | ValueNone -> ()
        |]
        Reply = ShareAnswered(ShareReply.Held false)
    }

    let private dropTopics (topicIds: Guid[]) (group: Group) =
        let share = ShareState.ofGroup group
        let isKnown = share.Progress.ContainsKey

        match Array.filter isKnown topicIds with
        | [||] -> GroupChange.unchanged group
        | known ->
            // The last assignment forgets the topics too, so that all their partitions begin anew.
            let rest =
                share.SharedTopics.Values
                |> Seq.filter (fun topic -> not (Array.contains topic.SharedId known))
                |> Seq.toArray

            GroupChange.unchanged group
            |> add (ShareEvent.TopicsDropped known)
            |> add (ShareEvent.Assigned(share.SharedAtEpoch, rest, Map.empty))
        |> answer (ShareReply.Dropped(Array.map isKnown topicIds))

    /// Decides one command.
    let decide (context: GroupContext) (group: Group) (command: ShareCommand) =
        let isNew = Group.isForgotten group

        match command with
        | _ when not isNew && not group.Kind.IsShare -> refuse otherKind
        | ShareCommand.Heartbeat beat when isNew && beat.BeatEpoch <> 0 -> refuse GroupIdNotFound
        | ShareCommand.Heartbeat beat -> heartbeat (maxSize context.Settings) context.IsDeleted beat group
        | (ShareCommand.SetOffsets _ | ShareCommand.DropTopics _) when not group.Members.IsEmpty -> refuse NonEmptyGroup
        | ShareCommand.SetOffsets offsets ->
            let kept =
                offsets
                |> Array.filter (fun one -> not (context.IsDeleted one.OffsetOf.TopicId))

            GroupChange.unchanged group
            |> add (ShareEvent.OffsetsSet kept)
            |> GroupChange.decided GroupDone
        | _ when isNew -> refuse GroupIdNotFound
        | ShareCommand.DropTopics topicIds -> dropTopics topicIds group
        | ShareCommand.Take(key, _, _, _, _) when context.IsDeleted key.TopicId -> refuse UnknownTopicId
        | ShareCommand.Take(key, holderId, nodeId, heardAtEntry, startOffset) ->
            take key holderId nodeId heardAtEntry startOffset group
        | ShareCommand.Settle(key, holderId, heldSinceEntry, outcomes) ->
            settle key holderId heldSinceEntry outcomes group
        | ShareCommand.Vacate(key, holderId) -> vacate key holderId group
