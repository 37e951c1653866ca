// Brokers that are given two stores, and open the cluster again when it moves.
namespace Tansu.PropertyTests.Simulation

open System
open System.Threading.Tasks
open Tansu.Adapters.Stores
open Tansu.Broker.Runtime
open Tansu.CommandLine
open Tansu.Domain
open Tansu.Engine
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

    let scheduler, settings = world.Scheduler, world.Settings

    /// A broker beyond those of the settings runs on a copy, without links or a lake.
    let hasCopy = number > settings.Brokers

    let mutable port: LinkPort = null
    let mutable stack: BrokerStack = null

    let note (text: string) =
        findings.Note $"{name}: {text}"

        if text.Contains "is resynchronizing" then
            findings.Count "standbys that have missed trimmed entries"

        if text.StartsWith "Reloading the cluster" then
            findings.Count "reloads beside a standby"

        let alarms = [ "is older than its standby"; "diverged"; "is a copy"; "corrupt"; "has lost" ]

        if not (hasCopy || pair.IsRewound) && alarms |> List.exists text.Contains then
            findings.Violation $"false alarm of {name}: {text}"

    member _.Name = name
    member val Process: Process = null with get, set

    /// The open cluster; null while the broker is down, starting or moving.
    member val Engine: Engine = null with get, set

    /// The epoch of the store that has served the broker's latest requests.
    member val Epoch = 0 with get, set

    /// The URL of a store that only this broker cannot reach.
    member val CutOffFrom = "" with get, set

    /// The stores of the next start, if they are not those of the pair. Without any, the broker stays down.
    member val Flags: Site[] option = None with get, set

    member private this.Observer = {
        new BrokerObserver() with
            member _.OnServing(broker, _) =
                note $"serves from {broker.StoreDescription}"
                this.Engine <- broker.Cluster
                this.Epoch <- RememberedIds.storeEpoch broker.Cluster.Catalog.EpochStarts

            member _.OnLeaving _ = this.Engine <- null
    }

    member this.Start() =
        let given = defaultArg this.Flags pair.Given |> Array.map _.Url
        let own = pair.NewProgram name
        let opener = pair.OpenerOf(own, (fun one -> one.Url = this.CutOffFrom), hasCopy)

        let flags =
            BrokerOptions.Defaults
                .With(BrokerFlags.StorageEngine, defaultArg (Array.tryItem 0 given) "null://")
                .With(BrokerFlags.StandbyStore, Option.toObj (Array.tryItem 1 given))

        this.Process <- own
        stack <- world.NewStack(name, own, flags, note)

        if not hasCopy && number > settings.Brokers - settings.Links.Linked then
            stack.OpenLinks <-
                fun () ->
                    port <- world.NewPort(number, own)
                    port

        if not hasCopy && settings.Has Feature.Tables then
            stack.OpenLake <- fun () -> world.OpenLake(Line.Of(own, (fun () -> world.FaultsOf world.Lake)), own.Time)

        let run () =
            task {
                try
                    do! stack.Run(opener, (fun () -> world.OptionsOf(number, PairTuning world)), this.Observer)
                with
                | :? ClusterMovedException
                | :? StoreUnavailableException as failure -> note $"exits: {failure.Message}"
                | :? StoreRefusedException as failure when hasCopy ->
                    note $"is refused: {failure.Message}"
                    do! Task.Delay(TimeSpan.FromSeconds 10.0, own.Time)
                | failure -> findings.Violation $"{name} ends: {failure}"

                this.Restart()
            }

        if given.Length > 0 then
            scheduler.Spawn(own, run) |> ignore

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
