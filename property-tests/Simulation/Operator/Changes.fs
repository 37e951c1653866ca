/// An operator of the simulated cluster who changes it while the clients work: upgrades, shards, partitions, tables,
/// retention, the history, and schemas.
module Tansu.PropertyTests.Simulation.Changes

open System
open System.Collections.Generic
open System.Threading.Tasks
open Tansu.Codec
open Tansu.Domain
open Tansu.Engine.Schemas
open Tansu.PropertyTests.Simulation.Actors

/// Repeats a command to the catalog until it has an answer, which must be no refusal but that of a repetition.
let submit (cluster: Cluster) (client: Process) (command: CatalogCommand) =
    task {
        match!
            insist cluster client (fun broker -> broker.Engine.SubmitAsync(command, cluster.Settings.BrokerPatience))
        with
        | TopicsJudged [| TopicRefused(TopicAlreadyExists _) |] -> ()
        | TopicsJudged [| TopicRefused refusal |]
        | ChangeJudged(ValueSome refusal) -> cluster.Judge.Violation $"wrongly refused: %A{refusal}"
        | _ -> ()
    }

/// Creates the topics of the clients. They have fixed ids, which CreateTopics cannot ask for.
let createTopics (cluster: Cluster) (client: Process) =
    let settings = cluster.Settings

    let topic number =
        let count =
            if Topics.isAdded settings number then
                number
            else
                number + 1

        let asked = Controls.configsStored settings.Control settings.Configs[number]

        let configs =
            if settings.Has Feature.DataStore && number % 2 = 0 then
                asked.Add(TopicConfig.BypassLogStore, "true")
            else
                asked

        Topics.describe (Topics.name number) (Topics.partition number).TopicId count configs

    submit cluster client (CreateTopics(Array.init settings.Partitions topic, false))

let private raiseFeature (cluster: Cluster) (client: Process) (feature: string) (level: int) =
    task {
        let request =
            AdminRequests.raiseFeature cluster.Settings.BrokerPatience feature level

        let! response = untilAnswered cluster client 2 request
        expectAccepted cluster [] response
    }

/// Checks that the brokers have raised the format level by the time that one of them responds.
let private confirmUpgrade (cluster: Cluster) (client: Process) =
    task {
        do! raiseFeature cluster client FormatLevel.Feature FormatLevel.Highest
        cluster.Judge.Findings.Count "upgrades"

        for log in Array.take cluster.Settings.FirstShards cluster.Judge.Logs do
            if log.State.Level < FormatLevel.Highest then
                cluster.Judge.Violation $"a broker serves, and has not raised {log.LogName}"
    }

/// Adds the run's further shards in steps of any size, and then the partition that clients wait for.
let private grow (cluster: Cluster) (client: Process) =
    task {
        let settings = cluster.Settings
        let last = settings.Partitions - 1

        if Topics.isAdded settings last then
            do! rest cluster client (TimeSpan.FromSeconds 20.0)

        while cluster.CatalogJudge.ShardCount < settings.Shards do
            let count =
                cluster.Scheduler.Random.Next(cluster.CatalogJudge.ShardCount, settings.Shards)
                + 1

            do! raiseFeature cluster client Catalog.ShardCountFeature count

            if cluster.CatalogJudge.ShardCount <> count then
                cluster.Judge.Violation $"the catalog does not have the {count} shards that were acknowledged"

        if Topics.isAdded settings last then
            let request =
                AdminRequests.createPartitions settings.BrokerPatience (Topics.name last) (last + 1)

            let! response = untilAnswered cluster client 3 request
            expectAccepted cluster [ ErrorCode.InvalidPartitions ] response
    }

let private alter (cluster: Cluster) (client: Process) (number: int) (configs: Map<string, string>) =
    task {
        let! response =
            untilAnswered cluster client 1 (AdminRequests.setConfigs (Topics.name number) configs)

        expectAccepted cluster [] response
    }

/// Waits until a broker has told the catalog of the lake. Until then no topic gets a table.
let awaitLake (cluster: Cluster) (client: Process) =
    task {
        while cluster.CatalogJudge.State.Lake.NodeLakes.IsEmpty do
            do! rest cluster client (TimeSpan.FromSeconds 2.0)
    }

/// Changes the retention and the policy of topics, and the length of the history. No broker may destroy by
/// an earlier setting once a change is acknowledged.
let private changeSettings (cluster: Cluster) (client: Process) =
    task {
        let random, settings = cluster.Scheduler.Random, cluster.Settings

        for _ in 1..4 do
            do! rest cluster client (TimeSpan.FromSeconds 15.0)
            let number, configs = random.Next settings.Partitions, Topics.drawConfigs random

            let onAcknowledged =
                cluster.Judge.Topics.OnChanging((Topics.partition number).TopicId, configs)

            do! alter cluster client number configs
            cluster.Judge.Note $"the change of {Topics.name number} is acknowledged: %A{configs}"
            onAcknowledged ()

        if settings.Has Feature.History then
            do! submit cluster client (SetHistory(ValueSome(random.NextInt64 120_000L)))
    }

/// Registers schemas, some of them twice, and looks for each at any broker.
let private registerSchemas (cluster: Cluster) (client: Process) =
    task {
        let ids = Dictionary<string, int>()

        for _ in 1..4 do
            do! rest cluster client (TimeSpan.FromSeconds 5.0)
            let name = $"r{cluster.Scheduler.Random.Next 3}"

            let request =
                SchemaRequest("AVRO", $"""{{"type":"record","name":"{name}","fields":[]}}""", [||])

            let! struct (version, _) =
                insist cluster client (fun broker -> broker.Engine.Schemas.Registrar.RegisterAsync(name, request))

            ids.TryAdd(name, version.Id) |> ignore
            cluster.Judge.Findings.Count "schemas registered"

            for KeyValue(subject, id) in ids do
                let! found =
                    insist cluster client (fun broker ->
                        broker.Engine.Schemas.FindAsync(id, Nullable(), subject).AsTask())

                if isNull found || (id = version.Id) <> (subject = name) then
                    cluster.Judge.Violation $"the schema of {subject} has lost its id {id}, or shares it"
    }

/// Does all that the run's features ask for.
let operator (cluster: Cluster) =
    let client = newProcess cluster "operator"
    let random, settings = cluster.Scheduler.Random, cluster.Settings

    let body () =
        task {
            if settings.FirstLevel < FormatLevel.Highest then
                do! confirmUpgrade cluster client

            do! grow cluster client

            if settings.Has Feature.Tables then
                do! awaitLake cluster client
                do! alter cluster client 0 (Tables.drawConfigs random)
                (cluster.Judge.StorageOf(Topics.partition 0)).OnTableBegun(Topics.partition 0)

            if settings.Has Feature.Schemas then
                do! registerSchemas cluster client

            if settings.Has Feature.ChangedSettings then
                do! changeSettings cluster client
        }

    cluster.Scheduler.Spawn(client, body)
