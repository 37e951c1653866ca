/// The tool, the console and tables read a record in the same way, and say so where they cannot.
module Tansu.PropertyTests.CommandLine.Readings

open System
open System.Net.Http
open System.Net.Http.Json
open System.Text.Json.Nodes
open Expecto
open Tansu.Schemas
open Tansu.Schemas.Formats
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.Resends
open Tansu.PropertyTests.CommandLine.Running

let private avro (fields: string) =
    ("{'type':'record','name':'R','fields':[" + fields + "]}").Replace('\'', '"')

let private field (name: string) (kind: string) =
    "{'name':'" + name + "','type':" + kind + "}"

/// Returns the number of the chosen version, or else the problem. A version with `true` is soft-deleted.
let private choose (format: string) (message: string) (hex: string) (oldestFirst: (string * bool) list) =
    let versions = [|
        for index, (text, isDeleted) in List.sortBy (snd >> snd) (List.rev (List.indexed oldestFirst)) ->
            let schema = SchemaFormats.ParseStored(format, text, [||]).WithMessage message
            SchemaVersion(index + 1, index + 1, Nullable(), isDeleted, schema)
    |]

    let payload = ReadOnlyMemory(Convert.FromHexString hex)
    let hasId, framing = Framing.TryRead(payload, ReadOnlySpan.Empty)

    let mutable choice =
        SchemaChoice(payload, (if hasId then Nullable framing else Nullable()), false)

    choice.OfferAll(ReadOnlySpan versions)
    let chosen = choice.Chosen

    if chosen.HasValue then
        let struct (version, _) = chosen.Value
        $"version {version.Number}."
    else
        choice.Problem

let private avroVersions () =
    let a, b = field "a" "'int'", field "b" "'int'"

    let inner fields =
        field "a" ("['null'," + (avro fields).Replace("\"R\"", "'I'") + "]")

    let symbols text =
        field "a" ("{'type':'enum','name':'E','symbols':[" + text + "]}")

    let time unit =
        field "a" ("{'type':'long','logicalType':'timestamp-" + unit + "'}")

    let differently = "versions 1 and 2 of its subject read it differently"

    for older, newer, hex, expected in
        [
            a, $"{a},{b}", "02", "version 1."
            a, $"{a},{b}", "0204", "version 2."
            a, field "a" "'long'", "02", "version 2."
            a, field "b" "'int','aliases':['a']", "02", "version 2."
            field "a" "['null','int']", field "a" "['null','int','string']", "0202", "version 2."
            inner a, inner $"{a},{b}", "00", "version 2."
            symbols "'X','Y'", symbols "'X','Z','Y'", "00", "version 2."
            symbols "'X','Y'", symbols "'X','Z','Y'", "02", differently
            field "a" "['null','int']", field "b" "['null','string']", "00", "version 2."
            field "a" "['null','int']", field "b" "['null','int']", "0202", differently
            a, field "a" "['null','int']", "00", differently
            a, b, "02", differently
            $"{a},{b}", $"{b},{a}", "0204", differently
            time "millis", time "micros", "02", differently
            a, $"{a},{b}", "000000000102", "version 1."
            a, a, "0204", "bytes follow"
        ] do
        let found = choose "AVRO" "" hex [ avro older, false; avro newer, false ]
        Expect.stringContains found expected $"{older} and {newer}"

    Expect.equal (choose "AVRO" "" "02" [ avro a, true; avro b, false ]) "version 2." "without the older one"
    Expect.equal (choose "AVRO" "" "02" [ avro a, false; avro b, true ]) "version 1." "without the newer one"

let private place = "message Place { string city = 1; }"
let private visit = "message Visit { string id = 1; Place place = 2; }"
let private proto (messages: string) = $"syntax = 'proto3'; {messages}"

