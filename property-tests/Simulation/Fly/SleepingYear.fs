/// A broker that wakes once a day keeps its deadlines, and its store, state and requests stay level.
module internal Tansu.PropertyTests.Simulation.SleepingYear

open System
open System.Collections.Generic
open System.Text
open System.Threading.Tasks
open Expecto

type Sleep =
    | Stopped
    | Killed
    | Suspended

/// The wakes after a deletion by which its records have left the store, as fly.md states.
let private erasureWakes = 3
let private standbyErasureWakes = 7

/// A running broker trims the metadata log only with its snapshots, and an entry leaves with the fourth.
let private maxMetadataEntries = 4 * 256 + 16

let holds (bucket: Bucket) (text: string) =
    bucket.List ""
    |> Seq.exists (fun found -> Encoding.Latin1.GetString(found.Content).Contains text)

/// Each day deletes the topic and the key of the day before, and leaves a group and a transaction behind.
let private work (client: WakingClient) day =
    task {
        if day = 0 then
            do! client.Create("expiring", [ "retention.ms", "129600000" ])
            do! client.Create("keyed", [ "cleanup.policy", "compact" ])
            do! client.Create("open", [])
        else
            do! client.Delete $"topic-{day - 1}"
            do! client.Write("keyed", $"{day - 1}", null)

        do! client.Create($"topic-{day}", [])
        do! client.Write($"topic-{day}", "key", $"deleted on day {day + 1}.")
        do! client.Write("keyed", $"{day}", $"deleted on day {day + 1}.")
        do! client.Write("expiring", "key", $"deleted on day {day + 2}.")
        do! client.Commit($"group-{day}", "expiring")
        do! client.Abandon("open", $"transaction-{day}")
    }

/// Returns the deadlines that are missed, or met too early, at the end of a wake.
let private findMissed (cluster: SleepingCluster) (client: WakingClient) day =
    task {
        let! logStart = client.LogStartOffset "expiring"
        let! stable = client.LastStableOffset "open"
        let! hasOld = client.HasOffset($"group-{day - 8}", "expiring")
        let! hasRecent = client.HasOffset($"group-{max 0 (day - 6)}", "expiring")

        let keeps wakes bucket =
            holds bucket $"deleted on day {day - wakes}."

        return [
            if logStart <> int64 (max 0 (day - 1)) then
                "retention"
            // Today's open record precedes or follows yesterday's marker.
            if stable <> 2L * int64 day && stable <> 2L * int64 day - 1L then
                "transactions"
            if hasOld || not hasRecent then
                "offsets"
            if Seq.length (cluster.Bucket.List "catalog/entries/") > maxMetadataEntries then
                "trimming"
            if keeps erasureWakes cluster.Bucket then
                "erasure"
            if Option.exists (keeps standbyErasureWakes) cluster.Standby then
                "erasure in the standby"
        ]
    }

let private measure (cluster: SleepingCluster) =
    let snapshot = cluster.Bucket.List "shard-0/snapshots/" |> Seq.tryLast

    Map [
        "objects",
        cluster.Bucket :: Option.toList cluster.Standby
        |> List.sumBy (fun one -> Seq.length (one.List "") - Seq.length (one.List "catalog/entries/"))
        "state", snapshot |> Option.fold (fun _ found -> found.Content.Length) 0
        "requests", cluster.Requests.Count
    ]

/// Returns the measures whose peak is clearly higher in the last quarter. A state's 256 timelines fill up before that.
let private findGrowing (days: Map<string, int> list) = [
    let early, late = List.splitAt (days.Length * 3 / 4) days

    for name in days.Head.Keys do
        let peak = List.map (Map.find name) >> List.max

        if float (peak late) > 1.15 * float (peak early) then
            name
]

/// Returns the missed deadlines and the growing measures.
let live sleep days (awakeSeconds: float) (cluster: SleepingCluster) =
    task {
        let missed, measures = HashSet<string>(), List()
        let mutable broker = SleepingBroker(cluster, "lhr")

        for day in 0 .. days - 1 do
            let client = WakingClient(cluster, broker)
            cluster.Requests.Clear()

            // The day's work precedes or follows maintenance in turns.
            do! cluster.Sleep(if day % 2 = 0 then 0.0 else awakeSeconds)
            do! work client day
            do! cluster.Sleep(if day % 2 = 0 then awakeSeconds else 1.0)
            let! today = findMissed cluster client day
            missed.UnionWith today
            measures.Add(measure cluster)
            cluster.Findings.Note $"day {day}: missed {today}, {measure cluster}"
            client.Close()

            match sleep with
            | Stopped -> do! broker.Stop()
            | Killed -> broker.Kill()
            | Suspended -> broker.Freeze()

            do! cluster.Sleep(24.0 * 3600.0)

            if sleep = Suspended then
                broker.Resume()
                do! cluster.Sleep 10.0
            else
                broker <- SleepingBroker(cluster, "lhr")

        return List.ofSeq missed, findGrowing (List.ofSeq measures)
    }

let private year sleep hasStandby (cluster: SleepingCluster) =
    task {
        if hasStandby then
            cluster.Standby <- Some(Bucket("s3://standby", cluster.Scheduler, ignore))

        let! missed, growing = live sleep 365 10.0 cluster
        Expect.equal (missed @ growing) [] "missed deadlines and growing measures"
    }

let private withoutMaintenance (cluster: SleepingCluster) =
    task {
        cluster.Standby <- Some(Bucket("s3://standby", cluster.Scheduler, ignore))
        let! missed, growing = live Stopped 30 0.0 cluster

        Expect.containsAll
            missed
            [ "retention"; "transactions"; "offsets"; "erasure"; "erasure in the standby" ]
            "missed"

        Expect.containsAll growing [ "objects"; "state" ] "growing"
    }

let private withoutSnapshots (cluster: SleepingCluster) =
    task {
        let failing = { Faults.none with FailsBefore = 1.0 }
        cluster.OnRequest <- fun key -> if key.Contains "/snapshots/" then Some failing else None
        let! _, growing = live Stopped 30 10.0 cluster
        Expect.contains growing "requests" "growing"
    }

let scenarios: (string * (SleepingCluster -> Task<unit>)) list = [
    for name, sleep in [ "stops", Stopped; "kills", Killed; "suspensions", Suspended ] do
        $"a year of {name}", year sleep false
        $"a year of {name} with a standby", year sleep true
    "control: wakes too short for maintenance", withoutMaintenance
    "control: a store that takes no snapshots", withoutSnapshots
]
