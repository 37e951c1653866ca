/// The front ends that stand in for Kafka's tools, beside the real tools.
module Tansu.PropertyTests.CommandLine.KafkaTools

open System.Text.RegularExpressions
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.CommandLine.DropInRig

let private classes =
    Map [
        "topics", "TopicCommand"
        "configs", "ConfigCommand"
        "cluster", "ClusterTool"
        "broker-api-versions", "BrokerApiVersionsCommand"
        "console-producer", "ConsoleProducer"
        "console-consumer", "consumer.ConsoleConsumer"
    ]

/// Reads the first record of `b` with a properties file that is a pipe, and so can be read only once.
let private consumeWith (properties: string) =
    $"console-consumer --topic b --max-messages 1 --timeout-ms 30000 \
      --command-config <(printf '%%s\\n' auto.offset.reset=earliest {properties})"

/// Commands in their order, each with its exit code and a part of its output.
let private steps = [
    "topics --create --topic a --partitions 2 --config retention.ms=-1", 0, "Created topic a."
    "topics --create --topic a", 1, "already exists"
    "topics --create --if-not-exists --topic a --replication-factor 1", 0, ""
    "topics --describe --topic a", 0, "PartitionCount: 2"
    "topics --describe --topic missing", 1, "does not exist"
    "configs --alter --entity-type topics --entity-name a --add-config 'cleanup.policy=[compact,delete]'",
    0,
    "Completed"
    "configs --describe --topic a", 0, "cleanup.policy=compact,delete"
    "configs --alter --user anna --add-config 'SCRAM-SHA-512=[password=secret]'", 0, "user anna"
    "cluster cluster-id", 0, "Cluster ID: "
    "broker-api-versions", 0, "Metadata(3): 0 to "
    "console-producer --topic b --reader-property parse.key=true --reader-property key.separator=: <<<k:v", 0, ""
    "console-consumer --topic b --group g --from-beginning --max-messages 1 --formatter-property print.key=true",
    0,
    "k\tv"
    "console-producer --topic b --reader-property parse.key=true --reader-property key.separator=: <<<k:w", 0, ""
    consumeWith "group.id=h enable.auto.commit=false", 0, "v"
    consumeWith "group.id=h", 0, "v"
    consumeWith "enable.auto.commit=false" + " --group h", 0, "w"
    consumeWith "group.id=h" + " --command-property enable.auto.commit=false", 0, "w"
    consumeWith "group.id=h isolation.level=read_committed", 0, "w"
    consumeWith "isolation.level=unknown", 1, ""
    "topics --list", 0, "a\nb\n"
]

/// Runs the steps against a new broker, with the program that has a tool's name. Returns exit codes and outputs.
let private transcript (programOf: string -> string list) =
    use scratch = new Scratch()
    use broker = start scratch

    [
        for line, _, _ in steps do
            let words = line.Split(' ', 2)

            let command =
                $"""exec "$@" {Array.tryItem 1 words |> Option.toObj} --bootstrap-server {broker.Bootstrap}"""

            let ended =
                (runBy [ "bash"; "-c"; command; "tool" ] scratch.Path [] (programOf words[0])).Result

            ended.exitCode,
            Regex.Replace(ended.output.Replace(broker.Bootstrap.Split(':')[1], "PORT"), @"(?<=Id: |ID: )\S+", "ID")
    ]

let private own =
    lazy (transcript (fun name -> tansu @ [ "kafka-tool"; $"kafka-{name}" ]))

let tests =
    testList "Kafka's tools" [
        testCase "the front ends create, describe, write and read"
        <| fun () ->
            for (line, exitCode, part), (ended, output) in List.zip steps own.Value do
                Expect.equal ended exitCode line
                Expect.stringContains output part line

        testCase "an abbreviation keeps its meaning beside newer flags"
        <| fun () ->
            use scratch = new Scratch()
            use broker = start scratch

            for line, part in
                [
                    "topics --create --top a --config retention.ms=-1", "Created topic a."
                    "topics --a --t a --partitions 2", ""
                    "topics --describe --topics", "PartitionCount: 2"
                    "topics --de --topic a", "--de is not supported"
                    "console-consumer --top a --i read_committed --timeout-ms 1", "total of 0"
                ] do
                let words =
                    $"kafka-tool kafka-{line} --bootstrap-server {broker.Bootstrap}".Split ' '

                let ended = (run scratch.Path [] (List.ofArray words)).Result
                ended.output + ended.error |> has [ part ]

        testCase "the console consumer skips the parts of a properties file that cannot apply"
        <| fun () ->
            use scratch = new Scratch()
            use broker = start scratch

            let tool (line: string) =
                let command =
                    $"""exec "$@" kafka-tool kafka-{line} --bootstrap-server {broker.Bootstrap}"""

                (runBy [ "bash"; "-c"; command; "tool" ] scratch.Path [] tansu).Result

            Expect.equal (tool "topics --create --topic b --partitions 1").exitCode 0 "created"
            Expect.equal (tool "console-producer --topic b < <(seq 3)").exitCode 0 "produced"

            for properties, flags, output, note in
                [
                    "group.id=h", "", "1", ""
                    "group.id=h", "--offset 2", "3", ""
                    "group.id=h", "--partition 0 --timeout-ms 1000", "", "total of 0"
                    "group.id=h partition.assignment.strategy=cooperative-sticky", "", "1", "group.id is ignored"
                    "auto.offset.reset=none", "--from-beginning", "1", "auto.offset.reset is ignored"
                    "group.id=h", "", "2", ""
                ] do
                let ended = tool $"{consumeWith properties} {flags}"
                Expect.equal (ended.exitCode, ended.output.Trim()) (0, output) $"{properties} {flags}: {ended.error}"
                Expect.stringContains ended.error note properties

        testCase "the front ends have the output and the exit codes of the real tools"
        <| fun () ->
            let libraries = Jars.kafka ()
            Machine.need "java"

            let real =
                transcript (fun name -> [
                    "java"
                    "-XX:TieredStopAtLevel=1"
                    "-cp"
                    libraries
                    $"org.apache.kafka.tools.{classes[name]}"
                ])

            // Kafka's tool also lists the requests that the broker lacks, and logs a failure a second time.
            let comparable (exitCode, output: string) =
                exitCode, Regex.Replace(output, @"(?m)^.*UNSUPPORTED.*\n|,$", "")

            for (line, _, _), found, expected in List.zip3 steps own.Value real do
                Expect.equal (comparable found) (comparable expected) line

        testCase "another flag or tool fails with the command to use"
        <| fun () ->
            use scratch = new Scratch()

            for line, command in
                [
                    "kafka-topics --create --replica-assignment 1", "tansu topic"
                    "kafka-share-groups --list", "tansu group"
                    "kafka-acls --bootstrap-controller", "tansu acl"
                ] do
                let ended =
                    (run scratch.Path [] ("kafka-tool" :: List.ofArray (line.Split ' '))).Result

                Expect.notEqual ended.exitCode 0 line
                ended.error |> has [ command ]
    ]
