/// Members of a consumer group (KIP-848) in the simulated cluster. Each request may go to another broker. In most
/// runs each start of a member draws its protocol, so that the running group migrates in both directions.
/// The members of a streams group behave alike, with `StreamsClient`.
module Tansu.PropertyTests.Simulation.ConsumerMembers

open System
open System.Threading.Tasks
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Domain

/// The group's topic has no records, and no other actor uses it.
let private topic =
    Topics.describe "consumed" (Topics.partition 900).TopicId 5 Map.empty

/// A classic consumer's subscription to the topic, in version 0 and without user data.
let private subscription = [|
    yield! [| 0uy; 0uy; 0uy; 0uy; 0uy; 1uy; 0uy; byte topic.Name.Length |]
    yield! Text.Encoding.ASCII.GetBytes topic.Name
    yield! Array.create 4 255uy
|]

/// The beliefs of a client.
type private Belief() =
    member val MemberId = "" with get, set
    member val IsClassic = false with get, set

    /// The member epoch or the generation; 0 before the join.
    member val Epoch = 0 with get, set

    /// The partitions that the client reads, with its positions as far as it has fetched them.
    member val Positions: Map<int, int64 option> = Map.empty with get, set

/// The cluster of a group, which may have one store or two.
[<NoComparison; NoEquality>]
type Home = {
    /// Returns the newest stored state of a group.
    Find: string -> Group voption
    /// Repeats a command to the catalog until it succeeds.
    Submit: Process -> CatalogCommand -> Task<unit>
}

let homeOf (cluster: Cluster) = {
    Find = fun groupId -> Shard.group groupId (cluster.Judge.LogOfName groupId).State
    Submit = Changes.submit cluster
}

let private newestGroup (home: Home) (groupId: string) =
    home.Find groupId |> ValueOption.defaultValue Group.initial

/// Checks that no two clients read one partition. A client that the group has removed may be the last to know.
let private expectOneOwner (cluster: Cluster) (home: Home) (groupId: string) (beliefs: Belief[]) =
    let isMember (one: Belief) =
        let group = newestGroup home groupId
        let progress = (ConsumerState.memberOf one.MemberId group).Progress

        if not (group.Members.ContainsKey one.MemberId) then
            false
        elif Group.isClassic group then
            one.Epoch = group.Generation
        elif one.IsClassic then
            one.Epoch = progress.Epoch
        else
            one.Epoch = progress.Epoch || one.Epoch = progress.PreviousEpoch

    for partition, count in beliefs |> Seq.filter isMember |> Seq.collect _.Positions.Keys |> Seq.countBy id do
        if count > 1 && not (cluster.Judge.FailedOverGroups.Contains groupId) then
            cluster.Judge.Violation $"{count} members of group {groupId} read partition {partition}"

