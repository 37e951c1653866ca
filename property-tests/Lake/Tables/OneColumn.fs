/// A field whose type changes stays in the column with its name, or else the table reports a problem.
module Tansu.PropertyTests.Lake.OneColumn

open System
open System.Collections.Generic
open System.Text.Json.Nodes
open Expecto
open Tansu.Lake
open Tansu.Lake.Columns
open Tansu.Lake.Writing
open Tansu.Schemas
open Tansu.PropertyTests
open Tansu.PropertyTests.Lake.MemoryLake
open Tansu.PropertyTests.Lake.ColumnRig
open Tansu.PropertyTests.Lake.TableRig

/// A topic with inferred columns, whose table has so little memory that a commit writes several files.
type private Orders(kind, ?isUpsert: bool, ?partitionBy: string, ?maxRewriteBytes: int64) =
    let lake, usual = Lake(), settingsOf kind false

    let settings =
        TableSettings(
            usual.Name,
            usual.TopicId,
            usual.Format,
            Infers = true,
            IsUpsert = defaultArg isUpsert false,
            PartitionBy = defaultArg partitionBy "none",
            MaxRewriteBytes = defaultArg maxRewriteBytes usual.MaxRewriteBytes,
            UsesDeletionVectors = usual.UsesDeletionVectors,
            AddsDeletionVectors = usual.AddsDeletionVectors,
            MemoryBytes = usual.MemoryBytes
        )

    let writer = Writer(lake, kind, settings)

    member _.Files = filesOf lake kind "orders"
    member _.Problem = Writer(lake, kind, settings).Table.RowProblem

    /// The values of the rows by their offsets.
    member _.Rows = [
        for row in
            rowsOf lake kind "orders"
            |> List.sortBy (fun row -> int64 (string row["kafka_offset"])) do
            for name in [ for field in row -> field.Key ] |> List.filter _.StartsWith("kafka_") do
                row.Remove name |> ignore

            row
    ]

    member _.Commit(records: (string * Schema * string) list) =
        let next = writer.Table.NextOffsets.GetValueOrDefault 0

        let recordOf index (key, schema: Schema, json: string) =
            let datum =
                if isNull schema then
                    (bytesOf (quoted json)).Value.ToArray()
                else
                    datumOf schema json

            KafkaRecord(
                0,
                next + int64 (index: int),
                0L,
                bytesOf key,
                memory datum,
                ReadOnlyMemory.Empty,
                Schema = schema,
                Datum = ReadOnlyMemory datum,
                IsFramed = true
            ),
            (null: string)

        Expect.isTrue (writer.Commit(List.mapi recordOf records)) "the commit"
        Expect.equal writer.Table.NextOffsets[0] (next + int64 records.Length) "the offset"

    member this.Send(values: string list) =
        this.Commit [ for value in values -> "k", null, value ]

    member this.Expect(values: string list) =
        let rows = this.Rows
        Expect.hasLength rows values.Length "the rows"

        for row, value in List.zip rows values do
            Expect.isTrue (JsonNode.DeepEquals(row, JsonNode.Parse(quoted value))) $"{row.ToJsonString()} for {value}"

/// An order with numbers at several depths. Each is whole, unless fractions are allowed.
let private randomOrder (random: Random) hasFractions =
    let number () =
        string (random.Next 100)
        + (if hasFractions && random.Next 40 = 0 then ".5" else "")

    let list (element: unit -> string) =
        "["
        + String.concat "," (List.init (random.Next(1, 4)) (fun _ -> element ()))
        + "]"

    let fields (all: (string * (unit -> string)) list) () =
        let chosen = all |> List.filter (fun _ -> random.Next 4 > 0)
        let texts = [ for name, value in chosen -> $"'{name}':{value ()}" ]
        "{" + String.concat "," ($"'note':'{random.NextInt64()}x'" :: texts) + "}"

    let item = fields [ "unit", number; "sizes", (fun () -> list number) ]

    fields
        [
            "price", number
            "to", fields [ "km", number ]
            "items", (fun () -> list item)
            "grid", (fun () -> list (fun () -> list number))
        ]
        ()

let private forTables = forSome [ Iceberg; Catalog; Delta ]

