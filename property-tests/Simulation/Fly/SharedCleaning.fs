/// Brokers compact each other's topics by key, in which aborted transactions follow the committed ones.
module internal Tansu.PropertyTests.Simulation.SharedCleaning

open System.Threading.Tasks
open Expecto
open Tansu.PropertyTests

let private topics = [ for number in 1..8 -> $"t{number}" ]
let private keys = [ 1..5 ]

/// Each topic is too large to share a job with another.
let private valueOf (key: int) (round: int) = $"{key}-{round}".PadRight(5_000, '.')

/// Each key has another last committed round.
let private isCommitted (key: int) (round: int) = round = 1 || round = key

let private write (client: WakingClient) (topic: string) : Task =
    task {
        let configs = [
            "cleanup.policy", "compact"
            "segment.ms", "1"
            "min.cleanable.dirty.ratio", "0"
        ]

        do! client.Create(topic, configs)

        for round in 1..6 do
            for key in keys do
                do! client.Transact(topic, $"{topic}-{key}", valueOf key round, isCommitted key round)

        do! client.Write(topic, "end", "end")
    }

let private abortedValuesGo (cluster: SleepingCluster) =
    task {
        cluster.SharesAddress <- false
        cluster.Tuned <- [ "CompactionMemoryBytes", 400_000L; "CleaningJobs", 1 ]
        let brokers = [ for number in 1..3 -> SleepingBroker(cluster, $"zone{number}") ]

        for broker in brokers do
            do! broker.Produce false

        do! Task.WhenAll [ for topic in topics -> write (WakingClient(cluster, brokers.Head)) topic ]
        do! cluster.Sleep 700.0
        Expect.isTrue (cluster.Findings.Counts.ContainsKey "calls of clean") "peers have got jobs"
        let reader = WakingClient(cluster, brokers[1])

        for topic in topics do
            let! values = reader.ReadAll topic
            let expected = [ for key in keys -> $"{key}-{key}" ] @ [ "end" ]
            Expect.equal [ for value in values -> value.TrimEnd '.' ] expected $"the values of {topic}"
    }

let scenarios: (string * (SleepingCluster -> Task<unit>)) list = [
    "peers remove aborted values and keep the last committed ones", abortedValuesGo
]
