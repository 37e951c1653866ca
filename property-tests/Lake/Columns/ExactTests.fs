/// The values that no column holds exactly, the names of record types, and excluded fields.
module Tansu.PropertyTests.Lake.ExactTests

open System
open System.Text
open Expecto
open Tansu.Lake.Columns
open Tansu.Schemas.Values
open Tansu.PropertyTests.Lake.ColumnRig

let private textsOf (column: string) (rows: RecordRows) = [
    for row in rows.Rows.ToJson() -> string row[column] |> _.Replace('"', '\'')
]

let private protobuf (messages: string) =
    schemaOf "PROTOBUF" ("syntax = 'proto3'; import 'google/protobuf/timestamp.proto'; " + messages)

let private addHex (rows: RecordRows) schema (hex: string) =
    Expect.isNull (tryAdd rows (framed schema (Convert.FromHexString(hex.Replace(" ", ""))))) hex

let private json (text: string) =
    KafkaRecord(0, 0L, 0L, memory "1"B, memory (Encoding.UTF8.GetBytes(quoted text)), ReadOnlyMemory.Empty)

let private excluding paths =
    RecordRows(TableColumns.Initial, Dialect.Iceberg, Infers = true, Excluded = ExcludedPaths.Parse paths)

/// A change event of Kafka Connect's JsonConverter. The row before it has a field that the schema lacks.
let private change (fields: string) (after: string) =
    let row (name: string) =
        $"{{'field':'{name}','type':'struct','fields':[{fields}]}}"

    json (
        "{'schema':{'type':'struct','fields':["
        + String.Join(",", row "before", row "after", "{'field':'op','type':'string'}")
        + "]},'payload':{'op':'u','before':{'old':1},'after':"
        + after
        + "}}"
    )

let private kept = [
    test "each spelling of a time is read, and a valid record keeps its row if its time is none" {
        let schema =
            schemaOf "JSON" "{'properties':{'t':{'type':'string','format':'date-time'}}}"

        for text, micros, isKept in
            [
                "1970-01-01T01:00:01+0100", "1000000", false
                "1970-01-01 01:00:01+01", "1000000", false
                "1970-01-01t00:00:01.5z", "1500000", false
                "1970-01-01T00:01", "60000000", false
                "1970-01-02", "86400000000", false
                "1969-12-31T23:59:59.999999999999Z", "-1", true
                "1970-01-01T00:00:60Z", "59000000", true
                "1970-02-30T00:00:00Z", "", true
                "0001-01-01T00:00:00+01:00", "", true
            ] do
            let rows = newRows Dialect.Iceberg
            add rows schema $"{{'t':'{text}'}}"
            Expect.equal (textsOf "t" rows) [ micros ] text
            Expect.equal (textsOf "kafka_rest" rows) [ (if isKept then $"{{'/t':'{text}'}}" else "") ] text
    }

    test "messages with the same fields differ in the name of their type" {
        let schema =
            protobuf "package bank; message In { int64 n = 1; } message Out { int64 n = 1; }"

        let rows = newRows Dialect.Delta
        List.iter (addHex rows schema) [ "00 0801"; "0202 0801"; "00 0802" ]
        Expect.isNull (tryAdd rows (plain null)) "a tombstone"
        Expect.equal (textsOf "kafka_type" rows) [ "bank.In"; "bank.Out"; "bank.In"; "" ] "the types"
    }

    test "unknown Protobuf fields are kept in JSON text and in built-in types too" {
        let rows = newRows Dialect.Iceberg

        let schema =
            protobuf "message M { E e = 1; google.protobuf.Timestamp t = 2; } message E {}"

        addHex rows schema "00 0A020805 12021801 1A0161 1A01FF"
        Expect.equal (textsOf "e" rows) [ "{'#1':[{'varint':5}]}" ] "the empty message"

        let expected = "{'/#3':[{'text':'a'},{'bytes':'/w=='}],'/t/#3':[{'varint':1}]}"
        Expect.equal (textsOf "kafka_rest" rows) [ expected ] "the rest"
    }

    test "an Avro decimal has its scale in JSON text" {
        let decimal = "{'type':'bytes','logicalType':'decimal','precision':5,'scale':2}"
        let rows = newRows Dialect.Iceberg
        add rows (avro [ "d", decimal; "next", "['null','R']" ]) "{'d':1,'next':{'d':4.5,'next':null}}"
        Expect.equal (textsOf "next" rows) [ "{'d':'4.50','next':null}" ] "the inner record"
    }

    test "a change event keeps nanoseconds and undeclared fields, which are no problem of its table" {
        let rows = RecordRows(TableColumns.Initial, Dialect.Iceberg, ReadsChanges = true)
        let field = "{'field':'t','type':'int64','name':'io.debezium.time.NanoTimestamp'}"
        Expect.isNull (tryAdd rows (change field "{'t':1001,'more':2}")) "the reason"
        Expect.equal (textsOf "kafka_rest" rows) [ "{'/more':2,'/t':'1970-01-01T00:00:00.000001001'}" ] "the rest"
        Expect.equal rows.UnfitConnectRows 0 "the reported rows"
    }
]

