/// Real brokers in virtual time, which a scripted scenario starts, stops and talks to.
module Tansu.PropertyTests.Simulation.ScriptedFleet

open System
open System.Collections.Generic
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Broker.Runtime
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.CommandLine

let timeout = TimeSpan.FromSeconds 30.0

/// Brokers with the node ids 1, 2 and so on, which share a bucket with the topic `t`. Balanced brokers share
/// an address, but clients still choose the broker of each connection.
type Fleet(count: int, isLinked: bool, seed: int, ?isBalanced: bool) =
    let scheduler = Scheduler(Random seed, 2_000_000)
    let findings = Findings((fun () -> scheduler.Now), false)
    let tcp = Tcp scheduler
    let bucket = Bucket("s3://cluster", scheduler, ignore)
    let wires = Wires(scheduler, findings, LinkFaults.none)
    let linkPorts = Dictionary<string, LinkPort>()
    let stops = Dictionary<int, unit -> Task<unit>>()
    let mutable clients = Unchecked.defaultof<Process>
    let mutable faults = Faults.none
    let engines = Dictionary<int, Engine>()
    let places, slowMs = Dictionary<int, int>(), Dictionary<int, int>()
    let cutOffUntil = Dictionary<int, TimeSpan>()
    let mutable storePlace = 0

    let oneWay (roundTripMs: int) =
        TimeSpan.FromMilliseconds(float (abs roundTripMs) / 2.0)

    do wires.Distance <- fun one other -> oneWay (places.GetValueOrDefault one - places.GetValueOrDefault other)

    let faultsOf (number: int) =
        let distance = oneWay (places.GetValueOrDefault number - storePlace)

        if scheduler.Now < cutOffUntil.GetValueOrDefault number then
            Faults.away
        else
            { faults with Delay = faults.Delay + distance + oneWay (slowMs.GetValueOrDefault number) }

    let start (number: int) =
        let host = $"broker-{number}"
        let owner = scheduler.NewProcess(host, TimeSpan.Zero)
        let isShared = defaultArg isBalanced false
        let advertised = if isShared then "balancer" else host

        let flags =
            BrokerOptions.Defaults
                .With(BrokerFlags.StorageEngine, bucket.Url)
                .With(BrokerFlags.BalanceConnections, isShared)
                .With(
                    BrokerFlags.Rack,
                    (if places.ContainsKey number then
                         $"{places[number]}-ms"
                     else
                         null)
                )

        let stack =
            BrokerStack(tcp, owner, host, flags, 128L <<< 20, ignore, findings.Violation, advertised = advertised)

        if isLinked then
            stack.OpenLinks <- fun () -> new LinkPort(wires, linkPorts, number, owner, (fun _ message -> message))

        let openStore _ options token : Task<IStore> =
            task {
                let place = BucketPlace(bucket, Line.Of(owner, fun () -> faultsOf number))
                let! store = S3Store.OpenAsync(place, options, null, token)

                Determinism.set store.Limits [ nameof store.Limits.NeedsVerification, box false ]
                |> ignore

                return store :> IStore
            }

        let observer = {
            new BrokerObserver() with
                member _.OnServing(broker, _) = engines[number] <- broker.Cluster
        }

        let run () =
            task { do! stack.Run(StoreOpener openStore, (fun () -> []), observer) }

        let running = scheduler.Spawn(owner, run)

        stops[number] <-
            fun () ->
                scheduler.After(owner, TimeSpan.Zero, stack.Stop)
                running

    member _.Sleep(ms: int) =
        Task.Delay(TimeSpan.FromMilliseconds(float ms), clients.Time)

    member _.Connect(number: int) =
        WireClient(tcp, clients, $"broker-{number}")

    member _.Now = scheduler.Now
    member _.Random = scheduler.Random

    /// Connects from another machine, which has its own address and `client.id`.
    member _.NewMachine(name: string) =
        let machine = scheduler.NewProcess(name, TimeSpan.Zero)
        fun (number: int) -> WireClient(tcp, machine, $"broker-{number}")

    member _.Start(number: int) = start number

    /// Keeps a broker from connecting to the others, as a missing firewall rule does.
    member _.Isolate(number: int) =
        for other in List.except [ number ] [ 1..12 ] do
            wires.Cut(number, other, TimeSpan.FromHours 1.0)

    /// Cuts the connection between two brokers for good.
    member _.Disconnect(one: int, other: int) =
        wires.Cut(one, other, TimeSpan.FromHours 1.0)
        wires.Cut(other, one, TimeSpan.FromHours 1.0)

    /// Makes the connections between brokers lose every larger message.
    member _.LimitMessages(bytes: int) = wires.MaxMessageBytes <- bytes

    /// Cuts a broker off from the store and from all other brokers.
    member _.CutOff(number: int, span: TimeSpan) =
        cutOffUntil[number] <- scheduler.Now + span

        for other in List.except [ number ] [ 1..12 ] do
            wires.Cut(number, other, span)
            wires.Cut(other, number, span)

    /// Puts a broker on a line on which distances are round trips in milliseconds. Each place is a rack.
    member _.Place(number: int, place: int) = places[number] <- place

    /// The store's place on that line. The store and all brokers begin at 0.
    member _.StorePlace
        with set (place: int) = storePlace <- place

    /// Adds milliseconds to the store requests of one broker.
    member _.Slow(number: int, ms: int) = slowMs[number] <- ms

    /// The cluster as a running broker sees it.
    member _.Engine(number: int) : Engine = engines[number]

    /// Counts the objects with a prefix that are written from now on.
    member _.CountWrites(prefix: string) =
        let count = ref 0

        bucket.OnStored <-
            fun key _ ->
                if key.StartsWith(prefix, StringComparison.Ordinal) then
                    count.Value <- count.Value + 1

        count

    member _.Disturb(storeFaults: Faults) = faults <- storeFaults

    /// Signals a broker, and checks that it exits in time.
    member _.Stop(number: int, withinMs: int) : Task =
        task {
            let begun = scheduler.Now
            do! stops[number]()
            Expect.isLessThan (int (scheduler.Now - begun).TotalMilliseconds) withinMs "milliseconds to stop"
        }

    /// Runs a scenario, and returns its failures.
    member this.Run(scenario: Fleet -> Task<unit>) =
        let live (owner: Process) =
            task {
                clients <- owner

                for number in 1..count do
                    start number
                    do! this.Sleep 40_000

                let admin = this.Connect 1

                let! _ =
                    admin.Send<_, CreateTopicsResponse>(timeout, 7, AdminRequests.createTopic timeout "t" 4 Map.empty)

                admin.Close()
                do! this.Sleep 100
                do! scenario this
            }

        (Harness.run (Trial.ofSeed "Sound" seed) Map.empty scheduler findings Harness.isBug ignore live).Violations

let expect (error: ErrorCode) (sent: Task<'Response>) : Task =
    task {
        let! response = sent
        Expect.equal (Clients.Errors.firstIn response) error typeof<'Response>.Name
    }

let introduce (software: string) (version: string) (client: WireClient) =
    let hello =
        ApiVersionsRequest(ClientSoftwareName = software, ClientSoftwareVersion = version)

    expect ErrorCode.None (client.Send<_, ApiVersionsResponse>(timeout, 3, hello))
