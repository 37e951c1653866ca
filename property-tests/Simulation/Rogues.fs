/// Controls that no change of rules or of the store's answers can make: a broker does its work a second time, wrongly.
module Tansu.PropertyTests.Simulation.Rogues

open System
open System.Threading
open System.Threading.Tasks
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.Engine.Lake
open Tansu.Lake
open Tansu.Lake.Writing
open Tansu.Log
open Tansu.PropertyTests.Simulation.Actors

/// Deletes unreferenced objects by a list from before the log said how far collection goes.
let private collect (cluster: Cluster) (broker: Broker) =
    task {
        let replica, log = broker.Engine.Shards[0].Replica, cluster.Judge.Logs[0].LogName

        let state, beforeMs =
            replica.Current.State, broker.Process.Time.GetUtcNow().ToUnixTimeMilliseconds()

        let doomed = [|
            for found in cluster.First.List $"blobs/{DataObjectName.Prefix log}" do
                let name = found.Key.Substring "blobs/".Length

                if
                    snd (DataObjectName.TryGetTime(log, name)) < beforeMs
                    && not (state.Objects.ContainsKey name)
                then
                    found.Key
        |]

        let! _ =
            replica.SubmitAsync(CollectObjects beforeMs, Payload.None, cluster.Settings.BrokerPatience)

        Array.iter cluster.First.Delete doomed
    }

/// Feeds the table of the first topic up to the high watermark, or under an id of the broker's own.
let private feed (cluster: Cluster) (broker: Broker) =
    task {
        let key, time, none =
            Topics.partition 0, broker.Process.Time, CancellationToken.None

        let topic, shard =
            cluster.CatalogJudge.State.TopicsById[key.TopicId], broker.ShardOf key

        let id, endOf =
            match cluster.Settings.Control with
            | OwnOffsets -> Guid(Array.create 16 (byte broker.Number)), Partition.lastStableOffset
            | _ -> topic.Id.Value, _.HighWatermark

        if LakeRules.hasTable topic then
            let settings =
                TableSettings(topic.Name, id, Tables.formatOf topic, ValuesAreBytes = true)

            let! table = Table.OpenAsync(broker.Engine.Lake.Files, settings, time, null, none)

            let feed =
                TableFeed((fun _ -> struct (shard.Partition key, shard.Reader)), 1_000_000)

            do! feed.CommitAsync(table, [| endOf (shard.Partition key) |], null, none) :> Task
    }

/// Does the wrong work of the run's control at any broker, until `isOver` holds.
let start (cluster: Cluster) (isOver: unit -> bool) =
    let client = newProcess cluster "rogue"

    let repeat (work: Broker -> Task<unit>) =
        task {
            while not (isOver ()) do
                do! rest cluster client (TimeSpan.FromSeconds 3.0)

                let working: Task = cluster.AnyBroker().Run(client, clientPatience cluster, work)

                do! Tansu.Adapters.Threads.Settling.Settled working
        }

    match cluster.Settings.Control with
    | CarelessCollector -> cluster.Scheduler.Spawn(client, (fun () -> repeat (collect cluster)))
    | UndecidedRows
    | OwnOffsets -> cluster.Scheduler.Spawn(client, (fun () -> repeat (feed cluster)))
    | _ -> Task.FromResult()
