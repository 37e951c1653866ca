/// Members of a share group in the simulated cluster. They fetch and acknowledge at any broker.
module Tansu.PropertyTests.Simulation.ShareWorkers

open System
open System.Collections.Generic
open System.Threading.Tasks
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Domain
open Tansu.PropertyTests.Simulation.Actors

[<Literal>]
let private GroupId = "queue"

/// The share group of a run, with what its members have done.
type private Queue(cluster: Cluster) =
    let random = cluster.Scheduler.Random
    let judge = cluster.Judge
    let last = cluster.Settings.Partitions - 1

    let partition =
        cluster.Partition(
            if Topics.isAdded cluster.Settings last then
                last
            else
                random.Next(last + 1)
        )

    let concluded = HashSet<int64>()
    let settings = ShareSettings.ofConfigs cluster.Settings.ShareConfigs

    member _.Partition = partition
    member _.Settings = settings

    /// Records that a member has accepted, whether or not a broker has confirmed it.
    member _.Concluded = concluded

    /// Records whose end a broker has confirmed.
    member val Confirmed = HashSet<int64>()

    member _.ProgressIn(key: TopicPartition) =
        Shard.group GroupId (judge.LogOfName GroupId).State
        |> ValueOption.bind (ShareState.ofGroup >> ShareState.partition key)

    member this.Progress = this.ProgressIn partition

    member this.IsDrained =
        let log = Shard.partition partition (judge.LogOf partition).State

        this.Progress
        |> ValueOption.exists (fun progress -> SharePartition.lag log.LogStartOffset log.HighWatermark progress = 0L)

    /// True if the group had progress in the topic before the partition was added.
    member val KnewTopic = false with get, set

    /// True once the group has assigned the partition to any member.
    member val IsAssigned = false with get, set

/// A member's share session for one partition at one broker. Closing its connection releases the member's records.
type private Session(cluster: Cluster, client: Process, broker: Broker, key: TopicPartition) =
    let random = cluster.Scheduler.Random
    let connection = Connection(cluster, client, broker)
    let mutable epoch = 0

    let send maxRecords (verdicts: (int64 * AcknowledgeType)[]) (onSent: ShareFetchResponse.Partition -> unit) =
        let batches = [|
            for offset, verdict in verdicts ->
                ShareFetchRequest.AcknowledgementBatch(
                    FirstOffset = offset,
                    LastOffset = offset,
                    AcknowledgeTypes = [| sbyte verdict |]
                )
        |]

        let partition =
            ShareFetchRequest.Partition(PartitionIndex = key.Partition, AcknowledgementBatches = batches)

        let request =
            ShareFetchRequest(
                GroupId = GroupId,
                MemberId = client.Name,
                ShareSessionEpoch = epoch,
                MaxWaitMs = 100 * random.Next 2,
                MaxBytes = 400,
                MaxRecords = maxRecords,
                ShareAcquireMode = sbyte (random.Next 2),
                Topics = [|
                    ShareFetchRequest.Topic(TopicId = key.TopicId.Value, Partitions = [| partition |])
                |]
            )

        let partitionsOf (response: ShareFetchResponse) =
            response.Responses |> Array.collect _.Partitions

        epoch <- epoch + 1

        task {
            let! response =
                connection.Send(clientPatience cluster, 2, request, partitionsOf >> Array.iter onSent)

            match response.ErrorCode with
            | ErrorCode.None -> return Array.exactlyOne (partitionsOf response)
            // A request on the member's previous connection may have taken the session over.
            | ErrorCode.ShareSessionNotFound
            | ErrorCode.InvalidShareSessionEpoch ->
                connection.Close()
                return raise (NotThereException())
            | error -> return failwith $"ShareFetch of {client.Name} fails with {error}"
        }

    member _.Connection = connection

    /// Acknowledges and acquires records. `onSent` sees the result when it leaves the broker.
    member _.Fetch(verdicts: (int64 * AcknowledgeType)[], onSent) =
        task {
            // The request that opens a session cannot acknowledge records.
            if epoch = 0 && verdicts.Length > 0 then
                do! send 0 [||] ignore :> Task

            return! send (random.Next(1, 8)) verdicts onSent
        }

