/// A client of the simulated cluster that creates a topic, writes to it, deletes it, and creates it again.
module Tansu.PropertyTests.Simulation.TopicChurn

open System
open System.Threading.Tasks
open Tansu.Log
open Tansu.Domain
open Tansu.PropertyTests.Simulation.Actors

let private name = "short-lived"

/// Number of the client in its batches.
let private producer = 200

let private ask (cluster: Cluster) (command: CatalogCommand) (broker: Broker) : Task<TopicReply> =
    task {
        match! broker.Catalog.SubmitAsync(command, Payload.None, cluster.Settings.BrokerPatience) with
        | TopicsJudged [| reply |] -> return reply
        | other -> return failwith $"not the answer about a topic: {other.GetType().Name}"
    }

/// Handles DeleteTopics. Returns false if an earlier attempt has deleted the topic, whose removal may be under way.
let private delete (cluster: Cluster) (topicId: TopicId) (broker: Broker) : Task<bool> =
    task {
        match! ask cluster (DeleteTopics [| ById topicId |]) broker with
        | TopicChanged topic ->
            do! broker.FinishRemovals [ topic ]
            return true
        | TopicRefused _ -> return false
    }

/// Sends one batch once, to any partition of the topic. The broker need not know whether the topic exists.
let private send (cluster: Cluster) (client: Process) (topicId: TopicId) : Task<AppendReply voption> =
    task {
        // The judge expects partition n on shard n, which has to be one of the topic's.
        let shard =
            cluster.CatalogJudge.ShardsOf(topicId).[cluster.Scheduler.Random.Next 10]

        let key: TopicPartition = { TopicId = topicId; Partition = shard }
        let nowMs = client.Time.GetUtcNow().ToUnixTimeMilliseconds()
        let batch = cluster.Judge.NewBatch(producer, key, 1, false, false, nowMs)
        let connection = Connection(cluster, client, cluster.AnyBroker())

        let request =
            produce cluster connection batch Absent.ProducerId Absent.ProducerEpoch

        try
            let! reply = connection.Call(clientPatience cluster, request)
            return ValueSome reply
        with failure when isRetriable failure ->
            return ValueNone
    }

/// Takes one topic through its life. Each life has the same name and another id.
let private live (cluster: Cluster) (client: Process) (life: int) =
    task {
        let judge = cluster.Judge
        let topicId = (Topics.partition (100 + life)).TopicId

        let isThere () =
            cluster.CatalogJudge.State.TopicsById.ContainsKey topicId

        let command = CreateTopics([| Topics.describe name topicId Map.empty |], false)
        let! created = insist cluster client (ask cluster command)

        // A late repetition of an earlier life's request may have taken the name. Then this life does not happen.
        if isThere () then
            for _ in 1..2 do
                match! send cluster client topicId with
                | ValueSome(Refused refusal) -> judge.Violation $"wrongly refused: {name}: {refusal.GetType().Name}"
                | _ -> do! rest cluster client cluster.Settings.LongestThought

            let! isRemoved = insist cluster client (delete cluster topicId)

            match! send cluster client topicId with
            | ValueSome(Refused UnknownTopicId) -> judge.Findings.Count "batches refused for a deleted topic"
            | ValueSome _ when isRemoved -> judge.Violation $"{name} takes a batch after its deletion"
            | _ -> ()
        elif created.IsTopicChanged then
            judge.Violation $"acknowledged before durable: {name} is not in the catalog"
    }

/// Runs up to two lives of the topic, while `isOver` does not hold.
let churner (cluster: Cluster) (isOver: unit -> bool) =
    let client = newProcess cluster "churner"

    let body () =
        task {
            for life in 1..2 do
                do! rest cluster client (TimeSpan.FromSeconds 20.0)

                if not (isOver ()) then
                    do! live cluster client life
        }

    cluster.Scheduler.Spawn(client, body)
