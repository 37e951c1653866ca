/// Writes and observes what format level 2 has brought: schemas, tables, new kinds of groups and the history.
module Tansu.PropertyTests.StoredData.FeatureActs

open System
open System.Net.Http
open System.Text
open System.Text.Json
open System.Text.Json.Serialization
open System.Threading.Tasks
open Expecto
open Tansu.Codec.Records
open Tansu.PropertyTests.CommandLine
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.StoredData.Asking
open Tansu.PropertyTests.StoredData.Brokers
open Tansu.PropertyTests.StoredData.GroupKindActs
open Tansu.PropertyTests.StoredData.TopicActs
open Tansu.PropertyTests.Waiting

/// Addresses of a broker with a schema registry.
type Ports = { Bootstrap: string; RegistryPort: int }

/// Returns the flags of a broker with a registry at this port, and with long sessions.
let featureFlags (registryPort: int) =
    [ "--schema-registry-listener-url"; $"tcp://127.0.0.1:{registryPort}" ]
    @ longSessions

let private http = new HttpClient()

/// The user who calls the registry.
[<Literal>]
let private Registrar = "registrar"

/// Calls the registry, and returns the body of its answer.
let private call (ports: Ports) (method: string) (path: string) (body: string) =
    task {
        use request =
            new HttpRequestMessage(HttpMethod method, $"http://127.0.0.1:{ports.RegistryPort}{path}")

        let login =
            Encoding.UTF8.GetBytes $"""{Registrar}:{SecurityActs.passwordOf Registrar}"""

        request.Headers.Add("Authorization", $"Basic {Convert.ToBase64String login}")

        if not (isNull body) then
            request.Content <- new StringContent(body, Encoding.UTF8, "application/json")

        use! response = http.SendAsync request
        let! text = response.Content.ReadAsStringAsync()
        Expect.isTrue response.IsSuccessStatusCode $"{method} {path}: {text}"
        return text
    }

/// Registers a schema. `more` has further properties of the request. Returns the id.
let register (ports: Ports) (subject: string) (schema: string) (more: string) =
    task {
        let body = $$"""{"schema":{{JsonSerializer.Serialize schema}}{{more}}}"""
        let! answer = call ports "POST" $"/subjects/{subject}/versions" body
        return int (Running.number "id" (Running.json answer))
    }

let private order (more: string) =
    $$"""{"type":"record","name":"Order","fields":[{"name":"cents","type":"long"}{{more}}]}"""

let private schemas (ports: Ports) (name: string) =
    task {
        let! _ = register ports $"parts-{name}" (order "") ""

        let referring =
            $$""","references":[{"name":"Order","subject":"parts-{{name}}","version":1}]"""

        let! _ =
            register ports $"lists-{name}" """{"type":"array","items":"Order"}""" referring

        let contract =
            ""","schemaType":"JSON","metadata":{"properties":{"owner":"shop"}},"ruleSet":{"domainRules":"""
            + """[{"name":"small","kind":"CONDITION","mode":"WRITE","type":"CEL","expr":"true"}]}"""

        let! _ = register ports $":.plant:meters-{name}" """{"type":"object"}""" contract
        let proto = "syntax = \"proto3\"; message Meter { int64 watts = 1; }"
        let! _ = register ports $"meters-{name}" proto ""","schemaType":"PROTOBUF" """
        let! _ = call ports "PUT" $"/config/former-{name}" """{"compatibility":"NONE"}"""

        for kind in [ "int"; "string"; "bytes" ] do
            do! register ports $"former-{name}" $"\"{kind}\"" "" :> Task

        for version in [ "1"; "2"; "1?permanent=true" ] do
            do! call ports "DELETE" $"/subjects/former-{name}/versions/{version}" null :> Task

        do! call ports "PUT" $"/mode/parts-{name}" """{"mode":"READONLY"}""" :> Task
    }

/// The formats and modes of tables.
let tableKinds = [
    "iceberg", "append"
    "iceberg", "upsert"
    "delta", "append"
    "delta", "upsert"
    "parquet", "append"
]

let private tableTopic (name: string) (format: string, mode: string) = $"{format}_{mode}_{name}"

