/// Events in the form of Connect's JsonConverter, and a topic that feeds them to its table.
module Tansu.PropertyTests.Lake.ChangeRig

open System
open System.Collections.Generic
open System.Text.Json.Nodes
open Expecto
open Tansu.Lake
open Tansu.Lake.Columns
open Tansu.PropertyTests.Lake.MemoryLake
open Tansu.PropertyTests.Lake.TableRig

/// A record whose JSON has single quotes.
type Change = { Partition: int; TimeMs: int64; Key: string; Value: string; Headers: string list }

let keyed (id: int) value = { Partition = 0; TimeMs = 1000L; Key = $"{{'id':{id}}}"; Value = value; Headers = [] }

/// An event without a schema.
let event (op: string) id (row: string) =
    keyed id $"{{'op':'{op}','after':{row}}}"

let structOf (fields: (string * string) list) =
    let texts = [ for name, kind in fields -> $"{{'field':'{name}','type':{kind}}}" ]
    "'struct','fields':[" + String.concat "," texts + "]"

let enveloped fields (payload: string) =
    $"{{'schema':{{'type':{structOf fields}}},'payload':{payload}}}"

/// An update with a schema.
let typed fields id row =
    keyed id (enveloped [ "after", structOf fields; "op", "'string'" ] (event "u" id row).Value)

let decimalOf (precision: int) (scale: int) =
    "'bytes','name':'org.apache.kafka.connect.data.Decimal',"
    + $"'parameters':{{'scale':'{scale}','connect.decimal.precision':'{precision}'}}"

/// Reads the records that the real Debezium has sent for the statements in their file.
let recordedEvents () =
    let path =
        $"{Tansu.PropertyTests.Machine.repository}/property-tests/Lake/Tables/debezium-events.json"

    let file = JsonNode.Parse(IO.File.ReadAllText path)

    let textOf (envelope: JsonNode) =
        if isNull envelope then
            null
        else
            envelope["schema"] <- file["schemas"].[int envelope["schema"]].DeepClone()
            envelope.ToJsonString()

    [
        for record in file["records"].AsArray() ->
            {
                keyed 0 (textOf record["value"]) with
                    Key = textOf record["key"]
                    Headers = [ for name in record["headers"].AsArray() -> string name ]
            }
    ]

let private bytes text =
    if isNull text then
        Nullable()
    else
        bytesOf (ColumnRig.quoted text)

/// Opens the table anew for each commit, with little memory. Without change events, the table has inferred upserts.
type Feed(kind, ?readsChanges: bool) =
    let lake, ends, plain = Lake(), Dictionary<int, int64>(), settingsOf kind true

    let settings =
        TableSettings(
            plain.Name,
            plain.TopicId,
            plain.Format,
            IsUpsert = true,
            Infers = true,
            ReadsChanges = defaultArg readsChanges true,
            UsesDeletionVectors = plain.UsesDeletionVectors,
            AddsDeletionVectors = plain.AddsDeletionVectors,
            MemoryBytes = plain.MemoryBytes
        )

    let rec commit (records: KafkaRecord list) =
        if not records.IsEmpty then
            let writer = Writer(lake, kind, settings)
            Expect.isTrue (writer.Commit [ for record in records -> record, null ]) "the commit"

            commit (
                records
                |> List.filter (fun one -> one.Offset >= writer.Table.NextOffsets[one.Partition])
            )

    member _.Lake = lake
    member _.Table = Writer(lake, kind, settings).Table

    /// Runs the maintenance of a restarted broker some days later, and returns the table's problem.
    member this.ProblemLater() =
        lake.Clock.Now <- lake.Clock.Now.AddDays 9.0
        Expect.isTrue (wait (this.Table.MaintainAsync none)) "the maintenance"
        this.Table.RowProblem

    member _.Send(changes: Change list) =
        commit [
            for one in changes do
                let offset = ends.GetValueOrDefault one.Partition
                ends[one.Partition] <- offset + 1L

                let headers = [|
                    for name in one.Headers -> Tansu.Codec.Records.RecordHeader((bytesOf name).Value, Nullable())
                |]

                KafkaRecord(one.Partition, offset, one.TimeMs, bytes one.Key, bytes one.Value, ReadOnlyMemory headers)
        ]

    /// The sorted rows, with bars between the values of some columns.
    member _.Rows(columns: string) =
        let textOf (value: JsonNode) =
            (string value).Replace('"', ''') |> String.filter (Char.IsWhiteSpace >> not)

        List.sort [
            for row in rowsOf lake kind "orders" ->
                String.concat "|" [ for name in columns.Split ',' -> textOf row[name] ]
        ]

let forFormats = forSome [ Iceberg; Delta ]
