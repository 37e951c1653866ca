/// Columns from JSON that has no schema.
module Tansu.PropertyTests.Lake.InferenceTests

open System
open System.Text
open System.Text.Json
open Expecto
open Tansu.Lake.Columns
open Tansu.PropertyTests
open Tansu.PropertyTests.Lake.ColumnRig

let private addAll (rows: RecordRows) (values: string list) =
    for value in values do
        Expect.isNull (tryAdd rows (plain (Encoding.UTF8.GetBytes(quoted value)))) "the reason"

    rows

let private inferred values =
    addAll (RecordRows(TableColumns.Initial, Dialect.Iceberg, Infers = true)) values

let private expectColumns (rows: RecordRows) expected =
    Expect.equal (columnsOf rows.Rows) ("kafka_rest:Text" :: expected) "the columns"

let private objectOf (members: string list) = "{" + String.concat "," members + "}"

let rec private randomObject (random: Random) depth =
    objectOf [
        for name in List.randomSampleWith random (random.Next 4) [ "a"; "b"; "c"; "d" ] ->
            $"'{name}':{randomValue random depth}"
    ]

and private randomValue (random: Random) depth : string =
    match random.Next(if depth > 3 then 5 else 9) with
    | 0 -> "null"
    | 1 -> "true"
    | 2 -> string (random.Next 100)
    | 3 -> $"{random.Next 100}.5"
    | 4 -> $"'t{random.Next 100}'"
    | 5
    | 6 ->
        "["
        + String.concat "," (List.init (random.Next 3) (fun _ -> randomValue random (depth + 1)))
        + "]"
    | _ -> randomObject random (depth + 1)

/// The values without parts, with their pointers. A further column counts as its field, and the rest is unpacked.
let rec private scalarsOf (path: string) (value: JsonElement) = [
    match value.ValueKind with
    | _ when path = "/kafka" ->
        for kept in JsonElement.Parse(value.GetString()).EnumerateObject() do
            yield! scalarsOf kept.Name kept.Value
    | JsonValueKind.Object ->
        for field in value.EnumerateObject() do
            yield! scalarsOf (path + "/" + field.Name.Split('_')[0]) field.Value
    | JsonValueKind.Array ->
        for index, element in Seq.indexed (value.EnumerateArray()) do
            yield! scalarsOf $"{path}/{index}" element
    | JsonValueKind.Null -> ()
    | _ -> yield path, value.GetRawText()
]

