/// Members of a share group in the simulated cluster. They fetch and acknowledge at any broker, over the real
/// `ShareCoordinator` and `ShareReader`.
module Tansu.PropertyTests.Simulation.ShareWorkers

open System
open System.Collections.Generic
open System.Threading
open System.Threading.Tasks
open Tansu.Engine.Reading
open Tansu.Engine.Shares
open Tansu.Domain
open Tansu.PropertyTests.Simulation.Actors

[<Literal>]
let private GroupId = "queue"

let private offsetsOf (ranges: ShareRange seq) = [
    for range in ranges do
        yield! [ range.First .. range.Last ]
]

/// The share group of a run, with what its members have done.
type private Queue(cluster: Cluster) =
    let random = cluster.Scheduler.Random
    let judge = cluster.Judge
    let coordinators = Dictionary<Process, ShareCoordinator>(HashIdentity.Reference)
    let partition = cluster.Partition(random.Next cluster.Settings.Partitions)
    let concluded = HashSet<int64>()

    let settings = {
        ShareSettings.ofConfigs Map.empty with
            MaxLocks = random.Next(3, 30)
            LockMs = random.Next(3_000, 15_000)
            DeliveryLimit = int16 (random.Next(2, 6))
            ReadsCommitted = random.Next 2 = 0
    }

    let bury (letters: DeadLetter seq) =
        for letter in letters do
            if not letter.IsRejected && letter.Dead.Deliveries < settings.DeliveryLimit then
                judge.Violation $"offset {letter.Dead.First} is given up after {letter.Dead.Deliveries} deliveries"

            concluded.UnionWith(offsetsOf [ letter.Dead ])

        Task.CompletedTask

    member _.Partition = partition
    member _.Settings = settings

    /// Records that a member has accepted, whether or not a broker has confirmed it, and those with a dead letter.
    member _.Concluded = concluded

    /// Records whose end a broker has confirmed.
    member val Confirmed = HashSet<int64>()

    member _.Progress =
        Shard.group GroupId (judge.LogOfName GroupId).State
        |> ValueOption.bind (ShareState.ofGroup >> ShareState.partition partition)

    member this.IsDrained =
        let log = Shard.partition partition (judge.LogOf partition).State

        this.Progress
        |> ValueOption.exists (fun progress -> SharePartition.lag log.LogStartOffset log.HighWatermark progress = 0L)

    /// Each start of a broker has a coordinator of its own.
    member _.At(broker: Broker) =
        if not (coordinators.ContainsKey broker.Process) then
            let replica = (broker.ShardOfName GroupId).Replica
            let unlinkedId = Guid(coordinators.Count + 1, 0s, 0s, Array.zeroCreate<byte> 8)

            let options =
                ShareOptions(
                    HolderId = (if isNull broker.Peers then unlinkedId else broker.Id),
                    NodeId = broker.Number,
                    Peers = broker.Peers,
                    ReplicaOf = (fun _ -> replica),
                    SettingsOf = (fun _ -> settings),
                    BuryAsync = (fun _ _ letters -> bury letters),
                    IsShared = true,
                    StoreTimeout = cluster.Settings.BrokerPatience,
                    TimeProvider = broker.Process.Time,
                    ProvesHolding = (cluster.Settings.Control <> HolderUnproven)
                )

            coordinators[broker.Process] <- ShareCoordinator options

        coordinators[broker.Process]

/// Handles the heartbeat with which a member joins. Returns false as long as the format level is too low.
let private join (cluster: Cluster) (memberId: string) (broker: Broker) =
    let beat = {
        Beating = GroupMember.create memberId null "" "" 45_000 0
        BeatEpoch = 0
        BeatRackId = null
        NamesTopics = true
        BeatSubscription = [| "jobs" |]
        BeatTopics = [||]
    }

    let judge = Func<Group, GroupHeartbeat>(ShareRules.judge beat)
    let groups = (broker.ShardOfName GroupId).Groups

    task {
        let! reply =
            groups.HeartbeatAsync(GroupId, memberId, judge, cluster.Settings.BrokerPatience)

        return reply.IsShareAnswered
    }

/// Acquires and reads records. Returns their ranges, and the records by offset.
let private acquire (cluster: Cluster) (queue: Queue) (ask: ShareAsk) (broker: Broker) =
    task {
        let random = cluster.Scheduler.Random
        let shares, shard = queue.At broker, broker.ShardOf ask.Partition

        if random.Next 2 = 0 then
            do! shard.Replica.CatchUpAsync cluster.Settings.BrokerPatience

        if isNull (box (shares.Find(GroupId, ask.Partition))) then
            do! shares.BeginAsync(GroupId, ask.Partition, 0L)

        let log = Shard.partition ask.Partition shard.Replica.Current.State

        let reader =
            ShareReader(shares, ask, shard.Reader, log, queue.Settings.ReadsCommitted)

        let! _ = reader.AcquireAsync(random.Next(1, 8))
        let records = Dictionary<int64, SimulatedRecord>()

        if not reader.Acquired.IsEmpty then
            use lease = new RecordLease()
            let wholeBatches = random.Next 2 <> 0

            try
                let! bytes =
                    reader.ReadAsync(ReadLimits(400, true), wholeBatches, lease, CancellationToken.None)

                for struct (offset, record) in fst (Batches.readAll (bytes.Joined().ToArray())) do
                    records[offset] <- record
            with failure when RecordsReader.IsFailure failure ->
                do! reader.GiveBackAsync()

        return reader.Acquired, records
    }

