/// The console's API for schemas: subjects, and records that are decoded, searched and written by them.
module Tansu.PropertyTests.EndToEnd.ConsoleSchemas

open System
open System.Net.Http
open System.Text
open System.Text.Json
open System.Text.RegularExpressions
open Expecto
open Tansu.PropertyTests.EndToEnd.ConsoleRig
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.RealBroker

/// The flags of a broker with a registry.
let withRegistry = [ "--schema-registry-listener-url"; "tcp://127.0.0.1:0" ]

/// The URL of a broker's registry.
let registryOf (broker: FlaggedBroker) =
    Regex.Match(broker.Process.Log, @"Schema registry on \S+, at (https?://[\d.:]+)").Groups[1].Value

/// Registers a schema, as the user `root` if the broker has one.
let private registerIn (format: string) (broker: FlaggedBroker) (subject: string) (schema: string) =
    use request =
        new HttpRequestMessage(HttpMethod.Post, $"{registryOf broker}/subjects/{subject}/versions")

    let body =
        "{\"schemaType\":\""
        + format
        + "\",\"schema\":"
        + JsonSerializer.Serialize schema
        + "}"

    request.Content <- new StringContent(body, Encoding.UTF8, "application/json")
    request.Headers.Add("Authorization", "Basic " + Convert.ToBase64String(Encoding.UTF8.GetBytes "root:sécret"))
    use response = http.Send request
    Expect.isTrue response.IsSuccessStatusCode (response.Content.ReadAsStringAsync().Result)

let private orderWith (fields: string) =
    """{"type":"record","name":"Order","fields":[""" + fields + "]}"

/// Registers an Avro record with these fields.
let register (broker: FlaggedBroker) (subject: string) (fields: string) =
    registerIn "AVRO" broker subject (orderWith fields)

let private firstFields = """{"name":"city","type":"string"}"""

/// Registers two versions of `orders-value`.
let registerOrders (broker: FlaggedBroker) =
    register broker "orders-value" firstFields
    register broker "orders-value" (firstFields + """,{"name":"count","type":"long","default":1}""")

let private valued (text: string) =
    "{\"value\":" + JsonSerializer.Serialize text + "}"

let private ofBytes (bytes: byte array) =
    "{\"valueBase64\":\"" + Convert.ToBase64String bytes + "\"}"

let private recordsOf (topic: string) =
    $"records?topic={topic}&partition=0&from=0"

