/// The expectations of Spark's streams, readers and maintenance jobs, checked without a JVM.
module Tansu.PropertyTests.Lake.SparkRules

open System
open System.Text
open Expecto
open Tansu.Lake
open Tansu.Lake.Columns
open Tansu.Lake.Iceberg
open Tansu.Lake.Tables
open Tansu.PropertyTests.Lake.MemoryLake
open Tansu.PropertyTests.Lake.OtherSystems
open Tansu.PropertyTests.Lake.TableRig

let private usual = settingsOf Iceberg false

let private append (lake: Lake) kind settings (offsets: int64 list) =
    for offset in offsets do
        let record = order 0 offset lake.Clock.Now "k" None
        Expect.isTrue (Writer(lake, kind, settings).Commit [ record, null ]) "the commit"

let private snapshotsOf lake kind =
    List.ofSeq ((snd (metadataOf lake kind)).Root["snapshots"].AsArray())

/// Runs maintenance after some minutes, and returns the operations of the remaining snapshots.
let private maintainAfter (minutes: float) (lake: Lake) kind settings =
    lake.Clock.Now <- lake.Clock.Now.AddMinutes minutes
    Writer(lake, kind, settings).Maintain()
    [ for one in snapshotsOf lake kind -> string (one["summary"]["operation"]) ]

let private forIceberg = forSome [ Iceberg; Catalog ]

