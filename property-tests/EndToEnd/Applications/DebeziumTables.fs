/// The real Debezium fills tables, which other programs compare with the source database.
module Tansu.PropertyTests.EndToEnd.DebeziumTables

open System
open System.IO
open System.Text.Json
open System.Text.Json.Nodes
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine
open Tansu.PropertyTests.EndToEnd.ApplicationRig
open Tansu.PropertyTests.EndToEnd.DebeziumRig
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.JavaProcess
open Tansu.PropertyTests.EndToEnd.RealBroker

/// Each seed is the history of one source table. All of them share a worker.
let private seeds () =
    let count =
        match Int32.TryParse(Environment.GetEnvironmentVariable "DEBEZIUM_SEEDS") with
        | true, count -> count
        | _ -> 20

    List.init count (fun index -> string (uint64 Check.seed % 1_000_000UL + uint64 index))

let private flattening = [
    "transforms", "flatten"
    "transforms.flatten.type", "io.debezium.transforms.ExtractNewRecordState"
    "transforms.flatten.predicate", "flat"
    "predicates", "flat"
    "predicates.flat.type", "org.apache.kafka.connect.transforms.predicates.TopicNameMatches"
    "predicates.flat.pattern", ".*_flat"
]

/// Runs `sources.py` in the Python that reads a format.
let private sources (format: string) (arguments: string list) (input: string) =
    let package = if format = "iceberg" then "pyiceberg" else "deltalake"
    Machine.need package
    let script = $"{Machine.repository}/property-tests/Lake/Readers/sources.py"

    (shell $"{Machine.repository}/artifacts/{package}/bin/python" ([ "-B"; "-E"; "-s"; script ] @ arguments) input)
        .Result

let private differences engine (database: Database) bootstrap lake (tables: JsonNode list) =
    let describe (table: JsonNode) = {|
        seed = table["seed"]
        rows = database.ask (string table["query"])
        problem =
            Lakes.statusWhen bootstrap (string table["topic"]) (Lakes.is "lag" 0L)
            |> Running.text "problem"
            |> string
    |}

    String.concat "" [
        for format, all in List.groupBy (fun (table: JsonNode) -> string table["format"]) tables do
            for some in List.chunkBySize 25 all do
                sources format [ "compare"; engine; lake ] (JsonSerializer.Serialize(List.map describe some))
    ]

let private equalsSource (engine: string) (start: string -> Database) () =
    let classPath = workerClassPath ()
    use scratch = new Scratch()
    let lake, random = $"{scratch.Path}/lake", Random(int Check.seed)
    let flags = [ "--lake-url"; $"file://{lake}" ]
    use brokers = new Brokers.Brokers(1, scratch.Path, scratch.Store, [], flags)
    use worker = new Worker(scratch.Path, classPath, brokers.Bootstrap)
    use database = start brokers.Bootstrap

    let tables = [
        for some in List.chunkBySize 25 (seeds ()) do
            yield! JsonNode.Parse(sources "iceberg" ("plan" :: engine :: some) "").AsArray()
    ]

    let play (round: int) =
        for table in tables do
            let step = table["rounds"].[round]
            step["commands"].AsArray() |> Seq.iter (string >> Lakes.tool brokers.Bootstrap)
            database.execute (string step["sql"])

    database.execute "create table rounds (id int primary key); insert into rounds values (0)"
    play 0

    worker.Connect(
        database.settings
        @ flattening
        @ [ "topic.creation.default.tansu.lake.commit.ms", "100" ]
    )

    for round in 1 .. tables.Head["rounds"].AsArray().Count - 1 do
        play round
        Threading.Thread.Sleep(random.Next 1000)

        if round % 2 = 0 then
            brokers.KillAndRestart 0
        else
            worker.KillAndRestart()

        // A connector sends changes in order, so this row follows all others, and any replay.
        database.execute $"insert into rounds values ({round})"
        worker.AwaitRows("shop.public.rounds", round + 1)

    // The producer may still be retrying the records of other partitions.
    let compare () =
        differences engine database brokers.Bootstrap lake tables

    Waiting.askUntil patience compare String.IsNullOrEmpty id |> ignore

