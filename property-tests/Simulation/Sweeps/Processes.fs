// The brokers and commands that the scripts of sweeps start.
namespace Tansu.PropertyTests.Simulation.Sweeps

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Broker.Runtime
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.CommandLine
open Tansu.Domain
open Tansu.Engine
open Tansu.Engine.Copies
open Tansu.Lake.Storage
open Tansu.PropertyTests.Simulation

/// The committed records of each topic and partition: their offsets and ids.
type View = Map<string * int, (int64 * int64) list>

/// Makes a few records enough for snapshots, pages and the ledger, and lets any broker maintain a shard at once.
type private SmallLimits() =
    inherit Tuning()

    override _.Replicas options =
        Determinism.set options [ (nameof options.SnapshotLeastShareOfState, 0.0) ]

    override _.Compactor options =
        let limits = { options.Limits with LargeChunkBytes = 1; PagedAtChunks = 2; UnpagedChunks = 1; PageChunks = 2 }

        Determinism.set options [
            nameof options.Limits, box limits
            nameof options.Shelving, { BranchedAtPages = 3; BranchPages = 3; FiledAtObjects = 3; PartRows = 6 }
            nameof options.ClaimLease, TimeSpan.Zero
            nameof options.MostRest, TimeSpan.Zero
        ]

/// The stores of a broker, and whether it connects to others.
type Layout = { Store: string; Standby: string; Lake: string; IsLinked: bool }

