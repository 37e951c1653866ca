/// Protobuf and JSON Schema in the registry, and schemas that are meant to harm it.
module Tansu.PropertyTests.Handlers.RegistryFormats

open System
open System.Net
open System.Net.Sockets
open Expecto
open Tansu.PropertyTests.Handlers.RegistryRig

let private reference (name: string) (subject: string) =
    "{'name':'" + name + "','subject':'" + subject + "','version':1}"

let private typed (format: string) (references: string list) =
    bodyWith (
        "'schemaType':'"
        + format
        + "','references':["
        + String.Join(",", references)
        + "]"
    )

let private proto = typed "PROTOBUF"
let private json = typed "JSON"

let private money =
    "syntax = 'proto3'; package shop; message Money { int64 cents = 1; }"

let private order =
    "syntax = 'proto3'; package shop; import 'money.proto'; message Order { Money price = 1; }"

/// The FileDescriptorProto that protoc 35.1 makes of `order`.
let private orderDescriptor =
    "CgtvcmRlci5wcm90bxIEc2hvcBoLbW9uZXkucHJvdG8iKgoFT3JkZXISIQoFcHJpY2UYASABKAsyCy5zaG9wLk1vbmV5UgVwcmljZWIGcHJvdG8z"

let tests =
    testList "formats" [
        apiTest "Protobuf as text and as a descriptor find the same id, and are returned in both forms" (fun api ->
            let uses = [ reference "money.proto" "money" ]
            api.Adds("money", proto [] money, 1, 1)
            api.Adds("text", proto uses order, 2, 1)
            api.Adds("text", proto uses orderDescriptor, 2, 1)
            api.Adds("descriptor", proto uses orderDescriptor, 2, 1)
            Expect.equal (string (api.Ok("POST /subjects/descriptor", proto uses order)["id"])) "2" "a lookup"
            Expect.stringContains (string (api.Ok("GET /schemas/ids/2")["schema"])) "message Order" "the text"

            for path in [ "schemas/ids/2?subject=text&"; "subjects/text/versions/latest?" ] do
                let found = api.Ok $"GET /{path}format=serialized"
                let serialized = string found["schema"]
                Expect.isNonEmpty (Convert.FromBase64String serialized) "base64"
                Expect.equal (string (found["references"].[0].["subject"])) "money" "the reference"
                api.Adds("text", proto uses serialized, 2, 1))

        apiTest "Google's and Confluent's files need no references" (fun api ->
            let schema =
                "syntax = 'proto3'; import 'google/protobuf/timestamp.proto'; import 'google/type/money.proto'; \
                 import 'confluent/type/decimal.proto'; \
                 message A { google.protobuf.Timestamp t = 1; google.type.Money m = 2; confluent.type.Decimal d = 3; }"

            api.Adds("s", proto [] schema, 1, 1)
            api.Fails("POST /subjects/t/versions", 42201, proto [] order))

        apiTest "a subject and a reference keep to one format" (fun api ->
            api.Adds("money", proto [] money, 1, 1)

            Expect.stringContains
                (api.Message("POST /subjects/money/versions", 409, body "'int'"))
                "PROTOBUF"
                "a version"

            api.Fails("POST /subjects/s/versions", 42201, json [ reference "m" "money" ] "{}"))

        apiTest "the refusal of a new optional JSON property explains open content" (fun api ->
            let schema (properties: string) (rest: string) =
                json [] ("{'type':'object','properties':{" + properties + "}" + rest + "}")

            let closed, added = ",'additionalProperties':false", "'note':{'type':'string'}"
            api.Adds("open", schema "" "", 1, 1)
            let message = api.Message("POST /subjects/open/versions", 409, schema added "")
            Expect.stringContains message "open content" "the reason"
            Expect.stringContains message "additionalProperties" "the remedy"
            api.Adds("closed", schema "" closed, 2, 1)
            api.Adds("closed", schema added closed, 3, 2))

        apiTest "a $ref is found among the references, and never fetched" (fun api ->
            use listener = new TcpListener(IPAddress.Loopback, 0)
            listener.Start()
            let url = $"http://{listener.LocalEndpoint}/inner.json"
            let outer = "{'properties':{'a':{'$ref':'" + url + "'}}}"
            api.Fails("POST /subjects/outer/versions", 42201, json [] outer)
            api.Adds("inner", json [] "{'type':'string'}", 1, 1)
            api.Adds("outer", json [ reference url "inner" ] outer, 2, 1)
            Expect.isFalse (listener.Pending()) "no connection")

        apiTest "deep schemas are refused, and recursive ones and patterns are compared" (fun api ->
            let nested (before: string) (inner: string) (after: string) =
                String.replicate 10_000 before + inner + String.replicate 10_000 after

            for deep in
                [
                    body (nested "{'type':'array','items':" "'int'" "}")
                    json [] (nested "{'not':" "{}" "}")
                    proto [] ("syntax = 'proto3'; " + nested "message A {" "" "}")
                ] do
                api.Fails("POST /subjects/deep/versions", 42201, deep)

            let list (doc: string) =
                body (
                    "{'type':'record','name':'L','doc':'"
                    + doc
                    + "','fields':[{'name':'next','type':['null','L']}]}"
                )

            let tree (title: string) =
                json [] ("{'title':'" + title + "','patternProperties':{'^(a+)+$':{'$ref':'#'}}}")

            api.Level("", "FULL")
            api.Adds("list", list "one", 1, 1)
            api.Adds("list", list "two", 2, 2)
            api.Adds("tree", tree "one", 3, 1)
            api.Adds("tree", tree "two", 4, 2))

        apiTest "references that double at each step are read once, and their number has a limit" (fun api ->
            let level (number: int) =
                let below = $"level{number - 1}"
                json [ reference $"a{number}" below; reference $"b{number}" below ] "{}"

            api.Adds("level0", json [] "{}", 1, 1)

            for number in 1..128 do
                api.Adds($"level{number}", level number, number + 1, 1)

            Expect.stringContains (api.Message("POST /subjects/level129/versions", 42201, level 129)) "256" "the limit")
    ]
