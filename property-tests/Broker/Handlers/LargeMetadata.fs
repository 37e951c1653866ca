/// Metadata responses that are written once for many clients.
module Tansu.PropertyTests.Handlers.LargeMetadata

open System.Threading.Tasks
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Domain
open Tansu.Broker.Handlers
open Tansu.Broker.Requests
open Tansu.PropertyTests.Handlers.Desk

let private topicsOf (desk: Desk) (request: MetadataRequest) version =
    task {
        let! (response: MetadataResponse) = desk.Ask(request, version)
        Expect.equal response.Brokers[0].Port 9092 "the broker"
        return [ for topic in response.Topics -> topic.Name, topic.Partitions.Length ]
    }

let private written =
    testCase "a response with written topics has the usual bytes in every version" (fun () ->
        let topic name =
            MetadataResponse.MetadataResponseTopic(Name = name)

        let response topics =
            MetadataResponse(ThrottleTimeMs = 1, ClusterId = "c", ControllerId = 2, Topics = topics)

        for version in MetadataResponse.LowestVersion .. MetadataResponse.HighestVersion do
            use usual = new KafkaWriter()
            use shared = new KafkaWriter()
            (response [| topic "a"; topic "b" |]).Write(usual, version)
            let bytes = MetadataWriter.WriteTopics([ topic "a" ], version)
            MetadataWriter.Write(shared, response [| topic "b" |], bytes, 1, version)
            Expect.equal (shared.ToArray()) (usual.ToArray()) $"version {version}")

let private once =
    deskTest "200 replies with 100,000 partitions take the memory of one" (fun desk ->
        task {
            let! _ = desk.Create("a", 100_000, [])

            let shared =
                SharedMetadata(Tansu.Broker.Access.TopicAccess(AccessWiring.CommonOf desk.Broker))

            let shown = desk.Broker.Topics.All |> Seq.map (fun topic -> ShownTopic(topic, 0))
            let nodes = desk.Broker.Cluster.Nodes
            let uses = [ for _ in 1..200 -> shared.Use(shown, nodes, 12s) ]
            let! bytes = Task.WhenAll [| for one in uses -> one.Bytes |]

            Expect.hasLength
                (Array.distinctBy (fun (one: System.Buffers.ReadOnlySequence<byte>) -> one.First) bytes)
                1
                "written once"

            let spare = desk.Broker.Messages.HeldBytes - bytes[0].Length
            Expect.isTrue (spare >= 0L && spare < 100L) "counted once"

            let others =
                Tansu.Engine.Nodes.LiveNodes(nodes.All, [| -1 |], nodes.ShardCount, [| -1 |])

            Expect.isFalse (uses.Head.Shows(shown, others, 12s)) "not with other leaders"
            uses |> List.iter _.Dispose()
            Expect.equal desk.Broker.Messages.HeldBytes 0L "given back"
        })

let private own =
    testCaseTask "each client gets its own version, the newest topics, and only those that it may see" (fun () ->
        task {
            use! desk = Desk.Open(acls = AclRequests.closed)
            desk.Principal <- AclRequests.root
            let all = MetadataRequest(Topics = null)
            let! _ = desk.Create("a", 1000, [])

            for version in 1..13 do
                let! topics = topicsOf desk all version
                Expect.equal topics [ "a", 1000 ] $"version {version}"

            let! _ = desk.Create("b", 2000, [])
            do! AclRequests.grant desk [ AclRequests.creation "User:b" Operation.Describe ResourceType.Topic "b" ]
            let! topics = topicsOf desk all 12
            // As in Kafka, the list of all topics has no order.
            Expect.equal (List.sort topics) [ "a", 1000; "b", 2000 ] "a new topic"
            desk.Principal <- "User:b"
            let! topics = topicsOf desk all 12
            Expect.equal topics [ "b", 2000 ] "another user"

            let named = [|
                for name in [ "b"; "a"; "b" ] -> MetadataRequest.MetadataRequestTopic(Name = name)
            |]

            let! topics = topicsOf desk (MetadataRequest(Topics = named)) 12
            Expect.equal topics [ "b", 2000; "a", 0 ] "a repeated topic, and a forbidden one"
            Expect.equal desk.Broker.Messages.HeldBytes 0L "given back"
        })

let tests = testList "large metadata" [ written; once; own ]