let private protobufMessages () =
    let id, both = "0A0176", "0A017612030A016F"

    for messages, message, hex, expected in
        [
            visit + place, "", id, "version 1."
            visit + place, "", both, "version 1."
            visit + place + "message Reply { string text = 1; }", "", both, "version 1."
            visit + place + "message Reply { string text = 1; }", "", id, "may be message Reply instead of Visit"
            place + visit, "", both, "may be message Visit instead of Place; specify the message in tansu.value"
            place + visit, "Visit", both, "version 1."
            place + visit, "Place", id, "version 1."
            place + visit, "Trip", id, "the schema has no message Trip"
        ] do
        Expect.stringContains (choose "PROTOBUF" message hex [ proto messages, false ]) expected $"{messages} {hex}"

type private Scene(broker: RealBroker, console: string) =
    let http = new HttpClient()
    let user = User broker
    let registry = $"--registry {broker.Registry}"

    member _.User = user
    member _.Registry = registry

    member _.Tool(line: string) =
        (Running.run broker.Bootstrap (words line)).Result

    member _.Consume(flags: string) = user.Cat $"consume {flags} {registry}"

    member _.Get(path: string) =
        json (http.GetStringAsync($"{console}/api/{path}").Result)

    member _.Post(path: string, body: string) =
        use request = new HttpRequestMessage(HttpMethod.Post, $"{console}/api/{path}")
        request.Content <- JsonContent.Create(JsonNode.Parse body)
        request.Headers.Add("X-Tansu-Token", text "token" (json (http.GetStringAsync($"{console}/api/session").Result)))
        json (http.Send(request).Content.ReadAsStringAsync().Result)

    /// Registers a schema, and returns its framing in hexadecimal digits.
    member _.Register(subject: string, schema: string, ?imported: string) =
        let body = {|
            schemaType = if schema.StartsWith "syntax" then "PROTOBUF" else "AVRO"
            schema = schema
            references = [|
                for path in Option.toList imported -> {| name = path; subject = "date"; version = 1 |}
            |]
        |}

        let response =
            http.PostAsJsonAsync($"{broker.Registry}/subjects/{subject}/versions", body).Result

        let answer = response.Content.ReadAsStringAsync().Result
        Expect.isTrue response.IsSuccessStatusCode answer
        (number "id" (json answer)).ToString "X10"

    /// Writes keys and values, given in hexadecimal digits, to the first partition.
    member _.Write(topic: string, records: (string * string) list) =
        let bytes = Convert.FromHexString: string -> byte array

        user.Write(
            topic,
            [
                for key, value in records ->
                    $"{{'partition':0,'keyBase64':'{Convert.ToBase64String(bytes key)}',"
                    + $"'valueBase64':'{Convert.ToBase64String(bytes value)}'}}"
            ]
        )

    member this.Records(topic: string, query: string) =
        this.Get $"records?topic={topic}&partition=0&from=0&decode=true{query}"

let private count (name: string) page = (at name page).GetArrayLength()

let private unions (scene: Scene) =
    let address =
        "{'type':'record','name':'x.A','fields':[{'name':'city','type':'string'}]}"

    let plain = scene.Register("letters-value", avro (field "code" "['null','int']"))

    let wide =
        scene.Register("letters-value", avro (field "code" $"['null','int','string',{address}]"))

    let values = [
        plain + "020E"
        wide + "020E"
        wide + "040237"
        wide + "0210"
        wide + "06024F"
        wide + "00"
    ]

    scene.Write("letters", [ for value in values -> "", value ])

    for where, offsets, uncompared in
        [
            "code=7", "012", 1L
            "code>7", "3", 1L
            "code.int=7", "1", 2L
            "code.city=O", "4", 4L
        ] do
        let ran = scene.Consume $"letters --where {where} --format %%o"
        Expect.equal ran.Output offsets where
        Expect.isMatch ran.Error $"note: {uncompared} records? could not be compared" where
        let page = scene.Records("letters", $"&where={Uri.EscapeDataString where}")
        Expect.equal (count "records" page, number "uncompared" page) (offsets.Length, uncompared) where

    Expect.equal (scene.Consume "letters --fields code --csv -n 3").Output "code\n7\n7\n7\n" "a column"
    Expect.equal (scene.Consume "letters --where code=7 --where offset<4").Error "" "another condition excludes it"

    let preview =
        scene.User.Resend $"letters --to letters --where code=7 --dry-run --json {scene.Registry}"

    Expect.equal (number "uncompared" (json preview.Output)) 1L "the tool's preview"

    let shown =
        scene.Get "resend?topic=letters&target=letters&partition=0&from=0&to=6&where=code%3D7"

    Expect.equal (number "targets.0.records" shown, number "uncompared" shown) (3L, 1L) "the console's preview"

