/// A topic of made-up records, a writer of its table, and a reader that compares the two.
module Tansu.PropertyTests.Lake.TableRig

open System
open System.Collections.Generic
open System.Linq
open System.Text
open System.Text.Json
open System.Text.Json.Nodes
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Lake
open Tansu.Lake.Catalogs
open Tansu.Lake.Columns
open Tansu.Lake.Iceberg
open Tansu.Lake.Parquet
open Tansu.Lake.Tables
open Tansu.Lake.Writing
open Tansu.Schemas.Formats
open Tansu.PropertyTests.Lake.MemoryLake

let none = CancellationToken.None
let wait (task: Task<'a>) = task.GetAwaiter().GetResult()

type Kind =
    | Iceberg
    | Catalog
    | Delta
    | Plain

let kinds = [ Iceberg; Catalog; Delta; Plain ]

/// Settings with so little memory that a few rows fill row groups and files.
let settingsOf kind isUpsert =
    let format =
        match kind with
        | Iceberg
        | Catalog -> TableFormat.Iceberg
        | Delta -> TableFormat.Delta
        | Plain -> TableFormat.Parquet

    TableSettings(
        "orders",
        Guid(Array.create 16 1uy),
        format,
        IsUpsert = isUpsert,
        UsesDeletionVectors = (kind = Delta),
        AddsDeletionVectors = (kind = Delta),
        MemoryBytes = 128L * 1024L
    )

let private avro fields =
    SchemaFormats.Parse("AVRO", """{"type":"record","name":"Order","fields":[""" + fields + "]}", [||])

let private before = avro """{"name":"id","type":"int"}"""

let private after =
    avro """{"name":"id","type":"long"},{"name":"region","type":"string","default":""}"""

let bytesOf (text: string) =
    Nullable(ReadOnlyMemory(Encoding.UTF8.GetBytes text))

/// A record with a region, or of the schema before that field was added.
let order partition offset (time: DateTimeOffset) key (region: string option) =
    let schema, value =
        match region with
        | None -> before, "{\"id\":" + string offset + "}"
        | Some name ->
            after,
            "{\"id\":"
            + string offset
            + ",\"region\":"
            + JsonSerializer.Serialize name
            + "}"

    let datum =
        ReadOnlyMemory(schema.Encode(JsonDocument.Parse(value).RootElement, false))

    let timeMs = time.ToUnixTimeMilliseconds()
    KafkaRecord(partition, offset, timeMs, bytesOf key, datum, ReadOnlyMemory.Empty, Schema = schema, Datum = datum)

let private keyOf (offset: int64) = $"key-{offset * offset % 47L}"
let private isDead (offset: int64) = offset % 29L = 5L
let private isTombstone (offset: int64) = offset % 7L = 3L

/// The topic has two partitions with the same records. Its schema changes at the offset 20.
let private recordAt isUpsert partition offset =
    let time =
        DateTimeOffset(2030, 1, 1, 23, 0, 0, TimeSpan.Zero).AddMinutes(float offset)

    if isUpsert && isTombstone offset then
        KafkaRecord(partition, offset, 0L, bytesOf (keyOf offset), Nullable(), ReadOnlyMemory.Empty)
    else
        order partition offset time (keyOf offset) (if offset < 20L then None else Some "eu")

/// A broker that writes the table. It opens the table again after a lost race or a failure.
type Writer(lake: Lake, kind, settings: TableSettings, gate: string -> unit) =
    let files = lake.Files gate
    let catalog = if kind = Catalog then lake.Catalog gate else null
    let mutable opened: Table = null

    new(lake, kind, settings) = Writer(lake, kind, settings, ignore)

    member _.Table =
        if isNull opened then
            opened <- wait (Table.OpenAsync(files, settings, lake.Clock, catalog, none))

        opened

    member _.Forget() = opened <- null

    member this.Maintain() =
        if not (wait (this.Table.MaintainAsync none)) then
            this.Forget()

    /// Commits records, each with the reason why it is a dead letter or null.
    member this.Commit(records: (KafkaRecord * string) seq) =
        use writer = this.Table.StartCommit()
        let next = Dictionary<int, int64>()

        for record, problem in records do
            writer.AddAsync(record, problem, none).AsTask().GetAwaiter().GetResult()
            next[record.Partition] <- record.Offset + 1L

        let isCommitted = wait (writer.CommitAsync(next, none))

        if not isCommitted then
            this.Forget()

        isCommitted

    /// Commits the topic's next records, does the upkeep, and lets some minutes pass.
    member this.Step(count: int, minutes: float) =
        let records = [
            for partition in 0..1 do
                let next = this.Table.NextOffsets.GetValueOrDefault partition

                for offset in next .. next + int64 count - 1L do
                    recordAt settings.IsUpsert partition offset, (if isDead offset then "unknown schema" else null)
        ]

        if this.Commit records then
            this.Maintain()

        lake.Clock.Now <- lake.Clock.Now.AddMinutes minutes

    member this.Steps(times, count, minutes) =
        for _ in 1..times do
            this.Step(count, minutes)

let private rowsIn (lake: Lake) (path: string) =
    let file = ParquetReader.OpenAsync(ReadOnlyMemory lake[path]).AsTask() |> wait
    let batches = file.ReadAsync(file.Columns, true, none).ToBlockingEnumerable()

    [
        for rows in batches do
            yield! rows.ToJson()
    ]

/// The data files of a table's newest version.
let internal filesOf (lake: Lake) kind name =
    let folder = TableFolder(lake.Files ignore, name)

    let log =
        match kind with
        | Iceberg -> IcebergLog.OpenAsync(folder, IcebergFiles folder, none)
        | Catalog -> IcebergLog.OpenAsync(folder, CatalogTable(lake.Catalog ignore, folder), none)
        | Delta -> Tansu.Lake.Delta.DeltaLog(folder).OpenAsync none
        | Plain -> Tansu.Lake.Delta.PlainLog(folder).OpenAsync none

    List.ofSeq ((wait log).FilesAsync(none).ToBlockingEnumerable())

/// The rows that a reader finds. A reader of plain files lists the folder.
let rowsOf (lake: Lake) kind (name: string) : JsonObject list = [
    if kind = Plain then
        for path in lake.Paths do
            if
                path.StartsWith(name + "/", StringComparison.Ordinal)
                && path.EndsWith ".parquet"
            then
                yield! rowsIn lake path
    else
        for file in filesOf lake kind name do
            let deleted =
                set [
                    if not (isNull file.Vector) then
                        let marked = RowSet(int file.Rows)
                        file.Vector.ReadAsync(TableFolder(lake.Files ignore, name), marked, none).Wait()
                        yield! marked.Positions

                    for deletes in file.Deletes do
                        for row in rowsIn lake $"{name}/{deletes.Path}" do
                            if string row["file_path"] = file.Url then
                                int (string row["pos"])
                ]

            for position, row in List.indexed (rowsIn lake $"{name}/{file.Path}") do
                if not (deleted.Contains position) then
                    row
]

/// The sorted numbers in a column.
let column (name: string) (rows: JsonObject list) =
    List.sort [ for row in rows -> int64 (string row[name]) ]

let private placesOf (rows: JsonObject list) =
    List.sort [
        for row in rows -> int (string row["kafka_partition"]), int64 (string row["kafka_offset"])
    ]

let private placesWhere (table: Table) (choose: int64 list -> int64 list) = [
    for partition in 0..1 do
        for offset in List.sort (choose [ 0L .. table.NextOffsets.GetValueOrDefault partition - 1L ]) do
            partition, offset
]

/// Expects that the table has exactly the rows of the topic's records before its offsets.
let expectRows (lake: Lake) kind (settings: TableSettings) message =
    let table = Writer(lake, kind, settings).Table
    let rows = rowsOf lake kind settings.Name

    let expected =
        placesWhere table (fun offsets ->
            if settings.IsUpsert then
                offsets |> List.rev |> List.distinctBy keyOf |> List.filter (isTombstone >> not)
            else
                offsets
            |> List.filter (isDead >> not))

    Expect.equal (placesOf rows) expected $"{message}: the rows"
    Expect.equal (column "id" rows) (column "kafka_offset" rows) $"{message}: the values"
    Expect.equal table.Status.Rows (int64 rows.Length) $"{message}: the status"

/// Lets a new writer complete what others have left, and then expects exactly the rows and the dead letters.
let expectWhole (lake: Lake) kind (settings: TableSettings) message =
    let writer = Writer(lake, kind, settings)
    writer.Maintain()
    expectRows lake kind settings message
    let dead = placesWhere writer.Table (List.filter isDead)
    let found = rowsOf lake kind (Table.DeadLettersOf settings.Name)
    Expect.equal (placesOf found) dead $"{message}: the dead letters"
    Expect.equal writer.Table.Status.DeadLetters (int64 dead.Length) $"{message}: the count of dead letters"

    if kind = Iceberg && writer.Table.NextOffsets.Count > 0 then
        let newest =
            lake.Paths
            |> List.filter (fun path -> path.StartsWith "orders/metadata/v" && path.EndsWith ".json")
            |> List.map (fun path -> int (path.Substring(17).Split('.')[0]))
            |> List.max

        Expect.equal (Encoding.ASCII.GetString lake["orders/metadata/version-hint.text"]) (string newest) "the hint"

let forSome (chosen: Kind list) name (test: Kind -> unit) =
    testList name [ for kind in chosen -> testCase (string kind) (fun () -> test kind) ]

/// A test for each kind of table.
let forKinds name test = forSome kinds name test

/// A test for each kind of table, in both modes.
let forModes name (test: Kind -> TableSettings -> unit) =
    testList name [
        for kind in kinds do
            for isUpsert, mode in [ false, "append"; true, "upsert" ] do
                testCase $"{kind} {mode}" (fun () -> test kind (settingsOf kind isUpsert))
    ]

/// The message with which an action is refused.
let refusalOf (action: unit -> 'a) =
    try
        action () |> ignore
        "no refusal"
    with :? LakeException as refused ->
        refused.Message
