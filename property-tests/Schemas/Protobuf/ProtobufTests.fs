/// Protobuf's texts, imports, compatibility, records and limits, and Confluent's framing.
module Tansu.PropertyTests.Schemas.ProtobufTests

open System
open Expecto
open Tansu.Schemas
open Tansu.PropertyTests
open Tansu.PropertyTests.Schemas.ProtobufVerdicts

let private three (text: string) = "syntax = 'proto3'; " + text
let private hex (text: string) = Convert.FromHexString text

let private refused (reason: string) (action: unit -> 'a) =
    let message =
        try
            action () |> ignore
            "no refusal"
        with :? SchemaException as refusal ->
            refusal.Message

    Expect.stringContains message reason "the refusal"

let private numbered count (part: int -> string) = String.Join(" ", Seq.init count part)

let private texts = [
    test "an invalid schema is refused with its place and reason" {
        for text, reason in
            [
                " ", "empty"
                "message A {\n  optional int32 a 1; }", "line 2, column 20: expected '='"
                "AAAA", "neither a .proto file nor a descriptor"
                "edition = '1999';", "the edition 2023 or 2024"
                "edition = '2023'; message A { optional int32 a = 1; }", "use features"
                "// one\rmessage A {\r  optional int32 a 1; }", "line 3, column 20"
                "message A { int32 a = 1; }", "A.a: proto2 needs optional"
                three "message A { B b = 1; }", "A.b: the type B is unknown"
                three "import 'https://example.com/a.proto'; message A { B b = 1; }", "add a reference"
                three "message A { int32 a = 1; int32 b = 1; }", "the same number"
                three "message A { int32 a = 19000; }", "not 19000"
                three "message A { reserved 1 to 3; int32 a = 2; }", "the number is reserved"
                three "message A { required int32 a = 1; }", "does not allow required"
                three "message A { map<double, int32> a = 1; }", "a map key"
                three "message A { oneof o { repeated int32 a = 1; } }", "cannot contain labels"
                three "message A {} enum A { B = 0; }", "declared twice"
                three "enum E { A = 1; }", "must be 0"
                three "option java_package = 1;", "needs a value of type string"
            ] do
            refused reason (fun () -> parse text)
    }

    test "a map equals the entry that Java's client writes for it" {
        let java =
            "message A { repeated .A.MyMapEntry my_map = 1; \
             message MyMapEntry { option map_entry = true; string key = 1; int32 value = 2; } }"

        Expect.equal (parse (three java)).Text (parse (three "message A { map<string,int32> my_map = 1; }")).Text "text"
    }

    test "an entry that was sent as a message keeps its place before another message" {
        let short =
            parse (three "message A { map<string,int32> m = 1; message B { bool b = 1; } }")

        let long = parse short.SerializedText
        Expect.isMatch long.Text "(?s)repeated .A.MEntry m.*message MEntry.*message B" "the order"
        Expect.isTrue (long.IsStoredAs short.Text) "a subject with the short form keeps its id"
        Expect.equal (long.TypeNameOf(ReadOnlyMemory(hex "040002"), true)) "A.B" "counted with the entry"
        Expect.equal (short.TypeNameOf(ReadOnlyMemory(hex "040000"), true)) "A.B" "counted without it"
    }

    test "undeclared options and unknown imports stay in the text, and not in the descriptor" {
        let options =
            """[deprecated = true, (v.rules).text.min = -1, (tag) = { a: "é", [x.y]: { b: C } }]"""

        let schema =
            parse (three $"import 'v.proto'; message A {{ string s = 1 {options}; }}")

        Expect.stringContains schema.Text options "the options"
        Expect.stringContains schema.Text "v.proto" "the import"
        let plain = parse (three "message A { string s = 1 [deprecated = true]; }")
        Expect.equal schema.SerializedText plain.SerializedText "the descriptor"
    }

    test "an edition packs numbers and keeps zeros by default, and reads proto3" {
        let fields = "message A { int32 a = 1; repeated int32 b = 2; }"

        let bytesWith (options: string) =
            encode (parse $"edition = '2023'; {options} {fields}") false """{"a":0,"b":[1]}"""

        Expect.equal (bytesWith "") (hex "0800120101") "defaults"

        let features =
            "field_presence: IMPLICIT, [pb.go] { api_level: API_OPAQUE }, repeated_field_encoding: EXPANDED"

        Expect.equal (bytesWith $"option features = {{ {features} }};") (hex "1001") "features"
        Expect.isEmpty ((parse $"edition = '2023'; {fields}").ProblemsReading(parse (three fields))) "compatible"
    }

    test "normalizing sorts fields and values, but not messages" {
        let first =
            parse (three "message A { int32 b = 2; E a = 1; } enum E { Z = 0; Y = 2; X = -1; }")

        let second =
            parse (three "enum E { Z = 0; X = -1; Y = 2; } message A { .E a = 1; int32 b = 2; }")

        Expect.notEqual first.Text second.Text "texts"
        Expect.equal first.NormalText second.NormalText "normal texts"
        Expect.notEqual (parse "message A {} message B {}").NormalText (parse "message B {} message A {}").NormalText ""
    }

    test "every built-in file is imported without a reference" {
        let paths =
            IO.File.ReadLines(IO.Path.Combine(Machine.repository, "Tansu.Schemas/Protobuf/BuiltIn.txt"))
            |> Seq.filter (fun line -> line.StartsWith "// file ")
            |> Seq.map (fun line -> line.Substring 8)
            |> List.ofSeq

        Expect.equal paths.Length 31 "files"

        for path in "confluent/types/decimal.proto" :: paths do
            Expect.stringContains (parse $"import '{path}';").Text path "the import"

        Expect.stringContains (parse "option (confluent.file_meta).doc = 'a';").Text "confluent/meta.proto" "implied"
    }

    test "a reference is a text or a descriptor, and a missing import is added" {
        let inner =
            "b.proto", (parse (three "package b; message B { string s = 1; }")).SerializedText

        let user = three "import 'a.proto'; message M { b.B b = 1; }"
        let schema = parseWith [ inner; "a.proto", "import public 'b.proto';" ] user
        Expect.equal (decode schema false (hex "0a030a0178")) """{"b":{"s":"x"}}""" "decoded"
        Expect.isFalse (schema.Text.Contains "b.proto") "a public import is enough"

        for other in [ "import 'b.proto';"; "package a;" ] do
            Expect.stringContains (parseWith [ inner; "a.proto", other ] user).Text "import \"b.proto\"" other

        let timed = parse (three "message M { google.protobuf.Timestamp t = 1; }")
        Expect.stringContains timed.Text "google/protobuf/timestamp.proto" "built in"
        let wrapper = parseWith [ inner ] "import public 'b.proto';"
        Expect.equal (decode wrapper true (hex "000a0178")) """{"s":"x"}""" "only a public import"
        refused "imports itself" (fun () -> parseWith [ "a.proto", "import 'a.proto';" ] user)
    }

    test "deep and huge schemas are refused" {
        let nest (tag: byte) (inner: byte[]) =
            Array.append [| tag; byte inner.Length ||| 0x80uy; byte (inner.Length >>> 7) |] inner

        let descriptor depth =
            Seq.fold (fun inner _ -> Array.append (hex "0a0141") (nest 0x1auy inner)) (hex "0a0141") [ 1..depth ]
            |> nest 0x22uy
            |> Convert.ToBase64String

        for text, reason in
            [
                String.replicate 90000 "message A{", "nested more than 31 deep"
                descriptor 40, "nested more than 31 deep"
                descriptor 2000, "nested more than 64 deep"
                "option a=" + String.replicate 400000 "{a", "nested more than 24 deep"
                "option a" + String.replicate 400000 ".a", "nested more than 24 deep"
                "package a" + String.replicate 400000 ".a" + ";", "at most 16 dot-separated names"
                "message " + String('A', 600) + "{}", "at most 512"
                numbered 50000 (fun i -> $"message A{i}{{}}"), "more than 32 MiB"
            ] do
            refused reason (fun () -> parse text)

        let chain = [ for i in 0..100 -> $"{i}", $"import '{i + 1}';" ]
        refused "nested more than 64 deep" (fun () -> parseWith chain "import '0';")
    }
]

let private compatibility = [
    test "changes have the verdicts of Confluent's registry" {
        let others = " message B {} message C {} enum E { Z = 0; }"

        for writer, reader, kind in
            [
                "optional int32 a = 1;", "optional int32 b = 2;", null
                "optional int32 a = 1;", "optional E renamed = 1;", null
                "optional string a = 1;", "repeated bytes a = 1;", null
                "optional int32 a = 1;", "oneof o { int32 a = 1; int32 b = 2; }", null
                "oneof o { int32 a = 1; int32 b = 2; }", "", null
                "map<int32, B> a = 1;", "map<int64, B> b = 1;", null
                "optional int32 a = 1;", "optional sint32 a = 1;", "FIELD_SCALAR_KIND_CHANGED"
                "map<int32, int32> a = 1;", "map<int32, string> a = 1;", "FIELD_SCALAR_KIND_CHANGED"
                "optional bytes a = 1;", "optional B a = 1;", "FIELD_KIND_CHANGED"
                "optional B a = 1;", "optional C a = 1;", "FIELD_NAMED_TYPE_CHANGED"
                "optional int32 a = 1;", "repeated int32 a = 1;", "FIELD_NUMERIC_LABEL_CHANGED"
                "", "required int32 a = 1;", "REQUIRED_FIELD_ADDED"
                "required int32 a = 1;", "", "REQUIRED_FIELD_REMOVED"
                "message N {}", "", "MESSAGE_REMOVED"
                "oneof o { int32 a = 1; int32 b = 2; }", "oneof o { int32 a = 1; }", "ONEOF_FIELD_REMOVED"
                "optional int32 a = 1; optional int32 b = 2;",
                "oneof o { int32 a = 1; int32 b = 2; }",
                "MULTIPLE_FIELDS_MOVED_TO_ONEOF"
                "optional int32 a = 1; oneof o { int32 b = 2; }",
                "oneof o { int32 a = 1; int32 b = 2; }",
                "FIELD_MOVED_TO_EXISTING_ONEOF"
            ] do
            let schemaOf fields =
                parse ("message A {" + fields + "}" + others)

            let kinds = [
                for problem in (schemaOf reader).ProblemsReading(schemaOf writer) -> problem.Split('(', ')')[1]
            ]

            Expect.equal kinds (Option.toList (Option.ofObj kind)) $"from {writer} to {reader}"

        Expect.stringContains ((parse "package a;").ProblemsReading(parse "package b;")).[0] "PACKAGE_CHANGED" "package"
    }

    test "a change in an imported message is found, at the end of a long chain" {
        let schemaOf (last: string) =
            let chain = numbered 3000 (fun i -> $"message A{i} {{ A{i + 1} a = 1; }}")
            let imported = three $"{chain} message A3000 {{ {last} z = 7; }}"
            parseWith [ "a", imported ] (three "import 'a'; message M { A0 a = 1; }")

        Expect.sequenceEqual
            ((schemaOf "string").ProblemsReading(schemaOf "int32"))
            [
                "field A3000.z = 7 has string for the reader, but int32 for the writer: give the new type a new number \
                 (FIELD_SCALAR_KIND_CHANGED)"
            ]
            "problems"
    }
]

let private order =
    lazy
        parse (
            three
                "message Order { int32 id = 1; repeated Line lines = 2; map<string, int32> m = 3; \
                 message Line { string sku = 1; } Order next = 4; oneof o { int32 x = 5; int32 y = 6; } } \
                 message Other { bool b = 1; }"
        )

let private records = [
    test "a record that does not fit names its field" {
        for datum, reason in
            [
                "000801f80101", null
                "0012030a01ff", "field lines.sku of Order is not UTF-8"
                "000a0161", "field id of Order is not encoded as int32: its wire type is 2"
                "001205", "field lines of Order is truncated"
                "0000", "message Order has bytes that are not a valid field"
                "0204", "the record does not begin with valid message indexes for the schema"
                "", "the record does not begin with valid message indexes for the schema"
            ] do
            Expect.equal (order.Value.ProblemOf(ReadOnlyMemory(hex datum), true)) reason datum
    }

    test "each of many required fields is missed" {
        let schema =
            parse ("message A {" + numbered 70 (fun i -> $"required bool f{i} = {i + 1};") + "}")

        let without missing =
            "{"
            + String.Join(
                ",",
                [
                    for i in 0..69 do
                        if i <> missing then
                            $"\"f{i}\":true"
                ]
            )
            + "}"

        Expect.equal (decode schema false (encode schema false (without -1))) (without -1) "all"

        for missing in [ 0; 64; 69 ] do
            refused $"field f{missing} of A is required" (fun () -> encode schema false (without missing))
    }

    test "indexes name a message, and count the entries of maps as protoc does" {
        for datum, json in
            [
                "000801", """{"id":1}"""
                "02020801", """{"@type":"Other","b":true}"""
                "0400020a0161", """{"@type":"Order.Line","sku":"a"}"""
            ] do
            Expect.equal (decode order.Value true (hex datum)) json "decoded"
            Expect.equal (encode order.Value true json) (hex datum) "encoded"
    }

    test "the last value wins, and the parts of a message are merged" {
        Expect.equal
            (decode order.Value false (hex "0801080222020803220228012804300b"))
            """{"id":2,"next":{"id":3,"x":1},"y":11}"""
            "decoded"
    }

    test "JSON that does not fit names its field" {
        for json, reason in
            [
                """{"lines":[{"name":1}]}""", "field lines.name of Order is not in the schema"
                """{"id":2147483648}""", "field id of Order must be a value of int32"
                """{"x":1,"y":2}""", "another field of its oneof"
                """{"m":{"\ud800":1}}""", "not valid Unicode"
                """{"@type":"None"}""", "no message None"
                "[]", "must be an object"
                String.replicate 100 """{"next":""" + "{}" + String('}', 100), "more than 64 deep"
            ] do
            refused reason (fun () -> encode order.Value true json)
    }

    test "deep records, and records with endless JSON, are refused" {
        let groups = Array.create 1000000 0x7buy
        Expect.stringContains (order.Value.ProblemOf(ReadOnlyMemory groups, false)) "64 deep" "unknown groups"
        let name = String('a', 500000)

        let schema =
            parse (three $"message A {{ repeated A a = 1; bool b = 2 [json_name = '{name}']; }}")

        refused "32 MiB" (fun () -> decode schema false (hex (String.replicate 1000 "0a021001")))
    }

    test "checking a valid record allocates nothing" {
        let json = """{"id":1,"lines":[{"sku":"a"}],"m":{"a":1}}"""
        let datum = ReadOnlyMemory(encode order.Value true json)

        let check () =
            order.Value.ProblemOf(datum, true) |> ignore

        check ()
        Expect.equal (Check.allocatedBy check) 0L "bytes"
    }

    test "the framing is an id in the payload, or a GUID with indexes in a header" {
        let read (payload: string) (header: string) =
            let mutable framing = Framing()

            if Framing.TryRead(ReadOnlyMemory(hex payload), ReadOnlySpan(hex header), &framing) then
                let guid =
                    if framing.SchemaGuid.HasValue then
                        framing.SchemaGuid.Value.ToString "N"
                    else
                        ""

                Some(framing.Id, guid, decode order.Value framing.IsFramed (framing.Datum.ToArray()))
            else
                None

        let guid = "000102030405060708090a0b0c0d0e0f"
        Expect.equal (Framing.Write(258, ReadOnlySpan(hex "000801"))) (hex "0000000102000801") "written"
        Expect.equal (read "0000000102000801" "") (Some(258, "", """{"id":1}""")) "id"
        Expect.equal (read "0801" $"01{guid}00") (Some(0, guid, """{"id":1}""")) "first message"
        Expect.equal (read "" $"01{guid}0202") (Some(0, guid, """{"@type":"Other"}""")) "second message"
        Expect.equal [ read "00000001" ""; read "0200000001" ""; read "0000000001" "01" ] [ None; None; None ] "none"
    }
]

let tests =
    testList "protobuf" (texts @ compatibility @ records @ [ ProtobufVerdicts.tests ])
