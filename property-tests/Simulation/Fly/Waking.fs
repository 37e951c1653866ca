/// The requests of a used cluster that wakes, and the work that it does or leaves.
module internal Tansu.PropertyTests.Simulation.Waking

open System
open System.Collections.Generic
open System.IO
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.PropertyTests

let private daySeconds = 24.0 * 3600.0

let private start (cluster: SleepingCluster) =
    let broker = SleepingBroker(cluster, "lhr")
    broker, WakingClient(cluster, broker)

/// Leaves a large state, and long runs of small entries in both logs.
let private fill (client: WakingClient) =
    task {
        for number in 1..100 do
            do! client.Create($"topic-{number}", [])
            do! client.Commit(String('g', 10_000) + string number, "topic-1")

        for _ in 1..900 do
            do! client.Write("topic-1", "key", "value")
    }

/// Checks the requests up to the first acknowledgement, and the most that are in flight at once.
let private expectWake (cluster: SleepingCluster) maxRequests maxConnections (wake: unit -> SleepingBroker) =
    task {
        let sent = List<TimeSpan>()
        let delay = TimeSpan.FromMilliseconds 70.0

        cluster.OnRequest <-
            fun _ ->
                sent.Add cluster.Scheduler.Now
                Some { Faults.none with Delay = delay }

        do! (wake ()).Produce true

        let inFlightAt time =
            sent.FindAll(fun other -> other <= time && other > time - delay * 2.0).Count

        Expect.isLessThanOrEqual sent.Count maxRequests "requests"
        Expect.isLessThanOrEqual (sent |> Seq.map inFlightAt |> Seq.max) maxConnections "requests in flight"
    }

let private usedStart isKilled maxRequests maxConnections (cluster: SleepingCluster) =
    task {
        let broker, client = start cluster
        do! broker.Produce true
        do! fill client
        if isKilled then broker.Kill() else do! broker.Stop()
        do! cluster.Sleep daySeconds
        do! expectWake cluster maxRequests maxConnections (fun () -> SleepingBroker(cluster, "lhr"))
    }

let private slowListing (cluster: SleepingCluster) =
    task {
        let first, _ = start cluster
        do! first.Produce false
        do! first.Stop()
        let slow = { Faults.none with Delay = TimeSpan.FromSeconds 10.0 }
        cluster.OnRequest <- fun key -> if key = "shard-0/entries/" then Some slow else None
        let begun = cluster.Scheduler.Now
        do! SleepingBroker(cluster, "lhr").Produce false
        Expect.equal (int (cluster.Scheduler.Now - begun).TotalSeconds) 1 "seconds until the acknowledgement"
    }

let private resumeBehind (cluster: SleepingCluster) =
    task {
        // The resumed broker would hedge its requests if they became slower.
        cluster.Faults <- { Faults.none with Delay = TimeSpan.FromMilliseconds 70.0 }
        let sleeper, _ = start cluster
        do! sleeper.Produce true
        sleeper.Suspend()
        let other, client = start cluster

        for _ in 1..200 do
            do! client.Write("t", "key", "value")

        do! other.Stop()

        do!
            expectWake cluster 400 32 (fun () ->
                sleeper.Resume()
                sleeper)
    }

let private nothingDue (cluster: SleepingCluster) =
    task {
        let first, client = start cluster
        do! first.Produce true
        do! cluster.Sleep 70.0
        do! client.Abandon("t", "open")
        do! first.Stop()
        let _, client = start cluster
        do! cluster.Sleep 1.0
        let writes = cluster.Writes
        do! cluster.Sleep 55.0
        Expect.equal cluster.Writes writes "writes in the first minute"
        let! stable = client.LastStableOffset "t"
        Expect.equal stable 1L "the transaction has time left"
    }

let private afterOutage (cluster: SleepingCluster) =
    task {
        cluster.Faults <- { Faults.none with Delay = TimeSpan.FromMilliseconds 70.0 }
        let isolated, _ = start cluster
        do! isolated.Produce true
        isolated.SetFaults Faults.away
        cluster.HasLinks <- false
        let other, client = start cluster

        for _ in 1..200 do
            do! client.Write("t", "key", "value")

        do! other.Stop()
        do! expectWake cluster 400 32 (fun () -> isolated)
    }