let tests =
    testList "inferred columns" [
        testCase "fields become typed columns, at any depth" (fun () ->
            let rows =
                inferred [
                    "\uFEFF{'id':1,'ok':true,'later':null,'@at':'1970-01-01T01:00:01+01:00','kafka_key':'k'}"
                    "{'later':'a\\ud800','items':[{'n':1},null,{'tags':['x']}],'id':1,'id':2.0}"
                ]

            expectColumns rows [
                "id:Long"
                "ok:Boolean"
                "_at:Timestamp [field @at]"
                "value_kafka_key:Text [field kafka_key]"
                "later:Text"
                "items:List<element:Struct<n:Long, tags:List<element:Text>>>"
            ]

            expectValues rows.Rows [
                "{'id':1,'ok':true,'_at':1000000,'value_kafka_key':'k'}"
                @"{'kafka_rest':'{\'/later\':\'a\\ud800\'}',"
                + "'id':2,'later':'a\uFFFD','items':[{'n':1},null,{'tags':['x']}]}"
            ])

        testCase "a long becomes a double while that is exact and no file has it" (fun () ->
            let rows =
                inferred [
                    "{'a':1,'b':[1],'c':9007199254740993,'d':1}"
                    "{'a':1.5,'b':[2,0.5],'c':0.5}"
                ]

            expectValues rows.Rows [
                "{'a':1,'b':[1],'c':9007199254740993,'d':1}"
                "{'a':1.5,'b':[2,0.5],'c_double':0.5}"
            ]

            rows.Rows.Clear()
            expectValues (addAll rows [ "{'d':2}"; "{'d':2.5}" ]).Rows [ "{'d':2}"; "{'d_double':2.5}" ])

        testCase "values that fit no column are kept as they were written" (fun () ->
            let rows =
                inferred [
                    "{'a':1,'b':0.5,'l':[{'n':1}]}"
                    "{'a':99999999999999999999,'b':1e999,'l':[{},{'n':'x'}],'~/':[]}"
                    "no"
                    "[1]"
                ]

            let found = List.ofSeq (rows.Rows.ToJson())

            Expect.equal
                (string (found[1]["kafka_rest"]))
                (quoted "{'/a':99999999999999999999,'/b':1e999,'/~0~1':[],'/l/1/n':'x'}")
                "the rest"

            Expect.equal [ for row in found[2..] -> string row["kafka_unparsed"] ] [ "bm8="; "WzFd" ] "no objects")

        testCase "keys that are data make few columns" (fun () ->
            expectColumns (inferred [ "{'by':{'2030-01-01':1,'a@b.c':2},'u123456':1}" ]) [ "by:Text [JSON text]" ]
            let nested = inferred [ for n in 1..300 -> "{'by':{'k" + string n + "':1}}" ]
            Expect.equal nested.Rows.Columns.All[6].Parts.Count Inference.MaxFields "the fields of a struct"
            let wide = inferred [ objectOf [ for n in 1..3000 -> $"'k{n}':1" ]; "{'more':1}" ]
            Expect.equal wide.Rows.Root.Leaves.Length Inference.MaxLeaves "the columns of the table")

        testCase "a value that is too deep or too large for columns is still a row" (fun () ->
            let deep levels =
                String.replicate levels "{'a':" + "1" + String('}', levels)

            let wide = objectOf [ for n in 1..100 -> $"'k{n}':[{{'a':1,'b':1,'c':1}}]" ]

            let rows =
                inferred [ deep 60; deep 5000; "{'l':[" + wide + String.replicate 50_000 ",{}" + "]}" ]

            Expect.equal
                [ for row in rows.Rows.ToJson() -> row.ContainsKey "kafka_unparsed" ]
                [ false; true; true ]
                "unparsed")

        testCase "each value of random objects is in a column or in the rest, also in a file" (fun () ->
            let random = Random(int Check.seed)

            let scalars (json: string) =
                List.sort (scalarsOf "" (JsonElement.Parse json))

            for _ in 1..40 do
                let rows = inferred []

                for _ in 1..2 do
                    let values = List.init 20 (fun _ -> quoted (randomObject random 0))
                    let file, _ = write [ (addAll rows values).Rows ]
                    Expect.equal (List.map scalars (valuesOf (read file))) (List.map scalars values) "the values"
                    rows.Rows.Clear())

        testCase "a bare NaN or Infinity is a double, and the other fields keep their columns" (fun () ->
            let rows = inferred [ "{'a':[0.5,NaN],'b':-Infinity,'c':'\\' NaN'}" ]
            expectValues rows.Rows [ "{'a':[0.5,'NaN'],'b':'-Infinity','c':'\\' NaN'}" ]
            expectColumns (inferred [ "{'name':NaN}"; "{'name':'x'}" ]) [ "name:Text" ])

        testCase "a number that its double rounds is also kept exactly" (fun () ->
            let rows =
                inferred [
                    "{'a':12345678901234567.89,'b':0.10000000000000001,'c':0.30000000000000004,'d':1e-999,'e':0e0}"
                ]

            let rest = string (Seq.head (rows.Rows.ToJson())).["kafka_rest"]
            Expect.equal rest (quoted "{'/a':12345678901234567.89,'/b':0.10000000000000001,'/d':1e-999}") "the rest")

        testCase "a preview counts the records that cannot be parsed" (fun () ->
            let settings =
                Tansu.Lake.TableSettings("t", Guid.Empty, Tansu.Lake.TableFormat.Delta, Infers = true)

            let sample = Tansu.Lake.Writing.TableSample(settings, null)
            sample.Add(plain "{}"B, null)
            sample.Add(plain "{"B, null)
            Expect.stringStarts (Array.exactlyOne (sample.Problems())) "1 of 2 records" "the problem")
    ]
