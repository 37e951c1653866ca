/// Administrative requests to a cluster with a standby.
[<RequireQualifiedAccess>]
module Tansu.PropertyTests.Simulation.PairAdmin

open System
open System.Threading.Tasks
open Tansu.Adapters.Threads
open Tansu.Client.Operations
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Domain

/// Creates the missing topics. Topic 0 keeps all its records. Topics 1 and 2 have any retention and compaction.
let createTopics (pair: Pair) (connection: PairConnection) =
    let settings = pair.World.Settings

    task {
        for number in
            [ 0..2 ]
            |> List.filter (Topics.name >> pair.Catalog.TopicsByName.ContainsKey >> not) do
            let count, configs =
                if number = 0 then
                    3, Map [ "retention.ms", "-1" ]
                else
                    1, settings.Configs[number]

            let request =
                AdminRequests.createTopic settings.BrokerPatience (Topics.name number) count configs

            do! connection.Send(7, request, [ ErrorCode.TopicAlreadyExists ]) :> Task
    }

/// Raises the number of shards, and adds a partition to topic 0. Another client may be ahead with either.
let grow (pair: Pair) (connection: PairConnection) (shardCount: int) =
    let timeout, topic = pair.World.Settings.BrokerPatience, Topics.name 0

    task {
        let shards = AdminRequests.raiseFeature timeout Catalog.ShardCountFeature shardCount

        let partitions =
            AdminRequests.createPartitions timeout topic (pair.PartitionCount topic + 1)

        let! _ = connection.Send(2, shards, [ ErrorCode.InvalidUpdateVersion ])
        do! connection.Send(3, partitions, [ ErrorCode.InvalidPartitions ]) :> Task
    }

let private resourceOf (operation: ClusterOperation) =
    OperationForm.ResourceOf(OperationCall(operation, RandomGuid.Next()))

let private storeId (connection: PairConnection) =
    task {
        let request =
            DescribeConfigsRequest(Resources = [| resourceOf (DescribeStandby()) |])

        let! response = connection.Send(4, request)
        return (OperationForm.AnswerOf(DescribeStandby(), response.Results[0].Configs).Report :?> StandbyReport).StoreId
    }

/// Starts a switchover, and polls its job until the source is closed or the client times out.
let switch (pair: Pair) (source: Site) (connection: PairConnection) =
    task {
        let! storeId = storeId connection

        let call, deadline =
            resourceOf (SwitchStore storeId), pair.World.Scheduler.Now + pair.ClientTimeout

        let request =
            AdminRequests.setConfigs call.ResourceName (Map [ "operation", call.ConfigurationKeys[0] ])

        request.Resources[0].ResourceType <- call.ResourceType

        while source.IsOpen do
            if pair.World.Scheduler.Now > deadline then
                raise (TimeoutException())

            let! _ = connection.Send(1, request, [ ErrorCode.PolicyViolation ])
            do! Task.Delay(TimeSpan.FromMilliseconds 250.0, connection.Client.Time)
    }
