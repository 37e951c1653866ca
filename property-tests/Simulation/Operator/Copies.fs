/// An operator of the simulated cluster who restores or forks it beside its brokers, and starts a broker on the copy.
module Tansu.PropertyTests.Simulation.Copies

open System
open System.Threading
open System.Threading.Tasks
open Tansu.Adapters.Stores
open Tansu.Broker.Runtime
open Tansu.Codec
open Tansu.CommandLine
open Tansu.Domain
open Tansu.Engine.Copies
open Tansu.Engine.Restoring
open Tansu.PropertyTests.Simulation.Actors

let private timeout = TimeSpan.FromMinutes 1.0

/// Returns a moment that is after all entries so far by any broker's clock, once it has passed by all clocks.
let momentFromNow (cluster: Cluster) (client: Process) =
    task {
        let momentMs = client.Time.GetUtcNow().ToUnixTimeMilliseconds() + 5001L
        do! Task.Delay(TimeSpan.FromSeconds 11.0, client.Time)
        do! rest cluster client (TimeSpan.FromSeconds 20.0)
        return momentMs
    }

let private opener (cluster: Cluster) (owner: Process) (faults: Bucket -> Faults) =
    StoreOpener(fun url options token ->
        let bucket =
            [ cluster.First; cluster.Data; cluster.Copy ]
            |> List.find (fun one -> one.Url = url)

        let own = options.``<Clone>$`` ()
        let timed = Determinism.set own [ nameof own.TimeProvider, owner.Time ]
        cluster.OpenStore(bucket, Line.Of(owner, (fun () -> faults bucket)), timed, token))

/// Runs `tansu restore` or `tansu fork`. Returns false if the history or a store does not allow it.
let private make (cluster: Cluster) (isFork: bool) (momentMs: Nullable<int64>) =
    let tool = cluster.NewProgram("tool", TimeSpan.Zero)

    let request =
        CopyRequest(
            cluster.First.Url,
            cluster.Copy.Url,
            FromDataUrl =
                (if cluster.Settings.Has Feature.DataStore then
                     cluster.Data.Url
                 else
                     null),
            MomentMs = momentMs,
            IsFork = isFork,
            Actor = { ActingPrincipal = "operator"; ActingAddress = "simulation" },
            Open = opener cluster tool cluster.FaultsOf,
            Patience = StorePatience(StorePatience.OfCommand, null, tool.Time),
            TimeProvider = tool.Time
        )

    let run () =
        task {
            try
                let! copy = ClusterCopy.PlanAsync(request, CancellationToken.None)
                let! _ = copy.RunAsync CancellationToken.None
                return true
            with
            | :? RestoreException
            | :? StoreUnavailableException as failure ->
                cluster.Judge.Note $"the copy fails: {failure.Message}"
                return false
        }

    cluster.Scheduler.Spawn(tool, run)

/// Reads the committed records of a partition; none if the copy is older than the partition.
let private readAll (cluster: Cluster) (connection: WireClient) (number: int) =
    task {
        let given, topic = ResizeArray(), Topics.name number
        let! first = connection.Send(timeout, 7, Requests.listOffsets false topic number -2L)
        expectAccepted cluster [ ErrorCode.UnknownTopicOrPartition ] first
        let mutable offset = first.Topics[0].Partitions[0].Offset
        let mutable isDone = offset < 0L

        while not isDone do
            let! response =
                connection.Send(timeout, 12, Requests.fetch true TimeSpan.Zero 400 topic number offset)

            expectAccepted cluster [] response
            let data = response.Responses[0].Partitions[0]
            let found, next = Fetched.records true offset data
            given.AddRange found
            offset <- next
            isDone <- next >= data.HighWatermark

        return List.ofSeq given
    }

/// Opens the copy, reads the committed records of the clients' partitions, and takes a producer id.
let private judgeCopy (cluster: Cluster) (owed: (TopicPartition * int64 list) list) (countedIds: int64) =
    let own = cluster.NewProgram("broker of the copy", TimeSpan.Zero)
    let opening = opener cluster own (fun _ -> Faults.none)
    // The copy has a network of its own, which no nemesis strikes.
    let tcp = Tcp cluster.Scheduler
    let flags = BrokerOptions.Defaults.With(BrokerFlags.StorageEngine, cluster.Copy.Url)

    let stack =
        BrokerStack(tcp, own, "copy", flags, 1L <<< 30, cluster.Judge.Note, cluster.Judge.Violation)

    let tuning = {
        new Tansu.Engine.Tuning() with
            member _.Catalog rules =
                Controls.copyRules cluster.Settings.Control countedIds rules
    }

    let serving = TaskCompletionSource()

    let observer = {
        new BrokerObserver() with
            member _.OnServing(_, _) = serving.SetResult()
    }

    let run () =
        task {
            let running = stack.Run(opening, (fun () -> [ "Tuning", tuning ]), observer)
            let! first = Task.WhenAny(running, serving.Task)
            do! first
            let connection = WireClient(tcp, own, "copy")

            for key, offsets in owed do
                let! given = readAll cluster connection key.Partition
                cluster.Judge.OnCopied("the copy", key, offsets, given)

            let! response =
                connection.Send(timeout, 4, Requests.initProducerId null timeout Producers.noProducer)

            expectAccepted cluster [] response
            cluster.CatalogJudge.OnProducerIdOfCopy response.ProducerId
            stack.Stop()
            do! running
            stack.Listeners.Disruptions.Dispose()
        }

    cluster.Scheduler.Spawn(own, run)

/// Copies the present or an earlier moment. The source goes on for a while before the copy is read.
let copy (cluster: Cluster) (client: Process) =
    task {
        let random, judge = cluster.Scheduler.Random, cluster.Judge
        let isFork = random.Next 2 = 0
        let countedIds = cluster.CatalogJudge.State.NextProducerId

        let owed = [
            for key in List.init cluster.Settings.Partitions Topics.partition -> key, (judge.StorageOf key).Values key
        ]

        let mutable momentMs = Nullable()

        if cluster.Settings.Has Feature.History && random.Next 2 = 0 then
            let! moment = momentFromNow cluster client
            momentMs <- Nullable moment

        let! isMade = make cluster isFork momentMs

        if isMade then
            do! rest cluster client (TimeSpan.FromSeconds 40.0)
            do! judgeCopy cluster owed countedIds
            judge.Findings.Count(if isFork then "forks read" else "restored clusters read")

        // A hold that stays would keep garbage for longer than the run lasts. Its write may land late.
        do! Task.Delay(TimeSpan.FromSeconds 15.0, client.Time)

        for hold in Seq.toList (cluster.First.List "blobs/holds/") do
            cluster.First.Delete hold.Key
    }
