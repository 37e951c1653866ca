/// Builds the requests of operators, each for one topic or feature.
[<RequireQualifiedAccess>]
module Tansu.PropertyTests.Simulation.AdminRequests

open System
open Tansu.Codec
open Tansu.Codec.Messages

let createTopic (timeout: TimeSpan) (topic: string) (partitions: int) (configs: Map<string, string>) =
    let wanted =
        CreateTopicsRequest.CreatableTopic(
            Name = topic,
            NumPartitions = partitions,
            ReplicationFactor = 1s,
            Configs = [|
                for KeyValue(name, value) in configs ->
                    CreateTopicsRequest.CreatableTopicConfig(Name = name, Value = value)
            |]
        )

    CreateTopicsRequest(Topics = [| wanted |], TimeoutMs = int timeout.TotalMilliseconds)

/// DeleteTopics by id, from version 6 on.
let deleteTopic (timeout: TimeSpan) (topicId: Guid) =
    let wanted = DeleteTopicsRequest.DeleteTopicState(Name = null, TopicId = topicId)
    DeleteTopicsRequest(Topics = [| wanted |], TimeoutMs = int timeout.TotalMilliseconds)

let createPartitions (timeout: TimeSpan) (topic: string) (count: int) =
    let wanted =
        CreatePartitionsRequest.CreatePartitionsTopic(Name = topic, Count = count, Assignments = null)

    CreatePartitionsRequest(Topics = [| wanted |], TimeoutMs = int timeout.TotalMilliseconds)

let setConfigs (topic: string) (configs: Map<string, string>) =
    let wanted =
        IncrementalAlterConfigsRequest.AlterConfigsResource(
            ResourceType = sbyte ConfigResourceType.Topic,
            ResourceName = topic,
            Configs = [|
                for KeyValue(name, value) in configs ->
                    IncrementalAlterConfigsRequest.AlterableConfig(Name = name, Value = value)
            |]
        )

    IncrementalAlterConfigsRequest(Resources = [| wanted |])

let raiseFeature (timeout: TimeSpan) (feature: string) (level: int) =
    let wanted =
        UpdateFeaturesRequest.FeatureUpdateKey(Feature = feature, MaxVersionLevel = int16 level)

    UpdateFeaturesRequest(FeatureUpdates = [| wanted |], TimeoutMs = int timeout.TotalMilliseconds)

/// DeleteRecords. The offset -1 stands for the high watermark.
let deleteRecords (timeout: TimeSpan) (topic: string) (partition: int) (offset: int64) =
    let wanted =
        DeleteRecordsRequest.DeleteRecordsPartition(PartitionIndex = partition, Offset = offset)

    DeleteRecordsRequest(
        Topics = [|
            DeleteRecordsRequest.DeleteRecordsTopic(Name = topic, Partitions = [| wanted |])
        |],
        TimeoutMs = int timeout.TotalMilliseconds
    )
