/// Members of a consumer group in the simulated cluster. They may join at one broker, send heartbeats to another and
/// commit at a third.
module Tansu.PropertyTests.Simulation.Groups

open System
open System.Threading.Tasks
open Tansu.Codec
open Tansu.Domain

let private sessionTimeout = TimeSpan.FromSeconds 10.0

/// Returns the command that sets configurations of a group.
let configuration (groupId: string) (configs: (string * string) list) =
    let changes = [| for name, value in configs -> SetConfig(name, value) |]
    let request: OwnerConfigChanges = { Owner = OneGroup groupId; ReplacesAll = false; Changes = changes }
    AlterOwnerConfigs(request, false)

/// Member through its generations, pauses and restarts. Ends once `isLast` holds and it has committed and sent a
/// heartbeat without error.
type private Member(cluster: Cluster, number: int, isLast: unit -> bool) =
    let scheduler = cluster.Scheduler
    let random = scheduler.Random
    let client = Actors.newProcess cluster $"member {number}"
    let judge = cluster.Judge

    /// Instance id of a static member; null for the others.
    let instanceId = if random.Next 3 = 0 then $"instance-{number}" else null

    /// Some clients give up while the broker still tries, and go to another broker.
    let clientPatience =
        TimeSpan.FromSeconds 1.0
        + cluster.Settings.BrokerPatience * 2.0 * random.NextDouble() ** 3.0

    let coordinator =
        CoordinatorClient(cluster, client, ClassicGroupId, instanceId, clientPatience)

    let mutable memberId = ""
    let mutable generation = -1

    /// Positions in the partitions of the last assignment.
    let mutable positions: Map<int, int64> = Map.empty

    /// Reacts to an error as client libraries do.
    let react (error: ErrorCode) =
        judge.Note $"{client.Name} gets {error}"
        generation <- -1

        match error with
        | ErrorCode.UnknownMemberId
        | ErrorCode.GroupIdNotFound
        | ErrorCode.FencedInstanceId -> memberId <- ""
        | ErrorCode.IllegalGeneration
        | ErrorCode.RebalanceInProgress -> ()
        | other -> judge.Violation $"{client.Name} is rejected with {other}"

    let rec resume (owned: int list) =
        task {
            match! coordinator.FetchOffsets Topics.name with
            | Some offsets -> positions <- Map [ for one in owned -> one, defaultArg (offsets.TryFind one) 0L ]
            | None -> do! resume owned
        }

    /// Tries once to get an assignment, which may be empty.
    let join () =
        task {
            match! coordinator.Join(memberId, int sessionTimeout.TotalMilliseconds, [| 1uy |]) with
            | Coordinated.Accepted joined when joined.ErrorCode = ErrorCode.MemberIdRequired ->
                memberId <- joined.MemberId
            | Coordinated.Accepted joined ->
                memberId <- joined.MemberId

                match! coordinator.Sync(joined, cluster.Settings.Partitions, Array.map byte) with
                | Coordinated.Accepted synced ->
                    generation <- joined.GenerationId
                    let owned = [ for partition in synced.Assignment.ToArray() -> int partition ]
                    judge.OnOwned(client.Name, memberId, ClassicGroupId, generation, owned)
                    do! resume owned
                | Coordinated.Rejected error -> react error
                | Coordinated.Unknown -> ()
            | Coordinated.Rejected error -> react error
            | Coordinated.Unknown -> ()
        }

    let live () =
        task {
            let mutable isDone = false

            while not isDone do
                while generation < 0 do
                    do! join ()

                // Wait until the next heartbeat, while the member works.
                do! Actors.rest cluster client (TimeSpan.FromSeconds 5.0)

                match random.Next 12 with
                | 0 ->
                    // The pause may be longer than the session and a rebalance, so the member's generation may be
                    // outdated afterwards.
                    scheduler.Pause(client, sessionTimeout * 5.0 * random.NextDouble() ** 2.0, random.Next 2 = 0)

                    // The pause begins at the next await: before the commit is sent, or before its response.
                    if random.Next 3 > 0 then
                        do! Task.Yield()
                | 1 when not (isLast ()) ->
                    // Restart the member. A static member gets its old place back. The place of any other is free
                    // only after its session.
                    generation <- -1
                    memberId <- ""
                | _ -> ()

                let isFinal = isLast ()

                if generation >= 0 && not positions.IsEmpty then
                    positions <- positions |> Map.map (fun _ offset -> offset + int64 (random.Next 3))

                    match! coordinator.Commit(memberId, generation, Topics.name, positions) with
                    | Coordinated.Rejected error -> react error
                    | _ -> ()

                if generation >= 0 then
                    match! coordinator.Heartbeat(memberId, generation) with
                    | Coordinated.Rejected error -> react error
                    | Coordinated.Accepted _ -> isDone <- isFinal
                    | Coordinated.Unknown -> ()
        }

    let rec leave () =
        task {
            match! coordinator.Leave memberId with
            | Coordinated.Accepted _ -> coordinator.Close()
            | Coordinated.Rejected error -> judge.Violation $"LeaveGroup of {client.Name} fails with {error}"
            | Coordinated.Unknown -> do! leave ()
        }

    member _.Run() =
        scheduler.Spawn(
            client,
            fun () ->
                task {
                    do! live ()
                    do! leave ()
                }
        )

/// Starts a member of the group.
let groupMember (cluster: Cluster) (number: int) (isLast: unit -> bool) = Member(cluster, number, isLast).Run()
