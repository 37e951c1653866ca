/// Decides the commands that give a shard the partitions and committed offsets of a restored topic.
[<RequireQualifiedAccess>]
module internal Tansu.Domain.ShardRestores

/// Decides `RestorePartitions`. The objects of a moment have lost their references after that moment. So they all
/// exist while no collection has reached it, and no later collection deletes them.
let partitions (state: ShardState) (bounds: PartitionBounds[]) (contents: ChunksReplaced[]) (momentMs: int64) =
    let isRemoved (key: TopicPartition) =
        state.RemovedTopics.ContainsKey key.TopicId

    let isBegun (content: ChunksReplaced) =
        fst (state.Partitions.TryGetValue content.Partition)
        || bounds |> Array.exists (fun one -> one.BoundsOf = content.Partition)

    if
        momentMs >= state.ObjectsCollectedBeforeMs
        && bounds
           |> Array.forall (fun one -> not (isRemoved one.BoundsOf || fst (state.Partitions.TryGetValue one.BoundsOf)))
        && Array.forall isBegun contents
    then
        {
            Events = Array.append (Array.map PartitionRestored bounds) (Array.map ChunksReplaced contents)
            Reply = ReplacementsJudged [| true |]
        }
    else
        { Events = [||]; Reply = ReplacementsJudged [| false |] }

/// Decides `RestorePositions`. Members need not stop, since none knows the new topic yet. A group that has become
/// one of another kind gets nothing.
let positions (state: ShardState) (restored: GroupPositions) =
    let isShare, isNew =
        match state.Groups.TryGetValue restored.PositionsOf with
        | true, group -> group.Kind.IsShare, Group.isForgotten group
        | _ -> false, true

    let committed =
        restored.CommittedPositions
        |> Array.filter (fun one -> not (state.RemovedTopics.ContainsKey one.Partition.TopicId))

    let shared =
        restored.SharedPositions
        |> Array.filter (fun one -> not (state.RemovedTopics.ContainsKey one.OffsetOf.TopicId))

    let events = [|
        if committed.Length > 0 && not isShare then
            GroupChanged(restored.PositionsOf, OffsetsCommitted("", 0L, committed))
        elif shared.Length > 0 && (isShare || isNew) then
            GroupChanged(restored.PositionsOf, ShareChanged(ShareEvent.OffsetsSet shared))

            for key, ranges in restored.SettledPositions do
                GroupChanged(restored.PositionsOf, ShareChanged(ShareEvent.Settled(key, ranges)))
    |]

    { Events = events; Reply = Done }
