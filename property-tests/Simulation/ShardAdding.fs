/// An operator of the simulated cluster who adds shards while the clients work.
module Tansu.PropertyTests.Simulation.ShardAdding

open System
open System.Threading.Tasks
open Tansu.Log
open Tansu.Domain
open Tansu.PropertyTests.Simulation.Actors

let private ask (cluster: Cluster) (command: CatalogCommand) (broker: Broker) : Task<CatalogReply> =
    broker.Catalog.SubmitAsync(command, Payload.None, cluster.Settings.BrokerPatience)

/// Raises the catalog's level, and adds the run's further shards in steps of any size. After each step the topics get
/// more partitions.
let adder (cluster: Cluster) =
    let client = newProcess cluster "adder"
    let settings = cluster.Settings

    let submit command =
        insist cluster client (ask cluster command) :> Task

    let body () =
        task {
            let mutable count = settings.FirstShards

            while count < settings.Shards do
                do! rest cluster client (TimeSpan.FromSeconds 10.0)
                count <- cluster.Scheduler.Random.Next(count, settings.Shards) + 1
                do! submit (RaiseClusterLevel(FormatLevel.Highest, false))
                do! submit (RaiseShardCount(count, false))

                if settings.FirstShards + cluster.CatalogJudge.State.AddedShards <> count then
                    cluster.Judge.Violation $"the catalog does not have the {count} shards that were acknowledged"

                let grown = [|
                    for topic in Topics.toCreate settings -> { Topic = topic.Name; Count = 10 + count }
                |]

                do! submit (CreatePartitions(grown, false))
        }

    cluster.Scheduler.Spawn(client, body)