/// The transaction's stored start time is an hour old, but the transaction is not.
let private transactionAtResume (cluster: SleepingCluster) =
    task {
        let broker, client = start cluster
        do! broker.Produce false
        broker.Freeze()
        do! cluster.Sleep 3600.0
        broker.Resume()
        do! broker.Produce false
        do! client.Abandon("t", "open")
        do! cluster.Sleep 60.0
        let! stable = client.LastStableOffset "t"
        Expect.equal stable 2L "the transaction has time left"
    }

let private wrongStoreClock (cluster: SleepingCluster) =
    task {
        let broker, client = start cluster
        do! broker.Produce false
        do! client.Abandon("t", "open")
        do! cluster.Sleep 5.0
        cluster.Bucket.Skew <- fun () -> TimeSpan.FromHours 1.0
        do! cluster.Sleep 400.0
        let! stable = client.LastStableOffset "t"
        Expect.equal stable 1L "the transaction has time left"
    }

/// The first regular run of maintenance comes after 60 s awake.
let private wrongClock awakeSeconds (cluster: SleepingCluster) =
    task {
        let broker, client = start cluster
        do! broker.Produce false
        do! cluster.Sleep awakeSeconds
        broker.Freeze()
        do! cluster.Sleep daySeconds
        broker.Resume()
        broker.MisleadClock(TimeSpan.FromDays 30.0, TimeSpan.FromSeconds 30.0)
        do! cluster.Sleep 60.0
        let! logStart = client.LogStartOffset "t"
        Expect.equal logStart 0L "the record stays"
    }

let private keyedBytes = 4_000_000L

let private writeKeyed (client: WakingClient) (segmentMs: string) =
    task {
        do! client.Create("keyed", [ "cleanup.policy", "compact"; "segment.ms", segmentMs ])

        for key in 1..40 do
            do! client.Write("keyed", string key, String('v', int keyedBytes / 40))
    }

let private unchangedTopic segmentMs (cluster: SleepingCluster) =
    task {
        let first, client = start cluster
        do! writeKeyed client segmentMs
        do! cluster.Sleep 400.0
        do! first.Stop()
        let downloads = List()

        for hour in 1..24 do
            do! cluster.Sleep 3590.0
            cluster.TransferredBytes <- 0L
            let broker, _ = start cluster
            do! cluster.Sleep 10.0
            do! broker.Stop()

            if cluster.TransferredBytes > keyedBytes / 10L then
                downloads.Add((hour, cluster.TransferredBytes / keyedBytes))

        Expect.sequenceEqual downloads [ 11, 1L; 22, 1L ] "one download in each erasure period"
    }

/// No wake is long enough to read the compacted topic.
let private interrupted (cluster: SleepingCluster) =
    task {
        let first, client = start cluster
        do! writeKeyed client "604800000"
        do! cluster.Sleep 70.0
        let slow = set [ for found in cluster.Bucket.List "blobs/data/" -> found.Key ]
        do! client.Create("doomed", [])
        do! client.Write("doomed", "key", "a secret")
        do! first.Produce false
        do! cluster.Sleep 300.0
        do! client.Delete "doomed"
        do! first.Stop()
        let delayed = { Faults.none with Delay = TimeSpan.FromSeconds 1.4 }
        cluster.OnRequest <- fun key -> if slow.Contains key then Some delayed else None

        for _ in 1..3 do
            do! cluster.Sleep daySeconds
            let broker, _ = start cluster
            do! cluster.Sleep 8.0
            broker.Kill()

        Expect.isFalse (SleepingYear.holds cluster.Bucket "a secret") "the deleted topic is erased"
        cluster.OnRequest <- fun _ -> None
        do! cluster.Sleep 600.0
        cluster.TransferredBytes <- 0L
        start cluster |> ignore
        do! cluster.Sleep 10.0
        Expect.isGreaterThan cluster.TransferredBytes keyedBytes "the interrupted erasure is repeated in its period"
    }

