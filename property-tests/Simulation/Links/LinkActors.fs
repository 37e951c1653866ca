/// Actors that put the links to the test: a producer that never repeats a batch, and a nemesis for links and writers.
module Tansu.PropertyTests.Simulation.LinkActors

open System
open System.Threading.Tasks
open Tansu.Domain
open Tansu.PropertyTests.Simulation.Actors

/// Producer without sequences that sends up to five batches in a row on a connection, and each of them once. Only the
/// brokers can then double a batch or change the order.
let pipeliner (cluster: Cluster) (number: int) =
    let client = newProcess cluster $"producer {number}"
    let random = cluster.Scheduler.Random
    let judge = cluster.Judge

    let burst (partition: TopicPartition) (count: int) (connection: Connection) =
        task {
            let inFlight = ResizeArray<Task>()
            let mutable previous: SentBatch = null

            for _ in 1..count do
                let nowMs = client.Time.GetUtcNow().ToUnixTimeMilliseconds()
                let batch = judge.NewBatch(number, partition, 1, false, false, nowMs)

                if not (isNull previous) then
                    cluster.LinkChecks.OnSentBehind(batch, previous)

                // A broker may reject a batch for an unknown partition and accept the next, as Kafka does.
                previous <- if connection.Broker.Knows partition then batch else null
                inFlight.Add(Producers.producePlain cluster connection batch)
                do! rest cluster client (TimeSpan.FromMilliseconds [| 0.0; 20.0; 1000.0 |].[random.Next 3])

            do! Task.WhenAll inFlight
        }

    let body () =
        task {
            let partition = cluster.Partition(random.Next cluster.Settings.Partitions)

            for _ in 1 .. cluster.Settings.BatchesPerProducer / 3 do
                do! rest cluster client (retryRest + cluster.Settings.LongestThought * 3.0)
                do! connected cluster client (burst partition (random.Next(2, 6)))
        }

    cluster.Scheduler.Spawn(client, body)

/// Cuts links and stops brokers in order until `isOver` holds. Also strikes writers between an append and its replies.
let nemesis (cluster: Cluster) (isOver: unit -> bool) =
    let client = newProcess cluster "nemesis of links"
    let scheduler = cluster.Scheduler
    let random = scheduler.Random
    let settings = cluster.Settings
    let count name = cluster.Judge.Findings.Count name

    let upTo (seconds: float) =
        TimeSpan.FromSeconds(random.NextDouble() * seconds)

    let strike (writer: Broker) =
        cluster.Judge.Note $"{writer.Name} is struck between an append and its replies"

        match random.Next 3 with
        | 0 ->
            count "writers killed between append and reply"
            writer.Crash()
            writer.StartLater()
        | 1 ->
            count "writers paused between append and reply"
            scheduler.Pause(writer.Process, settings.LongestPause * random.NextDouble(), random.Next 2 = 0)
        | _ ->
            count "writers cut off between append and reply"

            for other in cluster.Brokers do
                cluster.Wires.Cut(writer.Number, other.Number, upTo 10.0)

    let strikeNext (writer: Guid) =
        cluster.LinkChecks.OnForwarded <- ignore

        for broker in cluster.Brokers do
            if broker.Id = writer && not broker.Process.IsDead && not (isOver ()) then
                strike broker

    let body () =
        task {
            while settings.Links.MeanQuiet > TimeSpan.Zero && not (isOver ()) do
                do! rest cluster client (settings.Links.MeanQuiet * 2.0)
                let one, other = cluster.AnyBroker(), cluster.AnyBroker()
                let span = upTo 20.0

                match random.Next 6 with
                | _ when isOver () -> ()
                | 0 when one.Number <> other.Number ->
                    count "links cut in one direction"
                    cluster.Wires.Cut(one.Number, other.Number, span)
                | 1 ->
                    cluster.Wires.Cut(one.Number, other.Number, span)
                    cluster.Wires.Cut(other.Number, one.Number, span)
                | 2 -> one.StopInOrder()
                | _ -> cluster.LinkChecks.OnForwarded <- strikeNext
        }

    scheduler.Spawn(client, body)
