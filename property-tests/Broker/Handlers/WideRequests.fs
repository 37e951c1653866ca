/// Requests and responses whose objects take far more memory than the request's bytes.
module Tansu.PropertyTests.Handlers.WideRequests

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Engine
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Domain
open Tansu.Broker.Requests
open Tansu.Broker.Settings
open Tansu.PropertyTests.Handlers.Desk

/// The limit of a broker with 256 MiB.
let private limitBytes = 32L * 1024L * 1024L

/// Runs a test on a small broker, which must have all its memory back afterwards.
let private smallTest name (body: Desk -> Task<unit>) =
    testCaseTask name (fun () ->
        task {
            use! desk =
                Desk.Open(BrokerSettings(MessageMemoryBytes = limitBytes, MaxFetchSessionPartitions = 100L))

            do! (body desk).WaitAsync patience
            Expect.equal desk.Broker.Messages.HeldBytes 0L "all memory is given back"
        })

let private expectRefusal (sending: Task) =
    task {
        let! _ = Task.WhenAny [| sending |]
        Expect.isTrue sending.IsFaulted "refused"
        Expect.stringContains sending.Exception.Message "needs more than 32 MiB" "the limit"
    }

let private fetchOf partitions =
    fetch "a" [ for partition in partitions -> wanted partition 0L 1000 ]

let private refused =
    smallTest "a request with too many elements is refused before they are allocated" (fun desk ->
        task {
            let frame = frameOf (DeleteGroupsRequest(GroupsNames = Array.create 900_000 "g")) 2
            let before = GC.GetAllocatedBytesForCurrentThread()
            let sending = desk.Send frame
            Expect.isLessThan (GC.GetAllocatedBytesForCurrentThread() - before) (2L * int64 frame.Length) "bytes"
            do! expectRefusal sending
            let longNames = Array.create 300 (String('g', 30_000))
            do! expectRefusal (desk.Send(frameOf (DeleteGroupsRequest(GroupsNames = longNames)) 2))
        })

let private waiting =
    smallTest "a wide request waits for memory and holds up its connection, but no narrow request" (fun desk ->
        task {
            let! _ = desk.Create("a", 50_000, [])
            let budget = desk.Broker.Messages.For(ApiKeys.Produce, limitBytes)
            let! held = HeldMemory.TakeAsync(budget, limitBytes, CancellationToken.None)
            let one = batch 1
            let wide = desk.Produce("a", [ for partition in 0..49_999 -> partition, one ])
            let next = desk.UntilNext()

            let! narrow =
                desk.Connect().Produce("a", [ for partition in 0..499 -> partition, one ])

            Expect.equal narrow.Head.BaseOffset 0L "the other client goes first"
            Expect.isFalse next.IsCompleted "the next request waits"
            held.Dispose()
            do! next
            let! following = desk.Produce("a", [ 49_999, one ])
            Expect.equal following.Head.BaseOffset 1L "in the order of the connection"
            let! answers = wide
            Expect.all answers (fun answer -> answer.ErrorCode = ErrorCode.None) "served"
        })

let private polls =
    smallTest "a wide long poll ends when another request waits for its memory" (fun desk ->
        task {
            let! _ = desk.Create("a", 50_000, [])
            let request = fetchOf [ 0..49_999 ]
            request.MaxWaitMs <- 60_000
            let poll = desk.Send(frameOf request 12)
            let! (other: FetchResponse) = desk.Connect().Ask(fetchOf [ 0..49_999 ], 12)
            Expect.hasLength other.Responses[0].Partitions 50_000 "served"
            do! poll :> Task
        })

let private smallChunks =
    testCaseTask "a wide fetch reads small chunks together, and none that cannot fit" (fun () ->
        task {
            let measures = StoreMeasures TimeProvider.System

            let store =
                new MeasuredStore(new MemoryStore(MemorySpace(), StoreOptions.Default), measures)

            let options =
                ClusterOptions(AdvertisedHost = "localhost", AdvertisedPort = 9092, CacheBytes = 0L)

            use! desk = Desk.Open(store = store, options = options)
            let! _ = desk.Create("a", 2000, [])
            let partitions = [ 0..1999 ]

            let! _ =
                desk.Produce("a", [ for partition in partitions -> partition, batch (1 + partition % 3) ])

            // The markers of a transaction share their bytes.
            let transactor = TransactionRig.Transactor("tx", true)
            do! transactor.Initialize desk

            let! _ =
                transactor.Produce(desk, "a", [ for partition in partitions -> partition, "value" ])

            do! transactor.End(desk, true)
            let! (response: FetchResponse) = desk.Ask(fetchOf partitions, 12)

            for data in response.Responses[0].Partitions do
                let second = int64 (1 + data.PartitionIndex % 3)
                Expect.equal (baseOffsets data) [ 0L; second; second + 1L ] "offsets"

            let reads kind =
                Array.last (measures.Of(kind).Latency.Cumulated())

            Expect.isLessThan (reads StoreRequestKind.ReadRecords + reads StoreRequestKind.ReadObject) 20L "reads"
            let limited = fetchOf partitions
            limited.MaxBytes <- response.Responses[0].Partitions[0].Records.Length + 10
            let! (_: FetchResponse) = desk.Ask(limited, 12)
            let all = reads StoreRequestKind.ReadRecords + reads StoreRequestKind.ReadObject
            Expect.isLessThan all 200L "reads with ten bytes left"
        })