let private dates (scene: Scene) =
    let path = "google/type/date.proto"
    let booking = proto $"import '{path}'; message B {{ google.type.Date day = 1; }}"

    let date =
        "package google.type; message Date { int32 year = 1; int32 month = 2; int32 day = 3; }"

    scene.Register("date", proto date) |> ignore

    let ids = [
        scene.Register("days-value", booking)
        scene.Register("days-value", booking, path)
    ]

    scene.Write("days", [ for id in ids -> "", id + "000A0708EA0F10051811" ])
    Expect.equal (scene.Consume "days --where day>=2026-05-01 --format %o").Output "01" "both files"

let private unframed (scene: Scene) =
    let preview topic =
        (scene.Tool $"lake preview {topic} --json").Output

    let id = field "id" "'int'"
    scene.Register("parcels", avro id) |> ignore
    scene.User.Run "topic create parcels -c tansu.value.schema.subject=parcels"
    scene.Write("parcels", [ "", "0E" ])

    scene.Register("parcels", avro (id + "," + field "n" "'int','default':0"))
    |> ignore

    scene.Write("parcels", [ "", "0E02" ])
    Expect.equal (count "records" (scene.Records("parcels", "&where=id%3D7"))) 2 "both versions in the console"

    scene.Register("visits", proto (place + visit)) |> ignore
    scene.User.Run "topic create visits -c tansu.value.schema.subject=visits"
    scene.Write("visits", [ "", "0A017612060A044F736C6F" ])

    for said in
        [
            (scene.Consume "visits").Error
            text "records.0.valueProblem" (scene.Records("visits", ""))
            preview "visits"
        ] do
        Expect.stringContains said "tansu.value.schema.message" "each reader names the setting"

    let setting = "tansu.value.schema.message=Visit"
    Expect.equal (scene.Tool $"config set --topic days {setting}").ExitCode 1 "a message needs its subject"
    scene.User.Run $"config set --topic visits {setting}"
    let oslo = """{"id":"v","place":{"city":"Oslo"}}"""

    scene.User.Cat($"produce visits -p 0 --value-subject visits {scene.Registry}", [ oslo ])
    |> ignore

    Expect.equal (scene.Consume "visits").Output $"{oslo}\n{oslo}\n" "the tool"
    Expect.equal (text "records.1.value" (scene.Records("visits", ""))) oslo "the console"
    Expect.stringContains (preview "visits") "Oslo" "the table"
    let noVisit = scene.Post("records?topic=visits", """{"valueBase64":"EAE="}""")
    Expect.stringContains (string noVisit) "field place of Visit" "the broker validates by the message"

let private unionPlaces (scene: Scene) =
    let union = "['null','long','string','bytes']"

    let fields = [
        field "v" union
        field "usage" "['null',{'type':'map','values':'long'}]"
        field "all" ("{'type':'array','items':" + union + "}")
    ]

    let id = scene.Register("meters-value", avro (String.concat "," fields))
    let usage = "02020A6279746573F00100"
    scene.Write("meters", [ "", id + "020A" + usage + "02020E00"; "", id + "020C" + "00" + "00" ])

    let cell = (scene.Consume "meters --fields usage --csv -n 1").Output
    Expect.equal cell "usage\n\"{\"\"bytes\"\":120}\"\n" "a map with the name of a branch is no union"

    for where, offsets in
        [
            "v=5", "0"
            """v={"long":5}""", "0"
            """v!={"long":5}""", "1"
            "usage=120", ""
            "usage.bytes=120", "0"
            """usage={"bytes":120}""", "0"
            "all=7", "0"
            "all[0]=7", "0"
            """all={"long":7}""", "0"
        ] do
        Expect.equal (scene.Consume $"meters --where {where} --format %%o").Output offsets where
        let page = scene.Records("meters", $"&where={Uri.EscapeDataString where}")
        Expect.equal (count "records" page) offsets.Length where

