/// Properties of liveness, renewal and leaving, for brokers that share a metadata log. Tests Catalog/NodeWatch.fs.
module Tansu.PropertyTests.Domain.NodeWatches

open System
open Expecto
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Domain.Given

/// The lease period in seconds, which are the steps of this model.
let private period = 12

let private seconds (count: int) = TimeSpan.FromSeconds(float count)

type private Log(isReadingFree: bool) =
    member val State = catalog [] with get, set
    member val TimeMs = 0L with get, set
    member val Writes = 0 with get, set
    member val TrueTimeMs = 1_000_000_000_000L with get, set
    member _.IsReadingFree = isReadingFree

/// A broker that drives its watch as NodeLease does, without notifications from the store.
type private Broker(log: Log, host: string) =
    let mutable nextReadAt = TimeSpan.Zero

    member val Watch = NodeWatch.start host 9092 (seconds period) false log.IsReadingFree with get, set
    member val Now = TimeSpan.Zero with get, set
    member val SkewMs = 0L with get, set
    member val IsLeaving = false with get, set
    member _.Id = (log.State.Nodes.Values |> Seq.find (fun node -> node.Host = host)).Id

    member this.Roles =
        let roles = NodeWatch.roles this.Now false this.IsLeaving this.Watch
        [ for node in roles.Advertised -> node.Id ], List.ofArray roles.Candidates

    member this.Read() =
        let wallClockMs = log.TrueTimeMs + this.SkewMs
        this.Watch <- NodeWatch.learn this.Now wallClockMs log.TimeMs this.IsLeaving log.State.Nodes this.Watch

    member this.Submit command =
        log.TimeMs <- max log.TimeMs (log.TrueTimeMs + this.SkewMs)
        log.Writes <- log.Writes + 1

        for event in (Catalog.decide catalogSettings log.State command (at log.TimeMs)).Events do
            log.State <- Catalog.evolve catalogSettings log.State event

        this.Read()

    member this.Start() =
        this.Read()
        this.Submit(NodeWatch.registration this.Now this.Watch)
        nextReadAt <- this.Now + NodeWatch.readInterval this.Now this.Watch
        this

    member this.Tick() =
        this.Now <- this.Now + seconds 1

        if this.Now >= nextReadAt then
            this.Read()

            if NodeWatch.isRegistrationDue this.Now this.Watch then
                this.Submit(NodeWatch.registration this.Now this.Watch)

            nextReadAt <- this.Now + NodeWatch.readInterval this.Now this.Watch

    member this.Leave() =
        this.IsLeaving <- true
        this.Read()

        for id in
            [ for node in NodeWatch.unconfirmed this.Now this.Watch -> node.Id ]
            @ [ this.Id ] do
            this.Submit(DeregisterNode id)

/// Runs these brokers. The monotonic clocks of all others are frozen.
let private run (log: Log) count (brokers: Broker list) =
    for _ in 1..count do
        log.TrueTimeMs <- log.TrueTimeMs + 1000L

        for broker in brokers do
            broker.Tick()

    for broker in brokers do
        let advertised, candidates = broker.Roles
        Expect.isTrue (List.contains broker.Id candidates) "a running broker can always lead"
        Expect.isTrue (candidates |> List.forall (fun id -> List.contains id advertised)) "leaders are advertised"

let private expectAgreement (brokers: Broker list) =
    let ids = brokers |> List.map _.Id |> List.distinct |> List.sort

    for broker in brokers do
        Expect.equal broker.Roles (ids, ids) "exactly the running nodes are live"

let private settled log hosts =
    let brokers = [ for host in hosts -> Broker(log, host).Start() ]
    run log (2 * period) brokers
    brokers

type Disruption =
    | Joins of address: byte * skewHours: sbyte
    | Crashes
    | Leaves
    | WallClockJumps of hours: sbyte
    | IsSuspended of duration: byte * isFrozen: bool
    | IsRevoked

let private disrupt log (brokers: Broker list) (disruption, victim: byte, pause: byte) =
    let broker = brokers[int victim % brokers.Length]
    let others = List.except [ broker ] brokers

    let running =
        match disruption with
        | Joins(address, hours) ->
            Broker(log, $"{address % 4uy}", SkewMs = int64 hours * 3_600_000L).Start()
            :: brokers
        | Crashes
        | Leaves when others.IsEmpty -> brokers
        | Crashes -> others
        | Leaves ->
            broker.Leave()
            others
        | WallClockJumps hours ->
            broker.SkewMs <- int64 hours * 3_600_000L
            brokers
        | IsSuspended(duration, isFrozen) ->
            let count = int duration % (4 * period)
            run log count others

            if isFrozen then
                broker.SkewMs <- broker.SkewMs - 1000L * int64 count
            else
                broker.Now <- broker.Now + seconds count

            brokers
        | IsRevoked ->
            brokers.Head.Submit(DeregisterNode broker.Id)
            brokers

    run log (int pause % period) running
    running

