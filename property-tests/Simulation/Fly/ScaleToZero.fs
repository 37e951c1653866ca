/// Brokers that sleep and wake behind one address: the check between regions, the cost of waking, and failover.
module Tansu.PropertyTests.Simulation.ScaleToZero

open System
open System.IO
open System.Threading.Tasks
open Expecto
open Tansu.PropertyTests

let private started (cluster: SleepingCluster) region =
    task {
        let broker = SleepingBroker(cluster, region)
        do! broker.Produce true
        do! cluster.Sleep 2.0
        return broker
    }

/// Sends each broker one record per second, whatever becomes of it.
let private load (cluster: SleepingCluster) (brokers: SleepingBroker list) seconds =
    task {
        for _ in 1..seconds do
            brokers |> List.iter (fun broker -> broker.Produce false |> ignore)
            do! cluster.Sleep 1.0
    }

/// Each broker has run while the other slept. `wake` gets them in that state, and returns the two that then run.
let private meeting wake hasLinks isUnsafe (cluster: SleepingCluster) =
    task {
        cluster.HasLinks <- hasLinks
        cluster.IsUnsafe <- isUnsafe
        let! first = started cluster "lhr"
        first.Suspend()
        let! second = started cluster "ams"
        do! cluster.Sleep 70.0
        second.Suspend()
        do! cluster.Sleep 600.0
        let (older: SleepingBroker), (newer: SleepingBroker) = wake cluster first second
        do! load cluster [ older; newer ] 10

        if isUnsafe then
            Expect.isTrue newer.Exited.IsCompleted "the broker of the newer region exits"
            Expect.stringContains newer.Exited.Result "not safe for brokers in both lhr and ams" "the reason"
        else
            Expect.isNonEmpty (cluster.Bucket.List "regions/passed") "the check has passed"

        do! cluster.Sleep 150.0
        cluster.Requests.Clear()
        do! cluster.Sleep 30.0
        Expect.isFalse (cluster.Requests.Contains "regions/") "idle brokers stop checking"
        do! older.Produce false
    }

let private resumed (broker: SleepingBroker) =
    broker.Resume()
    broker

let private wakings = [
    "both resume", (fun _ first second -> resumed first, resumed second)
    "the newer region starts", (fun cluster first _ -> resumed first, SleepingBroker(cluster, "ams"))
    "the older region starts", (fun cluster _ second -> SleepingBroker(cluster, "lhr"), resumed second)
]

/// Counts the store requests in sequence from a wake to the first acknowledgement.
let private tripsOf (cluster: SleepingCluster) isIdempotent (wake: unit -> SleepingBroker) =
    task {
        // The simulated network adds an average of 15 ms to each round trip.
        cluster.Faults <- { Faults.none with Delay = TimeSpan.FromMilliseconds 70.0 }
        cluster.Findings.Note "the wake"
        let begun = cluster.Scheduler.Now
        let broker = wake ()
        do! broker.Produce isIdempotent
        cluster.Findings.Note "the acknowledgement"

        let trips =
            int (Math.Round((cluster.Scheduler.Now - begun).TotalMilliseconds / 155.0))

        cluster.Faults <- Faults.none
        do! cluster.Sleep 5.0
        return broker, trips
    }

/// Compares the cost of waking with its row in the guide. `sleep` returns the function that wakes a broker.
let private published (row: string) (sleep: SleepingCluster -> SleepingBroker -> unit -> SleepingBroker) cluster =
    task {
        let! first = started cluster "lhr"
        let mutable broker = first
        let guide = File.ReadLines $"{Machine.repository}/docs/guides/fly.md"
        let cells = (guide |> Seq.find _.Contains($"| {row} |")).Split '|'

        for isIdempotent, most in [ false, int cells[2]; true, int cells[3] ] do
            do! cluster.Sleep 135.0
            let wake = sleep cluster broker
            do! cluster.Sleep(12.0 * 3600.0)
            let! woken, trips = tripsOf cluster isIdempotent wake
            broker <- woken

            // The write saves a request if it gets ahead of overdue maintenance.
            Expect.contains [ most - 1; most ] trips $"{trips} requests, where fly.md has {most}"
    }

let private startsAtOnce (leave: SleepingBroker -> unit) (seconds: float) (cluster: SleepingCluster) =
    task {
        for region in [ "lhr"; "ams"; "syd"; "lhr" ] do
            let begun = cluster.Scheduler.Now
            let broker = SleepingBroker(cluster, region)
            do! broker.Produce true
            Expect.isLessThan (cluster.Scheduler.Now - begun).TotalSeconds 0.5 $"the start in {region}"
            leave broker
            do! cluster.Sleep seconds
    }

let private unsafeStart (cluster: SleepingCluster) =
    task {
        cluster.IsUnsafe <- true
        let! first = started cluster "lhr"

        // The platform restarts a broker that has exited.
        for _ in 1..3 do
            let producing = SleepingBroker(cluster, "ams").Produce false
            do! load cluster [ first ] 12
            Expect.isTrue producing.IsFaulted "the newer region acknowledges nothing"

        do! first.Produce false
    }

/// Returns two connected brokers, of which the first writes.
let private pair (cluster: SleepingCluster) =
    task {
        let! first = started cluster "lhr"
        let! second = started cluster "lhr"
        return first, second
    }

