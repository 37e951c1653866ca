/// Tables of the simulated cluster, which the brokers write to a lake that fails as the store does.
module Tansu.PropertyTests.Simulation.Tables

open System
open System.Buffers.Binary
open System.Collections.Generic
open System.Threading.Tasks
open Tansu.Domain
open Tansu.Lake
open Tansu.PropertyTests

/// Draws the configurations that give a topic a table with each record as a row.
let drawConfigs (random: Random) =
    Map [
        "tansu.lake", [| "iceberg"; "delta"; "parquet" |][random.Next 3]
        "tansu.lake.mode", "append"
        "tansu.lake.schema", "none"
        "tansu.lake.commit.ms", "5000"
        "tansu.lake.history.ms", "60000"
    ]

let formatOf (topic: Topic) =
    Enum.Parse<TableFormat>(LakeRules.formatOf topic.Configs, ignoreCase = true)

let private keysOf (topic: Topic) : TopicPartition list = [
    for number in 0 .. topic.PartitionCount - 1 -> { TopicId = topic.Id; Partition = number }
]

/// Whether the catalog says that a topic's table has all its records.
let isComplete (cluster: Cluster) (topic: Topic) =
    let report = LakeRules.reportOf cluster.CatalogJudge.State topic

    keysOf topic
    |> List.forall (fun key -> LakeRules.nextOffset report key.Partition >= (cluster.Judge.RecordsOf key).Count)

let private recordOf (row: Text.Json.Nodes.JsonObject) =
    let id = Convert.FromBase64String(string (row["kafka_headers"].[0].["value"]))
    BinaryPrimitives.ReadInt64BigEndian id, TableRows.number "kafka_offset" row

/// Reads the record id and offset of each row. Returns none while plain Parquet files are committed, but still staged.
let tryReadRows (world: World) (topic: Topic) =
    let lake =
        world.OpenLake(Line.Of(null, (fun () -> Faults.none)), world.Lake.Process.Time)

    try
        Some(TableRows.read lake.Files topic.Name (formatOf topic) |> List.map recordOf)
    with :? AggregateException as failed when
        formatOf topic = TableFormat.Parquet
        && (failed.InnerException :? IO.FileNotFoundException) ->
        None

let private tryRead (cluster: Cluster) (topic: Topic) =
    let isEmpty key = (cluster.Judge.RecordsOf key).Count = 0

    match tryReadRows cluster topic with
    // A deleted topic's last commit stays staged until a topic with its name has records.
    | None when List.forall isEmpty (keysOf topic) -> Some []
    | rows -> rows

/// Checks that each row is a committed record, that none is there twice, and that the table lacks none that it is owed.
/// A table also keeps the rows of earlier topics with its name.
let private judgeRows (cluster: Cluster) (topic: Topic) (read: (int64 * int64) list) =
    let judge = cluster.Judge
    let rows = HashSet<int64 * int64>()

    for id, offset in read do
        let key = (judge.BatchOf id).Partition
        judge.Findings.Count "rows"
        judge.OnReadCommitted("the table", key, offset, { (judge.RecordsOf key)[int offset] with Id = id })

        if not (rows.Add(id, offset)) then
            judge.Violation $"duplicate row: offset {offset} of {topic.Name}"

    for key in keysOf topic do
        for offset in (judge.StorageOf key).OwedToTable key do
            if not (rows.Contains((judge.RecordsOf key).[int offset].Id, offset)) then
                judge.Violation $"lost row: the table of {topic.Name} lacks offset {offset}"

/// Waits until the tables have all records, and checks them.
let expectComplete (cluster: Cluster) (main: Process) =
    task {
        for topic in cluster.CatalogJudge.State.TopicsById.Values |> Seq.sortBy _.Name do
            if LakeRules.hasTable topic then
                let until = main.Time.GetUtcNow() + TimeSpan.FromMinutes 5.0

                let whole () =
                    if isComplete cluster topic then
                        tryRead cluster topic
                    else
                        None

                while (whole ()).IsNone && main.Time.GetUtcNow() < until do
                    do! Task.Delay(TimeSpan.FromSeconds 1.0, main.Time)

                match whole () with
                | Some read -> judgeRows cluster topic read
                | None -> cluster.Judge.Violation $"the table of {topic.Name} stands still, or lacks a file"
    }