let private excluded = [
    test "an excluded field is in no column, map, JSON text or rest" {
        let schema =
            schemaOf
                "JSON"
                "{'properties':{'a':{'type':'integer'},'only':{'properties':{'s':{}}},'any':{},
                  'm':{'type':'object','additionalProperties':{'properties':{'s':{'type':'number'}}}}}}"

        let rows = excluding "only.s, any.s, m.gone, m.k.s, /new/*/s, x.y"

        add
            rows
            schema
            "{'a':1,'only':{'s':1,'u':2},'any':[{'s':1,'b':2}],'m':{'gone':{},'k':{'s':1e999},'l':{'s':3}},
              'new':{'k':{'s':1,'b':2}},'x.y':1}"

        Expect.equal (columnsOf rows.Rows |> List.map _.Split(':').[0]) [ "a"; "any"; "m"; "kafka_rest" ] "the columns"

        expectValues rows.Rows [
            @"{'a':1,'any':'[{\'b\':2}]','m':{'k':{},'l':{'s':3}},"
            + @"'kafka_rest':'{\'/new\':{\'k\':{\'b\':2}},\'/only/u\':2}'}"
        ]
    }

    test "a Protobuf field is excluded from JSON text, which has it in camel case" {
        let rows = excluding "next.card_number"

        let schema =
            protobuf "message M { M next = 1; string card_number = 2; int32 n = 3; }"

        add rows schema "{'next':{'card_number':'4242','n':1}}"
        Expect.equal (textsOf "next" rows) [ "{'n':1}" ] "the inner message"
    }

    test "a Protobuf field is excluded from JSON text under its json_name, also in a map" {
        let rows = excluding "next.card, next.by.*.card"

        let schema =
            protobuf "message M { M next = 1; string card = 2 [json_name = 'pan']; map<string, M> by = 3; }"

        add rows schema "{'next':{'card':'4242','by':{'pan':{'card':'4242'}}}}"
        Expect.equal (textsOf "next" rows) [ "{'by':{'pan':{}}}" ] "the inner message"
    }

    test "a table with excluded fields omits reserved Protobuf numbers" {
        let schema = protobuf "message M { M next = 1; reserved 2; }"

        for paths, inner, rest in
            [
                "card", "{}", "{'/#3':[{'varint':6}]}"
                "", "{'#2':[{'varint':5}]}", "{'/#2':[{'varint':5}],'/#3':[{'varint':6}]}"
            ] do
            let rows = excluding paths
            addHex rows schema "00 0A021005 1005 1806"
            Expect.equal (textsOf "next" rows @ textsOf "kafka_rest" rows) [ inner; rest ] paths
    }

    test "the paths of a change event begin in its row" {
        let rows =
            RecordRows(TableColumns.Initial, Dialect.Iceberg, ReadsChanges = true, Excluded = ExcludedPaths.Parse "s")

        let fields = "{'field':'s','type':'int32'},{'field':'n','type':'int32'}"

        for record in [ change fields "{'s':'x','n':1}"; json "{'op':'c','after':{'s':1,'n':2}}" ] do
            Expect.isNull (tryAdd rows record) "the reason"

        expectValues rows.Rows [ "{'n':1}"; "{'n':2}" ]
    }

    test "a table that excludes every field still has rows" {
        let rows = excluding "*"
        add rows (avro [ "a", "'int'" ]) "{'a':1}"
        add rows (schemaOf "AVRO" "{'type':'map','values':'int'}") "{'a':1}"
        expectValues rows.Rows [ "{}"; "{}" ]
    }

    test "a value in which excluded fields cannot be found is a dead letter without that value" {
        let wide = avro [ for n in 1..1001 -> $"f{n}", "['null','int']" ]
        let whole = framed wide (Array.zeroCreate 1001)

        for record in [ json "{'s':1"; json "[{'s':1}]"; whole ] do
            Expect.stringStarts (tryAdd (excluding "s") record) "tansu.lake.exclude cannot apply" "the reason"

        let settings =
            Tansu.Lake.TableSettings("t", Guid.Empty, Tansu.Lake.TableFormat.Delta, Exclude = "s")

        let translator, record =
            Tansu.Lake.Writing.Translator(null, settings, null), json "{'s':1}"

        let struct (_, _, reason) = translator.Add(record, null)
        Expect.stringStarts reason "tansu.lake.exclude cannot apply" "without inference"
        let struct (letter, stored) = translator.AsDeadLetter(&record, reason)
        Expect.equal (letter.Value.HasValue, stored) (false, reason) "the dead letter"

        let schema =
            schemaOf "JSON" "{'additionalProperties':{'additionalProperties':{'type':'integer'}}}"

        let invalid = tryAdd (excluding "s") (framed schema "{\"s\":{\"me: you\":true}}"B)
        Expect.stringContains invalid "me: you" "the whole reason"

        for start in [ ""; "The value matches no version of subject t-value: " ] do
            let struct (_, stored) = translator.AsDeadLetter(&record, start + invalid)
            Expect.equal stored (start + "expected integer, found boolean") "the reason without the map's key"
    }
]

let tests = testList "exact values" (kept @ excluded)