/// Runs the guide's query as `spark-sql` does, and returns the output.
let private querySpark (directory: string) (classPath: string) (metricsPort: int) =
    let settings = $"{directory}/spark.properties"
    File.WriteAllText(settings, (guideBlock "properties" "spark.").Replace(":9100/", $":{metricsPort}/"))

    let arguments = [
        for package in
            [
                "java.lang.invoke"
                "java.net"
                "java.nio"
                "java.util"
                "sun.nio.ch"
                "sun.util.calendar"
            ] do
            $"--add-opens=java.base/{package}=ALL-UNNAMED"
        "-Dspark.driver.host=127.0.0.1"
        "-Dspark.driver.bindAddress=127.0.0.1"
        "-Dspark.ui.enabled=false"
        $"-Dspark.sql.warehouse.dir={directory}/warehouse"
        $"-Dhive.exec.scratchdir={directory}/hive"
        $"-Dderby.system.home={directory}"
        yield! [
            "org.apache.spark.deploy.SparkSubmit"
            "--master"
            "local[1]"
            "--properties-file"
            settings
        ]
        yield! [
            "--class"
            "org.apache.spark.sql.hive.thriftserver.SparkSQLCLIDriver"
            "spark-internal"
        ]
        yield! [ "-e"; guideBlock "sql" "SELECT id" ]
    ]

    use spark =
        new JavaProcess(directory, $"{Machine.repository}/artifacts/spark/pyspark/jars/*:{classPath}", arguments)

    spark.Finish()
    spark.Log

let private oddTable =
    """create schema old; create table old."My items" (id int primary key); insert into old."My items" values (1)"""

let private dropTables (database: Database) (worker: Worker) =
    let topic = "shop.old.My_items"
    worker.AwaitRows(topic, 1)
    database.execute "select pg_logical_emit_message(true, 'other', 'not JSON')"
    database.execute "begin; drop table orders; rollback"
    database.execute "drop schema old cascade"
    worker.AwaitRows(topic, 0)
    worker.AwaitRows("shop.public.orders", 2)
    database.execute "drop table orders; create table orders (id int primary key); insert into orders values (7)"
    worker.AwaitRows("shop.public.orders", 1)

let private followGuide () =
    let classPath = workerClassPath ()

    let iceberg =
        Directory.GetFiles(Jars.folder "spark/libs", "iceberg-spark-runtime-*.jar")
        |> Array.exactlyOne

    Machine.need "spark"
    use scratch = new Scratch()
    use broker = new FlaggedBroker([ "--lake-url"; $"{scratch.Path}/lake" ])
    use worker = new Worker(scratch.Path, classPath, broker.Process.Bootstrap)
    use database = startPostgres ()
    let routing = "{" + guideBlock "json" "\"message." + "}"
    database.execute (guideBlock "sql" "CREATE FUNCTION")
    database.execute oddTable
    worker.Connect(database.settings @ Map.toList (JsonSerializer.Deserialize routing))
    worker.AwaitRows("shop.public.orders", 3)
    database.execute (guideBlock "sql" "UPDATE")
    worker.AwaitRows("shop.public.orders", 2)
    let output = querySpark scratch.Path iceberg broker.MetricsPort

    let rowsOf (text: string) = [
        for line in text.Split '\n' do
            match line.Split([| ' '; '\t' |], StringSplitOptions.RemoveEmptyEntries) with
            | [| id; _; _; _ |] as row when Seq.forall Char.IsDigit id -> row
            | _ -> ()
    ]

    Expect.hasLength (rowsOf output) 2 output
    Expect.equal (rowsOf output) (rowsOf (guideBlock "text" "1")) "the guide's result"
    dropTables database worker

let tests =
    testList "Debezium" [
        testCase "the guide leads from PostgreSQL to a query in Spark, and empties dropped tables" followGuide
        testCase
            "tables equal PostgreSQL after random changes and kills"
            (equalsSource "postgres" (ignore >> startPostgres))
        testCase "tables equal MySQL after random changes and kills" (equalsSource "mysql" startMySql)
        |> Tier.release
    ]
