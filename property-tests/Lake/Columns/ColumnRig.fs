/// Makes records, rows and Parquet files for tests, and shows them as text.
module Tansu.PropertyTests.Lake.ColumnRig

open System
open System.IO
open System.Text.Json
open System.Text.Json.Nodes
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Lake.Columns
open Tansu.Lake.Parquet
open Tansu.Schemas
open Tansu.Schemas.Formats
open Tansu.PropertyTests

let folder = Path.Combine(Machine.repository, "property-tests/Lake/Columns")

/// JSON in tests has single quotes.
let quoted (text: string) = text.Replace(''', '"')

let schemaOf format text =
    SchemaFormats.Parse(format, quoted text, [||])

/// An Avro record with these names and types.
let avro (fields: (string * string) list) =
    let texts = [ for name, kind in fields -> $"{{'name':'{name}','type':{kind}}}" ]
    schemaOf "AVRO" ("{'type':'record','name':'R','fields':[" + String.Join(",", texts) + "]}")

let memory (bytes: byte[]) =
    if isNull bytes then
        Nullable()
    else
        Nullable(ReadOnlyMemory bytes)

let plain (value: byte[]) =
    KafkaRecord(0, 0L, 0L, Nullable(), memory value, ReadOnlyMemory.Empty)

let framed (schema: Schema) (datum: byte[]) =
    KafkaRecord(
        0,
        0L,
        0L,
        Nullable(),
        memory datum,
        ReadOnlyMemory.Empty,
        Schema = schema,
        Datum = ReadOnlyMemory datum,
        IsFramed = true
    )

let datumOf (schema: Schema) (value: string) =
    schema.Encode(JsonElement.Parse(quoted value), true)

let tryAdd (rows: RecordRows) (record: KafkaRecord) = rows.Add(&record)

let add rows schema value =
    Expect.isNull (tryAdd rows (framed schema (datumOf schema value))) "the reason"

let newRows dialect =
    RecordRows(TableColumns.Initial, dialect)

let rec private show (column: Column) =
    let parts = String.Join(", ", Seq.map show column.Parts)

    $"{column.Name}:{column.Kind}"
    + (if column.Precision > 0 then
           $"({column.Precision},{column.Scale})"
       else
           "")
    + (if parts = "" then "" else $"<{parts}>")
    + (if isNull column.Comment then "" else $" [{column.Comment}]")

/// The columns of the values.
let columnsOf (rows: Rows) =
    rows.Columns.All
    |> Seq.skip 5
    |> Seq.filter (fun column -> column.Name <> "kafka_type")
    |> Seq.map show
    |> List.ofSeq

/// The rows without their metadata columns.
let valuesOf (rows: Rows) = [
    for row in rows.ToJson() do
        for own in TableColumns.Initial.All do
            row.Remove own.Name |> ignore

        row.Remove "kafka_type" |> ignore
        row.ToJsonString()
]

let normal (json: string) = JsonNode.Parse(json).ToJsonString()

let expectValues (rows: Rows) expected =
    Expect.equal (valuesOf rows) (List.map (quoted >> normal) expected) "the rows"

let write (groups: Rows list) =
    use file = new MemoryStream()
    use writer = new ParquetWriter(groups.Head.Columns, file)

    for rows in groups do
        writer.Write rows

    let summary = writer.Finish()
    file.ToArray(), summary

let openFile (file: byte[]) =
    ParquetReader.OpenAsync(ReadOnlyMemory file).AsTask().GetAwaiter().GetResult()

let batches (reader: ParquetReader) columns byName =
    reader.ReadAsync(columns, byName, CancellationToken.None).ToBlockingEnumerable()

let readAs columns byName file =
    let all = Rows columns

    for batch in batches (openFile file) columns byName do
        all.Append batch

    all

let read file =
    readAs (openFile file).Columns false file

/// A schema of one format with every kind of type. pyarrow, DuckDB and Polars found these rows in its file.
type Sample = { Schema: Schema; Data: byte[] list; Columns: string list; Rows: string list }

let samples () = [
    for sample in JsonElement.Parse(File.ReadAllText(Path.Combine(folder, "samples.json"))).EnumerateArray() do
        let items (name: string) = [ for item in sample.GetProperty(name).EnumerateArray() -> item ]
        let format = sample.GetProperty("format").GetString()

        let text =
            if format = "PROTOBUF" then
                items "schema" |> List.map string |> String.concat "\n"
            else
                sample.GetProperty("schema").GetRawText()

        let schema = SchemaFormats.Parse(format, text, [||])

        {
            Schema = schema
            Data = [ for value in items "values" -> schema.Encode(value, true) ]
            Columns = items "columns" |> List.map string
            Rows = [ for row in items "rows" -> normal (row.GetRawText()) ]
        }
]

let rowsOf (sample: Sample) =
    let rows = newRows Dialect.Iceberg

    for datum in sample.Data do
        Expect.isNull (tryAdd rows (framed sample.Schema datum)) "the reason"

    rows

/// A copy with up to three changed bytes.
let changed (random: Random) (bytes: byte[]) =
    let copy = Array.copy bytes

    for _ in 0 .. random.Next 3 do
        let at = random.Next copy.Length

        copy[at] <-
            Array.randomChoiceWith random [| 0uy; 255uy; byte (random.Next 256); copy[at] + 1uy; copy[at] - 2uy |]

    copy
