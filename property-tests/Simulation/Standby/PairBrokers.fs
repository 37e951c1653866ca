// Brokers that are given two stores, and open the cluster again when it moves.
namespace Tansu.PropertyTests.Simulation

open System
open System.Threading
open System.Threading.Tasks
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.Engine
open Tansu.Engine.Restoring
open Tansu.Engine.Standby
open Tansu.Log

/// The stores of a run with a standby, and their judge.
[<Sealed>]
type Pair(world: World) =
    let settings, random = world.Settings, world.Scheduler.Random
    let skewMs = [| 0; 300; 5000 |][random.Next 3]
    let judge = PairJudge(world, int64 skewMs)

    /// Whether a control drops a write, and reports its success.
    let isDropped (site: Site) key =
        match settings.Control, key with
        | ObjectsNotFollowed, ObjectKey _ -> site.Roles[0] = StoreRole.Following
        | ShardsLeftOpen, EntryKey(log, _) -> log <> "catalog" && site.Roles[0] = StoreRole.Closed
        | _ -> false

    member _.World = world
    member _.Judge = judge
    member _.Findings = world.Judge.Findings
    member _.ClientTimeout = TimeSpan.FromSeconds(if world.IsHealed then 60.0 else 8.0)

    /// The stores of `--storage-engine` and `--standby-store`.
    member val Given = [| judge.NewSite(); judge.NewSite() |]

    /// The store that has the cluster, or has had it last.
    member this.Source =
        this.Given
        |> Array.maxBy (fun site -> site.Epoch, site.IsOpen, site.Roles[0] = StoreRole.Closed)

    member this.Standby =
        this.Given |> Array.find (fun site -> site.Url <> this.Source.Url)

    member this.Catalog = this.Source.Catalog

    /// Raises `NotThereException` if a failover has lost the topic.
    member this.PartitionCount(topic: string) =
        match this.Catalog.TopicsByName.TryGetValue topic with
        | true, found -> found.PartitionCount
        | _ -> raise (NotThereException())

    member _.NewProgram name =
        world.NewProgram(name, TimeSpan.FromMilliseconds(float (random.Next(-skewMs, skewMs))))

    /// Returns a store as a process reaches it.
    member _.PlaceOf(site: Site, owner: Process, isCutOff: Site -> bool) =
        let opening url (options: StoreOptions) (token: CancellationToken) =
            let site = judge.Sites.Find(fun one -> one.Url = url)

            let faults () =
                if site.IsAway || isCutOff site then
                    Faults.away
                else
                    world.FaultsOf world.First

            let put key send =
                if isDropped site key then Task.FromResult "0" else send ()

            task {
                let! store =
                    world.OpenStore(site.Bucket, { Line.Of(owner, faults) with Put = put }, options, token)

                Determinism.set store.Limits [ "NeedsVerification", false ] |> ignore
                return store
            }

        let options =
            StoreOptions(
                TimeProvider = owner.Time,
                RequestTimeout = settings.RequestTimeout,
                Hedges = settings.Has Feature.Hedging,
                S3TrimGrace = TimeSpan.FromSeconds 30.0
            )

        StorePlace(site.Url, null, options, StoreOpener opening)

/// Shrinks the limits of following too.
type internal PairTuning(world: World) =
    inherit SimulatedTuning(world, (fun _ _ _ _ -> ()))

    override _.Standby options =
        let limit () =
            box [| 200; 1000; 100_000 |].[world.Scheduler.Random.Next 3]

        Determinism.set options.Upkeep [ "SnapshotEveryEntries", world.Settings.SnapshotEveryEntries ]
        |> ignore

        Determinism.set options [
            nameof options.PayloadBytes, limit ()
            nameof options.HeadBytes, limit ()
            nameof options.SweepEvery, TimeSpan.FromSeconds 20.0
        ]