/// Returns the state of a topic's table once it has all records.
let settledTable (ports: Ports) (topic: string) =
    let status () =
        task {
            let! ran = Running.run ports.Bootstrap [ "lake"; "status"; topic; "--json" ]
            return Running.at "tables.0" (Running.json ran.Output)
        }

    let isSettled (table: JsonElement) =
        table.ValueKind <> JsonValueKind.Undefined
        && (Running.at "lag" table).ToString() = "0"

    askUntilAsync patience status isSettled (fun table -> $"the table of {topic} does not catch up: {table}")

/// Writes an order for each key into every table, in the schema with or without a second field.
let private writeOrders (ports: Ports) (name: string) (keys: string list) (isWider: bool) =
    task {
        use client = new DistantBroker(ports.Bootstrap)

        for kind in tableKinds do
            let topic = tableTopic name kind

            let more =
                if isWider then
                    """,{"name":"count","type":"int","default":0}"""
                else
                    ""

            let! id = register ports $"{topic}-value" (order more) ""
            let batch = RecordBatchBuilder()

            for key in keys do
                // Confluent's header, then 21 cents and a count of 1 as Avro.
                let value = [|
                    0uy
                    0uy
                    0uy
                    byte (id >>> 8)
                    byte id
                    42uy
                    if isWider then
                        2uy
                |]

                batch.Append(firstTimeMs, utf8 key, Nullable(ReadOnlyMemory value), ReadOnlySpan.Empty)

            do! produce client null (place topic 1) (batch.Build()) :> Task

        for kind in tableKinds do
            do! settledTable ports (tableTopic name kind) :> Task
    }

/// Creates a topic with two partitions and a table. `more` has further configs.
let createTable (real: RealBroker) (topic: string) (format: string, mode: string) (more: string list) =
    let configs = [
        $"tansu.lake={format}"
        $"tansu.lake.mode={mode}"
        "tansu.lake.commit.ms=100"
        "retention.ms=-1"
        yield! more
    ]

    admin real (String.concat " --config " ($"topic create {topic} --partitions 2" :: configs))

/// Writes tables with the keys a, b and a again, and a dead letter.
let private tables (real: RealBroker) (ports: Ports) (name: string) =
    task {
        use client = new DistantBroker(ports.Bootstrap)

        for kind in tableKinds do
            do! createTable real (tableTopic name kind) kind []

        do! writeOrders ports name [ "a"; "b" ] false

        for kind in tableKinds do
            do! produce client null (place (tableTopic name kind) 1) (plain "not Avro") :> Task

        do! writeOrders ports name [ "a" ] false
    }

/// The records of a topic that `history` deletes and leaves so.
let private deletedRecords = [ "kept by"; "the history" ]

/// Deletes two topics with an aborted transaction, and brings one of them back.
let private history (real: RealBroker) (broker: IBroker) (name: string) =
    task {
        for topic in [ $"deleted-{name}"; $"undeleted-{name}" ] do
            do! admin real $"topic create {topic} --partitions 2 --config retention.ms=-1"
            let where = place topic 1
            do! produce broker null where (plain "cut off") :> Task
            do! deleteRecords broker where 1L

            for text in deletedRecords do
                do! produce broker null where (plain text) :> Task

            let! id, epoch = initialize broker topic 60_000
            do! produce broker topic where (oneRecord (Some(id, epoch, 0)) true firstTimeMs "aborted") :> Task
            do! endTransaction broker topic id epoch false
            do! admin real $"topic delete {topic}"

        do! admin real $"topic undelete undeleted-{name} --execute"
    }

/// Uses every feature of level 2 with topics, groups and subjects whose names end with `name`.
let useFeatures (real: RealBroker) (ports: Ports) (name: string) =
    task {
        use client = new DistantBroker(ports.Bootstrap)
        do! admin real "cluster set-history 7d --execute"
        do! admin real $"topic create spread-{name} --partitions 2 --config retention.ms=-1"
        do! admin real "cluster add-shards 1"
        do! admin real $"topic alter spread-{name} --partitions 6"

        for partition in 0..5 do
            do! produce client null (place $"spread-{name}" partition) (plain $"in {partition}") :> Task

        do! SecurityActs.createUser real Registrar
        do! admin real $"acl create {Registrar} --operation all --cluster --topic *"
        do! schemas ports name
        do! tables real ports name
        do! groupsOfEveryKind real client $"jobs-{name}"
        do! history real client name
    }

