/// Other programs read the tables of a real broker. The scripts in `property-tests/Lake/Readers` make random topics,
/// and compare values and filtered scans with the records.
module Tansu.PropertyTests.EndToEnd.Readers

open System
open System.IO
open System.Net.Http
open System.Text.Json.Nodes
open Confluent.Kafka
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.ConsoleSchemas
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.RealBroker

/// Runs a script with this run's seed, in the Python that has a package.
let private python (package: string) (script: string) (arguments: string list) =
    let path = $"{Machine.repository}/property-tests/Lake/Readers/{script}"
    let program = $"{Machine.repository}/artifacts/{package}/bin/python"
    // A reader makes hundreds of scans, which take minutes beside other tests.
    (shellWithin (patience * 10.0) program ([ "-B"; "-E"; "-s"; path; string Check.seed ] @ arguments) "").Result

/// Creates a topic with its schemas. Returns the bytes with which a value names each schema.
let private create (broker: FlaggedBroker) (format: string) (topic: JsonNode) =
    use http = new HttpClient(Timeout = patience)
    let name = string topic["name"]

    let ask (method: HttpMethod) (path: string) (body: string) =
        use request =
            new HttpRequestMessage(method, registryOf broker + path, Content = new StringContent(body))

        use response = http.Send request
        let text = response.Content.ReadAsStringAsync().Result
        Expect.isTrue response.IsSuccessStatusCode text
        JsonNode.Parse text

    let configs = [
        $"tansu.lake={format}"
        "tansu.lake.commit.ms=100"
        "retention.ms=-1"
        for config in topic["configs"].AsObject() do
            $"{config.Key}={config.Value}"
    ]

    Lakes.tool broker.Process.Bootstrap ($"topic create {name} --config " + String.Join(" --config ", configs))

    ask HttpMethod.Put $"/config/{name}-value" """{"compatibility":"NONE"}"""
    |> ignore

    [
        for schema in topic["schemas"].AsArray() do
            let answer =
                ask HttpMethod.Post $"/subjects/{name}-value/versions" (schema.ToJsonString())

            [| 0uy; 0uy; 0uy; 0uy; answer["id"].GetValue<byte>() |]
    ]

let private messageOf (prefixes: byte array list) (record: JsonNode) =
    let bytes (name: string) =
        Convert.FromHexString(string record[name])

    let headers = Headers()
    headers.Add("filling", bytes "header")

    Message(
        Key = bytes "key",
        Value =
            (if isNull record["value"] then
                 null
             elif isNull record["schema"] then
                 bytes "value"
             else
                 Array.append prefixes[record["schema"].GetValue<int>()] (bytes "value")),
        Timestamp = Timestamp(record["timeMs"].GetValue<int64>(), TimestampType.CreateTime),
        Headers = headers
    )

/// Has a broker write the tables of these topics, commit by commit.
let private write (lake: string) (format: string) (topics: JsonArray) =
    use broker = new FlaggedBroker(withRegistry @ [ "--lake-url"; $"file://{lake}" ])
    let bootstrap = broker.Process.Bootstrap
    let created = [ for topic in topics -> topic, create broker format topic ]

    use producer =
        Clients.producer (Clients.configure (ProducerConfig(EnableIdempotence = true)) bootstrap)

    for round in 0 .. Seq.max [ for topic in topics -> topic["commits"].AsArray().Count ] - 1 do
        let commits = [
            for topic, prefixes in created do
                if round < topic["commits"].AsArray().Count then
                    string topic["name"], prefixes, topic["commits"].[round]
        ]

        let sent = [
            for name, prefixes, commit in commits do
                for record in commit["records"].AsArray() do
                    producer.ProduceAsync(name, messageOf prefixes record)
        ]

        Expect.isTrue (Threading.Tasks.Task.WhenAll(sent).Wait patience) "the records are acknowledged"

        for name, _, commit in commits do
            let rows = commit["rows"].GetValue<int64>()

            Lakes.statusWhen bootstrap name (fun status -> Lakes.is "lag" 0L status && Lakes.is "rows" rows status)
            |> ignore

/// `signs` are parts of paths that the lake must have, so that the readers meet such files.
let private judge (format: string) (package: string) (readers: string list) (signs: string list) =
    Machine.need package
    Machine.need "clickhouse"
    use scratch = new Scratch()
    let lake = $"{scratch.Path}/lake"
    write lake format (JsonNode.Parse(python package "topics.py" []).AsArray())
    let paths = Directory.GetFiles(lake, "*", SearchOption.AllDirectories)

    for sign in signs do
        Expect.exists paths _.Contains(sign) sign

    for reader in readers do
        let report = python package "judge.py" [ lake; reader ]
        Expect.isMatch report @"^\d{3,} scans\n$" $"the report on {reader}"

let private rebuild (format: string) (package: string) (reader: string) =
    Machine.need package
    use scratch = new Scratch()
    let lake = $"{scratch.Path}/lake"
    write lake format (JsonNode.Parse(python package "roundtrip.py" []).AsArray())
    Expect.isMatch (python package "roundtrip.py" [ lake; reader ]) @"^\d{3,} records\n$" "the report"

let tests =
    testList "readers of tables" [
        testCase "random records can be rebuilt exactly from their Iceberg rows"
        <| fun () -> rebuild "iceberg" "pyiceberg" "pyiceberg"

        testCase "random records can be rebuilt exactly from their Delta rows"
        <| fun () -> rebuild "delta" "deltalake" "pyarrow"

        testCase "pyiceberg and ClickHouse find the values and the matching rows of random Iceberg tables"
        <| fun () -> judge "iceberg" "pyiceberg" [ "pyiceberg"; "clickhouse" ] [ "v19.metadata.json" ]

        testCase "delta-rs and ClickHouse find the values and the matching rows of random Delta tables"
        <| fun () ->
            judge "delta" "deltalake" [ "pyarrow"; "datafusion"; "clickhouse" ] [
                ".checkpoint.parquet"
                "deletion_vector_"
            ]
    ]