/// Broker with two stores, through its moves and crashes.
[<Sealed>]
type PairBroker(number: int, pair: Pair) =
    let world, findings, name = pair.World, pair.Findings, $"broker {number}"

    let scheduler, settings, none =
        world.Scheduler, world.Settings, CancellationToken.None

    let mutable port: LinkPort = null
    let mutable stack: BrokerStack = null

    let note (text: string) =
        findings.Note $"{name}: {text}"

        if text.Contains "begins again" then
            findings.Count "standbys that have missed trimmed entries"

        if
            text.Contains "is older than its standby"
            || text.Contains "damaged"
            || text.Contains "has lost"
        then
            findings.Violation $"false alarm of {name}: {text}"

    member _.Name = name
    member val Process: Process = null with get, set

    /// The open cluster; null while the broker is down, starting or moving.
    member val Engine: Engine = null with get, set

    /// The leader epoch of the cluster that has served the broker's latest requests.
    member val Epoch = 0 with get, set

    /// The URL of a store that only this broker cannot reach.
    member val CutOffFrom = "" with get, set

    /// Opens the cluster, as `Broker.StartAsync` of the host does.
    member private this.Open(given: Site[], known: StorePair) =
        task {
            let time = this.Process.Time
            let patience = StorePatience(StorePatience.OfStart, Action<string> note, time)

            let place site =
                pair.PlaceOf(site, this.Process, (fun one -> one.Url = this.CutOffFrom))

            let! stores =
                if not (isNull known) then
                    Task.FromResult known
                else
                    patience.RunAsync((fun () -> StorePair.ChooseAsync(place given[0], place given[1], none)), none)

            let start (token: CancellationToken) =
                task {
                    let! store = patience.RunAsync((fun () -> stores.Own.OpenAsync token), token)
                    note $"opens {stores.Own.Url}"

                    if number > settings.Brokers - settings.Links.Linked then
                        port <- world.NewPort(number, this.Process)

                    let options =
                        world.OptionsOf(number, time, Action<string> note, port, PairTuning world)

                    let measures = StoreMeasures(time, Outage = StoreOutage((fun _ -> ()), time))

                    Determinism.set options [
                        nameof options.Stores, box stores
                        nameof options.Disruptions, stack.Disruptions
                        nameof options.Clients, stack.Listeners

                        if settings.Has Feature.Tables then
                            let line = Line.Of(this.Process, (fun () -> world.FaultsOf world.Lake))
                            nameof options.Lake, box (world.OpenLake(line, time))
                    ]
                    |> ignore

                    return! Engine.OpenAsync(new MeasuredStore(store, measures), options, token)
                }

            return! stores.StartAsync(Func<_, _> start, none)
        }

    /// Serves clients until the cluster moves. A switchover keeps their connections, and a failover closes them.
    /// Returns the stores after a finished switchover, or null.
    member private this.Serve(engine: Engine) : Task<StorePair> =
        task {
            this.Engine <- engine
            this.Epoch <- RememberedIds.leaderEpoch engine.Catalog.EpochStarts
            stack.Serve engine

            match! engine.Ended with
            | null -> return failwith "the cluster has ended without a reason"
            | moved ->
                note $"starts again: its store {moved.Change}"
                this.Engine <- null
                let grace = TimeSpan.FromMilliseconds 400.0

                let requests, switched =
                    if moved.Role = StoreRole.Closed then
                        stack.Listeners.SuspendAsync grace, engine.Standby.AwaitSwitchAsync()
                    else
                        stack.Listeners.PauseAsync grace, Task.FromResult<StorePair> null

                do! Task.WhenAll(stack.Core.CloseAsync TimeSpan.Zero, requests)
                return! switched
        }

    member this.Start() =
        let given = Array.copy pair.Given
        this.Process <- pair.NewProgram name
        stack <- world.NewStack(name, this.Process)

        let run () =
            task {
                let mutable switched: StorePair = null

                while findings.Violations.Count = 0 do
                    try
                        let opening = this.Open(given, switched)
                        switched <- null
                        let! engine = opening
                        let! stores = this.Serve engine
                        switched <- stores
                    with
                    | :? ClusterMovedException
                    | :? StoreUnavailableException as failure -> note $"starts again: {failure.Message}"
                    | failure -> findings.Violation $"{name} ends: {failure}"
            }

        scheduler.Spawn(this.Process, run) |> ignore

    /// Kills the broker, and starts it within five seconds.
    member this.Restart() =
        if not this.Process.IsDead then
            note "crashes"
            scheduler.Kill this.Process
            this.Engine <- null
            let withMachine = scheduler.Random.Next 3 = 0
            stack.Crash withMachine

            if not (isNull port) then
                port.Crash withMachine

            scheduler.After(world.First.Process, TimeSpan.FromSeconds(scheduler.Random.NextDouble() * 5.0), this.Start)

    /// Runs work that has no Kafka API inside the broker.
    member this.Run(client: Process, work: Engine -> Task<unit>) : Task<unit> =
        let run () =
            task {
                let engine =
                    if isNull this.Engine then
                        raise (NotThereException())
                    else
                        this.Engine

                try
                    do! work engine
                with failure when failure :? ClusterMovedException || engine.Completion.IsCompleted ->
                    raise (NotThereException())
            }

        scheduler.Spawn(this.Process, run).WaitAsync(pair.ClientTimeout, client.Time)