/// Handles a ShareFetch, which acknowledges first.
let private fetch (cluster: Cluster) (queue: Queue) (ask: ShareAsk) (verdicts: Acknowledgement[]) (broker: Broker) =
    task {
        let askedAt = broker.Process.Time.GetTimestamp()

        if verdicts.Length > 0 then
            let request =
                ShareAsk(GroupId, ask.MemberId, ask.Partition, Acknowledgements = verdicts)

            let! answer = queue.At(broker).AskAsync request

            if answer.Outcome = ShareOutcome.Done then
                for one in verdicts |> Array.filter (fun one -> one.Verdict <> AcknowledgeType.Release) do
                    queue.Confirmed.Add one.FirstAcknowledged |> ignore
            elif answer.Outcome <> ShareOutcome.Unavailable then
                cluster.Judge.Findings.Count "share locks lost"

        let! acquired, records =
            acquire cluster queue (ShareAsk(GroupId, ask.MemberId, ask.Partition, AskedAt = askedAt)) broker

        match queue.Progress |> ValueOption.bind _.Holder with
        | ValueSome holder when not acquired.IsEmpty && holder.HolderNodeId <> broker.Number ->
            cluster.Judge.Findings.Count "share records locked at another broker"
        | _ -> ()

        return acquired, records
    }

/// Fetches once and works for a while. Returns the verdicts for the next fetch, unless the member forgets them.
let private work (cluster: Cluster) (queue: Queue) client (ask: ShareAsk) verdicts (connection: Connection) =
    task {
        let random, judge = cluster.Scheduler.Random, cluster.Judge
        let confirmed = HashSet queue.Confirmed

        let! acquired, records =
            connection.Call(clientPatience cluster, fetch cluster queue ask verdicts)

        if acquired |> List.exists (fun range -> range.Deliveries > 1s) then
            judge.Findings.Count "share records delivered again"

        let judgeOne (offset: int64) =
            if confirmed.Contains offset then
                judge.Violation $"delivered after its acknowledgement: {ask.MemberId} is given offset {offset}"

            match records.TryGetValue offset with
            | false, _ -> AcknowledgeType.Gap
            | true, record ->
                if queue.Settings.ReadsCommitted then
                    judge.OnReadCommitted(ask.MemberId, ask.Partition, offset, record)
                else
                    judge.OnRead(ask.MemberId, ask.Partition, offset, record)

                match random.Next 8 with
                | 0 -> AcknowledgeType.Release
                | 1 -> AcknowledgeType.Reject
                | _ -> AcknowledgeType.Accept

        let next = [|
            for offset in offsetsOf acquired ->
                { FirstAcknowledged = offset; LastAcknowledged = offset; Verdict = judgeOne offset }
        |]

        let isSlow = acquired.IsEmpty || random.Next 10 = 0
        do! rest cluster client (TimeSpan.FromSeconds(if isSlow then 8.0 else 0.2))
        let sent = if random.Next 12 = 0 then [||] else next

        for one in sent |> Array.filter (fun one -> one.Verdict = AcknowledgeType.Accept) do
            queue.Concluded.Add one.FirstAcknowledged |> ignore

        return sent
    }

let private worker (cluster: Cluster) (queue: Queue) (number: int) (isOver: unit -> bool) =
    let client = newProcess cluster $"worker {number}"
    let ask = ShareAsk(GroupId, $"worker {number}", queue.Partition)

    let body () =
        task {
            let mutable hasJoined = false
            let mutable broker = cluster.AnyBroker()
            let mutable verdicts = [||]

            while not hasJoined do
                do! rest cluster client (TimeSpan.FromSeconds 8.0)
                let! isAccepted = insist cluster client (join cluster ask.MemberId)
                hasJoined <- isAccepted

            while not (isOver () && queue.IsDrained) do
                if cluster.Scheduler.Random.Next 8 = 0 then
                    broker <- cluster.AnyBroker()

                try
                    let! next =
                        work cluster queue client ask verdicts (Connection(cluster, client, broker))

                    verdicts <- next
                with failure when isRetriable failure ->
                    verdicts <- [||]
                    broker <- cluster.AnyBroker()
                    do! rest cluster client retryRest
        }

    cluster.Scheduler.Spawn(client, body)

/// Runs the members of a share group until `isOver` holds and the group has finished all records. Then checks that each
/// of them was accepted, has a dead letter, or is not there for the group.
let start (cluster: Cluster) (isOver: unit -> bool) : Task<unit> =
    task {
        let queue = Queue cluster
        let! _ = Task.WhenAll [| for number in 1..3 -> worker cluster queue number isOver |]
        let isCommitted = queue.Settings.ReadsCommitted

        for offset in 0L .. queue.Progress.Value.ShareStartOffset - 1L do
            if not (queue.Concluded.Contains offset) then
                cluster.Judge.OnPassedOver("the share group", queue.Partition, isCommitted, offset, offset + 1L)
    }
