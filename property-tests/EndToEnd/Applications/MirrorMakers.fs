/// Migrations between Apache Kafka and Tansu, by MirrorMaker 2 in dedicated mode.
module Tansu.PropertyTests.EndToEnd.MirrorMakers

open System.IO
open Confluent.Kafka
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.ApplicationRig
open Tansu.PropertyTests.EndToEnd.FleetClients
open Tansu.PropertyTests.EndToEnd.JavaProcess
open Tansu.PropertyTests.EndToEnd.PipelineWorker
open Tansu.PropertyTests.EndToEnd.RealBroker

/// Starts a single node of Apache Kafka that has an authorizer.
let private startKafka (directory: string) (address: string) =
    let classPath = Jars.kafka ()
    let controller = $"127.0.0.1:{Machine.freePort ()}"

    let file =
        propertiesIn directory [
            "process.roles", "broker,controller"
            "node.id", "1"
            "controller.quorum.voters", $"1@{controller}"
            "controller.listener.names", "CONTROLLER"
            "listeners", $"PLAINTEXT://{address},CONTROLLER://{controller}"
            "log.dirs", Path.Combine(directory, "kafka")
            "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
            "super.users", "User:ANONYMOUS"
            "transaction.state.log.min.isr", "1"
            for topic in [ "offsets.topic"; "transaction.state.log" ] do
                $"{topic}.replication.factor", "1"
                $"{topic}.num.partitions", "1"
        ]

    let format = [
        "kafka.tools.StorageTool"
        "format"
        "-t"
        "TansuMigrationClusterA"
        "-c"
        file
    ]

    use formatting = new JavaProcess(directory, classPath, format)
    formatting.Finish()
    new JavaProcess(directory, classPath, [ "kafka.Kafka"; file ])

let private settings (source: string) (target: string) = [
    yield! fromGuide "mirror.properties"
    "old.bootstrap.servers", source
    "new.bootstrap.servers", target
    "listeners", $"http://127.0.0.1:{Machine.freePort ()}"
    "rest.advertised.host.name", "127.0.0.1"
    "plugin.discovery", "service_load"
    // Kafka has only one node here.
    "replication.factor", "1"
    for topic in [ "checkpoints"; "heartbeats"; "offset-syncs" ] do
        $"{topic}.topic.replication.factor", "1"
    for kind in [ "config"; "offset"; "status" ] do
        $"{kind}.storage.replication.factor", "1"
]

let private groupAt (bootstrap: string) =
    let config = ConsumerConfig(GroupId = "billing", EnableAutoCommit = false)
    ConsumerBuilder<Ignore, string>(Clients.configure config bootstrap).SetLogHandler(fun _ _ -> ()).Build()

/// Commits offsets shortly before the source's end, and checks that the group skips no record at the target.
let private moveGroup (brokers: Brokers) (application: Application) (counts: int list) =
    use before = groupAt application.source
    use after = groupAt application.target
    let position = List.min counts - 3

    let all =
        List.init partitions (fun number -> TopicPartition(input, Partition number))

    Clients.untilAnswered (fun () -> before.Commit [ for one in all -> TopicPartitionOffset(one, Offset position) ])

    let translated () =
        Clients.untilAnswered (fun () -> after.Committed(all, patience))

    await brokers application "the group's offsets are translated" (fun () ->
        translated () |> Seq.forall (fun one -> one.Offset.Value > 0L))

    for offset in translated () do
        after.Assign offset
        let next = int (after.Consume patience).Message.Value / partitions
        Expect.isLessThanOrEqual next position $"the group's next record at {offset}"

let private migrating (isToKafka: bool) () =
    let classPath = Jars.connect ()
    use scratch = new Scratch()
    let kafka = $"127.0.0.1:{Machine.freePort ()}"
    use _node = startKafka scratch.Path kafka
    use brokers = new Brokers(scratch.Path)

    let source, target =
        if isToKafka then
            brokers.Bootstrap, kafka
        else
            kafka, brokers.Bootstrap

    if isToKafka then
        createTopic source input [ "tansu.lake", "iceberg"; "confluent.key.schema.validation", "false" ]
    else
        createTopic source input []
        let command = $"acl create bert --operation read --topic {input} -b {kafka}"
        let created = (run scratch.Path [] (List.ofArray (command.Split ' '))).Result
        Expect.equal created.exitCode 0 created.error

    let file = propertiesIn scratch.Path (settings source target)

    use mirror =
        new JavaProcess(scratch.Path, classPath, [ "org.apache.kafka.connect.mirror.MirrorMaker"; file ])

    let application = { processes = [ mirror ]; source = source; target = target; copy = input; supervise = ignore }
    survive brokers application |> moveGroup brokers application

let tests =
    testList "MirrorMaker" [
        testCase "moves a topic with an ACL and its group from Kafka, under kills" (migrating false)
        testCase "moves a topic with a table and its group back to Kafka, under kills" (migrating true)
        |> Tier.release
    ]
