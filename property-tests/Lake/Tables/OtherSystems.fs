/// The rules of other catalogs and engines.
module Tansu.PropertyTests.Lake.OtherSystems

open System
open System.Buffers
open System.Text
open System.Text.Json.Nodes
open System.Threading.Tasks
open Expecto
open Tansu.Engine.Lake
open Tansu.Lake
open Tansu.Lake.Catalogs
open Tansu.Lake.Columns
open Tansu.Lake.Iceberg
open Tansu.Lake.Parquet
open Tansu.Lake.Tables
open Tansu.Schemas.Values
open Tansu.PropertyTests.Lake.MemoryLake
open Tansu.PropertyTests.Lake.StrictCatalogs
open Tansu.PropertyTests.Lake.TableRig

let private usual = settingsOf Catalog false

let private named name =
    TableSettings(name, usual.TopicId, usual.Format)

let private partitioned format by =
    TableSettings("orders", usual.TopicId, format, PartitionBy = by)

/// The metadata of an Iceberg table's newest version.
let internal metadataOf (lake: Lake) kind =
    let catalog = if kind = Catalog then lake.Catalog ignore else null
    let home = CatalogTable.HomeOf(TableFolder(lake.Files ignore, "orders"), catalog)
    home, IcebergMetadata(wait (home.LoadAsync none))

/// Commits a change of an Iceberg table's metadata, as another program would.
let internal alter (lake: Lake) kind (change: IcebergMetadata -> unit) =
    let home, metadata = metadataOf lake kind
    change metadata
    let nowMs = lake.Clock.Now.ToUnixTimeMilliseconds()
    Expect.isNotNull (wait (home.CommitAsync(metadata, JsonArray(), nowMs, none))) "the commit"

/// The rows of a catalog's table without upserts, wherever the table is.
let private rowsAnywhere (lake: Lake) name =
    let folder = TableFolder(lake.Files ignore, name)

    let log =
        wait (IcebergLog.OpenAsync(folder, CatalogTable(lake.Catalog ignore, folder), none))

    [
        for file in log.FilesAsync(none).ToBlockingEnumerable() do
            let parquet = wait (folder.OpenAsync(file.Path, file.Bytes, none))

            for rows in parquet.ReadAsync(log.Columns, false, none).ToBlockingEnumerable() do
                yield! rows.ToJson()
    ]

/// Expects each record before an offset once, in both partitions: as a row or as a dead letter.
let private expectOnce lake (name: string) (next: int64) =
    let dead = rowsAnywhere lake $"{name}~dead-letters"
    Expect.isNonEmpty dead "the dead letters"

    Expect.equal
        (column "kafka_offset" (rowsAnywhere lake name @ dead))
        (List.collect (List.replicate 2) [ 0L .. next - 1L ])
        "the offsets"

let private specsOf lake kind = [
    for spec in (snd (metadataOf lake kind)).Root["partition-specs"].AsArray() ->
        [ for field in spec["fields"].AsArray() -> string field["transform"] ]
]

