// Brokers that are given two stores, and open the cluster again when it moves.
namespace Tansu.PropertyTests.Simulation

open System
open System.Threading
open System.Threading.Tasks
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.Engine
open Tansu.Engine.Standby
open Tansu.Log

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

    /// A broker beyond those of the settings runs on a copy, without links or a lake.
    let hasCopy = number > settings.Brokers

    let mutable port: LinkPort = null
    let mutable stack: BrokerStack = null

    let note (text: string) =
        findings.Note $"{name}: {text}"

        if text.Contains "is resynchronizing" then
            findings.Count "standbys that have missed trimmed entries"

        let alarms = [ "is older than its standby"; "diverged"; "is a copy"; "corrupt"; "has lost" ]

        if not (hasCopy || pair.IsRewound) && alarms |> List.exists text.Contains then
            findings.Violation $"false alarm of {name}: {text}"

    member _.Name = name
    member val Process: Process = null with get, set

    /// The open cluster; null while the broker is down, starting or moving.
    member val Engine: Engine = null with get, set

    /// The leader epoch of the cluster that has served the broker's latest requests.
    member val Epoch = 0 with get, set

    /// The URL of a store that only this broker cannot reach.
    member val CutOffFrom = "" with get, set

    /// The stores of the next start, if they are not those of the pair. Without any, the broker stays down.
    member val Flags: Site[] option = None with get, set

    /// Opens the cluster, as `Broker.StartAsync` of the host does.
    member private this.Open(given: Site[], known: StorePair) =
        task {
            let time = this.Process.Time
            let patience = StorePatience(StorePatience.OfStart, Action<string> note, time)

            let place site =
                pair.PlaceOf(site, this.Process, (fun one -> one.Url = this.CutOffFrom), hasCopy)

            let! stores =
                if not (isNull known) || given.Length = 1 then
                    Task.FromResult known
                else
                    patience.RunAsync((fun () -> StorePair.ChooseAsync(place given[0], place given[1], none)), none)

            let own = if isNull stores then place given[0] else stores.Own

            let start (token: CancellationToken) =
                task {
                    let! store = patience.RunAsync((fun () -> own.OpenAsync token), token)
                    note $"opens {own.Url}"

                    if not hasCopy && number > settings.Brokers - settings.Links.Linked then
                        port <- world.NewPort(number, this.Process)

                    let options =
                        world.OptionsOf(number, time, Action<string> note, port, PairTuning world)

                    let measures = StoreMeasures(time, Outage = StoreOutage((fun _ -> ()), time))

                    Determinism.set options [
                        nameof options.Stores, box stores
                        nameof options.Disruptions, stack.Disruptions
                        nameof options.Clients, stack.Listeners

                        if not hasCopy && settings.Has Feature.Tables then
                            let line = Line.Of(this.Process, fun () -> world.FaultsOf world.Lake)
                            nameof options.Lake, box (world.OpenLake(line, time))
                    ]
                    |> ignore

                    return! Engine.OpenAsync(new MeasuredStore(store, measures), options, token)
                }

            return!
                if isNull stores then
                    start none
                else
                    stores.StartAsync(Func<_, _> start, none)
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
        let given = Array.copy (defaultArg this.Flags pair.Given)
        this.Process <- pair.NewProgram name
        stack <- world.NewStack(name, this.Process)

        let run () =
            task {
                let mutable switched: StorePair = null

                while findings.Violations.Count = 0 && given.Length > 0 do
                    try
                        let opening = this.Open(given, switched)
                        switched <- null
                        let! engine = opening
                        let! stores = this.Serve engine
                        switched <- stores
                    with
                    | :? ClusterMovedException
                    | :? StoreUnavailableException as failure -> note $"starts again: {failure.Message}"
                    | :? StoreRefusedException as failure when hasCopy ->
                        note $"is refused: {failure.Message}"
                        do! Task.Delay(TimeSpan.FromSeconds 10.0, this.Process.Time)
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