let private responses =
    smallTest "a small request is refused if its response would be above the limit" (fun desk ->
        task {
            let! _ = desk.Create("a", 1, [])

            let resource =
                DescribeConfigsRequest.DescribeConfigsResource(ResourceType = 2y, ResourceName = "a")

            let configs times =
                desk.Send(frameOf (DescribeConfigsRequest(Resources = Array.create times resource)) 4)

            let! _ = configs 1000
            do! expectRefusal (configs 20_000)

            let offset =
                OffsetCommitRequest.OffsetCommitRequestPartition(CommittedMetadata = String('m', 4000))

            let topic =
                OffsetCommitRequest.OffsetCommitRequestTopic(Name = "a", Partitions = [| offset |])

            let! _ =
                desk.Send(frameOf (OffsetCommitRequest(GroupId = "g", Topics = [| topic |])) 8)

            let group = OffsetFetchRequest.OffsetFetchRequestGroup(GroupId = "g", Topics = null)
            do! expectRefusal (desk.Send(frameOf (OffsetFetchRequest(Groups = Array.create 20_000 group)) 8))
        })

let private sessions =
    smallTest "a fetch session ends when it grows beyond the limit of all sessions" (fun desk ->
        task {
            let! _ = desk.Create("a", 200, [])

            let ask sessionId epoch partitions =
                let request = fetchOf partitions
                request.SessionId <- sessionId
                request.SessionEpoch <- epoch
                desk.Ask<_, FetchResponse>(request, 12)

            let! first = ask 0 0 [ 0..49 ]
            let! second = ask first.SessionId 1 [ 50..99 ]
            Expect.equal second.ErrorCode ErrorCode.None "at the limit"
            let! third = ask first.SessionId 2 [ 100 ]
            Expect.equal third.ErrorCode ErrorCode.FetchSessionIdNotFound "beyond it"
        })

let private verdicts =
    testCase "remembered permissions are limited by their bytes" (fun () ->
        let fills nameLength =
            let settings =
                AclSettings(SuperUsers = Set.singleton "User:root", VerdictBytes = 200_000L)

            let all = AclVerdicts.By(settings, Security.initial, null)

            let root = { Principal = "User:root"; Address = Net.IPAddress.Loopback }
            let groups = Tansu.Broker.Network.UserGroups.None

            for number in 1..500 do
                all.Allows(root, groups, Operation.Read, ResourceType.Topic, (string number).PadLeft nameLength)
                |> ignore

            all.IsFull

        Expect.equal (fills 10, fills 249) (false, true) "short and long names")

let private badRecords =
    smallTest "bad records are all named as long as there is memory, and then the first of each batch" (fun desk ->
        task {
            let! _ = desk.Create("a", 1, [ "cleanup.policy", "compact" ])
            let builder = Tansu.Codec.Records.RecordBatchBuilder()

            for _ in 1..10_000 do
                builder.Append(DateTimeOffset.UtcNow.ToUnixTimeMilliseconds(), Nullable(), Nullable())

            let! answers = desk.Produce("a", List.replicate 20 (0, builder.Build()))
            Expect.equal (answers |> List.countBy _.RecordErrors.Length) [ 10_000, 13; 1, 7 ] "named records"
        })

let private groupData =
    smallTest "a member's data of many megabytes is refused before it is copied" (fun desk ->
        task {
            let bytes = ReadOnlyMemory(Array.zeroCreate<byte> 5_000_000)
            let protocol = JoinGroupRequest.JoinGroupRequestProtocol(Metadata = bytes)
            do! expectRefusal (desk.Send(frameOf (JoinGroupRequest(GroupId = "g", Protocols = [| protocol |])) 5))
            let assignment = SyncGroupRequest.SyncGroupRequestAssignment(Assignment = bytes)
            do! expectRefusal (desk.Send(frameOf (SyncGroupRequest(GroupId = "g", Assignments = [| assignment |])) 3))
        })

let tests =
    testList "wide requests" [
        refused
        waiting
        polls
        smallChunks
        responses
        sessions
        verdicts
        badRecords
        groupData
    ]
