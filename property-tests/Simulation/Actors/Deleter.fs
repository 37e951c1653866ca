/// A client that sends DeleteRecords, and tells the judge which records each request may delete.
module Tansu.PropertyTests.Simulation.Deleter

open System
open System.Threading.Tasks
open Tansu.Codec
open Tansu.Domain
open Tansu.PropertyTests.Simulation.Actors

let name = "deleter"

/// Sends the request once. Returns whether its outcome is known.
let private send (cluster: Cluster) (client: Process) (key: TopicPartition) (offset: int64) =
    let judge, settings = cluster.Judge, cluster.Settings

    let request =
        AdminRequests.deleteRecords settings.BrokerPatience (Topics.name key.Partition) key.Partition offset

    let mayForbid =
        settings.Has Feature.ChangedSettings
        || not (Cleanup.ofConfigs settings.Configs[key.Partition]).Deletes

    let ask (connection: Connection) =
        judge.Note $"{name}: deletes partition {key.Partition} before {offset} at {connection.Broker.Name}"
        connection.Send(clientPatience cluster, 2, request)

    task {
        try
            let! response = connected cluster client ask
            let result = response.Topics[0].Partitions[0]
            judge.Note $"{name}: {result.ErrorCode}"

            match result.ErrorCode with
            | ErrorCode.None -> judge.OnDeleted(key, result.LowWatermark)
            | ErrorCode.PolicyViolation when mayForbid -> ()
            | error when Requests.isRetriable error -> ()
            | error -> judge.Violation $"DeleteRecords within the log was refused: {error}"

            return not (Requests.isRetriable result.ErrorCode)
        with failure when isRetriable failure ->
            judge.Note $"{name}: {failure.GetType().Name}"
            return false
    }

/// Deletes up to the high watermark, which may rise while the request is outstanding. After an unknown outcome the
/// request may still commit together with batches in flight, but never with a batch that is sent later.
let private deleteAll (cluster: Cluster) (client: Process) (key: TopicPartition) =
    task {
        let mayDelete = ref (fun (_: SimulatedRecord) -> true)
        (cluster.Judge.LogOf key).AllowDeletionWhile(key, (fun record -> mayDelete.Value record))

        let staleAfter =
            Task.Delay(TimeSpan.FromMilliseconds Writers.Staleness.TakeoverMs, client.Time)

        let! isKnown = send cluster client key -1L

        if not isKnown then
            cluster.Judge.Findings.Count "deletions of all records with an unknown outcome"
            do! staleAfter

        let nextId = cluster.Judge.NextBatchId
        mayDelete.Value <- fun record -> not isKnown && (record.IsControl || record.Id < nextId)
    }

/// Deletes the first records of random partitions now and then, until `isOver` holds.
let start (cluster: Cluster) (isOver: unit -> bool) =
    let client = newProcess cluster name
    let random = cluster.Scheduler.Random

    let body () =
        task {
            while not (isOver ()) do
                do! rest cluster client (TimeSpan.FromSeconds 10.0)
                let key = cluster.Partition(random.Next cluster.Settings.Partitions)
                let log = cluster.Judge.LogOf key

                let deletesAll = cluster.Settings.Control = LateDeletions || random.Next 3 = 0

                if deletesAll && (cluster.Judge.Topics.ShardOf key).IsSome then
                    do! deleteAll cluster client key
                else
                    let partition = Shard.partition key log.State

                    let offset =
                        random.NextInt64(partition.LogStartOffset, partition.HighWatermark + 1L)

                    log.Storage.OnToDelete(key, offset)
                    do! send cluster client key offset :> Task
        }

    cluster.Scheduler.Spawn(client, body)
