/// Avro's texts, reasons, JSON form and limits.
module Tansu.PropertyTests.Schemas.AvroTests

open System
open Expecto
open Tansu.Schemas
open Tansu.Schemas.Formats
open Tansu.PropertyTests
open Tansu.PropertyTests.Schemas.AvroVerdicts

/// Lets the schemas here use single quotes.
let private json (text: string) = text.Replace(''', '"')

let private avro = json >> parse

let private record name (fields: string) =
    "{'type':'record','name':'" + name + "','fields':[" + fields + "]}"

let private field name (fieldType: string) =
    "{'name':'" + name + "','type':" + fieldType + "}"

let private expectRefusal (part: string) (action: unit -> 'a) =
    let message =
        try
            action () |> ignore
            "no refusal"
        with :? SchemaException as refused ->
            refused.Message

    Expect.stringContains message part "the reason"

let private order =
    record
        "Order"
        (String.Join(
            ',',
            [
                field "id" "'long'"
                field "lines" ("{'type':'array','items':" + record "Line" (field "sku" "'string'") + "}")
                "{'name':'note','type':['null','string'],'default':null}"
                "{'name':'code','type':['int','long','bytes'],'default':7}"
            ]
        ))

/// Records side by side, each with fields of the record before it.
let private chain count (fields: string list) =
    let link n =
        record $"R{n}" (String.Join(',', [ for name in fields -> field name $"'R{n - 1}'" ]))

    let links = record "R0" "" :: List.map link [ 1..count ]

    record
        "Top"
        (field "types" ("['null'," + String.Join(',', links) + "]")
         + ","
         + field "last" $"'R{count}'")

let private texts = [
    test "spellings of one schema have one text" {
        for stored, spelling in
            [
                "'string'", "{ 'type': 'string' }"
                "{'type':'fixed','name':'F','namespace':'a.b','size':2}", "{'size':2,'name':'a.b.F','type':'fixed'}"
                "{'type':'record','name':'L','namespace':'a','fields':[{'name':'next','type':['null','L']}]}",
                record "a.L" "{'type':['null',{'type':'a.L'}],'order':'ascending','name':'next'}"
            ] do
            Expect.equal (avro spelling).Text (json stored) spelling
    }

    test "properties are kept, and only the normal text orders them" {
        let schema = avro "{'scale':2,'type':'bytes','logicalType':'decimal'}"
        Expect.equal schema.Text (json "{'type':'bytes','scale':2,'logicalType':'decimal'}") "text"
        Expect.equal schema.NormalText (json "{'type':'bytes','logicalType':'decimal','scale':2}") "normal text"
    }

    test "types of references are used by name, and stay names in the text" {
        let references = [|
            struct ("a.Id", json "{'type':'fixed','name':'a.Id','size':1}")
            struct ("a.User", json (record "a.User" (field "id" "'Id'")))
        |]

        let schema = SchemaFormats.Parse("AVRO", json "['a.User', 'int']", references)
        Expect.equal schema.Text (json "['a.User','int']") "text"
        Expect.equal (decode schema [| 0uy; 65uy |]) (json "{'a.User':{'id':'A'}}") "datum"
    }

    test "invalid schemas are refused with the reason" {
        for text, reason in
            [
                "{", "not valid JSON"
                "'a.User'", "add a reference"
                "['int','int']", "the branch int occurs twice"
                "[['int']]", "must not contain a union"
                record "R" (field "a" "'int'" + "," + field "a" "'int'"), "the field a occurs twice"
                record "R" (field "a-b" "'int'"), "is not a valid name"
                record "R" (field "a" (record "R" "")), "defined twice"
                "{'type':'enum','name':'E','symbols':['A'],'default':'B'}", "one of its symbols"
                "{'type':'fixed','name':'F','size':-1}", "whole number"
                String.replicate 65 "{'type':'array','items':" + "'int'" + String('}', 65), "more than 64 deep"
                record (String('a', 600) + ".R") "", "shorten"
            ] do
            expectRefusal reason (fun () -> avro text)
    }

    test "each incompatible field is named, with the remedy" {
        let reader = avro (record "R" (field "a" "'int'" + "," + field "b" "'int'"))

        Expect.sequenceEqual
            (reader.ProblemsReading(avro (record "R" (field "a" "'long'"))))
            [
                "field R.a: the writer's long cannot be read as int. Keep the type, or use a union of both (TYPE_MISMATCH)"
                "field R.b: the writer lacks it, and the reader has no default for it. Give the field a \"default\" (READER_FIELD_MISSING_DEFAULT_VALUE)"
            ]
            "reasons"
    }
]

let private data = [
    test "JSON may leave out defaults, and may name the branch of a union" {
        let schema = avro order

        for given, decoded in
            [
                "{'id':1,'lines':[]}", "{'id':1,'lines':[],'note':null,'code':{'int':7}}"
                "{'id':1,'lines':[],'note':{'string':'x'},'code':5000000000}",
                "{'id':1,'lines':[],'note':'x','code':{'long':5000000000}}"
            ] do
            Expect.equal (decode schema (encode schema (json given))) (json decoded) given
    }

    test "the wrong field is named" {
        let schema = avro order

        for given, reason in
            [
                "{'id':1,'lines':[{'sku':'a'},{'sku':2}]}", "field lines[1].sku: 2 does not match string"
                "{'lines':[]}", "field id: the value is missing"
                "{'id':1,'lines':[],'noet':1}", "field noet: record Order has no such field"
            ] do
            expectRefusal reason (fun () -> encode schema (json given))

        for hex, reason in
            [
                "0204026102ff00000002", "field lines[1].sku: a string is not UTF-8"
                "020004", "field note: [null, string] has no branch with the index 2"
                "020000000200", "1 bytes follow the end of the datum"
                "020106026100000002", "field lines: a block does not match its declared length"
                "020104026100000002", null
            ] do
            Expect.equal (problemOf schema (Convert.FromHexString hex)) reason hex
    }

    test "the schema \"bytes\" has no length, as in Confluent's serializers" {
        Expect.equal (encode (avro "'bytes'") "\"AB\"") "AB"B "encoded"
        Expect.equal (decode (avro "'bytes'") "AB"B) "\"AB\"" "decoded"
    }

    test "checking a valid datum allocates nothing" {
        let schema = avro order
        let datum = encode schema (json "{'id':1,'lines':[{'sku':'a'}],'note':'x'}")
        let check () = problemOf schema datum |> ignore
        check ()
        Expect.equal (Check.allocatedBy check) 0L "bytes"
    }

    test "endless and deep data are refused" {
        let nulls = avro "{'type':'array','items':'null'}"
        Expect.stringContains (problemOf nulls (Convert.FromHexString "feffffffffffffff7f00")) "too many" "nulls"
        Expect.stringContains (problemOf (avro (chain 60 [ "a"; "b" ])) [| 0uy |]) "too many" "doubling records"
        let endless = avro (record "R" "{'name':'r','type':'R','default':{}}")
        Expect.stringContains (problemOf endless [||]) "64 deep" "a record in itself"
        expectRefusal "64 deep" (fun () -> encode endless "{}")

        let twins =
            avro (record "A" (field "x" ("['A'," + record "B" (field "x" "['A','B']") + "]")))

        expectRefusal "too expensive" (fun () -> encode twins (String.replicate 50 "{\"x\":" + "1" + String('}', 50)))
    }

    test "a chain of thousands of records is compared without recursion" {
        let text = chain 5000 [ "a" ]
        Expect.isEmpty ((avro text).ProblemsReading(avro text)) "problems"
    }
]

let tests = testList "avro" (texts @ data @ [ AvroVerdicts.tests ])