/// Appends this many entries to the catalog and to the log of schemas.
let fillLogs (real: RealBroker) (ports: Ports) (entries: int) =
    task {
        use client = new DistantBroker(real.Bootstrap)

        for number in 1..entries do
            do! SecurityActs.setQuota client [ "client-id", "filler" ] "producer_byte_rate" (1e9 + float number)
            let level = if number % 2 = 0 then "NONE" else "FULL"
            do! call ports "PUT" "/config/filler" $$"""{"compatibility":"{{level}}"}""" :> Task
    }

/// Defaults are left out, so that a later version may add fields to a response.
let private withoutDefaults =
    JsonSerializerOptions(DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingDefault)

/// Returns a line with some properties of each element of a list in a command's JSON.
let private listed (ports: Ports) (command: string) (list: string) (properties: string list) =
    task {
        let! ran = Running.run ports.Bootstrap [ yield! command.Split ' '; "--json" ]

        return [
            for one in (Running.at list (Running.json ran.Output)).EnumerateArray() ->
                $"""{command}: {String.Join(", ", [ for name in properties -> $"{name} {Running.at name one}" ])}"""
        ]
    }

/// Asks a broker for all that `Observing.observe` leaves out.
let featureLines (ports: Ports) (hasLake: bool) =
    task {
        use client = new DistantBroker(ports.Bootstrap)
        let! consumers, shares, streams, progress = describeKinds client

        let groups =
            Seq.collect Seq.cast<obj> [ consumers :> Array; shares; streams; progress ]

        let lines =
            ResizeArray [ for group in groups -> JsonSerializer.Serialize(group, withoutDefaults) ]

        let! subjects = call ports "GET" "/subjects?deleted=true&subjectPrefix=:*:" null

        for subject in JsonSerializer.Deserialize<string array> subjects do
            let! versions = call ports "GET" $"/subjects/{subject}/versions?deleted=true" null

            for path in
                [
                    $"/subjects/{subject}/versions"
                    $"/config/{subject}?defaultToGlobal=true"
                    $"/mode/{subject}?defaultToGlobal=true"
                    for version in JsonSerializer.Deserialize<int array> versions do
                        $"/subjects/{subject}/versions/{version}?deleted=true"
                ] do
                let! answer = call ports "GET" path null
                lines.Add $"{path}: {answer}"

        for command, list, properties in
            [
                if hasLake then
                    "lake status", "tables", [ "topic"; "format"; "mode"; "lag"; "rows"; "deadLetters" ]
                "topic list --deleted", "topics", [ "name"; "id"; "partitions"; "deletedAtMs" ]
            ] do
            let! found = listed ports command list properties
            lines.AddRange found

        return List.ofSeq lines
    }

/// Returns the changes in the audit trail that name anna, the oldest first.
let auditLines (ports: Ports) =
    listed ports "audit --count 1000 anna" "changes" [ "timeMs"; "principal"; "action"; "subject"; "details" ]

/// Goes on with what `useFeatures` has left: members, tables with a wider schema, and the history.
let featuresGoOn (ports: Ports) (name: string) =
    task {
        use client = new DistantBroker(ports.Bootstrap)
        do! membersGoOn client $"jobs-{name}"
        do! writeOrders ports name [ "b"; "c" ] true

        for format, mode in tableKinds do
            let! table = settledTable ports (tableTopic name (format, mode))
            let counts = Running.number "rows" table, Running.number "deadLetters" table
            Expect.equal counts ((if mode = "upsert" then 3L else 5L), 1L) $"rows and dead letters of {format}, {mode}"

        let! ran =
            Running.run ports.Bootstrap [ "topic"; "undelete"; $"deleted-{name}"; "--execute" ]

        Expect.equal ran.ExitCode 0 ran.Error

        let! fetched = fetchPartition client 1y (place $"deleted-{name}" 1) 1L
        let bytes = Encoding.Latin1.GetString(fetched.Records.Joined().Span)
        Expect.all deletedRecords (fun text -> bytes.Contains text) "the records of the deleted topic"
        Expect.equal [ for one in fetched.AbortedTransactions -> one.FirstOffset ] [ 3L ] "its aborted transaction"
    }