let private numbers (scene: Scene) =
    let key = scene.Register("invoices-key", avro (field "invoice" "'long'"))

    for topic, isDecoded in [ "invoices", true; "invoices.DLT", true; "logins", false ] do
        scene.Write(topic, [ key + "808001", "76"; key + "02", "76" ])
        let ran = scene.Consume $@"{topic} --format %%k\n"
        let shown = string (at "records.0" (scene.Records(topic, "")))

        for printed, said in [ ran.Output, ran.Error; shown, shown ] do
            Expect.equal (printed.Contains "8192", said.Contains "8-byte number") (isDecoded, not isDecoded) topic

        Expect.stringContains ran.Output """{"invoice":1}""" "a key of another length is no number"

    Expect.stringContains (string (scene.Records("logins", "&keyAs=schema"))) "8192" "on request"
    Expect.stringContains (scene.Consume "logins").Error "under subject logins-key" "the remedy"
    scene.Register("logins-key", avro (field "invoice" "'long'")) |> ignore
    Expect.stringContains (scene.Consume @"logins --format %k\n").Output "8192" "the remedy works"

let private subjectsOfNumbers () =
    for topic, subject, isDecoded in
        [
            "dlq-orders", "orders-key", true
            "orders_restored", ":.eu:orders-key", true
            "orders", "com.shop.OrderKey", true
            "orders.DLT", "orders-com.shop.OrderKey", true
            "borders", "orders-key", false
            "orders", "orders-value", false
            "logins", "orders-com.shop.OrderKey", false
        ] do
        let doubt = ForeignIds.DoubtOf(topic, true, $"{topic}-key", [ subject ])
        Expect.equal (isNull doubt) isDecoded $"{subject} in {topic}"

let private olderKeys (scene: Scene) =
    let id = field "id" "'string'"
    let older = scene.Register("people-key", avro id)

    let newer =
        scene.Register("people-key", avro (id + "," + field "zone" "'int','default':1"))

    scene.Write("people", [ older + "0261", "76" ])

    for zone, found in [ "02", 1; "04", 0 ] do
        let wanted = Convert.ToBase64String(Convert.FromHexString(newer + "0261" + zone))

        let result =
            scene.Post("find-key?topic=people&partition=0&from=0&to=1", $"{{\"keyBase64\":\"{wanted}\"}}")

        Expect.equal (count "found" result, count "similar" result) (found, 1 - found) "only the default is equal"

let tests =
    testList "readings" [
        testCase "unframed Avro has the newest version that fits, unless another reads it differently" avroVersions
        testCase "unframed Protobuf has the topic's message, or the first one if no other competes" protobufMessages
        testCase "keys of 8 bytes are decoded in copies of their topic, and by record names" subjectsOfNumbers

        Tier.ci (
            testCase "the tool, the console and tables agree on unions, dates, unframed data and numeric keys"
            <| fun () ->
                use scratch = new Scratch()
                let console = $"127.0.0.1:{Machine.freePort ()}"

                use broker =
                    HistoryRig.startOn scratch scratch.Store [
                        "SCHEMA_REGISTRY_LISTENER_URL", "tcp://127.0.0.1:0"
                        "METRICS_LISTENER_URL", $"tcp://{console}"
                    ]

                for step in [ unions; unionPlaces; dates; unframed; numbers; olderKeys ] do
                    step (Scene(broker, $"http://{console}"))
        )
    ]
