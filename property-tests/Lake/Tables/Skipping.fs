/// The statistics by which readers skip the files of a Delta table.
module Tansu.PropertyTests.Lake.Skipping

open System
open System.Text
open System.Text.Json.Nodes
open System.Text.RegularExpressions
open Expecto
open Tansu.Lake.Columns
open Tansu.Schemas.Formats
open Tansu.PropertyTests.Lake.MemoryLake
open Tansu.PropertyTests.Lake.TableRig

let private property = "delta.dataSkippingStatsColumns"
let private own = "kafka_partition,kafka_offset,kafka_timestamp"
let private settings = settingsOf Delta false

let private whole (number: int64) =
    let rec varint (rest: uint64) =
        if rest < 128UL then
            [ byte rest ]
        else
            (byte rest ||| 128uy) :: varint (rest >>> 7)

    varint (uint64 ((number <<< 1) ^^^ (number >>> 63)))

let private counted (bytes: byte array) =
    whole bytes.LongLength @ List.ofArray bytes

/// Each field is a name, an Avro type with single quotes, and a value in Avro's encoding.
let private price (unscaled: int64) =
    "price",
    "{'type':'bytes','logicalType':'decimal','precision':18,'scale':2}",
    counted (Array.rev (BitConverter.GetBytes unscaled))

let private born (micros: int64) =
    "born", "{'type':'long','logicalType':'timestamp-micros'}", whole micros

let private ratio (value: float) =
    "ratio", "'double'", List.ofArray (BitConverter.GetBytes value)

let private note (text: string) =
    "note", "'string'", counted (Encoding.UTF8.GetBytes text)

let private recordOf (name: string) (fields: (string * string * byte list) list) =
    let declared = [ for name, kind, _ in fields -> "{'name':'" + name + "','type':" + kind + "}" ]

    name,
    "{'type':'record','name':'"
    + name
    + "','fields':["
    + String.Join(',', declared)
    + "]}",
    List.collect (fun (_, _, bytes) -> bytes) fields

/// Commits a record with these fields, as a broker does that has just opened the table.
let private commit (lake: Lake) fields =
    let _, text, bytes = recordOf "Sale" fields
    let schema = SchemaFormats.Parse("AVRO", text.Replace(''', '"'), [||])
    let datum = ReadOnlyMemory(Array.ofList bytes)

    let record =
        KafkaRecord(0, 0L, 1000L, bytesOf "k", datum, ReadOnlyMemory.Empty, Schema = schema, Datum = datum)

    Expect.isTrue (Writer(lake, Delta, settings).Commit [ record, null ]) "the commit"

let private commitsOf (lake: Lake) =
    lake.Paths |> List.filter _.EndsWith(".json") |> List.sort

let private newest (lake: Lake) (action: string) =
    List.last [
        for path in commitsOf lake do
            for line in Encoding.UTF8.GetString(lake[path]).Trim().Split '\n' do
                match JsonNode.Parse(line).[action] with
                | null -> ()
                | found -> found
    ]

let private skippingColumns (lake: Lake) =
    string (newest lake "metaData").["configuration"].[property]

let tests =
    testList "skipping of Delta's files" [
        testCase "decimals and times before 1970 have bounds" (fun () ->
            let lake = Lake()
            commit lake [ price -5L; born -1001L ]
            let statistics = JsonNode.Parse(string (newest lake "add").["stats"])

            let bounds (name: string) = [ for side in [ "minValues"; "maxValues" ] -> string statistics.[side].[name] ]

            Expect.equal (bounds "price") [ "-0.05"; "-0.05" ] "the decimal"
            Expect.equal (bounds "born") [ "1969-12-31T23:59:59.998Z"; "1969-12-31T23:59:59.999Z" ] "the time"
            Expect.equal (skippingColumns lake) $"{own},price,born,kafka_type" "the columns")

        testCase "a column is not offered for skipping while a file has values but no bounds for it" (fun () ->
            for tame, odd in
                [
                    ratio 1.0, ratio nan
                    ratio 1.0, ratio -infinity
                    price 1L, price 1_000_000_000_000_001L
                    born 0L, born 253_402_300_799_999_999L
                    note "a", note (String.replicate 9 "\U0010FFFF")
                ] do
                let lake = Lake()
                let name, _, _ = tame
                let both field = [ field; recordOf "inner" [ field ] ]
                commit lake (both tame)
                Expect.equal (skippingColumns lake) $"{own},{name},inner.{name},kafka_type" "with bounds"

                for field in [ odd; tame ] do
                    commit lake (both field)
                    Expect.equal (skippingColumns lake) $"{own},kafka_type" $"{name} without bounds")

        testCase "a column of nulls is offered, and a column that older files lack is not" (fun () ->
            let lake = Lake()
            commit lake [ ratio 1.0 ]
            commit lake [ note "a" ]
            Expect.equal (skippingColumns lake) $"{own},ratio,kafka_type" "the columns")

        testCase "the upkeep mends a table of version 0.2.0 with one commit" (fun () ->
            let lake = Lake()
            commit lake [ price 450L; note "a" ]
            let path = List.exactlyOne (commitsOf lake)

            // Version 0.2.0 wrote neither the property nor the bounds of decimals.
            let written = $""","{property}":"[^"]*"|,\\u0022price\\u0022:4\.50"""
            let text = Encoding.UTF8.GetString lake[path]
            Expect.equal (Regex.Count(text, written)) 3 "the property and both bounds"
            lake[path] <- Encoding.UTF8.GetBytes(Regex.Replace(text, written, ""))

            for _ in 1..2 do
                Writer(lake, Delta, settings).Maintain()
                Expect.equal (skippingColumns lake) $"{own},note,kafka_type" "the columns"
                Expect.hasLength (commitsOf lake) 2 "the commits"
                Expect.hasLength (rowsOf lake Delta "orders") 1 "the rows")
    ]
