/// Requests with tens of thousands of names, and with names that are as long as they can be.
module Tansu.PropertyTests.Handlers.LongRequests

open System
open System.Threading.Tasks
open Expecto
open Tansu.Engine
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Domain.GroupGiven

let private names = [| for index in 1..50_000 -> $"topic-{index}" |]

/// Fails if something takes longer than the time for a step per name. A step for each pair of names takes far longer.
let private inLinearTime what (work: unit -> Task) =
    task {
        let working = Task.Run(Func<Task> work)
        let! took = timeUntil TimeProvider.System (fun () -> working.IsCompleted)
        do! working
        Expect.isLessThan took (TimeSpan.FromSeconds 4.0) what
    }

let private many =
    deskTest "the time for a request grows with the number of its names, not with the square" (fun desk ->
        task {
            do!
                inLinearTime "DeleteTopics" (fun () ->
                    task {
                        let request = DeleteTopicsRequest(TopicNames = names, TimeoutMs = 10000)
                        let! (response: DeleteTopicsResponse) = desk.Ask(request, 5)

                        for result in response.Responses do
                            Expect.equal result.ErrorCode ErrorCode.UnknownTopicOrPartition "unknown"
                    })

            do!
                inLinearTime "CreatePartitions" (fun () ->
                    task {
                        let wanted =
                            names
                            |> Array.map (fun name ->
                                CreatePartitionsRequest.CreatePartitionsTopic(Name = name, Count = 2))

                        let request = CreatePartitionsRequest(Topics = wanted, TimeoutMs = 10000)
                        let! (response: CreatePartitionsResponse) = desk.Ask(request, 3)
                        Expect.hasLength response.Results names.Length "results"
                    })

            do!
                inLinearTime "AlterConfigs" (fun () ->
                    task {
                        let resources =
                            names
                            |> Array.map (fun name ->
                                AlterConfigsRequest.AlterConfigsResource(ResourceType = 2y, ResourceName = name))

                        let! (response: AlterConfigsResponse) =
                            desk.Ask(AlterConfigsRequest(Resources = resources), 2)

                        Expect.hasLength response.Responses names.Length "results"
                    })
        })

let private protocols =
    testCaseTask "a group's members may offer thousands of protocols" (fun () ->
        inLinearTime "JoinGroup" (fun () ->
            task {
                let offer prefix =
                    offering [ yield! Array.map (fun name -> prefix + name) names; "range" ]

                let world =
                    nothing
                    |> joins (newcomer "m1" |> offer "a")
                    |> joins (newcomer "m2" |> offer "b")
                    |> endDelay

                Expect.equal (groupOf world).Classic.ProtocolName "range" "the one that both offer"
            }))

let private long =
    deskTest "an error that quotes a long name is shortened, so that it fits into the response" (fun desk ->
        task {
            let name = String('x', 32_767)

            let topic =
                CreateTopicsRequest.CreatableTopic(Name = name, NumPartitions = 1, ReplicationFactor = 1s)

            let! (response: CreateTopicsResponse) =
                desk.Ask(CreateTopicsRequest(Topics = [| topic |], TimeoutMs = 20000), 7)

            Expect.equal response.Topics[0].ErrorCode ErrorCode.InvalidTopicException "refused"
            let! _ = desk.Create("a", 1, [])

            let config =
                AlterConfigsRequest.AlterableConfig(Name = "retention.ms", Value = name)

            let resource =
                AlterConfigsRequest.AlterConfigsResource(ResourceType = 2y, ResourceName = "a", Configs = [| config |])

            let! (response: AlterConfigsResponse) =
                desk.Ask(AlterConfigsRequest(Resources = [| resource |]), 2)

            let message = response.Responses[0].ErrorMessage
            Expect.stringStarts message "Invalid value xxx" "the beginning"
            Expect.stringContains message "xxx … xxx" "cut in the middle"
            Expect.stringEnds message "Not a number of type LONG" "the end"
        })

let private deletions =
    testCaseTask "topics of one request are deleted together, in a few commits" (fun () ->
        task {
            let options =
                ClusterOptions(
                    AdvertisedHost = "localhost",
                    AdvertisedPort = 9092,
                    CommitInterval = TimeSpan.FromMilliseconds 20.0
                )

            use! desk = Desk.Open(options = options)
            let names = names[..299]

            let topics =
                names
                |> Array.map (fun name ->
                    CreateTopicsRequest.CreatableTopic(Name = name, NumPartitions = 1, ReplicationFactor = 1s))

            let! (_: CreateTopicsResponse) =
                desk.Ask(CreateTopicsRequest(Topics = topics, TimeoutMs = 10000), 7)

            let entries () =
                desk.Broker.Cluster.Logs |> Seq.sumBy _.EntryNumber

            let before = entries ()

            let! (response: DeleteTopicsResponse) =
                desk.Ask(DeleteTopicsRequest(TopicNames = names, TimeoutMs = 10000), 5)

            for result in response.Responses do
                Expect.equal result.ErrorCode ErrorCode.None "deleted"

            Expect.isEmpty desk.Broker.Cluster.Catalog.TopicsBeingRemoved "complete"
            Expect.isLessThan (entries () - before) 20L "commits"
        })

let private quotas =
    testCaseTask "quotas of one request are changed together, in a few commits" (fun () ->
        task {
            let options =
                ClusterOptions(
                    AdvertisedHost = "localhost",
                    AdvertisedPort = 9092,
                    CommitInterval = TimeSpan.FromMilliseconds 20.0
                )

            use! desk = Desk.Open(options = options)

            let entry name =
                AlterClientQuotasRequest.EntryData(
                    Entity = [|
                        AlterClientQuotasRequest.EntityData(EntityType = "user", EntityName = name)
                    |],
                    Ops = [|
                        AlterClientQuotasRequest.OpData(Key = "producer_byte_rate", Value = 1000.0)
                    |]
                )

            let! (response: AlterClientQuotasResponse) =
                desk.Ask(AlterClientQuotasRequest(Entries = Array.map entry names[..299]), 1)

            Expect.all response.Entries (fun entry -> entry.ErrorCode = ErrorCode.None) "changed"
            Expect.isLessThan (desk.Broker.Cluster.Logs |> Seq.sumBy _.EntryNumber) 50L "commits"
        })

let tests = testList "long requests" [ many; protocols; long; deletions; quotas ]