let tests =
    testList "the console's schemas" [
        testCase "subjects are listed, and records are written, decoded and searched, also after a restart"
        <| fun () ->
            use scratch = new Scratch()
            let flags = withRegistry @ [ "--storage-engine"; scratch.Store ]
            let koeln = """{"city":"Köln","count":4711}"""

            using (new FlaggedBroker(flags)) (fun broker ->
                let api = Api(broker, []).WithToken()
                Expect.equal (string (api.Get("subjects").["total"])) "0" "no subjects"
                registerOrders broker
                register broker "other" firstFields
                Expect.equal (api.Get "subjects?search=ord" |> column "subjects" "version") [ "2" ] "the subject"
                let first = api.Get "subject?subject=orders-value&version=1"
                let facts = [ for name in [ "id"; "format"; "compatibility" ] -> string first[name] ]
                Expect.equal facts [ "1"; "AVRO"; "BACKWARD" ] "a version"
                Expect.equal (api.Status "subject?subject=orders-value&version=3") 422 "no such version"
                api.Must("POST", "topics?topic=orders") |> ignore

                let write subject text =
                    api.Send("POST", $"records?topic=orders&valueSubject={subject}", valued text)

                Expect.equal (fst (write "orders-value" koeln)) 200 "JSON that fits"
                Expect.stringContains (string (snd (write "orders-value" """{"city":1}"""))) "city" "the wrong field"

                Expect.equal
                    [ fst (write "orders-value" "{"); fst (write "none" koeln) ]
                    [ 400; 422 ]
                    "no JSON, no subject"

                let guid = Guid(string first["guid"]).ToByteArray true
                let header = Convert.ToBase64String(Array.append [| 1uy |] guid)

                for record in
                    [
                        ofBytes "\000\000\000\000\001\008Oslo"B
                        "{\"value\":\"\\bBonn\",\"headers\":[{\"key\":\"__value_schema_id\",\"valueBase64\":\""
                        + header
                        + "\"}]}"
                        ofBytes "\000\000\000\000\001\008"B
                        ofBytes "\000\000\000\000\099x"B
                        valued "plain"
                    ] do
                    api.Must("POST", "records?topic=orders", record) |> ignore

                broker.Process.Terminate() |> ignore)

            // The new broker has no schema in its memory, so it waits for each within the piece.
            use broker = new FlaggedBroker([ "--storage-engine"; scratch.Store ])
            let api = Api(broker, [])
            let decoded = api.Get(recordsOf "orders" + "&decode=true")

            let expected = [
                koeln
                """{"city":"Oslo"}"""
                """{"city":"Bonn"}"""
                "\000\000\000\000\001\008"
                "\000\000\000\000\099x"
                "plain"
            ]

            Expect.equal (column "records" "value" decoded) expected "values"
            Expect.equal (column "records" "valueSchemaId" decoded) [ "2"; "1"; "1"; "1"; ""; "" ] "ids"
            Expect.equal (column "records" "valueProblem" decoded |> List.findIndex ((<>) "")) 3 "cut off"

            for search, offsets in [ "4711", [ "0" ]; "Köln", [ "0" ]; "city", [ "0"; "1"; "2" ] ] do
                let found = api.Get(recordsOf "orders" + $"&decode=true&search={search}")
                Expect.equal (column "records" "offset" found) offsets search

            Expect.allEqual (api.Get(recordsOf "orders") |> column "records" "valueSchemaId") "" "only on request"

        testCase "each format is written, validated, decoded and searched, with framing and without"
        <| fun () ->
            use broker = new FlaggedBroker(withRegistry)
            let api = Api(broker, []).WithToken()
            let oslo = """{"city":"Oslo"}"""

            for format, schema, datum in
                [
                    "AVRO", orderWith firstFields, "\008Oslo"
                    "JSON", """{"properties":{"city":{"type":"string"}}}""", oslo
                    "PROTOBUF", """syntax = "proto3"; message Order { string city = 1; }""", "\010\004Oslo"
                ] do
                registerIn format broker format schema

                for isFramed in [ "true"; "false" ] do
                    let topic = $"{format}-{isFramed}"

                    let configs =
                        $"--config tansu.value.schema.subject={format} --config tansu.schema.validation=data "
                        + $"--config confluent.value.schema.validation={isFramed}"

                    let created =
                        MirrorScene.attempt
                            $"topic create {topic} --partitions 1 {configs} -b {broker.Process.Bootstrap}"

                    Expect.equal created.ExitCode 0 created.Error

                    Expect.equal
                        (string (api.Get($"subjects?topic={topic}").["ofTopic"].["value"]))
                        format
                        "the subject"

                    let writing = $"records?topic={topic}&valueSubject={format}"
                    api.Must("POST", writing, valued oslo) |> ignore
                    let _, refusal = api.Send("POST", writing, valued """{"city":1}""")
                    Expect.stringContains (string refusal) "city" $"the wrong field in {topic}"
                    let found = api.Get(recordsOf topic + "&decode=true&search=city")
                    Expect.equal (column "records" "value" found) [ oslo ] topic
                    let stored = api.Get(recordsOf topic) |> column "records" "value" |> List.exactlyOne
                    Expect.equal (stored = datum) (isFramed = "false") $"the bare datum in {topic}"

        testCase "a decoded date stays a number for scripts, and is readable on request"
        <| fun () ->
            use broker = new FlaggedBroker(withRegistry)
            let api = Api(broker, []).WithToken()
            let number = """{"day":20000}"""
            let readable = """{"day":"2024-10-04"}"""
            register broker "days-value" """{"name":"day","type":{"type":"int","logicalType":"date"}}"""
            api.Must("POST", "topics?topic=days&partitions=1") |> ignore
            let writing = "records?topic=days&valueSubject=days-value"
            api.Must("POST", writing, valued number) |> ignore

            for query, expected in
                [
                    "&decode=true&search=20000", number
                    "&valueAs=schema", number
                    "&decode=true&readable=true&search=2024-10", readable
                ] do
                Expect.equal (api.Get(recordsOf "days" + query) |> column "records" "value") [ expected ] query

            let pieces = "pieces?topic=days&ranges=0.0.1&decode=true"
            Expect.stringContains (string (api.Get pieces)) "2024-10-04" "the page's list"
            Expect.stringContains (string (api.Get(pieces + "&readable=false"))) ":20000}" "pieces for scripts"

        testCase "an id counts in the context of its topic's subject, and a hidden schema is replaced by no other"
        <| fun () ->
            withLoginAnd withRegistry (fun broker ->
                let root = Api(broker, []).As("root", "sécret").WithToken()
                register broker "shown-key" """{"name":"cents","type":"long"}"""
                register broker ":.plant:shown-value" """{"name":"watts","type":"long"}"""
                root.Must("POST", "topics?topic=shown") |> ignore

                root.Must("POST", "records?topic=shown", ofBytes "\000\000\000\000\001\002"B)
                |> ignore

                let shown (api: Api) =
                    api.Get(recordsOf "shown" + "&decode=true") |> column "records" "value"

                Expect.equal (shown root) [ """{"watts":1}""" ] "decoded"
                Expect.equal (shown (Api(broker, []).As("anna", "hers"))) [ "\000\000\000\000\001\002" ] "no ACL")

        testCase "a user sees only the schemas of the topics that it may describe"
        <| fun () ->
            withLoginAnd withRegistry (fun broker ->
                let root = Api(broker, []).As("root", "sécret").WithToken()
                let anna = Api(broker, []).As("anna", "hers")
                register broker "shown-value" firstFields
                register broker "hidden-value" """{"name":"secret","type":"string"}"""
                root.Must("POST", "topics?topic=shown") |> ignore

                for subject, field in [ "shown-value", "city"; "hidden-value", "secret" ] do
                    root.Must(
                        "POST",
                        $"records?topic=shown&valueSubject={subject}",
                        valued ("{\"" + field + "\":\"x\"}")
                    )
                    |> ignore

                Expect.equal (anna.Get "subjects" |> column "subjects" "subject") [ "shown-value" ] "subjects"

                Expect.stringContains
                    (string (snd (anna.Send("GET", "subject?subject=hidden-value"))))
                    "needs an ACL"
                    "a version"

                for method in [ "POST"; "PATCH" ] do
                    let send (api: Api) =
                        api.Send(method, "subject?subject=new&mode=READONLY", """{"schema":"\"int\""}""")

                    Expect.stringContains (string (snd (send (anna.WithToken())))) "needs an ACL" method
                    Expect.equal (fst (send root)) 200 method

                Expect.equal (fst (root.Send("PATCH", "subject?subject=&mode=READONLY"))) 400 "no subject"

                let ids (api: Api) =
                    api.Get(recordsOf "shown" + "&decode=true") |> column "records" "valueSchemaId"

                Expect.equal (ids root, ids anna) ([ "1"; "2" ], [ "1"; "" ]) "decoded records")
    ]
