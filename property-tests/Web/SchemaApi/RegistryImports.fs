/// Schemas that another registry may hold, although they have a flaw or Tansu cannot parse them.
module Tansu.PropertyTests.Handlers.RegistryImports

open Expecto
open Tansu.Adapters.Stores
open Tansu.Engine
open Tansu.PropertyTests.Handlers.RegistryRig

let private withField (field: string) =
    "{'type':'record','name':'R','fields':[{'name':'a'," + field + "}]}"

let private typed (format: string) = bodyWith $"'schemaType':'{format}'"

let tests =
    testList "imports" [
        apiTest "a schema with a flaw is refused as a new one, but is imported, served and found" (fun api ->
            for index, (format, text) in
                List.indexed [
                    "AVRO", withField "'type':'long','default':null"
                    "AVRO", record [ "a-b" ]
                    "JSON", "{'$ref':'other.json'}"
                    "JSON", "{ 'required': true }"
                    "PROTOBUF", "edition = '2099'; message A {}"
                ] do
                let id, subject = index + 1, $"s{index}"
                api.Fails($"POST /subjects/{subject}/versions", 42201, typed format text)
                api.Mode(subject, "IMPORT")
                api.Adds(subject, bodyWith $"'schemaType':'{format}','id':{id}" text, id, 1)

                api.Fails(
                    $"POST /subjects/{subject}/versions",
                    42201,
                    bodyWith $"'schemaType':'{format}','id':99" (text.TrimEnd '}')
                )

                api.Mode(subject, "READWRITE")
                api.Is($"GET /schemas/ids/{id}/schema", text)
                api.Adds(subject, typed format text, id, 1))

        apiTest "an unreadable version is never called compatible" (fun api ->
            api.Is("PUT /config/s", "{'validateNewSchemas':false}", "{'validateNewSchemas':false}")
            api.Adds("s", typed "JSON" "{'required':true}", 1, 1)

            Expect.stringContains
                (api.Message("POST /subjects/s/versions", 409, typed "JSON" "{}"))
                "force=true"
                "the advice"

            api.Ok("POST /subjects/s/versions?force=true", typed "JSON" "{}") |> ignore
            api.Is("GET /subjects/s/versions", "[1,2]"))

        apiTest "the default of a new Avro field must fit its type" (fun api ->
            for kind, good, bad in
                [
                    "'int'", "1", "2147483648"
                    "'double'", "'NaN'", "'many'"
                    "['string','null']", "null", "1"
                    "{'type':'array','items':'boolean'}", "[true]", "['true']"
                    "{'type':'map','values':'long'}", "{'k':1}", "{'k':1.5}"
                    (record [ "x"; "y?" ]).Replace("'R'", "'Inner'"), "{'x':1}", "{'y':1}"
                ] do
                let line = "POST /compatibility/subjects/s/versions"
                api.Is(line, "{'is_compatible':true}", body (withField $"'type':{kind},'default':{good}"))

                Expect.stringContains
                    (api.Message(line, 42201, body (withField $"'type':{kind},'default':{bad}")))
                    "R.a"
                    bad)
    ]
