/// Whatever a broker with 256 MiB has accepted, it can also serve, merge and replicate.
module Tansu.PropertyTests.EndToEnd.LargeRecords

open System.Threading.Tasks
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.RawClients
open Tansu.PropertyTests.EndToEnd.StandbyScene
open Tansu.PropertyTests.Waiting

/// The largest request has 32 MiB.
let private largestBytes = (32 <<< 20) - 1000

let private produce (broker: FlaggedBroker) (count: int) (valueBytes: int) =
    let producer, request = broker.Connect(), produceFrame "t" 0 valueBytes

    for _ in 1..count do
        let response = producer.Ask<ProduceResponse> request
        Expect.equal response.Responses[0].PartitionResponses[0].ErrorCode ErrorCode.None "produced"

let private fetch (client: Caller) () =
    until "a consumer gets the record" (fun () ->
        let response = client.Ask<FetchResponse>(fetchFrame "t" 0 1L (1 <<< 20) 100)
        response.Responses[0].Partitions[0].Records.Length > largestBytes)

let private shareFetch (group: string) (client: Caller) () =
    let topics = [| MetadataRequest.MetadataRequestTopic(Name = "t") |]

    let id =
        client.Ask<MetadataResponse>(frame (MetadataRequest(Topics = topics)) 12).Topics[0].TopicId

    let join =
        ShareGroupHeartbeatRequest(GroupId = group, MemberId = "m", SubscribedTopicNames = [| "t" |])

    Expect.equal (client.Ask<ShareGroupHeartbeatResponse>(frame join 1)).ErrorCode ErrorCode.None "joined"

    let request =
        ShareFetchRequest(GroupId = group, MemberId = "m", MaxWaitMs = 100, MaxBytes = (1 <<< 20), MaxRecords = 1)

    request.Topics <- [|
        ShareFetchRequest.Topic(TopicId = id, Partitions = [| ShareFetchRequest.Partition() |])
    |]

    until "a share consumer gets the record" (fun () ->
        client.Ask<ShareFetchResponse>(frame request 1).Responses
        |> Array.collect _.Partitions
        |> Array.exists (fun partition -> partition.Records.Length > largestBytes))

let private browse (broker: FlaggedBroker) () =
    until "the console reports its limit" (fun () ->
        let status, json =
            ConsoleRig.Api(broker, []).Send("GET", "records?topic=t&partition=0&from=0")

        status = 422 && (string json).Contains "command line")

let private readEverywhere (store: string) (scene: Scene) =
    let store = store.Replace("FOLDER", scene.Path)

    let copies =
        $"--standby-store file://{scene.Path}/standby --lake-url {scene.Path}/lake"

    let broker =
        scene.Start $"--storage-engine {store} {copies} --memory-limit 256MiB --compaction-interval 1000"

    tell broker "topic create t --config max.message.bytes=40000000 --config tansu.lake=iceberg"
    tell broker "config set --topic t tansu.lake.commit.ms=1000"

    // The later records push the large ones into an index page.
    produce broker 3 largestBytes
    produce broker 170 1_100_000
    until "the records are merged" (fun () -> broker.Metric "tansu_compaction_chunks_replaced_total" >= 100.0)

    let clients = [
        for number in 1..6 do
            tell broker $"config set --group g{number} share.auto.offset.reset=earliest"
            fetch (broker.Connect())
            shareFetch $"g{number}" (broker.Connect())

        browse broker
        fun () -> produce broker 3 largestBytes
    ]

    Task.WhenAll(List.map Clients.onOwnThread clients).Wait()
    awaitStandby broker

    // A row may have 16 MiB, so the large records become dead letters.
    until "the table has 170 rows and 6 dead letters" (fun () ->
        System.Text.RegularExpressions.Regex.IsMatch(ask broker "lake status", @"append +0 +170 +\d+ +\S+ +6 "))

let tests =
    testList "the largest records reach consumers, a table and the standby" [
        inScene "from S3" (readEverywhere "s3://test/a")
        inScene "from a directory" (readEverywhere "file://FOLDER/store")
    ]
