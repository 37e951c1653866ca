namespace Tansu.PropertyTests.Simulation.ClientRuns

open System
open System.Threading
open System.Threading.Tasks
open Tansu.Adapters.Stores
open Tansu.Broker.Network
open Tansu.CommandLine
open Tansu.Domain
open Tansu.Engine
open Tansu.Engine.Rollbacks
open Tansu.Host
open Tansu.Log
open Tansu.PropertyTests.Simulation

/// Makes the few entries of a run enough for snapshots and trims.
type internal NodeTuning(bed: Testbed) =
    inherit Tuning()

    override _.Replicas options =
        Determinism.set options [ (nameof options.SnapshotLeastShareOfState, 0.0) ]

    override _.Archive limits =
        if bed.Plan.Has TinyState then
            { limits with IdleMs = 0L; EndedMs = 0L; MinBytes = 1L; MinGroupBytes = 1L; MinAborted = 1 }
        else
            limits

    override _.Rules rules =
        let inner =
            if bed.Has AnyFirstSequence then
                Regressions.acceptAnyFirstSequence rules
            else
                rules

        let decide state command context =
            let decision = inner.Decide(state, command, context)

            if decision.Events |> Array.exists _.IsProducersExpired then
                bed.Findings.Count "expired producers"

            for event in decision.Events do
                match event with
                | ArchiveChanged change when change.Names.Length + change.Producers.Length > 0 ->
                    bed.Findings.Count $"archived {change.Kind}"
                | ArchiveChanged _ -> bed.Findings.Count "merged or expired runs"
                | AbortedArchived _ -> bed.Findings.Count "archived aborted transactions"
                | _ -> ()

            decision

        Bent(inner, Decide = decide)

