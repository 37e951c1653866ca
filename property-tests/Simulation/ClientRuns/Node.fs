namespace Tansu.PropertyTests.Simulation.ClientRuns

open System
open System.Threading.Tasks
open Tansu.Adapters.Stores
open Tansu.Broker.Core
open Tansu.Broker.Handlers
open Tansu.Broker.Network
open Tansu.Broker.Runtime
open Tansu.CommandLine
open Tansu.Domain
open Tansu.Engine
open Tansu.Host.Startup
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

    override _.Catalog rules =
        if bed.Has StartupUnrecorded then
            Regressions.dropRecordedChanges rules
        else
            rules

    override _.Rules rules =
        let inner =
            if bed.Has AnyFirstSequence then
                Regressions.acceptAnyFirstSequence rules
            elif bed.Has AppendTimeOnArrival then
                Regressions.stampByTwoClocks rules
            elif bed.Has OffsetsPinned then
                Regressions.pinOffsets rules
            else
                rules

        let decide state command context =
            let decision =
                match command with
                // The rules reject a single commit of a member only after a rare race between brokers.
                | AskGroup(_, CommitOffsets commit) when commit.MemberId <> "" && bed.Random.Next 8 = 0 -> {
                    Events = [||]
                    Reply = GroupAnswered(GroupRefused CommitOvertaken)
                  }
                | _ -> inner.Decide(state, command, context)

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
    let host, has = $"broker-{number}", bed.Plan.Has

    let note (text: string) =
        bed.Findings.Note $"{host}: {text}"

        if text.StartsWith "Deleted the unacknowledged entry" then
            bed.Findings.Count "withdrawn entries"

        // The repair must not hide other causes.
        if text.Contains "a hanging transaction" && not bed.Store.HasRolledBack then
            bed.Findings.Violation $"{host} has {text}"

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
    let mutable running = Task.CompletedTask
    let mutable core: BrokerCore = null

    /// Returns how far the store's clock has run ahead of true time since the store was opened, and that time.
    let mutable clockGain = fun () -> TimeSpan.Zero, TimeSpan.Zero

    let flags =
        BrokerOptions.Defaults
            .With(BrokerFlags.StorageEngine, bed.Store.Bucket.Url)
            .With(BrokerFlags.DataStore, (if has Tiered then bed.Store.Data.Url else null))
            .With(BrokerFlags.GroupInitialRebalanceDelay, TimeSpan.Zero)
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

    let lineTo (clock: StoreClock) =
        let line = bed.Store.LineOf(number, own)

        let faultsFor (key: string) =
            if bed.Has ClockFollowsEveryServer then
                Regressions.forgetForemostServer clock

            if bed.Has ArchiveInDataStore && bed.IsDataStoreAway && key.StartsWith "blobs/" then
                { Faults.none with ReadFails = 1.0 }
            elif
                has SlowStore
                && key.StartsWith "shard"
                && key.Contains "/entries/"
                && not bed.HaveClientsEnded
            then
                let faults = line.FaultsFor key
                { faults with Delay = faults.Delay + TimeSpan.FromMilliseconds 100.0 }
            else
                line.FaultsFor key

        { line with FaultsFor = faultsFor; HidesTime = bed.Has LeaseByLocalClock }

    let dataFaults () =
        if bed.IsDataStoreAway then
            bed.Findings.Count "requests to a data store that is away"
            Faults.away
        else
            Faults.none

    let watch (clock: StoreClock) =
        let timestamp, openedAt = clock.GetTimestamp(), bed.Scheduler.Now

        clockGain <-
            fun () ->
                let elapsed = bed.Scheduler.Now - openedAt
                clock.GetElapsedTime timestamp - elapsed, elapsed

    let openStore (url: string) (given: StoreOptions) token : Task<IStore> =
        let options =
            Determinism.set (given.``<Clone>$`` ()) [
                nameof given.Hedges, box (has Hedging)
                nameof given.S3TrimGrace, TimeSpan.FromSeconds(if has SkewedStore then 60.0 else 20.0)
                if bed.Has RollbackUnnoticed then
                    nameof given.EndsAtFailover, false
            ]

        let bucket, line =
            if url = bed.Store.Data.Url then
                bed.Store.Data, { Line.Of(own, dataFaults) with Read = bed.Store.ReadData }
            else
                watch given.Clock
                bed.Store.Bucket, lineTo given.Clock

        task {
            let! store = S3Store.OpenAsync(BucketPlace(bucket, line), options, null, token)
            let limits = store.Limits

            Determinism.set limits [
                nameof limits.NeedsVerification, box false
                nameof limits.SnapshotEveryEntries, 8
                if has DataObjects then
                    nameof limits.InlinePayloadBytes, 100
                    nameof limits.LargePayloadBytes, 300
            ]
            |> ignore

            return
                if bed.Has TrimmedPayloadsRead then
                    Regressions.readTrimmedPayloads bucket store
                else
                    store
        }

    let stateBytes = 1L <<< 20

    let tuned () : (string * obj) list =
        let options = Unchecked.defaultof<ClusterOptions>

        [
            nameof options.ClusterId, "simulated"
            nameof options.NodeLease, TimeSpan.FromSeconds 9.0
            nameof options.DefaultHistory, TimeSpan.Zero
            nameof options.Tuning, NodeTuning bed
            if bed.Has TimestampByLocalClock then
                nameof options.StoreClock, null
            if has Level3 then
                nameof options.NewClusterLevel, 3
            if has LoadBalancer then
                nameof options.AdvertisedHost, "brokers"
            if has TinyState then
                nameof options.StateBytes, stateBytes
            if has SmallMemory then
                nameof options.ReadAheadBytes, 4096L
            if has NoCache then
                nameof options.CacheBytes, 0L
        ]

    let newObserver () =
        let file = "acls: [{principal: 'User:former', topic: payroll, operations: [Read]}]"

        let tasks =
            StartupTasks(
                (if has ClusterFeature.StartupFile then
                     Tansu.Tool.Applying.ClusterFile("apply.yaml", file)
                 else
                     null),
                null
            )

        {
            new BrokerObserver() with
                member _.PrepareAsync(broker: BrokerCore) =
                    if has TinyState then
                        broker.Cluster.StateBudget.Add(StateSize.Lasting(stateBytes / 2L))

                    if bed.Has ArchiveIgnored then
                        broker.Cluster.Shards |> Seq.iter (fun shard -> shard.Replica.LoadWith null)

                    task {
                        do! tasks.RunOnceAsync broker
                        let apis = HandlerList.Create broker

                        return
                            if bed.Has RedirectionLeaks then
                                LeakyRedirection.wrap apis
                            else
                                apis
                    }

                member _.OnServing(broker, _) =
                    core <- broker
                    note "serves clients"

                member _.OnLeaving _ =
                    bed.Findings.Count "reloads after a rollback"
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
        if not (isNull core) then
            core.FetchBudget
            core.FetchMemory.Reserve.Budget
    ]

    /// The cluster as this process has last opened it; None before that.
    member _.Cluster = Option.ofObj core |> Option.map _.Cluster

    /// Checks the bound of docs/internals/clocks.md.
    member _.CheckClock() =
        let gain, elapsed = clockGain ()
        let skew = if has SkewedStore then Plan.storeSkew else TimeSpan.Zero

        if gain > (skew + TimeSpan.FromSeconds 2.0) * (1.0 + elapsed.TotalMinutes / 10.0) then
            bed.Findings.Violation $"racing clock: {host} has gained {gain} in {elapsed}"

    member _.Crash() =
        let withMachine = bed.Random.Next 3 = 0
        bed.Scheduler.Kill own
        stack.Crash withMachine

        if not (isNull port) then
            port.Crash withMachine

    /// Sends SIGTERM, and SIGKILL after ten seconds as Docker does.
    member this.Stop() =
        let stopping = own
        bed.Scheduler.After(own, TimeSpan.Zero, stack.Stop)

        task {
            let! _ = Task.WhenAny(running, bed.Sleep 10_000)

            if not stopping.IsDead then
                this.Crash()
        }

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
                    do! stack.Run(StoreOpener openStore, tuned, newObserver ())
                with failure when mayExit failure ->
                    note $"exits: {failure.Message}"
                    bed.Findings.Count "brokers that exit"

                    // A frozen broker may record a log's end after the rollback, which proves the loss to all.
                    if
                        bed.Store.HasRolledBack
                        && not (bed.Has InstantRollback)
                        && failure.Message.Contains "had reached"
                    then
                        bed.Store.AcceptLoss()

                    bed.Spawn(bed.Director, restart) |> ignore
            }

        if isNull own || own.IsDead then
            own <- bed.Scheduler.NewProcess(host, skew, HasContext = false, Freezes = true)
            stack <- BrokerStack(bed.Tcp, own, host, flags, 128L <<< 20, note, onError, tuneNetwork)
            core <- null

            if has Links then
                stack.OpenLinks <-
                    fun () ->
                        port <- new LinkPort(bed.Wires, bed.LinkPorts, number, own, (fun _ message -> message))
                        port

            if has SmallMemory then
                Determinism.set stack.Settings [ (nameof stack.Settings.FetchMemoryBytes, 2048L) ]
                |> ignore

            running <- bed.Spawn(own, run)
