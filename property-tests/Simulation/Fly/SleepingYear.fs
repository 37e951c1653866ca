/// A broker that wakes once a day keeps its deadlines, loses nothing that a late application or a table needs, and its
/// store, state and requests stay level.
module internal Tansu.PropertyTests.Simulation.SleepingYear

open System
open System.Collections.Generic
open System.Text
open System.Threading.Tasks
open Expecto
open Tansu.PropertyTests

type Sleep =
    | Stopped
    | Killed
    | Suspended

/// The wakes after a deletion by which its records have left the store, as fly.md states.
let private erasureWakes = 3
let private standbyErasureWakes = 7

/// A running broker trims the metadata log only with its snapshots, and an entry leaves with the fourth.
let private maxMetadataEntries = 4 * 256 + 16

/// The wakes with other abandoned groups after which a group has expired, although no wake was long enough for that.
let private expiryWakes = 18

/// The late application and the lake are there on every tenth day, which is past all retention times.
let private isVisitingDay day = day % 10 = 0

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
        let! hasOld = client.HasOffset($"group-{day - expiryWakes}", "expiring")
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

/// The application that starts after the broker's maintenance. Returns what it has lost since its last start.
let private visit (client: WakingClient) (producerIds: HashSet<int64>) day =
    task {
        let! hasOffset = client.HasOffset("late", "open")
        let! producerId = client.Initialize "late"
        do! client.Commit("late", "open")
        producerIds.Add producerId |> ignore

        return [
            if day > 0 && not hasOffset then
                "late offsets"
            if producerIds.Count > 1 then
                "late transactional id"
        ]
    }

/// Writes a row a day, whose record expires within a day. Retention waits for the table for an hour more.
let private writeRow (client: WakingClient) day =
    task {
        if day = 0 then
            let configs = [
                "tansu.lake", "iceberg"
                "tansu.lake.schema", "none"
                "tansu.lake.commit.ms", "1000"
            ]

            do! client.Create("table", ("retention.ms", "60000") :: ("tansu.lake.wait.ms", "3600000") :: configs)

        do! client.Write("table", "key", "value")
    }

let private countRows (cluster: SleepingCluster) =
    let place = BucketPlace(cluster.Lake.Value, Line.Of(null, (fun () -> Faults.none)))

    let files =
        new Tansu.Lake.Storage.BucketLake(place, Tansu.Adapters.Stores.StoreOptions(TimeProvider = cluster.Main.Time))

    (TableRows.read files "table" Tansu.Lake.TableFormat.Iceberg).Length

let private measure (cluster: SleepingCluster) =
    let snapshot = cluster.Bucket.List "shard-0/snapshots/" |> Seq.tryLast

    Map [
        "objects",
        cluster.Bucket :: Option.toList cluster.Standby
        |> List.sumBy (fun one -> Seq.length (one.List "") - Seq.length (one.List "catalog/entries/"))
        "state", snapshot |> Option.fold (fun _ found -> found.Content.Length) 0
        "requests", cluster.Requests.Count
    ]

/// Returns the measures that would grow by a quarter within a year, by their least-squares slope in the last quarter
/// of the days. A state's 256 timelines fill up before that.
let private findGrowing (days: Map<string, int> list) = [
    for name in days.Head.Keys do
        let values =
            List.skip (days.Length * 3 / 4) days |> List.map (Map.find name >> float)

        let middle = float (values.Length - 1) / 2.0
        let weights = List.init values.Length (fun day -> float day - middle)

        let slope =
            List.sum (List.map2 (*) weights values)
            / List.sumBy (fun weight -> weight * weight) weights

        if slope * 365.0 > 0.25 * List.average values then
            name
]

