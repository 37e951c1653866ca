/// Three real brokers on one store, S3 or PostgreSQL, while brokers are killed and the store is away for a time.
/// Every acknowledged record must be there once, in order and at the acknowledged offset, and no consumer may skip
/// one.
module Tansu.PropertyTests.EndToEnd.ManyBrokers

open System
open System.Collections.Generic
open System.Text
open System.Threading
open System.Threading.Tasks
open Confluent.Kafka
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.Brokers
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Waiting

let private brokerCount = 3

/// Number of partitions. Each has a producer and a consumer of its own.
let private partitions = 3

let private topic = "moving"

/// Settings for an idempotent producer that sends many small batches.
let producerConfig bootstrap =
    Clients.configure
        (ProducerConfig(
            EnableIdempotence = true,
            LingerMs = 1.0,
            MessageTimeoutMs = 120_000,
            TopicMetadataRefreshIntervalMs = 500,
            BatchNumMessages = 20
        ))
        bootstrap

/// Produces numbered records to one partition until it is stopped, with a limit on those under way. Returns the
/// acknowledged offsets.
let produce
    (config: ProducerConfig)
    (topic: string)
    (partition: int)
    (acknowledged: ref<int>)
    (stop: CancellationToken)
    =
    task {
        use producer = Clients.producer config
        use window = new SemaphoreSlim 100
        let deliveries = List<Task<DeliveryResult<byte array, byte array>>>()

        while not stop.IsCancellationRequested do
            do! window.WaitAsync()
            let value = Encoding.ASCII.GetBytes(string deliveries.Count)

            let delivery =
                producer.ProduceAsync(
                    TopicPartition(topic, Partition partition),
                    Message<byte array, byte array>(Value = value)
                )

            delivery.ContinueWith(fun (_: Task) ->
                Interlocked.Increment(&acknowledged.contents) |> ignore
                window.Release() |> ignore)
            |> ignore

            deliveries.Add delivery

        let! results = (Task.WhenAll deliveries).WaitAsync(patience * 2.0)
        return results |> Array.map _.Offset.Value
    }

/// Reads one partition from its start, checks the order of the records, and stops after `last.Result` of them.
let private consume bootstrap partition (last: Task<int>) =
    Clients.onOwnThread (fun () ->
        let config =
            Clients.configure
                (ConsumerConfig(
                    GroupId = "unused",
                    EnableAutoCommit = false,
                    AutoOffsetReset = AutoOffsetReset.Error,
                    TopicMetadataRefreshIntervalMs = 500
                ))
                bootstrap

        use consumer =
            ConsumerBuilder<byte array, byte array>(config)
                .SetLogHandler(fun _ _ -> ())
                .SetErrorHandler(fun _ _ -> ())
                .Build()

        consumer.Assign(TopicPartitionOffset(topic, Partition partition, Offset 0L))
        let offsets = List<int64>()

        let isDone () =
            last.IsCompleted && offsets.Count >= last.Result

        // Limit the time without a record, since a busy machine makes the whole run longer.
        let sinceRecord = Diagnostics.Stopwatch.StartNew()

        while not (isDone ()) do
            if sinceRecord.Elapsed > patience * 2.0 then
                failwith $"the consumer of partition {partition} stands still after {offsets.Count} records"

            match consumer.Consume(TimeSpan.FromMilliseconds 200.0) with
            | null -> ()
            | record ->
                let number = Encoding.ASCII.GetString record.Message.Value

                if number <> string offsets.Count then
                    failwith
                        $"partition {partition}: record {number} at offset {record.Offset} instead of {offsets.Count}"

                offsets.Add record.Offset.Value
                sinceRecord.Restart()

        consumer.Close()
        offsets.ToArray())

let private survive name storageEngine environment (disturb: Random -> int -> Task<unit>) rounds =
    testCaseTask $"{name}: nothing is lost, repeated, moved or skipped" (fun () ->
        task {
            use scratch = new Scratch()
            let random = Random(int Check.seed)
            let! storageEngine = storageEngine ()
            let! environment = environment ()

            use brokers =
                new Brokers(
                    brokerCount,
                    scratch.Path,
                    storageEngine,
                    environment,
                    [ "--default-partitions"; string partitions ]
                )

            use stop = new CancellationTokenSource()
            let acknowledged = ref 0

            let untilAcknowledged more =
                let target = Volatile.Read(&acknowledged.contents) + more

                let isAlive () =
                    Volatile.Read(&acknowledged.contents) >= target

                askUntil (patience * 2.0) isAlive id (fun _ ->
                    $"the producers stand; the brokers said:\n{brokers.Log}")
                |> ignore

            let producing = [|
                for partition in 0 .. partitions - 1 ->
                    produce (producerConfig brokers.Bootstrap) topic partition acknowledged stop.Token
            |]

            untilAcknowledged 100
            let last = [| for _ in 1..partitions -> TaskCompletionSource<int>() |]

            let consuming = [|
                for partition in 0 .. partitions - 1 -> consume brokers.Bootstrap partition last[partition].Task
            |]

            for round in 1..rounds do
                untilAcknowledged (random.Next(50, 1000))
                brokers.KillAndRestart(random.Next brokerCount)
                do! disturb random round

            untilAcknowledged 500
            stop.Cancel()
            let! sent = Task.WhenAll producing

            for partition in 0 .. partitions - 1 do
                last[partition].SetResult sent[partition].Length

            let! read = Task.WhenAll consuming

            for partition in 0 .. partitions - 1 do
                let moved = [
                    for found, told in Array.zip read[partition] sent[partition] do
                        // An implicit acknowledgement of librdkafka has no offset.
                        if told >= 0L && found <> told then
                            $"{found} as {told}"
                ]

                if not moved.IsEmpty then
                    failtest $"partition {partition}: offsets acknowledged as others: %A{moved}\n{brokers.Log}"

                Trials.expectNumberedRecords brokers.Bootstrap topic partition sent[partition]
        })

let private postgres =
    lazy
        (let server = PostgresServer.Server.Start()
         server, server.NewDatabase())

let private onPostgres =
    survive
        "three brokers on PostgreSQL, SIGKILLs and restarts of the server"
        (fun () ->
            task {
                let server, database = postgres.Value
                let! database = database
                return server.Url database
            })
        (fun () -> Task.FromResult [])
        (fun _ round ->
            task {
                if round % 3 = 0 then
                    (fst postgres.Value).Restart()
            })
        8

/// Longer than a broker waits for a request to the store.
let private longPause = TimeSpan.FromSeconds 12.0

let private ownS3 = lazy (S3Server.start ())

let private onS3 =
    survive
        "three brokers on S3, SIGKILLs and a server that hangs"
        (fun () -> Task.FromResult("s3://" + S3Server.freshPlace ()))
        (fun () ->
            task {
                let! endpoint, _ = ownS3.Value
                return Map.toList (S3Server.environment endpoint)
            })
        (fun _ round ->
            task {
                if round = 3 || round = 6 then
                    do! S3Server.signal ownS3.Value "STOP"
                    do! Task.Delay(if round = 3 then longPause else TimeSpan.FromSeconds 1.0)
                    do! S3Server.signal ownS3.Value "CONT"
            })
        8

let tests = testList "many brokers" [ onPostgres; onS3 ]
