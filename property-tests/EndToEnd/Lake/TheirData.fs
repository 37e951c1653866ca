/// Plain JSON and change events as tables of real brokers, judged by other programs' readers.
module Tansu.PropertyTests.EndToEnd.TheirData

open System
open System.IO
open System.Text
open Confluent.Kafka
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.RealBroker

let private words (line: string) = List.ofArray (line.Split ' ')
let private quoted (text: string) = text.Replace(''', '"')
let private utf8 (text: string) = Encoding.UTF8.GetBytes text

let private lines (text: string) =
    text.Split('\n', StringSplitOptions.RemoveEmptyEntries) |> List.ofArray

/// Each format, with the package and the name of its own reader.
let private formats = [ "iceberg", "pyiceberg", "pyiceberg"; "delta", "deltalake", "datafusion" ]

let private needReaders () =
    List.iter Machine.need [ "pyiceberg"; "deltalake"; "clickhouse" ]

/// Expects these rows in the tables `NAME-FORMAT`, by the format's own reader and by ClickHouse.
let private expectRows bootstrap (lake: string) (names: string list) (columns: string) (rows: string list) =
    for format, package, own in formats do
        let tables = [ for name in names -> $"{name}-{format}" ]

        for table in tables do
            let status = Lakes.statusWhen bootstrap table (Lakes.is "lag" 0L)
            Expect.isTrue (Lakes.is "deadLetters" 0L status) $"{status}"

        for reader in [ own; "clickhouse" ] do
            // The SQL of delta-rs 1.5 misapplies the deletion vectors of large files (docs/guides/tables.md).
            let tables =
                tables
                |> List.filter (fun table -> (reader, table) <> ("datafusion", "large-delta"))

            let script = $"{Machine.repository}/property-tests/Lake/Readers/rows.py"

            let arguments =
                [ "-B"; "-E"; "-s"; "-Xutf8"; script; reader; lake; columns ] @ tables

            let found =
                (shell $"{Machine.repository}/artifacts/{package}/bin/python" arguments "").Result

            let expected = [ for table, row in List.allPairs tables rows -> $"{table}|{row}" ]
            Expect.sequenceEqual (List.sort (lines found)) (List.sort expected) $"{format} by {reader}"

/// Sends records with a new producer, which knows all partitions.
let private send bootstrap (records: (TopicPartition * Message<byte[], byte[]>) list) =
    use producer =
        Clients.producer (Clients.configure (ProducerConfig(EnableIdempotence = true)) bootstrap)

    let sent = [ for place, message in records -> producer.ProduceAsync(place, message) ]
    Expect.isTrue (Threading.Tasks.Task.WhenAll(sent).Wait patience) "the records are acknowledged"

let private sendJson bootstrap (topic: string) (values: string list) =
    send bootstrap [
        for value in values -> TopicPartition(topic, Partition 0), Message(Value = utf8 (quoted value))
    ]

let private inferredAndPartitioned () =
    needReaders ()
    use scratch = new Scratch()
    let lake = $"{scratch.Path}/lake"
    use broker = new FlaggedBroker([ "--lake-url"; $"file://{lake}" ])
    let bootstrap = broker.Process.Bootstrap
    let cities = [ "a b%2F/?#é+"; String('東', 30); String('東', 80); String('x', 5000); "🙂" ]

    for name, (format, _, _) in List.allPairs [ "city"; "place.city" ] formats do
        let topic = $"{name}-{format}"
        Lakes.tool bootstrap $"topic create {topic} --config tansu.lake.schema=infer --config tansu.lake.commit.ms=100"

        sendJson bootstrap topic [
            for city in cities -> "{'n':1,'city':'" + city + "','place':{'city':'" + city + "'}}"
        ]

        Lakes.tool bootstrap $"topic alter {topic} --config tansu.lake={format} --config tansu.lake.partition.by={name}"
        Lakes.statusWhen bootstrap topic (Lakes.is "files" 5L) |> ignore

        sendJson bootstrap topic [
            "{'n':2.5,'city':7,'place':{'city':'Oslo'},'at':'2030-01-01T01:00:00+01:00'}"
        ]

    expectRows bootstrap lake [ "city"; "place.city" ] "n,city,place,at,kafka_rest" [
        for city in cities -> $"1.0|{city}|{city}|null|null"
        yield """2.5|null|Oslo|2030-01-01 00:00:00.000000|{"/city":7}"""
    ]

/// The files have more rows than a batch of delta-rs, and the tables have a stored index of keys.
let private largeAndReturning () =
    needReaders ()
    use scratch = new Scratch()
    let lake = $"{scratch.Path}/lake"
    use broker = new FlaggedBroker([ "--lake-url"; $"file://{lake}" ])
    let bootstrap = broker.Process.Bootstrap
    let tool = Lakes.tool bootstrap
    let all, moved, deleted = [ 1..10_000 ], [ 1..97..10_000 ], [ 2..97..10_000 ]

    let kinds = [ "large", " --config tansu.lake.deletion.vectors=true"; "rewritten", "" ]

    for (name, more), (format, _, _) in List.allPairs kinds formats do
        let topic = $"{name}-{format}"

        let change (op: string) (city: int) (ids: int list) =
            send bootstrap [
                for id in ids do
                    let country = if id % 1000 = 0 then String('x', 300) else "de"

                    let event =
                        $"{{'op':'{op}','after':{{'id':{id},'filling':'{Guid.NewGuid()}','国家':'{country}','城市':{city}}}}}"

                    TopicPartition(topic, Partition 0), Message(Key = utf8 (string id), Value = utf8 (quoted event))
            ]

        tool $"topic create {topic} --config tansu.lake.mode=cdc --config tansu.lake.commit.ms=100{more}"
        change "c" 1 all
        tool $"topic alter {topic} --config tansu.lake={format} --config tansu.lake.partition.by=国家,城市"
        Lakes.statusWhen bootstrap topic (Lakes.is "rows" all.Length) |> ignore
        change "u" 2 moved
        tool $"topic delete {topic}"
        tool $"topic undelete {topic} --execute"
        change "d" 1 deleted

    expectRows bootstrap lake (List.map fst kinds) "id" (List.map string (List.except deleted all))
    Expect.isNonEmpty (Directory.GetFiles($"{lake}/large-delta", "deletion_vector_*")) "the deletion vectors"
    Expect.isEmpty (Directory.GetFiles($"{lake}/rewritten-delta", "deletion_vector_*")) "the default"

let private preview () =
    use broker = new FlaggedBroker([])
    let bootstrap = broker.Process.Bootstrap

    let show more =
        Running.at "preview" (Running.succeedJson bootstrap (words ("lake preview t" + more))).Result

    let refusal line =
        (Running.fail bootstrap (words line)).Result

    Lakes.tool bootstrap "topic create t"
    Expect.equal (Running.number "records" (show "")) 0L "an empty topic"
    let many = String.Join(',', [ 1..20_000 ])

    sendJson bootstrap "t" [
        "{'n':1,'all':[" + many + "]}"
        "{'n':2.5,'all':[7],'at':'2030-01-01T00:00:00Z'}"
    ]

    Expect.stringContains (Running.succeed bootstrap (words "lake preview t")).Result "schema=infer" "the hint"

    let inferred =
        show " --config tansu.lake.schema=infer --config tansu.lake.partition.by=day(ta)"

    Expect.equal (Running.text "columns.6.type" inferred) "double" "the type of n"
    Expect.isLessThan ((Running.at "rows.0.all" inferred).GetArrayLength()) 5000 "a long list is cut"
    Expect.equal (Running.number "rows.1.all.0" inferred) 7L "the list after it"
    Expect.equal (Running.text "rows.1.at" inferred) "2030-01-01T00:00:00Z" "a timestamp"
    Expect.stringEnds (Running.text "problems.0" inferred) "Suitable columns: kafka_timestamp, at" "the partitioning"
    Expect.equal (Running.number "deadLetters" (show " --config tansu.lake.mode=cdc")) 2L "no change events"
    Expect.stringContains (refusal "lake preview t --config tansu.lake.mode=cbc") "upsert, cdc" "a wrong setting"
    Expect.stringContains (refusal "lake preview u") "does not exist" "a wrong topic"

let tests =
    testList "tables of JSON and change events" [
        testCase "readers find inferred columns, and partition values of any length and script" inferredAndPartitioned
        testCase "readers find the rows of large tables of change events after an undelete" largeAndReturning
        testCase "a preview shows columns, rows and problems without a lake" preview
    ]