/// Returns the missed deadlines and the growing measures.
let live sleep days (awakeSeconds: float) (cluster: SleepingCluster) =
    task {
        let missed, measures, producerIds = HashSet<string>(), List(), HashSet()
        let mutable broker = SleepingBroker(cluster, "lhr")

        for day in 0 .. days - 1 do
            let client = WakingClient(cluster, broker)
            cluster.Requests.Clear()
            cluster.LakeFaults <- if isVisitingDay day then Faults.none else Faults.away

            // The day's work precedes or follows maintenance in turns.
            do! cluster.Sleep(if day % 2 = 0 then 0.0 else awakeSeconds)
            do! work client day

            if cluster.Lake.IsSome then
                do! writeRow client day

            do! cluster.Sleep(if day % 2 = 0 then awakeSeconds else 1.0)
            let! today = findMissed cluster client day
            missed.UnionWith today
            measures.Add(measure cluster)

            if isVisitingDay day then
                let! lost = visit client producerIds day
                missed.UnionWith lost

                if cluster.Lake.IsSome then
                    do! cluster.Sleep 70.0

                    if countRows cluster <> day + 1 then
                        missed.Add "rows" |> ignore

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
            elif day + 1 < days then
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

let private withLake (cluster: SleepingCluster) =
    cluster.Lake <- Some(Bucket("s3://lake", cluster.Scheduler, ignore))
    cluster

let private tableYear sleep cluster =
    task {
        let! missed, _ = live sleep 365 10.0 (withLake cluster)
        Expect.equal missed [] "missed deadlines"
    }

/// The broker runs for longer than the table's wait while the lake is unavailable.
let private withBrokenLake cluster =
    task {
        let! missed, _ = live Stopped 11 500.0 (withLake cluster)
        Expect.contains missed "rows" "missed"
    }

let private withoutGrace (cluster: SleepingCluster) =
    task {
        cluster.Tuned <- [ "FollowsCalendar", false ]
        let! missed, _ = live Stopped 11 10.0 cluster
        Expect.containsAll missed [ "late offsets"; "late transactional id" ] "missed"
    }

/// Restores the cluster after some days, and starts the copy a month later.
let private restoredAfter days (cluster: SleepingCluster) =
    task {
        let! _ = live Stopped days 10.0 cluster
        do! RestoredCopy.make cluster
        do! cluster.Sleep(30.0 * 24.0 * 3600.0)
        return! RestoredCopy.serve cluster "expiring" $"group-{days - 1}"
    }

let private restored days cluster =
    task {
        let! minutes = restoredAfter days cluster
        Expect.isTrue (minutes >= 10.0 && minutes < 17.0) $"the copy expires its records after {minutes} minutes"
    }

/// The standby of a new copy knows that the copy is new, in case it takes over.
let private restoredWithStandby (cluster: SleepingCluster) =
    task {
        let! _ = live Stopped 3 10.0 cluster
        do! RestoredCopy.make cluster
        cluster.Standby <- Some(Bucket("s3://standby", cluster.Scheduler, ignore))
        SleepingBroker(cluster, "lhr") |> ignore

        let counts () = [
            for bucket in [ cluster.Bucket; cluster.Standby.Value ] ->
                Seq.length (bucket.List "blobs/holds/copy-served")
        ]

        do! cluster.Sleep 4.0
        Expect.equal (counts ()) [ 1; 1 ] "the marks at first"
        do! cluster.Sleep 600.0
        Expect.equal (counts ()) [ 0; 0 ] "the marks after ten minutes"
    }

let private restoredWithoutGrace (cluster: SleepingCluster) =
    task {
        cluster.Tuned <- [ "FollowsCalendar", false ]
        let! minutes = restoredAfter 3 cluster
        Expect.isLessThan minutes 1.0 "the minutes in service without a loss"
    }

let private doubling _ =
    task {
        let days = [ for day in 0..364 -> Map [ "doubles", 365 + day; "stays", 1000 + day % 7 ] ]
        Expect.equal (findGrowing days) [ "doubles" ] "growing"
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
        $"a year of {name} with a table", tableYear sleep
    "a copy after a year", restored 365
    "control: wakes too short for maintenance", withoutMaintenance
    "control: a store that takes no snapshots", withoutSnapshots
    "control: a store that doubles in a year", doubling
    "control: a lake that fails while the broker runs", withBrokenLake
]

/// The scenarios that are short enough for the gate.
let shortScenarios: (string * (SleepingCluster -> Task<unit>)) list = [
    "a copy after three days", restored 3
    "a copy with a standby", restoredWithStandby
    "control: a copy that takes no notice of being new", restoredWithoutGrace
    "control: a broker that takes no notice of its downtime", withoutGrace
]