/// Compaction by key takes a quarter of an hour, since it has little memory, and the store is slow for its objects.
let private slowCompaction (cluster: SleepingCluster) =
    task {
        cluster.Tuned <- [ "CompactionMemoryBytes", 400_000L ]
        let _, client = start cluster
        do! client.Create("keyed", [ "cleanup.policy", "compact"; "segment.ms", "600000" ])

        for number in 1..400 do
            do! client.Write("keyed", string (number % 3), String('v', 100_000))

        do! cluster.Sleep 400.0
        let slow = set [ for found in cluster.Bucket.List "blobs/data/" -> found.Key ]
        let reads = List()

        cluster.OnRequest <-
            fun key ->
                if slow.Contains key then
                    reads.Add cluster.Scheduler.Now
                    Some { Faults.none with Delay = TimeSpan.FromSeconds 0.5 }
                else
                    None

        do! client.Create("expiring", [ "retention.ms", "1000" ])

        while reads.Count < 5 do
            do! cluster.Sleep 1.0

        do! client.Write("expiring", "key", "value")
        do! cluster.Sleep 305.0
        let! logStart = client.LogStartOffset "expiring"
        Expect.equal logStart 1L "retention has run within an interval"
        let count = reads.Count
        do! cluster.Sleep 2000.0
        Expect.isGreaterThan reads.Count (count + 10) "compaction by key was still running"
        Expect.isGreaterThan (cluster.Scheduler.Now - Seq.last reads) (TimeSpan.FromSeconds 400.0) "it has ended"
    }

/// A broker that stays awake forgets the clients of before its start after ten minutes.
let private longWake (cluster: SleepingCluster) =
    task {
        let first, client = start cluster
        do! first.Produce false
        do! client.Commit("group", "t")
        do! first.Stop()
        do! cluster.Sleep(30.0 * daySeconds)
        let _, client = start cluster
        do! cluster.Sleep 599.0
        let! before = client.HasOffset("group", "t")
        do! cluster.Sleep 310.0

        let! after =
            WakingClient(cluster, SleepingBroker(cluster, "lhr")).HasOffset("group", "t")

        Expect.equal (before, after) (true, false) "the offset before ten minutes, and after the next run"
    }

/// Compares two days of hourly wakes with their row in cost.md.
let private hourlyBill (cluster: SleepingCluster) =
    task {
        for _ in 1..48 do
            let broker, client = start cluster
            do! broker.Produce true
            do! client.Commit("group", "t")
            do! cluster.Sleep 60.0
            do! broker.Stop()
            do! cluster.Sleep 3540.0

        let writes = int64 (cluster.Writes + cluster.Bucket.Listings)

        let counts =
            S3RequestCounts(writes, int64 cluster.Requests.Count - writes, 0L, 0L, 0L)

        let page = File.ReadLines $"{Machine.repository}/docs/operations/cost.md"
        let row = page |> Seq.find _.Contains("once an hour")
        let published = float (row.Split('$').[1].TrimEnd(' ', '|'))
        let counted = 15.0 * StorePrices.S3.PriceOf counts
        Expect.isLessThan (abs (counted - published)) 0.01 $"the difference from {counted} dollars"
    }

let private threeWeeks sleep cluster =
    task {
        let! missed, _ = SleepingYear.live sleep 21 10.0 cluster
        Expect.equal missed [] "missed deadlines"
    }

let scenarios: (string * (SleepingCluster -> Task<unit>)) list = [
    "a used cluster starts after a shutdown", usedStart false 40 16
    "a used cluster starts after a kill", usedStart true (40 + 2 * 256) 32
    "a start does without a slow listing", slowListing
    "a broker resumes far behind", resumeBehind
    "a restart with nothing due", nothingDue
    "a wall clock that is ahead after a resume", wrongClock 70.0
    "a regular run while the wall clock is ahead", wrongClock 45.0
    "a transaction that begins before the clock is corrected", transactionAtResume
    "a store whose clock jumps ahead", wrongStoreClock
    "a broker recovers from an outage far behind", afterOutage
    "an unchanged compacted topic", unchangedTopic "1000"
    "an unchanged active segment", unchangedTopic "604800000"
    "interrupted erasures", interrupted
    "retention beside a slow compaction by key", slowCompaction
    "offsets after a long wake", longWake
    "the bill of hourly wakes", hourlyBill
    "three weeks of stops", threeWeeks SleepingYear.Stopped
    "three weeks of suspensions", threeWeeks SleepingYear.Suspended
]