let tests =
    testList "one column for a field" [
        forModes "fractions after whole numbers share their column, at any depth" (fun kind settings ->
            let random, orders = Random(int Check.seed), Orders(kind, settings.IsUpsert)
            let mutable sent = []

            for hasFractions, count in [ false, 300; false, 3; true, 10; true, 10; true, 200; true, 5 ] do
                let records =
                    List.init count (fun _ -> $"{random.Next 600}", randomOrder random hasFractions)

                orders.Commit [ for key, value in records -> key, null, value ]
                sent <- sent @ records

                let live =
                    if settings.IsUpsert then
                        sent |> List.rev |> List.distinctBy fst |> List.rev
                    else
                        sent

                orders.Expect(List.map snd live)
                Expect.isEmpty orders.Problem "the problem")

        forKinds "a first commit joins the files that it has already written" (fun kind ->
            let orders, values = Orders kind, List.replicate 500 "{'n':20}" @ [ "{'n':9.5}" ]
            orders.Send values
            orders.Expect values)

        forTables "a schema may turn integers into doubles, and older ones then rewrite no stored file" (fun kind ->
            let orders = Orders kind

            let schemaWith (name: string) =
                avro [ "n", $"'{name}'"; "by", $"{{'type':'map','values':'{name}'}}" ]

            let whole, real = "{'n':2,'by':{'a':1,'b':2}}", "{'n':0.5,'by':{'c':1.5}}"
            orders.Commit [ "k", schemaWith "int", whole ]
            orders.Commit [ "k", schemaWith "double", real ]
            let stored = orders.Files |> List.map _.Path
            orders.Commit [ "k", schemaWith "long", whole; "k", schemaWith "float", real ]
            orders.Expect [ whole; real; whole; real ]
            Expect.containsAll (orders.Files |> List.map _.Path) stored "the files"
            Expect.isEmpty orders.Problem "the problem")

        forKinds "a field that cannot be joined keeps its exact values, and is a problem" (fun kind ->
            for orders, whole in
                [
                    Orders kind, "9007199254740993"
                    Orders(kind, partitionBy = "n"), "1"
                    Orders(kind, maxRewriteBytes = 100L), "1"
                ] do
                orders.Send [ "{'n':" + whole + "}" ]
                orders.Send [ "{'n':0.5}" ]
                orders.Send [ "{'n':1.5}" ]
                orders.Expect [ "{'n':" + whole + "}"; "{'n_double':0.5}"; "{'n_double':1.5}" ]
                Expect.isMatch orders.Problem "n is null in the rows that have n_double.*rebuild" "the problem")

        forKinds "an id does not keep another field from being joined" (fun kind ->
            let orders = Orders kind
            orders.Send [ "{'id':9007199254740993,'n':1}" ]
            orders.Send [ "{'id':0.5,'n':0.5}" ]
            orders.Expect [ "{'id':9007199254740993,'n':1}"; "{'id_double':0.5,'n':0.5}" ])

        testCase "a joined Iceberg column has a new field id" (fun () ->
            let rows = RecordRows(TableColumns.Initial, Dialect.Iceberg)
            add rows (avro [ "n", "'long'" ]) "{'n':1}"
            let stored = rows.Rows.Columns
            add rows (avro [ "n", "'double'" ]) "{'n':0.5}"
            let fields = JoinedColumns.FieldsOf(rows.Rows.Columns, stored.LastId)
            let joined = JoinedColumns(rows.Rows.Columns, fields, stored.LastId).Columns
            Expect.isGreaterThan (joined.All |> Seq.find (fun one -> one.Name = "n")).Id stored.LastId "the id")

        testCase "a preview joins numbers, and reports other splits" (fun () ->
            let sample = TableSample(settingsOf Delta false, null)

            for n, s, value in
                [
                    "'int'", "'int'", "{'n':1,'s':1}"
                    "'double'", "'string'", "{'n':0.5,'s':'x'}"
                ] do
                let schema = avro [ "n", n; "s", s ]
                sample.Add(framed schema (datumOf schema value), null)

            Expect.equal [ for row in sample.FirstRows 2 -> row.GetProperty("n").GetDouble() ] [ 1.0; 0.5 ] "the rows"
            Expect.stringEnds (Array.exactlyOne (sample.Problems())) "that have s_string" "the problem")

        forTables "a table without a parsed record is a problem" (fun kind ->
            let orders = Orders kind
            orders.Send [ "[{'host':'a'}]" ]
            Expect.stringContains orders.Problem "kafka_unparsed" "only arrays"
            orders.Send [ "{'host':'a'}" ]
            Expect.isEmpty orders.Problem "after an object")

        forKinds "a partition term may use a field's own name" (fun kind ->
            let orders = Orders(kind, partitionBy = "day(@timestamp),k8s.pod.host-name")

            orders.Send [
                for day, host in [ 1, "a"; 2, "a"; 2, "b" ] ->
                    $"{{'@timestamp':'2030-01-0{day}T00:00:00Z','k8s.pod':{{'host-name':'{host}'}}}}"
            ]

            Expect.hasLength orders.Files 3 "the files")
    ]
