/// The bytes that busy brokers read from the store for merging, also when the store or a broker fails.
module internal Tansu.PropertyTests.Simulation.MergingFromMemory

open System
open System.Threading.Tasks
open Expecto
open Tansu.PropertyTests

/// Brokers upload records of this size themselves, instead of forwarding them.
let private records, recordBytes = 20, 300_000

let private valueOf (topic: string) (number: int) =
    $"{topic}-{number}".PadRight(recordBytes, '.')

/// Starts brokers with their own racks and addresses, and writes a topic through each. Returns before they merge.
let private fill (count: int) (unmergedBytes: int64) (cluster: SleepingCluster) =
    task {
        cluster.SharesAddress <- false

        cluster.Tuned <- [
            "CacheBytes", 700_000L
            "UnmergedBytes", unmergedBytes
            "CompactionMemoryBytes", 2_000_000L
        ]

        let brokers = ResizeArray()

        for number in 1..count do
            brokers.Add(SleepingBroker(cluster, $"zone{number}"))
            do! brokers[number - 1].Produce false

        do! cluster.Sleep 5.0

        let write (broker: SleepingBroker) : Task =
            task {
                let client, topic = WakingClient(cluster, broker), $"t{broker.Number}"
                do! client.Create(topic, [])

                for number in 1..records do
                    do! client.Write(topic, "key", valueOf topic number)
            }

        do! Task.WhenAll(Seq.map write brokers)
        return List.ofSeq brokers
    }

/// Waits for merging, and has a new broker read all records. Returns the share that merging has read from the store.
let private merge (count: int) (cluster: SleepingCluster) =
    task {
        let before = set [ for found in cluster.Bucket.List "blobs/data/" -> found.Key ]
        cluster.TransferredBytes <- 0L
        do! cluster.Sleep 85.0

        let mergedBytes =
            cluster.Bucket.List "blobs/data/"
            |> Seq.sumBy (fun found ->
                if before.Contains found.Key then
                    0L
                else
                    found.Content.LongLength)

        Expect.equal (int (mergedBytes / int64 recordBytes)) (count * records) "records in segments"
        let share = float (cluster.TransferredBytes - mergedBytes) / float mergedBytes
        let client = WakingClient(cluster, SleepingBroker(cluster, "new"))

        for number in 1..count do
            let! values = client.ReadAll $"t{number}"
            Expect.isTrue (values = List.map (valueOf $"t{number}") [ 1..records ]) $"the records of t{number}"

        return share
    }

let private expectShare (low: float) (high: float) (share: float) =
    Expect.isTrue (low <= share && share <= high) $"merging has read {share} of the bytes, not {low} to {high}"

let private steady count unmergedBytes low high cluster =
    task {
        let! _ = fill count unmergedBytes cluster
        let! share = merge count cluster
        expectShare low high share
    }

let private outage (cluster: SleepingCluster) =
    task {
        let! _ = fill 1 2_500_000L cluster
        cluster.Faults <- { Faults.none with FailsBefore = 1.0; ReadFails = 1.0 }
        do! cluster.Sleep 600.0
        cluster.Faults <- Faults.none
        let! share = merge 1 cluster
        expectShare 0.5 1.1 share
    }

let private lostUploader (lose: SleepingBroker -> unit) (cluster: SleepingCluster) =
    task {
        let! brokers = fill 3 50_000_000L cluster
        lose brokers[2]
        let! share = merge 3 cluster
        expectShare 0.3 0.5 share
    }

let scenarios: (string * (SleepingCluster -> Task<unit>)) list = [
    "one broker merges from memory", steady 1 50_000_000L 0.0 0.01
    "three brokers merge their own uploads", steady 3 50_000_000L 0.0 0.1
    // The memory holds 8 of 20 records. The share also counts the snapshots and entries of that time.
    "a broker with little memory merges a part from it", steady 1 2_500_000L 0.4 0.61
    "brokers that retain nothing merge from the store", steady 3 0L 0.8 1.2
    "the store fails while the memory for merging is full", outage
    "the broker with the bytes to merge is killed", lostUploader _.Kill()
    "the broker with the bytes to merge is suspended", lostUploader _.Suspend()
]
