/// Clients of a fleet. An idempotent producer writes numbered records to an input topic, and a group of two copies
/// them to an output topic in transactions.
module Tansu.PropertyTests.EndToEnd.FleetClients

open System
open System.Diagnostics
open System.Text
open System.Threading
open System.Threading.Tasks
open Confluent.Kafka
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.PipelineWorker
open Tansu.PropertyTests.EndToEnd.RealBroker

let partitions = 6

/// Running producer and copiers of one client library. Record n goes to partition n modulo the number of partitions.
type Flow = {
    topics: string list
    /// Restarts copiers that have given up, and fails if the producer has.
    supervise: unit -> unit
    /// Stops the producer. Returns the number of its records, all of which were acknowledged.
    finish: unit -> int
    log: unit -> string
    dispose: unit -> unit
}

let librdkafkaTopics = [ input; output ]
let javaTopics = [ "java-input"; "java-output" ]

/// Writes numbered records to the input topic until it is stopped. Returns their number once all are acknowledged.
let feed (bootstrap: string) (stop: CancellationToken) =
    Clients.onOwnThread (fun () ->
        use producer = Clients.producer (ManyBrokers.producerConfig bootstrap)
        let deliveries = ResizeArray<Task>()

        while not (stop.WaitHandle.WaitOne 10) do
            let number = deliveries.Count

            let message =
                Message<byte array, byte array>(Value = Encoding.ASCII.GetBytes(string number))

            deliveries.Add(producer.ProduceAsync(TopicPartition(input, Partition(number % partitions)), message))

        Task.WhenAll(deliveries).WaitAsync(patience).Wait()
        deliveries.Count)

let librdkafka (bootstrap: string) =
    let stop = new CancellationTokenSource()
    let producing = feed bootstrap stop.Token

    let start number =
        new Worker(bootstrap, $"copier-{number}", Some $"instance-{number}", 200, number)

    let workers = Array.init 2 start

    {
        topics = librdkafkaTopics
        supervise =
            fun () ->
                if producing.IsFaulted then
                    producing.Wait()

                for number in 0..1 do
                    if workers[number].HasFailed then
                        Console.Out.WriteLine workers[number].LastWords
                        (workers[number] :> IDisposable).Dispose()
                        workers[number] <- start number
        finish =
            fun () ->
                stop.Cancel()
                producing.Result
        log = fun () -> String.Join("\n", workers |> Array.map _.Log)
        dispose =
            fun () ->
                stop.Cancel()

                for worker in workers do
                    (worker :> IDisposable).Dispose()
    }

let java (libraries: string) (bootstrap: string) =
    let arguments =
        JavaClients.argumentsOf libraries "Copier"
        @ [ bootstrap ]
        @ javaTopics
        @ [ string partitions ]

    let running =
        Process.Start(ProcessStartInfo("java", arguments, RedirectStandardInput = true, RedirectStandardOutput = true))

    // Compiling the source takes seconds of CPU time. On a busy machine, that would use up the first wait for records.
    if
        running.StandardOutput.ReadLineAsync().WaitAsync(3.0 * patience).Result
        <> "started"
    then
        failwith "Java's clients have not started"

    {
        topics = javaTopics
        supervise =
            fun () ->
                if running.HasExited then
                    failwith "Java's clients have ended"
        finish =
            fun () ->
                running.StandardInput.WriteLine "finish"
                int (running.StandardOutput.ReadLineAsync().WaitAsync(patience).Result)
        log = fun () -> ""
        dispose =
            fun () ->
                running.Kill()
                running.Dispose()
    }

/// Reads the committed records of a topic all the time, and checks that each comes once and in order.
type Reader(bootstrap: string, topic: string) =
    let counts = Array.create partitions 0
    let stop = new CancellationTokenSource()

    let read () =
        let config =
            ConsumerConfig(
                GroupId = "unused",
                EnableAutoCommit = false,
                AutoOffsetReset = AutoOffsetReset.Error,
                IsolationLevel = IsolationLevel.ReadCommitted,
                TopicMetadataRefreshIntervalMs = 1000
            )

        use consumer =
            ConsumerBuilder<Ignore, string>(Clients.configure config bootstrap).SetLogHandler(fun _ _ -> ()).Build()

        consumer.Assign [
            for partition in 0 .. partitions - 1 -> TopicPartitionOffset(topic, Partition partition, Offset 0L)
        ]

        while not stop.IsCancellationRequested do
            match consumer.Consume 100 with
            | null -> ()
            | record ->
                let partition = record.Partition.Value
                let expected = partition + partitions * counts[partition]

                if record.Message.Value <> string expected then
                    failwith $"{record.TopicPartitionOffset}: record {record.Message.Value} instead of {expected}"

                counts[partition] <- counts[partition] + 1

    let reading = Clients.onOwnThread read

    member _.Topic = topic

    /// Records so far in each partition. Fails if a record was lost or doubled.
    member _.Counts =
        if reading.IsFaulted then
            reading.Wait()

        List.ofArray counts

    interface IDisposable with
        member _.Dispose() =
            stop.Cancel()
            Task.WhenAny(reading).Wait()