let private catalogs = [
    for product in [ Polaris; Nessie; S3Tables; Glue; Lakekeeper ] do
        testCase $"{product} takes rows, dead letters, a new schema, merging and expiry" (fun () ->
            for url in [ "s3://bucket/warehouse/tansu"; "s3://bucket/warehouse" ] do
                let lake = lakeAt url product

                for minutes in [ 0.0; 20.0; 20.0 ] do
                    Writer(lake, Catalog, named "shop.new-orders").Steps(4, 3, minutes)

                expectOnce lake "shop.new-orders" 36L)

    testCase "a location outside the lake is refused until the lake has the URL that the message asks for" (fun () ->
        let wrong, right = lakeAt "s3://bucket/lake" Polaris, lakeOf Polaris
        let refusal = refusalOf (fun () -> Writer(wrong, Catalog, usual).Step(6, 0.0))
        Expect.isMatch refusal "at s3://bucket/warehouse/tansu/orders, .*--lake-url" "the refusal"
        Expect.isEmpty wrong.Paths "the files"
        right.CopyFrom wrong
        Writer(right, Catalog, usual).Step(6, 0.0)
        expectOnce right "orders" 6L)

    testCase "a catalog cannot send the broker to another topic's folder, or out of the lake" (fun () ->
        for place in
            [
                "bucket/lake/other"
                "bucket/lake"
                "bucket/lake/a/../../store"
                "x--table-s3"
            ] do
            let lake = Lake()
            let connect = lake.Connect

            lake.Connect <-
                fun plain -> connect (fun request body -> plain request (body.Replace("bucket/lake/orders", place)))

            let refusal = refusalOf (fun () -> Writer(lake, Catalog, usual).Step(1, 0.0))
            Expect.isMatch refusal "the broker does not (write|follow)" place
            Expect.isEmpty lake.Paths place)

    testCase "two topics never share a table whose name a catalog has made equal" (fun () ->
        for product, first, second in [ S3Tables, "a-b", "a.b"; Glue, "ab", "AB" ] do
            let lake = lakeOf product
            Writer(lake, Catalog, named first).Step(1, 0.0)
            let refusal = refusalOf (fun () -> Writer(lake, Catalog, named second).Step(1, 0.0))
            Expect.stringContains refusal "belongs to another topic" (string product))

    testCase "the usual folder names the catalog's location, and a lost race leaves nothing else there" (fun () ->
        let lake = lakeOf Nessie
        let late = Writer(lake, Catalog, usual)
        ignore late.Table
        Writer(lake, Catalog, usual).Step(6, 0.0)
        late.Step(6, 0.0)
        expectOnce lake "orders" 6L
        let signpost = lake.Paths |> List.filter _.StartsWith("orders/") |> List.exactlyOne
        let location = string (snd (metadataOf lake Catalog)).Root["location"]
        Expect.equal (Encoding.UTF8.GetString lake[signpost]) (location + "\n") "the location"
        let refusal = refusalOf (fun () -> Writer(lake, Iceberg, usual).Table)
        Expect.stringContains refusal "another format or catalog" "a broker without the catalog")

    testCase "the status of a table has the catalog's location, or the usual one while the lake is away" (fun () ->
        let lake = lakeOf Nessie
        Writer(lake, Catalog, usual).Step(1, 0.0)
        let url = lake.Files(ignore).Url
        let report = { Tansu.Domain.LakeRules.noReport with TableLake = url }

        let topic: Tansu.Domain.Topic = {
            Id = Tansu.Domain.TopicId usual.TopicId
            Name = "orders"
            PartitionCount = 2
            FirstShard = 0
            ReplicationFactor = 1
            Configs = Map [ "tansu.lake", "iceberg" ]
            CreatedAtMs = 0L
            Spreads = [||]
            AssignedReplicas = Map.empty
        }

        let config = Tansu.Domain.LakeRules.configOf topic.Configs
        let table = TableHealth(topic, config, report, Nullable(), 0L, 0L, 0L, false)
        let catalog = RestCatalogSettings(Uri "http://catalog.invalid")

        for gate, expected in
            [
                failwith, $"{url}/orders"
                ignore, string (snd (metadataOf lake Catalog)).Root["location"]
            ] do
            let connection =
                Tansu.Lake.Storage.LakeConnection(lake.Files gate, catalog, lake.Clock)

            TableLocations.ReadAsync(connection, [| table |], lake.Clock).Wait()
            connection.DisposeAsync().AsTask().Wait()
            Expect.equal (TableLocations.Of table) expected "the location")

    testCase "a topic with the namespace's name does not sweep the tables in its folder" (fun () ->
        let lake = lakeAt "s3://bucket/warehouse" Polaris

        let outer =
            Writer(lake, Delta, TableSettings("tansu", usual.TopicId, TableFormat.Delta))

        outer.Step(1, 0.0)
        Writer(lake, Catalog, usual).Step(6, 0.0)
        outer.Steps(3, 1, 60.0)
        expectOnce lake "orders" 6L)

    testCase "a writer that wakes does not repeat dead letters in S3 Tables, where staged files stay" (fun () ->
        let lake = lakeOf S3Tables
        Writer(lake, Catalog, usual).Step(6, 0.0)
        let late = Writer(lake, Catalog, usual)
        ignore late.Table
        Writer(lake, Catalog, usual).Step(30, 0.0)
        late.Maintain()
        expectOnce lake "orders" 36L)

    testCase "Nessie's other branches keep their files, also with gc.enabled" (fun () ->
        let lake = lakeOf Nessie
        Writer(lake, Catalog, usual).Step(1, 0.0)
        let ofBranch = lake.Paths
        alter lake Catalog _.SetProperty("gc.enabled", "true")
        Writer(lake, Catalog, usual).Steps(10, 1, 60.0)
        Expect.containsAll lake.Paths ofBranch "the files")

    testCase "a field keeps its column where names come back in lower case" (fun () ->
        let inner =
            "{'type':'record','name':'I','fields':[{'name':'zipCode','type':'int'}]}"

        let schema = ColumnRig.avro [ "userId", "'int'"; "shipTo", inner ]

        for product in [ Glue; S3Tables ] do
            let lake = lakeOf product

            for _ in 1..2 do
                Writer(lake, Catalog, usual).Commit [ ColumnRig.framed schema [| 2uy; 4uy |], null ]
                |> ignore

            Expect.equal
                [
                    for row in rowsAnywhere lake "orders" -> string row["userId"], string (row["shipTo"]["zipCode"])
                ]
                [ "1", "2"; "1", "2" ]
                (string product))
]

