/// Real clients go on through planned switches.
module Tansu.PropertyTests.EndToEnd.Switches

open System
open Confluent.Kafka
open Expecto
open Tansu.Codec.Messages
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.EndToEnd.StandbyScene
open Tansu.PropertyTests.Waiting

/// Runs exactly-once pipelines during some work, which gets a function that waits for their progress.
let private withPipelines (broker: FlaggedBroker) (work: (unit -> unit) -> unit) =
    let bootstrap = broker.Process.Bootstrap

    for topic in FleetClients.librdkafkaTopics @ FleetClients.javaTopics do
        tell broker $"topic create {topic} --partitions {FleetClients.partitions}"

    let flows = [
        FleetClients.librdkafka bootstrap
        for libraries in Option.toList JavaClients.libraries do
            FleetClients.java libraries bootstrap
    ]

    let outputs = [
        for flow in flows -> flow, new FleetClients.Reader(bootstrap, List.last flow.topics)
    ]

    let await (isEnough: FleetClients.Flow -> int list -> (int list -> bool)) =
        for flow, reader in outputs do
            let counts () =
                flow.supervise ()
                reader.Counts

            askUntil patience counts (isEnough flow reader.Counts) (fun last ->
                $"{reader.Topic} stays at %A{last}: {flow.log ()}")
            |> ignore

    try
        work (fun () -> await (fun _ before -> List.forall2 (<) before))

        await (fun flow _ ->
            let produced = flow.finish ()
            fun counts -> List.sum counts = produced)
    finally
        for flow, reader in outputs do
            flow.dispose ()
            (reader :> IDisposable).Dispose()

let private roundTrip (scene: Scene) =
    JavaClients.libraries |> Option.iter (fun _ -> Machine.need "java")
    let near = $"--storage-engine file://{scene.Path}/a --standby-store s3://test/b"

    let far =
        $"--storage-engine s3://test/b --standby-store {SoakStore.postgres().Result.storageEngine} --node-lease-ms 3000"

    let address = $"--listener-url tcp://127.0.0.1:{Machine.freePort ()}"
    let first = scene.Start $"{near} {address}"

    let stop (broker: FlaggedBroker) =
        Expect.equal (fst (broker.Process.Terminate())) 0 "the exit code"

    send first [ "committed" ]

    use consumer =
        memberOf first (ConsumerConfig(GroupId = "g", SessionTimeoutMs = 600_000, MaxPollIntervalMs = 600_000))

    expectNext consumer [ "committed" ]
    let memberId = consumer.MemberId
    use producer = inTransaction first
    sendKeyed producer "t" [ "", "before" ]

    withPipelines first (fun progress ->
        progress ()
        switchTo "s3" first
        progress ()
        stop first
        let second = scene.Start $"{far} {address}"
        let awake, asleep = scene.Start far, scene.Start far
        progress ()
        awaitStandby second

        reopening [ awake; asleep ] (fun () ->
            asleep.Process.Signal "STOP"
            switchTo "postgres" second
            asleep.Process.Signal "CONT")

        progress ()
        sendKeyed producer "t" [ "", "between" ]
        reopening [ awake; second ] (fun () -> switchTo "s3" asleep)
        progress ()
        List.iter stop [ awake; asleep; second ]
        let last = scene.Start $"{near} {address}"
        until "the others have left" (fun () -> last.Connect().Metadata().Brokers.Length = 1)
        switchTo "file" last
        progress ())

    sendKeyed producer "t" [ "", "after" ]
    producer.CommitTransaction patience
    expectNext consumer [ "before"; "between"; "after" ]
    Clients.untilAnswered (fun () -> consumer.Commit()) |> ignore
    Expect.equal consumer.MemberId memberId "the member"

/// Runs transactions with librdkafka's default settings through switches. No connection may close.
let private unnoticed (brokers: int) (scene: Scene) =
    let all = List.init brokers (fun _ -> scene.Start bothStores)

    until "the brokers know each other" (fun () ->
        all
        |> List.forall (fun one -> one.Connect().Metadata().Brokers.Length = brokers))

    send all.Head [ "0" ]
    use consumer = memberOf all.Head (ConsumerConfig(GroupId = "g"))
    expectNext consumer [ "0" ]

    use producer =
        ProducerBuilder<byte[], byte[]>(
            ProducerConfig(BootstrapServers = all.Head.Process.Bootstrap, TransactionalId = "steady")
        )
            .SetLogHandler(fun _ _ -> ())
            .Build()

    producer.InitTransactions patience
    let count, isOver, kept = ref 0, ref false, all |> List.map _.Connect()

    let working =
        Clients.onOwnThread (fun () ->
            while not isOver.Value do
                producer.BeginTransaction()
                sendKeyed producer "t" [ "", string (count.Value + 1) ]
                let offsets = [ TopicPartitionOffset("t", Partition 0, Offset(int64 count.Value)) ]
                producer.SendOffsetsToTransaction(offsets, consumer.ConsumerGroupMetadata, patience)
                producer.CommitTransaction patience
                count.Value <- count.Value + 1)

    for store in [ "b"; "a"; "b" ] do
        reopening all (fun () -> switchTo $"s3://test/{store}" all.Head)
        let before = count.Value
        Expect.all kept (fun one -> one.Metadata().Brokers.Length = brokers) "the brokers, over the old connections"
        until "transactions go on" (fun () -> count.Value > before + 1 || working.IsCompleted)

    isOver.Value <- true
    Expect.isTrue (working.Wait patience) "the producer ends"
    expectNext consumer [ for number in 1 .. count.Value -> string number ]