/// A whole broker, through its crashes, restarts and reloads.
[<Sealed>]
type internal Node(bed: Testbed, number: int) =
    let host, has, none = $"broker-{number}", bed.Plan.Has, CancellationToken.None
    let note (text: string) = bed.Findings.Note $"{host}: {text}"

    let skew =
        TimeSpan.FromMilliseconds(
            if has ClockSkew then
                float (bed.Random.Next(-5000, 5000))
            else
                0.0
        )

    let mutable own: Process = null
    let mutable stack: BrokerStack = null
    let mutable port: LinkPort = null

    let flags =
        BrokerOptions.Defaults
            .With(BrokerFlags.Shards, (if has TwoShards then 2 else 1))
            .With(BrokerFlags.AllowEveryoneIfNoAclFound, Nullable true)
            .With(BrokerFlags.CompactionInterval, TimeSpan.FromSeconds 5.0)
            .With(BrokerFlags.GcGrace, TimeSpan.FromSeconds 5.0)

    let tuneNetwork (options: ConnectionOptions) =
        Determinism.set options [
            if bed.Has StaleRequestsRun || bed.Has AnyFirstSequence then
                nameof options.Disruptions, null
            if has SmallMemory then
                nameof options.MaxSmallRequestBytes, box 16_384L
        ]
        |> ignore

    let onStoreNotice (text: string) =
        note text

        if text.StartsWith "Deleted the unacknowledged entry" then
            bed.Findings.Count "withdrawn entries"

    let openStore (clock: StoreClock) : Task<IStore> =
        let bucket = bed.Store.Bucket

        let line = { bed.Store.LineOf(number, own) with HidesTime = bed.Has LeaseByLocalClock }

        let options =
            StoreOptions(
                Clock = clock,
                OnNotice = onStoreNotice,
                TimeProvider = own.Time,
                EndsAtFailover = not (bed.Has RollbackUnnoticed),
                Hedges = has Hedging,
                S3TrimGrace = TimeSpan.FromSeconds 20.0
            )

        task {
            let! store = S3Store.OpenAsync(BucketPlace(bucket, line), options, null, none)
            let limits = store.Limits

            Determinism.set limits [
                nameof limits.SnapshotEveryEntries, box 8
                if has DataObjects then
                    nameof limits.InlinePayloadBytes, box 100
            ]
            |> ignore

            let used =
                if bed.Has TrimmedPayloadsRead then
                    Regressions.readTrimmedPayloads bucket store
                else
                    store

            return new MeasuredStore(used, StoreMeasures own.Time) :> IStore
        }

    let clusterOptions (clock: StoreClock) (before: ViewBeforeRollback) =
        let options = BrokerWiring.ClusterOf(stack.Settings, stack.Memory, null)

        Determinism.set options [
            nameof options.ClusterId, box "simulated"
            nameof options.NodeLease, TimeSpan.FromSeconds 9.0
            nameof options.DefaultHistory, TimeSpan.Zero
            nameof options.Disruptions, stack.Disruptions
            nameof options.Clients, stack.Listeners
            nameof options.BeforeRollback, before
            nameof options.TimeProvider, own.Time
            nameof options.Patience, StorePatience(StorePatience.OfStart, note, own.Time)
            nameof options.OnNotice, box (Action<string> note)
            nameof options.OnTrouble, box (Action<string> note)
            nameof options.Links, port
            nameof options.Tuning, NodeTuning bed
            if not (bed.Has TimestampByLocalClock) then
                nameof options.StoreClock, box clock
            if has Level3 || bed.Has AppendTimeOnArrival then
                nameof options.NewClusterLevel, box 3
            if has LoadBalancer then
                nameof options.AdvertisedHost, box "brokers"
            if has TinyState then
                nameof options.StateBytes, box (1L <<< 20)
            if has NoCache then
                nameof options.CacheBytes, box 0L
        ]

    /// Opens the cluster, and again after each rollback of the store, as `BrokerCommand` does.
    let rec serve (before: ViewBeforeRollback) : Task<unit> =
        task {
            if has Links then
                port <- new LinkPort(bed.Wires, bed.LinkPorts, number, own, (fun _ message -> message))

            let clock = StoreClock own.Time
            let options = clusterOptions clock before
            let! store = options.Patience.RunAsync((fun () -> openStore clock), none)
            let! engine = Tansu.Engine.Cluster.OpenAsync(store, options, none)

            if has TinyState then
                engine.StateBudget.Add(StateSize.Lasting(options.StateBytes / 2L))

            if bed.Has ArchiveIgnored then
                engine.Shards |> Seq.iter (fun shard -> shard.Replica.LoadWith null)

            stack.Serve engine
            note "serves clients"

            try
                do! engine.Completion
            with :? StoreRolledBackException as rollback ->
                note $"reloads: {rollback.Message}"
                bed.Findings.Count "reloads after a rollback"
                let requests = stack.Listeners.SuspendAsync(TimeSpan.FromMilliseconds 400.0)
                do! Task.WhenAll(stack.Core.CloseAsync TimeSpan.Zero, requests)
                do! store.DisposeAsync()
                return! serve (engine.Summarize())
        }

    let mayRejectStore =
        List.exists bed.Plan.Injects [ CorruptObjects; MissingObjects; LostTail ]

    let onError (text: string) =
        // A reload closes the store under the reads that are still in flight.
        let isReloading =
            bed.Store.HasRolledBack && text.Contains(nameof ObjectDisposedException)

        if isReloading || (mayRejectStore && text.Contains(nameof StoreRefusedException)) then
            note text
        else
            bed.Findings.Violation $"{host} logs an error: {text}"

    let mayExit (failure: exn) =
        match failure with
        | :? StoreUnavailableException -> true
        | :? StoreRefusedException -> mayRejectStore
        | _ -> false

    member _.Host = host
    member _.Number = number
    member _.Process = own

    /// The memory budgets of requests and fetches.
    member _.Budgets = [
        stack.Listeners.Budget.Small
        if not (isNull stack.Core) then
            stack.Core.FetchBudget
    ]

    member _.Crash() =
        let withMachine = bed.Random.Next 3 = 0
        bed.Scheduler.Kill own
        stack.Crash withMachine

        if not (isNull port) then
            port.Crash withMachine

    /// Starts the broker unless it is running. A supervisor restarts it if it exits because of its store.
    member this.Start() : unit =
        let restart () =
            task {
                this.Crash()
                do! bed.Sleep 3000
                this.Start()
            }

        let run () =
            task {
                try
                    do! serve null
                with failure when mayExit failure ->
                    note $"exits: {failure.Message}"
                    bed.Findings.Count "brokers that exit"
                    bed.Spawn(bed.Director, restart) |> ignore
            }

        if isNull own || own.IsDead then
            own <- bed.Scheduler.NewProcess(host, skew, HasContext = false, Freezes = true)
            stack <- BrokerStack(bed.Tcp, own, host, flags, 128L <<< 20, note, onError, tuneNetwork)

            if has SmallMemory then
                Determinism.set stack.Settings [ (nameof stack.Settings.FetchMemoryBytes, 2048L) ]
                |> ignore

            bed.Spawn(own, run) |> ignore