let tests =
    testList "node watches" [
        Check.property "brokers agree on the live nodes after crashes, suspensions and clock jumps"
        <| fun isReadingFree disruptions ->
            let log = Log isReadingFree

            let brokers =
                List.fold (disrupt log) (settled log [ "0"; "1" ]) (List.truncate 10 disruptions)

            run log (4 * period) brokers

            for _ in 1..period do
                run log 1 brokers
                expectAgreement brokers

        Check.property "jumps of wall clocks neither remove a node nor add a renewal"
        <| fun isReadingFree (jumps: (byte * sbyte) list) ->
            let log = Log isReadingFree
            let brokers = settled log [ "a"; "b"; "c" ]

            for victim, hours in List.truncate 10 jumps do
                let before = log.Writes
                brokers[int victim % 3].SkewMs <- int64 hours * 3_600_000L
                run log (period / 3) brokers
                expectAgreement brokers
                Expect.equal (log.Writes - before) 3 "each node renews once per read interval"

        Check.property "a crashed node expires within a lease period and a read, and the survivor then stops writing"
        <| fun isReadingFree (phase: byte) ->
            let log = Log isReadingFree
            let brokers = settled log [ "a"; "b" ]
            run log (int phase % period) brokers
            run log (period / 2) brokers.Tail
            Expect.equal brokers[1].Roles ([ 1; 2 ], [ 1; 2 ]) "a late renewal is tolerated"
            run log (period / 2 + period / 3) brokers.Tail
            expectAgreement brokers.Tail
            run log period brokers.Tail
            let before = log.Writes
            run log (3 * period) brokers.Tail
            Expect.equal log.Writes before "no renewals"

        Check.property "a resumed broker knows the running nodes after one read"
        <| fun isReadingFree (duration: byte) isFrozen ->
            let log = Log isReadingFree

            let brokers =
                disrupt log (settled log [ "a"; "b"; "c" ]) (IsSuspended(duration, isFrozen), 0uy, 0uy)

            brokers.Head.Read()
            Expect.equal brokers.Head.Roles ([ 1; 2; 3 ], [ 1; 2; 3 ]) "all nodes"

        Check.property "unhealthy and withdrawn nodes have roles only if no other node can"
        <| fun (first, second, third) isWithdrawn ->
            let broker = (settled (Log false) [ "a"; "b"; "c" ]).Head
            let health = [| struct (1, first); struct (2, second); struct (3, third) |]
            let watch = NodeWatch.learnHealth broker.Now health broker.Watch
            let candidates = (NodeWatch.roles broker.Now isWithdrawn false watch).Candidates
            let isExcluded = [ first || isWithdrawn; second; third ]
            let healthy = [| 1..3 |] |> Array.filter (fun id -> not isExcluded[id - 1])
            Expect.equal candidates (if healthy.Length = 0 then [| 1..3 |] else healthy) "candidates"

        testCase "a node that leaves loses its roles at once, and counts as just left for one second"
        <| fun () ->
            let brokers = settled (Log false) [ "a"; "b" ]
            brokers.Head.Leave()

            for broker in brokers do
                broker.Read()
                Expect.equal broker.Roles ([ 2 ], [ 2 ]) "the successor"
                Expect.equal (NodeWatch.justLeft broker.Now [||] broker.Watch |> Array.map _.Id) [| 1 |] "at first"
                Expect.isEmpty (NodeWatch.justLeft (broker.Now + seconds 1) [||] broker.Watch) "a second later"

        testCase "a single broker must renew once when another joins"
        <| fun () ->
            let log = Log false
            let first = Broker(log, "a").Start()
            Broker(log, "b").Start() |> ignore
            first.Read()
            Expect.isTrue (NodeWatch.isLeaseShortened first.Watch) "the new node waits"
            first.Submit(NodeWatch.registration first.Now first.Watch)
            Expect.isFalse (NodeWatch.isLeaseShortened first.Watch) "renewed"

        testCase "old addresses add nothing to the cost of the roles"
        <| fun () ->
            let allocatedAfter count =
                let log = Log false

                for number in 1..count do
                    Broker(log, $"old-{number}").Start().Leave()

                let broker = Broker(log, "new").Start()
                Expect.equal broker.Roles ([ count + 1 ], [ count + 1 ]) "the only node"
                let before = GC.GetAllocatedBytesForCurrentThread()
                broker.Roles |> ignore
                GC.GetAllocatedBytesForCurrentThread() - before

            Expect.isLessThan (allocatedAfter 300) (2L * allocatedAfter 1) "allocated bytes"

        testCase "a broker that comes and goes does not revive a crashed single broker"
        <| fun () ->
            let log = Log false
            Broker(log, "crashed").Start() |> ignore
            Broker(log, "brief").Start().Leave()
            expectAgreement [ Broker(log, "next").Start() ]
    ]