/// Member through its epochs, pauses and restarts. Ends once `isLast` holds and every rebalance has ended.
type private Member
    (
        cluster: Cluster,
        home: Home,
        groupId: string,
        number: int,
        beliefs: Belief[],
        migrates: bool,
        tasks: StreamsClient.Tasks option,
        isLast: unit -> bool
    ) =
    let scheduler = cluster.Scheduler
    let random = scheduler.Random

    let name =
        if tasks.IsSome then
            $"stream thread {number}"
        else
            $"consumer {number}"

    let client = scheduler.NewProcess(name, TimeSpan.Zero)
    let belief = beliefs[number]
    let patience = cluster.Settings.BrokerPatience
    let clientPatience = TimeSpan.FromSeconds 1.0 + patience * 2.0 * random.NextDouble()
    let instanceId = if random.Next 3 = 0 then $"instance-{number}" else null

    let coordinator =
        CoordinatorClient(cluster, client, groupId, instanceId, clientPatience)

    let restart (memberId: string) =
        belief.MemberId <- memberId
        belief.Epoch <- 0
        belief.Positions <- Map.empty

    let startAs (isClassic: bool) =
        belief.IsClassic <- isClassic
        restart (if isClassic then "" else $"m{number}-{random.Next()}")

    let startAnew () = startAs (migrates && random.Next 4 > 0)

    /// Sends a full heartbeat. Returns the new epoch and the assigned partitions.
    let heartbeat (epoch: int) : Task<Coordinated<int * int[]>> =
        let owned = Seq.toArray belief.Positions.Keys

        let request =
            ConsumerGroupHeartbeatRequest(
                GroupId = groupId,
                MemberId = belief.MemberId,
                MemberEpoch = epoch,
                InstanceId = instanceId,
                RebalanceTimeoutMs = coordinator.RebalanceTimeoutMs,
                SubscribedTopicNames = [| topic.Name |],
                TopicPartitions = [|
                    if owned.Length > 0 then
                        ConsumerGroupHeartbeatRequest.TopicPartitionsData(TopicId = topic.Id.Value, Partitions = owned)
                |]
            )

        let assignedBy (response: ConsumerGroupHeartbeatResponse) =
            if epoch < 0 then
                [||]
            else
                response.Assignment.TopicPartitions |> Array.collect _.Partitions

        task {
            match tasks with
            | Some tasks ->
                let! outcome = coordinator.Send(1, tasks.Request request)
                return outcome.Map(fun response -> response.MemberEpoch, tasks.Adopt response)
            | None ->
                let! outcome = coordinator.Send(1, request)
                return outcome.Map(fun response -> response.MemberEpoch, assignedBy response)
        }

    let own (partitions: int[]) =
        belief.Positions <- Map [ for one in partitions -> one, Option.flatten (belief.Positions.TryFind one) ]
        expectOneOwner cluster home groupId beliefs

    let beat () =
        task {
            match! heartbeat belief.Epoch with
            | Coordinated.Accepted(epoch, assigned) ->
                belief.Epoch <- epoch

                // A client reads on until its application has finished the records that it has.
                if not (Set.isSubset (set belief.Positions.Keys) (set assigned)) then
                    cluster.Judge.Findings.Count "partitions that a consumer group has moved"
                    do! Task.Delay(TimeSpan.FromSeconds(5.0 * random.NextDouble()), client.Time)

                own assigned
            | Coordinated.Rejected(ErrorCode.UnknownMemberId | ErrorCode.GroupIdNotFound)
            | Coordinated.Rejected(ErrorCode.FencedMemberEpoch | ErrorCode.FencedInstanceId) -> restart belief.MemberId
            | Coordinated.Rejected(ErrorCode.UnreleasedInstanceId | ErrorCode.UnsupportedVersion)
            | Coordinated.Unknown -> ()
            | Coordinated.Rejected error -> cluster.Judge.Violation $"a heartbeat of {name} fails with {error}"
        }

    let giveUp (error: ErrorCode) =
        match error with
        | ErrorCode.UnknownMemberId
        | ErrorCode.FencedInstanceId -> restart ""
        | ErrorCode.IllegalGeneration
        | ErrorCode.RebalanceInProgress -> restart belief.MemberId
        | other -> cluster.Judge.Violation $"{name} is rejected with {other}"

    let joinClassic () =
        let encode partitions =
            ConsumerProtocol.writeAssignment 0 [| topic.Name, partitions |]

        task {
            match! coordinator.Join(belief.MemberId, 20_000, subscription) with
            | Coordinated.Accepted joined when joined.ErrorCode = ErrorCode.MemberIdRequired -> restart joined.MemberId
            | Coordinated.Accepted joined ->
                restart joined.MemberId

                match! coordinator.Sync(joined, topic.PartitionCount, encode) with
                | Coordinated.Accepted synced ->
                    belief.Epoch <- joined.GenerationId
                    own (Array.collect snd (ConsumerProtocol.readAssignment (synced.Assignment.ToArray())).Value)
                | Coordinated.Rejected error -> giveUp error
                | Coordinated.Unknown -> ()
            | Coordinated.Rejected error -> giveUp error
            | Coordinated.Unknown -> ()
        }

    let beatClassic () =
        task {
            if belief.Epoch > 0 then
                match! coordinator.Heartbeat(belief.MemberId, belief.Epoch) with
                | Coordinated.Rejected error -> giveUp error
                | _ -> ()

            if belief.Epoch = 0 then
                do! joinClassic ()
        }

    let leave (epoch: int) : Task =
        belief.Positions <- Map.empty

        if belief.IsClassic then
            coordinator.Leave belief.MemberId
        else
            heartbeat epoch

    /// Counts a change of the group's kind through which this client has stayed a member.
    let countMigration (before: Group) =
        let after = newestGroup home groupId

        if
            Group.isClassic before <> Group.isClassic after
            && [ before; after ]
               |> List.forall (fun group -> group.Members.ContainsKey belief.MemberId)
        then
            let kind =
                if Group.isClassic after then
                    "classic"
                else
                    "consumer groups"

            cluster.Judge.Findings.Count $"running groups that became {kind}"

    let fetchOffsets () =
        task {
            match! coordinator.FetchOffsets(fun _ -> topic.Name) with
            | Some offsets ->
                belief.Positions <-
                    belief.Positions
                    |> Map.map (fun partition at ->
                        at |> Option.orElse (offsets.TryFind partition) |> Option.orElse (Some 0L))
            | None -> ()
        }

    let commit () : Task =
        let offsets =
            belief.Positions |> Map.map (fun _ at -> at.Value + int64 (random.Next 3))

        belief.Positions <- Map.map (fun _ -> Some) offsets
        coordinator.Commit(belief.MemberId, belief.Epoch, (fun _ -> topic.Name), offsets)

    let live (prepared: Task) () =
        task {
            do! prepared
            startAnew ()

            while not (
                isLast ()
                && belief.Epoch > 0
                && GroupKinds.stateName (newestGroup home groupId) = "Stable"
            ) do
                let before = newestGroup home groupId
                do! Task.Delay(TimeSpan.FromSeconds(6.0 * random.NextDouble()), client.Time)

                match if isLast () then -1 else random.Next 16 with
                | 0 -> do! Task.Delay(TimeSpan.FromSeconds(40.0 * random.NextDouble()), client.Time)
                | 1 -> startAnew ()
                | 2 when belief.Epoch > 0 ->
                    do!
                        leave (
                            if isNull instanceId then
                                ConsumerState.LeaveEpoch
                            else
                                ConsumerState.AwayEpoch
                        )

                    startAnew ()
                | 3
                | 4
                | 5 when migrates && number = 0 && belief.Epoch > 0 ->
                    do! leave ConsumerState.LeaveEpoch
                    startAs (not belief.IsClassic)
                | _ -> ()

                do! if belief.IsClassic then beatClassic () else beat ()
                countMigration before

                if belief.Positions.Values |> Seq.exists Option.isNone then
                    do! fetchOffsets ()
                elif not belief.Positions.IsEmpty then
                    do! commit ()

            do! leave ConsumerState.LeaveEpoch
            coordinator.Close()
        }

    member _.Run(prepared: Task) = scheduler.Spawn(client, live prepared)

