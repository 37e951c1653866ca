/// Keeps groups empty while a restore gives a topic's name to other records. Clients keep positions by name, and a
/// fetch identifies no member. So a member has to lose its partitions before the swap, and rejoin only afterwards.
[<RequireQualifiedAccess>]
module Tansu.Domain.GroupPause

/// A pause ends this long after the last write of the restored offsets, because the restoring broker may have crashed.
/// The time covers `Cut.MostSkewMs`.
[<Literal>]
let LeaseMs = 45_000L

/// Whether consumers may hold positions under a name that are wrong for the restored topic. `undeleted` is the topic
/// whose deletion is undone, or the empty id.
let isNeeded (catalog: CatalogState) (name: string) (undeleted: TopicId) =
    let deleted = catalog.History.DeletedTopics
    let last = deleted.FindLastIndex(fun one -> one.DeletedName = name)

    catalog.TopicsByName.ContainsKey name
    || (last >= 0 && deleted[last].DeletedId <> undeleted)

/// Whether a group has restored offsets, and members that may read the topic. Share consumers keep no position.
let hasReaders (restored: Topic) (group: Group) =
    not group.Members.IsEmpty
    && group.Offsets.Keys |> Seq.exists (fun key -> key.TopicId = restored.Id)
    && GroupKinds.subscribedTopics group
       |> ValueOption.forall (Set.contains restored.Name)

/// The command that begins or extends a group's pause, by writing its restored offsets again.
let renewal (restored: Topic) (groupId: string) (group: Group) =
    RestorePositions {
        PositionsOf = groupId
        CommittedPositions = [|
            for KeyValue(key, one) in group.Offsets do
                if key.TopicId = restored.Id then
                    { Partition = key; Offset = one.Offset; LeaderEpoch = one.LeaderEpoch; Metadata = one.Metadata }
        |]
        SharedPositions = [||]
        SettledPositions = [||]
    }

/// The command that removes all members. `Leave` also keeps classic members from reusing their ids, but does not apply
/// to streams groups.
let removal (groupId: string) (group: Group) =
    if group.Kind.IsStreams then
        AskGroup(groupId, ExpireMembers [| for one in group.Members.Values -> struct (one.MemberId, one.SeenAtEntry) |])
    else
        let leaving: LeavingMember[] = [| for id in group.Members.Keys -> { MemberId = id; InstanceId = null } |]
        AskGroup(groupId, Leave leaving)

/// The time in which a member learns of its removal. Classic members do not report their heartbeat interval, for which
/// Kafka advises at most a third of the session. The newer protocols allow up to 15 s. Two more seconds cover the age
/// of another broker's state, and the response's transit.
let private noticeMsOf (sessionMs: int) =
    2000 + min sessionMs (System.Math.Clamp(sessionMs / 3, 15_000, 60_000))

/// The time in which all members of a group learn of their removal.
let noticeMs (group: Group) =
    noticeMsOf (group.Members.Values |> Seq.map _.SessionTimeoutMs |> Seq.fold max 0)

/// The same for members that are no longer known, with the clients' default session timeout.
let usualNoticeMs () = noticeMsOf 45_000

/// The topics for which a group may be paused. A broker's catalog may lack both the start and the end of their restore.
let awaitedTopics (nowMs: int64) (catalog: CatalogState) (group: Group) =
    Array.distinct [|
        if group.Members.IsEmpty then
            for KeyValue(key, one) in group.Offsets do
                if
                    nowMs - one.CommitTimeMs < LeaseMs
                    && not (catalog.TopicsById.ContainsKey key.TopicId)
                then
                    key.TopicId
    |]

/// Whether a group must accept no member, by an up-to-date catalog.
let isPaused (nowMs: int64) (catalog: CatalogState) (group: Group) =
    awaitedTopics nowMs catalog group
    |> Array.exists (fun id -> catalog.History.PendingRestores.ContainsKey id.Value)

/// Whether another restore may just have removed a group's members, which then still read this restore's name too.
let isPausedByAnother (restored: Topic) (nowMs: int64) (catalog: CatalogState) (group: Group) =
    let awaited = awaitedTopics nowMs catalog group

    let isOther (id: TopicId) =
        id <> restored.Id && catalog.History.PendingRestores.ContainsKey id.Value

    Array.contains restored.Id awaited && Array.exists isOther awaited

/// The retriable rejection of a join or a heartbeat in a pause. Null if the group rejects the command anyway, because
/// that error makes a removed member drop its partitions.
let rejection (command: GroupCommand) (unpaused: GroupReply) : GroupReply | null =
    match command with
    | _ when unpaused.IsJoinRefused || unpaused.IsGroupRefused -> null
    | Join join -> JoinRefused(CommitOvertaken, join.MemberId)
    | _ -> GroupRefused CommitOvertaken
