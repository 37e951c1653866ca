/// Manual replica assignments. Every broker serves every partition, so an assignment is only a preference for the
/// nodes that Metadata reports (decision 0077).
[<RequireQualifiedAccess>]
module Tansu.Domain.PreferredReplicas

/// The events that store assignments.
let events (topicId: TopicId) (replicas: Map<int, int[]>) = [
    if not replicas.IsEmpty then
        ReplicasAssigned(topicId, replicas)
]

/// Adds the changed assignments of the accepted topics to a decision.
let assign (assignments: Map<int, int[]>[]) (decision: Decision<CatalogEvent, CatalogReply>) =
    let eventsOf reply wanted =
        match reply with
        | TopicRefused _ -> []
        | TopicChanged topic ->
            wanted
            |> Map.filter (fun index nodes -> topic.Has index && topic.AssignedReplicas.TryFind index <> Some nodes)
            |> events topic.Id

    match decision.Reply with
    | TopicsJudged replies ->
        let added = Seq.map2 eventsOf replies assignments |> Seq.concat |> Seq.toArray
        { decision with Events = Array.append decision.Events added }
    | _ -> decision

/// The assigned replicas of a partition that are live, the leader first, and at most as many as the replication factor.
/// Empty if none of them is a candidate for leadership.
let among (liveIds: int[]) (candidates: int[]) (topic: Topic) (partition: int) : int[] =
    match topic.AssignedReplicas.TryFind partition with
    | None -> [||]
    | Some assigned ->
        match assigned |> Array.tryFind (fun id -> Array.contains id candidates) with
        | None -> [||]
        | Some leader ->
            assigned
            |> Array.filter (fun id -> id <> leader && Array.contains id liveIds)
            |> Array.append [| leader |]
            |> Array.truncate topic.ReplicationFactor