/// Creates the topic, configures the group, and then starts its members.
let private startGroup (cluster: Cluster) (home: Home) groupId configs count migrates tasksOf isLast =
    let admin = Actors.newProcess cluster $"administrator of {groupId}"
    let beliefs = Array.init count (fun _ -> Belief())

    let prepare () =
        task {
            do! home.Submit admin (CreateTopics([| topic |], false))
            do! home.Submit admin (Groups.configuration groupId configs)
        }

    let prepared = cluster.Scheduler.Spawn(admin, prepare)

    Array.init count (fun number ->
        Member(cluster, home, groupId, number, beliefs, migrates, tasksOf number, isLast).Run prepared)

/// Starts the members of the group.
let start (cluster: Cluster) (home: Home) (groupId: string) (count: int) (isLast: unit -> bool) =
    let control = cluster.Settings.Control

    let migrates =
        control = UpgradeForgetsOwners
        || (control = Sound && cluster.Scheduler.Random.Next 3 > 0)

    startGroup cluster home groupId [ "consumer.session.timeout.ms", "20000" ] count migrates (fun _ -> None) isLast

/// Starts the members of a streams group.
let startStreams (cluster: Cluster) (home: Home) (groupId: string) (count: int) (isLast: unit -> bool) =
    let random = cluster.Scheduler.Random

    let tasksOf number =
        Some(StreamsClient.Tasks(number, random, cluster.Judge.Findings))

    let configs = StreamsClient.configs (random.Next 2)
    startGroup cluster home groupId configs count false tasksOf isLast
