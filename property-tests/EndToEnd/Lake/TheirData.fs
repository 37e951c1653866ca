/// Plain JSON and change events as tables of real brokers, judged by PostgreSQL and by other programs' readers.
module Tansu.PropertyTests.EndToEnd.TheirData

open System
open System.IO
open System.Text
open System.Text.Json
open System.Text.Json.Nodes
open Confluent.Kafka
open Expecto
open Tansu.Schemas
open Tansu.Schemas.Formats
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores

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

/// A trigger notes each change, with the values that Debezium's connector documents for these types.
let private source =
    """
    create table items (id int primary key, name text, price numeric(12, 2), born date, seen timestamp, paid timestamptz);
    create table changes (number serial, id bigint, event jsonb);
    create function literal(item items) returns jsonb language sql as $$
        select case when item.id is not null then to_jsonb(item) || jsonb_build_object(
            'born', item.born - date '1970-01-01',
            'seen', (extract(epoch from item.seen) * 1000000)::bigint,
            'paid', to_char(item.paid at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')) end $$;
    create function note() returns trigger language plpgsql as $$ begin
        insert into changes (id, event) values (coalesce(new.id, old.id), jsonb_build_object(
            'before', literal(old), 'after', literal(new), 'op', translate(left(tg_op, 1), 'IUD', 'cud')));
        return null;
    end $$;
    create trigger noting after insert or update or delete on items for each row execute function note();
    """

let private someChanges =
    """
    insert into items
        select id, 'größe "' || md5(random()::text), random() * 2000 - 1000, date '1960-01-01' + (random() * 30000)::int,
            timestamp '1960-01-01' + random() * interval '80 years', now() - random() * interval '9 years'
        from generate_series(1, 300) id where random() < 0.4 on conflict do nothing;
    update items set price = price + 0.01, name = case when random() < 0.8 then '東京' || id end where random() < 0.3;
    delete from items where random() < 0.2;
    """

let private sourceRows =
    """
    select string_agg(array_to_string(array[id::text, name, price::text, born::text,
        to_char(seen, 'YYYY-MM-DD HH24:MI:SS.US'), to_char(paid at time zone 'UTC', 'YYYY-MM-DD HH24:MI:SS.US'),
        stock::text], '|', 'null'), E'\n') from items
    """

/// Each column's name, with its type for Avro and for Connect's JSON.
let private columnsOf isAltered = [
    if isAltered then
        "id", "'long'", "'int64'"
    else
        "id", "'int'", "'int32'"
    "name", "'string'", "'string'"
    "price",
    "'bytes','logicalType':'decimal','precision':12,'scale':2",
    "'bytes','name':'org.apache.kafka.connect.data.Decimal','parameters':{'scale':'2'}"
    for name, avro, json, logical in
        [
            "born", "int", "int32", "Date"
            "seen", "long", "int64", "MicroTimestamp"
            "paid", "string", "string", "ZonedTimestamp"
        ] do
        name, $"'{avro}','connect.name':'io.debezium.time.{logical}'", $"'{json}','name':'io.debezium.time.{logical}'"
    if isAltered then
        "stock", "'int'", "'int32'"
]

/// The schemas of the key and of the value.
let private avroSchemas (columns: (string * string * string) list) =
    let record name (fields: string list) =
        "{'type':'record','name':'"
        + name
        + "','fields':["
        + String.concat "," fields
        + "]}"

    let field name kind =
        "{'name':'" + name + "','default':null,'type':['null'," + kind + "]}"

    let fields = [ for name, kind, _ in columns -> field name ("{'type':" + kind + "}") ]

    let event = [
        field "before" (record "Value" fields)
        field "after" "'Value'"
        field "op" "'string'"
    ]

    List.map quoted [ record "Key" [ fields.Head ]; record "Envelope" event ]

let private connectSchemas (columns: (string * string * string) list) =
    let record (fields: string list) =
        "'struct','fields':[" + String.concat "," fields + "]"

    let field name kind =
        "{'field':'" + name + "','optional':true,'type':" + kind + "}"

    let fields = [ for name, _, kind in columns -> field name kind ]

    let event = [
        field "before" (record fields)
        field "after" (record fields)
        field "op" "'string'"
    ]

    [
        for parts in [ [ fields.Head ]; event ] -> quoted ("{'type':" + record parts + "}")
    ]

/// Registers a schema for the Avro topics, and returns its serializer. The registry counts its ids from 1.
let private serializer (scratch: Scratch) (broker: RealBroker) (id: int) (part: string) (text: string) =
    let path = $"{scratch.Path}/schema.avsc"
    File.WriteAllText(path, text)

    for format, _, _ in formats do
        Lakes.tool broker.Bootstrap $"schema register avro-{format}-{part} {path} --registry {broker.Registry}"

    let schema = SchemaFormats.Parse("AVRO", text, [||])
    fun (json: string) -> Framing.Write(id, schema.Encode(JsonElement.Parse json, true))