/// Member of the share group. It keeps its sessions open when it changes brokers.
type private Worker(cluster: Cluster, queue: Queue, number: int) =
    let random, judge, key = cluster.Scheduler.Random, cluster.Judge, queue.Partition
    let client = newProcess cluster $"worker {number}"

    let coordinator =
        CoordinatorClient(cluster, client, GroupId, null, clientPatience cluster)

    let sessions = Dictionary<int, Session>()

    let sessionAt (broker: Broker) =
        if
            not (sessions.ContainsKey broker.Number)
            || sessions[broker.Number].Connection.IsClosed
        then
            sessions[broker.Number] <- Session(cluster, client, broker, key)

        sessions[broker.Number]

    /// Gives the group progress in the topic's first partition, while the queue's partition does not exist yet.
    let beginTopic () =
        task {
            let first = { key with Partition = 0 }
            let session = Session(cluster, client, cluster.AnyBroker(), first)

            try
                do! session.Fetch([||], ignore) :> Task
            with failure when isRetriable failure ->
                ()

            session.Connection.Close()

            if (queue.ProgressIn first).IsSome && (judge.Topics.ShardOf key).IsNone then
                queue.KnewTopic <- true
        }

    /// Joins until the group has assigned the queue's partition.
    let join () =
        let topics = [| Topics.name key.Partition |]

        let request =
            ShareGroupHeartbeatRequest(GroupId = GroupId, MemberId = client.Name, SubscribedTopicNames = topics)

        task {
            let mutable hasJoined = false

            while not (hasJoined && queue.IsAssigned) do
                do! rest cluster client (TimeSpan.FromSeconds 8.0)

                match! coordinator.Send(1, request) with
                | Coordinated.Accepted response ->
                    hasJoined <- true

                    if
                        response.Assignment.TopicPartitions
                        |> Seq.collect _.Partitions
                        |> Seq.contains key.Partition
                    then
                        queue.IsAssigned <- true
                    elif (judge.Topics.ShardOf key).IsNone then
                        do! beginTopic ()
                | Coordinated.Unknown -> ()
                | Coordinated.Rejected error -> judge.Violation $"a heartbeat of {client.Name} fails with {error}"

            coordinator.Close()
        }

    let expectRetriable (error: ErrorCode) =
        if
            not (
                error = ErrorCode.None
                || error = ErrorCode.UnknownTopicId
                || Requests.isRetriable error
            )
        then
            judge.Violation $"ShareFetch of {client.Name} fails with {error}"

    let onResponse (broker: Broker) verdicts (result: ShareFetchResponse.Partition) =
        match result.AcknowledgeErrorCode with
        | ErrorCode.None ->
            for offset, verdict in verdicts do
                if verdict <> AcknowledgeType.Release then
                    queue.Confirmed.Add offset |> ignore
        | ErrorCode.InvalidRecordState -> judge.Findings.Count "share locks lost"
        | error -> expectRetriable error

        expectRetriable result.ErrorCode

        match queue.Progress |> ValueOption.bind _.Holder with
        | ValueSome holder when
            result.AcquiredRecords.Length > 0
            && holder.HolderNodeId <> broker.Engine.Self.Id
            ->
            judge.Findings.Count "share records locked at another broker"
        | _ -> ()

    /// Checks an acquired offset, and draws its acknowledgement.
    let verdictOn (confirmed: HashSet<int64>) (records: Map<int64, SimulatedRecord>) (offset: int64) =
        if confirmed.Contains offset then
            judge.Violation $"delivered after its acknowledgement: {client.Name} is given offset {offset}"

        match records.TryFind offset with
        | None -> AcknowledgeType.Gap
        | Some record ->
            if queue.Settings.ReadsCommitted then
                judge.OnReadCommitted(client.Name, key, offset, record)
            else
                judge.OnRead(client.Name, key, offset, record)

            match random.Next 8 with
            | 0 -> AcknowledgeType.Release
            | 1 -> AcknowledgeType.Reject
            | _ -> AcknowledgeType.Accept

    /// Fetches once and works for a while. Returns the verdicts for the next fetch, unless the member forgets them.
    let work (broker: Broker) verdicts =
        task {
            let confirmed, session = HashSet queue.Confirmed, sessionAt broker
            let! result = session.Fetch(verdicts, onResponse broker verdicts)
            let found, _ = Batches.readAll (result.Records.Joined().ToArray())
            let records = Map [ for struct (offset, record) in found -> offset, record ]

            if result.AcquiredRecords |> Array.exists (fun range -> range.DeliveryCount > 1s) then
                judge.Findings.Count "share records delivered again"

            let next = [|
                for range in result.AcquiredRecords do
                    for offset in range.FirstOffset .. range.LastOffset -> offset, verdictOn confirmed records offset
            |]

            let isSlow = next.Length = 0 || random.Next 10 = 0
            do! rest cluster client (TimeSpan.FromSeconds(if isSlow then 8.0 else 0.2))
            let sent = if random.Next 12 = 0 then [||] else next
            queue.Concluded.UnionWith(sent |> Seq.filter (snd >> (=) AcknowledgeType.Accept) |> Seq.map fst)
            return sent
        }

    let live (isOver: unit -> bool) () =
        task {
            let mutable broker = cluster.AnyBroker()
            let mutable verdicts = [||]
            do! join ()

            // By default a group begins at the end. It must not do so in a partition that was added to its topic.
            if not queue.KnewTopic then
                do!
                    Changes.submit
                        cluster
                        client
                        (Groups.configuration GroupId [ "share.auto.offset.reset", "earliest" ])

            while not (isOver () && queue.IsDrained) do
                if random.Next 8 = 0 then
                    broker <- cluster.AnyBroker()

                try
                    let! next = work broker verdicts
                    verdicts <- next
                with failure when isRetriable failure ->
                    verdicts <- [||]
                    broker <- cluster.AnyBroker()
                    do! rest cluster client retryRest

            sessions.Values |> Seq.iter _.Connection.Close()
        }

    member _.Run(isOver: unit -> bool) =
        cluster.Scheduler.Spawn(client, live isOver)

/// Runs the members of a share group until `isOver` holds and the group has finished all records. Then checks that each
/// of them was accepted, has a dead letter, or is not there for the group.
let start (cluster: Cluster) (isOver: unit -> bool) : Task<unit> =
    task {
        let queue = Queue cluster

        let! _ =
            Task.WhenAll [| for number in 1..3 -> Worker(cluster, queue, number).Run isOver |]

        let isCommitted = queue.Settings.ReadsCommitted

        if queue.KnewTopic then
            cluster.Judge.Findings.Count "partitions added to a queue"

        for letter in cluster.Judge.DeadLetters do
            queue.Concluded.UnionWith [ letter.Dead.First .. letter.Dead.Last ]

            if not letter.IsRejected && letter.Dead.Deliveries < queue.Settings.DeliveryLimit then
                cluster.Judge.Violation
                    $"offset {letter.Dead.First} is given up after {letter.Dead.Deliveries} deliveries"

        for offset in 0L .. queue.Progress.Value.ShareStartOffset - 1L do
            if not (queue.Concluded.Contains offset) then
                cluster.Judge.OnPassedOver("the share group", queue.Partition, isCommitted, offset, offset + 1L)
    }