/// Returns the first offset that a new member of a share group gets. It waits less than a broker does for a holder.
let private acquire (broker: FlaggedBroker) (memberId: string) =
    let caller = broker.Connect()
    let topics = [| MetadataRequest.MetadataRequestTopic(Name = "t") |]

    let metadata =
        caller.Ask<MetadataResponse>(RawClients.frame (MetadataRequest(Topics = topics)) 12)

    let join =
        ShareGroupHeartbeatRequest(GroupId = "q", MemberId = memberId, SubscribedTopicNames = [| "t" |])

    caller.Ask<ShareGroupHeartbeatResponse>(RawClients.frame join 1) |> ignore

    let wanted =
        ShareFetchRequest.Topic(TopicId = metadata.Topics[0].TopicId, Partitions = [| ShareFetchRequest.Partition() |])

    let fetch =
        ShareFetchRequest(GroupId = "q", MemberId = memberId, MaxRecords = 1, BatchSize = 1, Topics = [| wanted |])

    let offsets () = [
        for topic in caller.Ask<ShareFetchResponse>(RawClients.frame fetch 1).Responses do
            for partition in topic.Partitions do
                for range in partition.AcquiredRecords -> range.FirstOffset
    ]

    askUntil (TimeSpan.FromSeconds 8.0) offsets (List.isEmpty >> not) (fun _ -> "the share group stalls")
    |> List.head

let private sharing (scene: Scene) =
    let broker = scene.Start bothStores
    tell broker "config set --group q share.auto.offset.reset=earliest"
    send broker [ "job" ]
    Expect.equal (acquire broker "before") 0L "the job"
    switchTo "s3://test/b" broker
    Expect.equal (acquire broker "after") 0L "the job, which nobody has acknowledged"

let private twoStores (scene: Scene) =
    let stores =
        $"--storage-engine {SoakStore.postgres().Result.storageEngine} --data-store s3://test/data"

    let broker =
        scene.Start $"{stores} --standby-store s3://test/b --compaction-interval 300"

    let batches = [ for letter in "abcd" -> List.replicate 12 (String(letter, 500_000)) ]

    let expectAll count (broker: FlaggedBroker) =
        Expect.isTrue (valuesAt broker = List.concat (List.take count batches)) $"the records of {count} rounds"

    send broker batches[0]

    until "the data store has records" (fun () ->
        scene.Mock.Requests
        |> List.exists (fun one -> one.key.StartsWith "data/" && one.body.Length > 400_000))

    ask broker "config set --topic t tansu.bypass.log.store=true" |> ignore
    send broker batches[1]
    switchTo "s3://test/b" broker
    scene.Away [ "data", 0 ]
    send broker batches[2]
    expectAll 3 broker
    scene.Away []
    switchTo "postgres" broker
    send broker batches[3]
    broker.Process.Kill()
    expectAll 4 (scene.Start $"{stores} --listener-url tcp://{broker.Process.Bootstrap}")

let private billed (scene: Scene) =
    let broker =
        scene.Start $"--storage-engine {scene.Path}/a --standby-store s3://test/b"

    send broker [ String('x', 500_000) ]
    awaitStandby broker
    Expect.stringStarts (ask broker "cost") "It is too early" "a start is no month"
    let bill = ask broker "cost --force standby-upload=0.02 standby-storage=100000"
    Expect.isMatch bill @"PUT and LIST requests, standby +[1-9].* standby-put=0.005" "the requests"
    Expect.isMatch bill @"bytes written, standby +[1-9].* standby-upload=0.02" "the traffic"
    Expect.isMatch bill @"stored in the standby .* GB +[1-9].* standby-storage=100000" "the stored bytes"

let tests =
    testList "switches" [
        inScene "pipelines, a transaction and a member go from a directory to S3 to PostgreSQL and back" roundTrip
        Jars.omittedWithoutKafka "a pipeline of Java's clients follows them"
        inScene "a lone broker keeps its connections, and transactions go on" (unnoticed 1)
        inScene "three brokers keep their connections and their leases" (unnoticed 3)
        inScene "a share group does not wait for its former holder" sharing
        inScene "the bill has the standby" billed
        inScene "a cluster with a data store moves into one store and back" twoStores
    ]