let private engines = [
    testCase "a new table has one partition spec, with one unit of time for a column" (fun () ->
        for lake, kind, by, expected in
            [
                lakeOf Lakekeeper, Catalog, "year, month,day", [ "day" ]
                Lake(), Iceberg, "hour,id,year", [ "hour"; "identity" ]
            ] do
            Writer(lake, kind, partitioned usual.Format by).Steps(2, 1, 0.0)
            Expect.equal (specsOf lake kind) [ expected ] by)

    testCase "a table that has two units of time for a column keeps them" (fun () ->
        let lake = Lake()
        Writer(lake, Iceberg, partitioned usual.Format "none").Step(1, 0.0)
        alter lake Iceberg _.SetDefaultSpec(PartitionTerm.Bind("year,day", TableColumns.Initial))
        Writer(lake, Iceberg, partitioned usual.Format "year,day").Step(1, 0.0)
        Expect.equal (specsOf lake Iceberg) [ []; [ "year"; "day" ] ] "the specs")

    testCase "partition fields of two specs never share a name, which Java's metadata tables need" (fun () ->
        let metadata = IcebergMetadata.Empty "s3://bucket/t"

        let columns =
            TableColumns(
                [|
                    for id, name in [ 1, "é"; 2, "ü" ] -> Column(id, name, DataKind.Text, [||])
                |],
                2
            )

        let namesOf by = [
            for field in metadata.SpecOf(PartitionTerm.Bind(by, columns)).["fields"].AsArray() -> string field["name"]
        ]

        Expect.equal (List.collect namesOf [ "ü"; "é,ü" ]) [ "kafka_by__"; "kafka_by___2"; "kafka_by__" ] "the names")

    testCase "a manifest list is read by field ids, so the names of Java 1.4 do no harm" (fun () ->
        let lake = Lake()
        Writer(lake, Iceberg, usual).Step(2, 0.0)

        let path =
            (string (snd (metadataOf lake Iceberg)).Snapshot["manifest-list"]).Replace("s3://bucket/lake/", "")

        let old =
            AvroFileWriter(ManifestSchemas.List().Replace("_files_count", "_data_files_count"))

        for record in AvroFileReader(lake[path]).Records() do
            for status in [ "added"; "existing"; "deleted" ] do
                record[$"{status}_data_files_count"] <- record[$"{status}_files_count"]

            old.Add record

        let content = old.Finish()
        lake[path] <- BuffersExtensions.ToArray &content
        Writer(lake, Iceberg, usual).Step(2, 0.0)
        Expect.hasLength (rowsOf lake Iceberg "orders") 8 "the rows")

    testCase "a time of day is a long for Spark, unless the table has its column as a time" (fun () ->
        let schema = ColumnRig.avro [ "at", "{'type':'int','logicalType':'time-millis'}" ]

        for known, kind in [ [], DataKind.Long; [ Column(9, "at", DataKind.Time, [||]) ], DataKind.Time ] do
            let columns = TableColumns([| yield! TableColumns.Initial.All; yield! known |], 9)

            let rows, record =
                RecordRows(columns, Dialect.Iceberg), ColumnRig.framed schema [| 2uy |]

            Expect.isNull (rows.Add &record) "the problem"
            let last = rows.Rows.Columns.All[5]
            Expect.equal (last.Name, last.Kind, rows.Rows.ValuesOf(last.Id).Number 0) ("at", kind, 1000L) "the column")

    forSome [ Iceberg; Delta ] "only Iceberg's files have field ids, which Snowflake refuses in Delta" (fun kind ->
        let lake = Lake()
        Writer(lake, kind, settingsOf kind false).Step(1, 0.0)
        let bytes = lake["orders/" + (filesOf lake kind "orders").Head.Path]

        let rec idsOf (column: Column) =
            column.Id :: List.collect idsOf (List.ofSeq column.Parts)

        let file = wait (ParquetReader.OpenAsync(ReadOnlyMemory bytes).AsTask())
        Expect.all (Seq.collect idsOf file.Columns.All) (fun id -> (id > 0) = (kind = Iceberg)) "the ids")

    testCase "Delta's null partition is null in an addition for Java, and empty in a removal for delta-rs" (fun () ->
        let lake = Lake()
        let writer = Writer(lake, Delta, settingsOf Delta true)

        for offset in 0L .. 1L do
            writer.Commit [ order 0 offset (DateTimeOffset.FromUnixTimeMilliseconds -1L) "k" None, null ]
            |> ignore

        let commit =
            Encoding.UTF8.GetString lake["orders/_delta_log/00000000000000000001.json"]

        Expect.isMatch commit "\"add\".*\"kafka_day\":null" "the addition"
        Expect.isMatch commit "\"remove\".*\"kafka_day\":\"\"" "the removal")
]

let tests = testList "other systems" (catalogs @ engines)