/// The records of a change. Every second deletion has a tombstone.
let private recordsOf (change: JsonNode) partitions (topic: string) (writers: (string -> byte[]) list) = [
    let id, number = change["id"].GetValue<int>(), change["number"].GetValue<int64>()
    let hasTombstone = string (change["event"]["op"]) = "d" && number % 2L = 0L
    let headers = Headers()

    // The records of a late table must not all fit into the memory in which partitions are merged.
    if topic.StartsWith "late" then
        headers.Add("filling", Array.zeroCreate 8000)

    for value in
        writers.[1](change["event"].ToJsonString())
        :: (if hasTombstone then [ null ] else []) do
        TopicPartition(topic, Partition(id % partitions)),
        Message(
            Key = writers.Head("{\"id\":" + string id + "}"),
            Value = value,
            Headers = headers,
            Timestamp = Timestamp(1_700_000_000_000L + number, TimestampType.CreateTime)
        )
]

let private equalsPostgres () =
    needReaders ()
    let postgres = PostgresServer.shared.Value
    let database = postgres.NewDatabase().Result
    let execute sql = postgres.Execute(database, sql).Wait()

    let ask sql =
        postgres.Scalar<string>(database, sql).Result

    execute source
    use scratch = new Scratch()
    let lake = $"{scratch.Path}/lake"

    let flags =
        words $"--lake-url file://{lake} --schema-registry-listener-url tcp://127.0.0.1:0 --link-url tcp://127.0.0.1:0"

    use brokers =
        new Brokers.Brokers(2, scratch.Path, postgres.Url(postgres.NewDatabase().Result), [], flags)

    let tool = Lakes.tool brokers.Bootstrap
    let random = Random(int Check.seed)

    // The late tables begin at the end, and so meet the records of a key in two partitions at once.
    let names = [ "avro"; "json"; "late" ]

    let topics =
        String.concat " " [
            for name, (format, _, _) in List.allPairs names formats -> $"{name}-{format}"
        ]

    tool
        $"topic create {topics} -p 3 --config retention.ms=-1 --config tansu.lake.mode=cdc --config tansu.lake.commit.ms=100"

    for format, _, _ in formats do
        tool $"topic alter avro-{format} json-{format} --config tansu.lake={format}"

    for isAltered, partitions, keyId in [ false, 3, 1; true, 4, 3 ] do
        if isAltered then
            execute
                "alter table items add stock int, alter id type bigint; update items set stock = id where id % 3 = 0"

            tool $"topic alter {topics} --partitions 4 --yes"

        let columns = columnsOf isAltered

        let avro =
            List.map3 (serializer scratch brokers[0]) [ keyId; keyId + 1 ] [ "key"; "value" ] (avroSchemas columns)

        let json = [
            for schema in connectSchemas columns ->
                fun data -> utf8 ("{\"schema\":" + schema + ",\"payload\":" + data + "}")
        ]

        for round in 0..1 do
            execute $"select setseed({random.Next 1000} / 1000.0); {someChanges}"

            let changes =
                ask
                    "with taken as (delete from changes returning *) select json_agg(taken order by number)::text from taken"

            send brokers.Bootstrap [
                for change in JsonNode.Parse(changes).AsArray() do
                    for name, (format, _, _) in List.allPairs names formats do
                        yield! recordsOf change partitions $"{name}-{format}" (if name = "avro" then avro else json)
            ]

            if round = 0 then
                brokers.KillAndRestart(keyId / 2)

    for format, _, _ in formats do
        tool $"topic alter late-{format} --config tansu.lake={format}"

    expectRows brokers.Bootstrap lake names "id,name,price,born,seen,paid,stock" (lines (ask sourceRows))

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

    expectRows bootstrap lake [ "city"; "place.city" ] "n,n_double,city,place,at,kafka_rest" [
        for city in cities -> $"1|null|{city}|{city}|null|null"
        yield """null|2.5|null|Oslo|2030-01-01 00:00:00.000000|{"/city":7}"""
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

    let kinds = [ "large", ""; "rewritten", " --config tansu.lake.deletion.vectors=false" ]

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
    Expect.stringEnds (Running.text "problems.0" inferred) "Columns that fit: kafka_timestamp, at" "the partitioning"
    Expect.equal (Running.number "deadLetters" (show " --config tansu.lake.mode=cdc")) 2L "no change events"
    Expect.stringContains (refusal "lake preview t --config tansu.lake.mode=cbc") "upsert, cdc" "a wrong setting"
    Expect.stringContains (refusal "lake preview u") "does not exist" "a wrong topic"

let tests =
    testList "tables of JSON and change events" [
        testCase
            "change events give PostgreSQL's rows, through killed brokers, new columns and new partitions"
            equalsPostgres
        testCase "readers find inferred columns, and partition values of any length and script" inferredAndPartitioned
        testCase "readers find the rows of large tables of change events after an undelete" largeAndReturning
        testCase "a preview shows columns, rows and problems without a lake" preview
    ]