let private failover sharesAddress (cluster: SleepingCluster) =
    task {
        cluster.SharesAddress <- sharesAddress
        let! first, second = pair cluster
        first.SetFaults Faults.away
        do! load cluster [ first; second ] 8
        Expect.equal (first.IsListening, second.IsListening) (not sharesAddress, true) "one has lost the store"
        second.SetFaults Faults.away
        do! load cluster [ first; second ] 8
        Expect.isTrue second.IsListening "both have lost the store"
        do! second.Stop()
        do! cluster.Sleep 30.0
        Expect.isTrue first.IsListening "the last broker accepts connections"
    }

let private totalOutage (cluster: SleepingCluster) =
    task {
        let! first, second = pair cluster
        cluster.Faults <- Faults.away
        do! load cluster [ first; second ] 10
        Expect.isTrue (first.IsListening && second.IsListening) "the store has failed for all"
        cluster.Wires.Cut(first.Number, second.Number, TimeSpan.FromHours 1.0)
        cluster.Wires.Cut(second.Number, first.Number, TimeSpan.FromHours 1.0)

        for isListening in [ false; true; false ] do
            do! cluster.Sleep 19.0
            Expect.equal first.IsListening isListening "without store and peers, the port opens in turns"

        cluster.Faults <- Faults.none
        do! cluster.Sleep 35.0
        do! first.Produce false
    }

/// The entries of its former peers make an isolated broker invite the abandoned rack.
let private isolation (cluster: SleepingCluster) =
    task {
        cluster.SharesAddress <- false
        let! abandoned = started cluster "ams"
        do! abandoned.Stop()
        let! first, second = pair cluster
        let! isolated = started cluster "lhr"
        do! cluster.Sleep 150.0

        for other in [ first; second ] do
            cluster.Wires.Cut(isolated.Number, other.Number, TimeSpan.FromHours 1.0)
            cluster.Wires.Cut(other.Number, isolated.Number, TimeSpan.FromHours 1.0)

        do! load cluster [ first; second ] 30
        let! count = first.CountNodes()
        Expect.equal count 2 "the isolated node stays withdrawn"
    }

let private scenarios: (string * (SleepingCluster -> Task<unit>)) list = [
    for name, wake in wakings do
        $"{name} on an unsafe store", meeting wake true true
        $"{name} on an unsafe store without links", meeting wake false true
    "both resume on a safe store", meeting (snd wakings.Head) true false
    "a start beside a busy region on an unsafe store", unsafeStart
    "a start after a shutdown elsewhere", startsAtOnce (fun broker -> broker.Stop() |> ignore) 1.0
    "a start after a crash elsewhere", startsAtOnce _.Kill() 1.0
    "a start while other regions sleep", startsAtOnce _.Suspend() 60.0
    "the cost of a resume",
    published "Suspended" (fun _ broker ->
        broker.Suspend()
        fun () -> resumed broker)
    "the cost of a start",
    published "Stopped" (fun cluster broker ->
        broker.Stop() |> ignore
        fun () -> SleepingBroker(cluster, "lhr"))
    "the cost of a start in a new region",
    published "Stopped" (fun cluster broker ->
        broker.Stop() |> ignore
        fun () -> SleepingBroker(cluster, $"region-{broker.Number}"))
    "a failover behind one address", failover true
    "a failover between two addresses", failover false
    "an outage of all brokers", totalOutage
    "an isolated broker beside an abandoned rack", isolation
]

/// Runs scenarios. The arguments are a seed, and names. Named scenarios run alone, and print their requests.
let private checkAll (scenarios: (string * (SleepingCluster -> Task<unit>)) list) (arguments: string list) =
    let seed = int arguments.Head

    let failures = [
        for name, scenario in
            List.filter (fun (name, _) -> arguments.Tail.IsEmpty || List.contains name arguments) scenarios do
            let scheduler = Scheduler(Random seed, 20_000_000)
            let findings = Findings((fun () -> scheduler.Now), List.contains name arguments)

            let live main =
                scenario (SleepingCluster(scheduler, findings, main))

            let outcome =
                Harness.run (Trial.ofSeed "Sound" seed) Map.empty scheduler findings Harness.isBug ignore live

            for violation in outcome.Violations -> $"{name}: {violation}"
    ]

    failures |> List.iter Console.Out.WriteLine
    min 1 failures.Length

/// A run takes over its process, so the test starts this command.
let command = "scale-to-zero"

let check arguments =
    checkAll
        (scenarios
         @ Waking.scenarios
         @ MergingFromMemory.scenarios
         @ SharedCleaning.scenarios
         @ SleepingYear.shortScenarios)
        arguments

let yearCommand = "sleeping-year"

let checkYear arguments =
    checkAll SleepingYear.scenarios arguments

let tests =
    testList "simulation" [
        testCase "brokers that scale to zero check their regions, wake quickly and fail over" (fun () ->
            Machine.expectSuccess [ "dotnet"; Machine.runner; command; string (int Check.seed) ]
            |> ignore)
        testCase "a year of short wakes keeps all deadlines, and nothing grows" (fun () ->
            Machine.expectSuccess [ "dotnet"; Machine.runner; yearCommand; string (int Check.seed) ]
            |> ignore)
        |> Tier.all
    ]