/// A whole broker and a client of it. All brokers share an address, so each leads every partition and shard.
[<Sealed>]
type internal LiveBroker private (stage: Stage, layout: Layout) =
    do stage.BrokerCount <- stage.BrokerCount + 1
    let number, findings = stage.BrokerCount, stage.Findings
    let host = $"broker-{number}"
    let own = stage.NewProcess host
    let serving = TaskCompletionSource()
    let mutable engine: Engine = null

    let flags =
        BrokerOptions.Defaults
            .With(BrokerFlags.StorageEngine, layout.Store)
            .With(BrokerFlags.StandbyStore, layout.Standby)
            .With(BrokerFlags.Shards, 2)

    let stack =
        BrokerStack(stage.Tcp, own, host, flags, 128L <<< 20, findings.Note, findings.Violation, advertised = "brokers")

    let port =
        new LinkPort(stage.Wires, stage.LinkPorts, number, own, (fun _ message -> message))

    let tuned () : (string * obj) list =
        let options = Unchecked.defaultof<ClusterOptions>

        [
            nameof options.Tuning, SmallLimits()
            nameof options.CommitInterval, TimeSpan.Zero
            nameof options.CompactionInterval, TimeSpan.FromHours 1.0
            nameof options.GarbageGrace, TimeSpan.FromSeconds LiveBroker.GraceSeconds
            nameof options.DefaultHistory, TimeSpan.FromSeconds LiveBroker.GraceSeconds
            nameof options.CacheBytes, 0L
        ]

    let observer = {
        new BrokerObserver() with
            member _.OnServing(broker, _) =
                engine <- broker.Cluster
                serving.TrySetResult() |> ignore

            member _.OnLeaving _ = engine <- null
    }

    let start () =
        if layout.IsLinked then
            stack.OpenLinks <- fun () -> port

        if not (isNull layout.Lake) then
            let options = StoreOptions(TimeProvider = own.Time, MaxAttempts = 1)

            stack.OpenLake <-
                fun () -> new LakeConnection(new BucketLake(stage.PlaceOf(layout.Lake, own), options), null, own.Time)

        task { do! stack.Run(stage.OpenerOf own, tuned, observer) }

    let running = stage.Scheduler.Spawn(own, start)

    /// The time for which garbage and the history are kept.
    static member GraceSeconds: float = 20.0

    static member Timeout = TimeSpan.FromMinutes 5.0

    /// Starts a broker, and waits until it serves clients or exits.
    static member Start(stage: Stage, layout: Layout) : Task<LiveBroker> =
        task {
            let node = LiveBroker(stage, layout)
            let! first = Task.WhenAny(node.Running, node.Serving)
            do! first
            return node
        }

    member _.Running: Task = running
    member _.Serving: Task = serving.Task
    member _.Number = number
    member _.Process = own

    /// The open cluster; null while the broker moves to another store.
    member _.Engine = engine

    member _.Kill() =
        stage.Scheduler.Kill own
        stack.Crash false
        port.Crash false

    /// Returns this broker, or its successor if it has crashed or exited.
    member this.Revive() : Task<LiveBroker> =
        if own.IsDead || running.IsCompleted then
            this.Kill()
            LiveBroker.Start(stage, layout)
        else
            Task.FromResult this

    /// Runs work that has no Kafka API inside the broker.
    member _.Run(work: Engine -> Task) : Task =
        let run () =
            task {
                try
                    do!
                        if isNull engine then
                            raise (NotThereException())
                        else
                            work engine
                with :? OperationCanceledException when isNull engine ->
                    // The broker has left its store.
                    raise (NotThereException())
            }

        stage.Scheduler.Spawn(own, run)

    member this.Maintain() = this.Run _.HousekeepAsync()

    /// Sends a request on a new connection. Raises `RejectedException` for any error code.
    member _.Ask<'Request, 'Response
        when 'Request :> IRequest<'Request, 'Response> and 'Response :> IMessage<'Response> and 'Response :> IHasErrors>
        (version: int, request: 'Request)
        : Task<'Response> =
        task {
            let client = WireClient(stage.Tcp, stage.Main, host)

            let! response =
                client.Send<'Request, 'Response>(LiveBroker.Timeout, version, request)

            client.Close()

            match Requests.errorOf response with
            | ErrorCode.None -> return response
            | code -> return raise (RejectedException code)
        }

    member this.Create(topic: string, configs: (string * string) list) : Task =
        this.Ask<_, CreateTopicsResponse>(7, AdminRequests.createTopic LiveBroker.Timeout topic 2 (Map configs))

    /// Sends a record once, without a sequence, to the partition `id % 2`. Multiples of 3 get a large value.
    member this.Produce(topic: string, id: int) : Task =
        task {
            let batch = SentBatch(id, 0, Topics.partition 0, 1, false, false, stage.NowMs)
            let bytes = Batches.build batch -1L -1s (if id % 3 = 0 then 400 else 10)

            let! response =
                this.Ask<_, ProduceResponse>(9, Requests.produce null LiveBroker.Timeout topic (id % 2) bytes)

            let offset = response.Responses[0].PartitionResponses[0].BaseOffset
            stage.Acknowledged.Add { Topic = topic; Partition = id % 2; Offset = offset; Id = id }
        }

    member this.Produce(topic: string, ids: int list) : Task =
        task {
            for id in ids do
                do! this.Produce(topic, id)
        }

    /// Reads the committed records of a partition.
    member this.Read(topic: string, partition: int) : Task<(int64 * int64) list> =
        task {
            let! first =
                this.Ask<_, ListOffsetsResponse>(7, Requests.listOffsets true topic partition -2L)

            let! last =
                this.Ask<_, ListOffsetsResponse>(7, Requests.listOffsets true topic partition -1L)

            let mutable offset = first.Topics[0].Partitions[0].Offset
            let found = ResizeArray()

            while offset < last.Topics[0].Partitions[0].Offset do
                let! response =
                    this.Ask<_, FetchResponse>(12, Requests.fetch true TimeSpan.Zero 100_000 topic partition offset)

                let records, next = Fetched.records true offset response.Responses[0].Partitions[0]
                found.AddRange [ for struct (at, record) in records -> at, record.Id ]
                offset <- next

            return List.ofSeq found
        }

    /// Reads all topics.
    member this.Read() : Task<View> =
        task {
            let mutable view = Map.empty

            for topic in Seq.sort engine.Catalog.TopicsByName.Keys do
                for partition in 0..1 do
                    let! records = this.Read(topic, partition)
                    view <- view.Add((topic, partition), records)

            return view
        }

[<AutoOpen>]
module internal Commands =
    let on (store: string) = { Store = store; Standby = null; Lake = null; IsLinked = false }

    /// Reads all topics with a new broker, which knows only the store.
    let viewOf (stage: Stage) (layout: Layout) =
        task {
            let! reader = LiveBroker.Start(stage, layout)
            let! view = reader.Read()
            reader.Kill()
            return view
        }

    /// Checks that the acknowledged records are at their offsets, and that no record is there twice.
    let expectKept (stage: Stage) (view: View) =
        for record in stage.Acknowledged do
            Expect.contains view[record.Topic, record.Partition] (record.Offset, record.Id) "lost record"

        for KeyValue(partition, records) in view do
            Expect.equal (List.distinctBy snd records) records $"duplicate record in {partition}"

    /// Runs `tansu restore` or `tansu fork` in a process.
    let copy (stage: Stage) (tool: Process) (isFork: bool) (source: string) (momentMs: int64 option) target : Task =
        let request =
            CopyRequest(
                source,
                target,
                MomentMs = Option.toNullable momentMs,
                IsFork = isFork,
                Actor = { ActingPrincipal = "operator"; ActingAddress = "simulation" },
                Open = stage.OpenerOf tool,
                TimeProvider = tool.Time
            )

        let run () =
            task {
                use! planned = ClusterCopy.PlanAsync(request, CancellationToken.None)
                return! planned.RunAsync CancellationToken.None
            }

        stage.Scheduler.Spawn(tool, run)