let tests =
    testList "Spark" [
        forIceberg "the last append stays until the next one is older than the history" (fun kind ->
            let lake = Lake()
            let after minutes = maintainAfter minutes lake kind usual
            append lake kind usual [ 0L; 1L ]
            Expect.equal (after 180.0) [ "append"; "replace" ] "after the merge"
            Expect.equal (after 6000.0) [ "append"; "replace" ] "a quiet table"
            append lake kind usual [ 2L ]
            Expect.equal (after 14.0) [ "append"; "replace"; "append" ] "within the history"
            Expect.equal (after 2.0) [ "append" ] "after the history")

        forIceberg "an empty append moves streams past retention, so that expired rows are erased" (fun kind ->
            let lake, hour = Lake(), TimeSpan.FromHours 1.0

            let settings =
                TableSettings("orders", usual.TopicId, usual.Format, Retention = hour)

            append lake kind settings [ 0L ]
            Expect.equal (maintainAfter 61.0 lake kind settings) [ "append"; "delete"; "append" ] "at first"
            Expect.equal (maintainAfter 16.0 lake kind settings) [ "append" ] "after the history"
            Expect.isEmpty (lake.Paths |> List.filter _.EndsWith(".parquet")) "the data files")

        testCase "added files precede existing ones in the new manifests of two partition specs" (fun () ->
            let lake = Lake()
            let folder = TableFolder(lake.Files ignore, "orders")

            let settings =
                TableSettings("orders", usual.TopicId, usual.Format, PartitionBy = "region")

            for offset in 0L..2L..22L do
                Writer(lake, Iceberg, settings).Commit [
                    order 0 offset lake.Clock.Now "k" (Some "eu"), null
                    order 0 (offset + 1L) lake.Clock.Now "k" (Some(String('x', 300))), null
                ]
                |> ignore

            for snapshot in snapshotsOf lake Iceberg do
                let statuses = [
                    for manifest in wait (Manifest.ReadListAsync(folder, string snapshot["manifest-list"], none)) do
                        if string manifest.Listed["added_snapshot_id"] = string snapshot["snapshot-id"] then
                            for entry in wait (manifest.ReadAsync(folder, none)) -> unbox<int> entry.Record["status"]
                ]

                Expect.equal (List.take 2 statuses) [ Manifest.Added; Manifest.Added ] "the first entries")

        forIceberg "the files of snapshots that another program expired stay for the history" (fun kind ->
            let lake = Lake()
            append lake kind usual [ 0L; 1L ]
            let first = (snapshotsOf lake kind).Head

            let exists () =
                lake.Paths
                |> List.exists (fun path -> (string first["manifest-list"]).EndsWith path)

            lake.Clock.Now <- lake.Clock.Now.AddHours 1.0
            alter lake kind _.RemoveSnapshots(Collections.Generic.HashSet [ int64 (string first["snapshot-id"]) ])

            for offset, expected in [ 2L, true; 3L, true; 4L, false ] do
                maintainAfter 6.0 lake kind usual |> ignore
                Expect.equal (exists ()) expected $"the manifest list before offset {offset}"
                append lake kind usual [ offset ])

        testCase "compressed metadata stops the table until an uncompressed version follows" (fun () ->
            for name in [ "v2.gz.metadata.json"; "v2.metadata.json.gz" ] do
                let lake = Lake()
                let writer = Writer(lake, Iceberg, usual)
                writer.Step(1, 0.0)
                lake[$"orders/metadata/{name}"] <- [| 31uy; 139uy |]
                Expect.isFalse (writer.Commit []) "the commit of an open table"
                Expect.stringContains (refusalOf (fun () -> writer.Table)) "compression-codec" name
                lake["orders/metadata/v3.metadata.json"] <- lake["orders/metadata/v1.metadata.json"]
                Expect.isTrue (writer.Commit []) "the commit after the remedy")

        testCase "a compressed version that races with a commit is reported" (fun () ->
            let lake = Lake()
            append lake Iceberg usual [ 0L ]

            let gate (request: string) =
                if request.StartsWith "create" then
                    lake["orders/metadata/v2.gz.metadata.json"] <- [| 31uy; 139uy |]

            let refusal = refusalOf (fun () -> Writer(lake, Iceberg, usual, gate).Commit [])
            Expect.stringContains refusal "repeat its change" "the problem")

        testCase "identifier fields survive a new column" (fun () ->
            let lake, name = Lake(), "identifier-field-ids"
            append lake Iceberg usual [ 0L ]
            alter lake Iceberg (fun metadata -> metadata.Schema[name] <- Text.Json.Nodes.JsonNode.Parse "[1,2]")
            Writer(lake, Iceberg, usual).Step(25, 0.0)
            Expect.equal ((snd (metadataOf lake Iceberg)).Schema[name].ToJsonString()) "[1,2]" "the fields")

        testCase "a Delta column with an invariant stops the table" (fun () ->
            let schema =
                "{'fields':[{'name':'n','type':'long','metadata':{'delta.invariants':'n > 0'}}]}"

            let refusal =
                refusalOf (fun () -> Tansu.Lake.Delta.DeltaSchema.Read(ColumnRig.quoted schema, [||]))

            Expect.stringContains refusal "cannot enforce" "the problem")

        testCase "new columns avoid names that Spark reserves or confuses, and existing ones stay" (fun () ->
            let namesAfter (columns: TableColumns) =
                let rows = RecordRows(columns, Dialect.Delta, Infers = true)
                let value = """{"_metadata":1,"__delta_internal_row_index":2,"sıra":3,"sira":4}"""
                Expect.isNull (ColumnRig.tryAdd rows (ColumnRig.plain (Encoding.UTF8.GetBytes value))) "the reason"
                [ for field in Seq.skip 4 (Seq.head (rows.Rows.ToJson())) -> field.Key ]

            let others = [ "value___delta_internal_row_index"; "sıra"; "sira_2" ]
            Expect.equal (namesAfter TableColumns.Initial) ("value__metadata" :: others) "a new table"
            let old = Column(9, "_metadata", Tansu.Schemas.Values.DataKind.Long, [||])
            let columns = TableColumns([| yield! TableColumns.Initial.All; old |], 9)
            Expect.equal (namesAfter columns) ("_metadata" :: others) "an existing table")

        testCase "a data file declares the Gregorian calendar" (fun () ->
            let lake = Lake()
            append lake Delta (settingsOf Delta false) [ 0L ]
            let file = lake["orders/" + (filesOf lake Delta "orders").Head.Path]
            Expect.isMatch (Encoding.Latin1.GetString file) "org.apache.spark.version..3.0.0" "the footer")
    ]
