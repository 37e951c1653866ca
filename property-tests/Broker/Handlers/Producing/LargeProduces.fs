/// Produce requests above the broker's limit: each partition gets MESSAGE_TOO_LARGE, and the connection goes on.
module Tansu.PropertyTests.Handlers.LargeProduces

open System
open System.Buffers.Binary
open System.Threading.Tasks
open Expecto
open Serilog
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.Host.Network
open Tansu.Broker.Requests
open Tansu.Broker.Settings
open Tansu.PropertyTests.Host
open Tansu.PropertyTests.Handlers.Desk

let private limit = 100_000

let private send (client: Fixture.Client) (frame: byte array) =
    client.Send(Array.append (Fixture.claim frame.Length) frame)

let private decode (reply: byte array) (version: int) =
    let header = if version >= 9 then 5 else 4

    let mutable reader =
        KafkaReader(ReadOnlyMemory reply[header..], KafkaReader.DefaultMaxElements)

    ProduceResponse.Read(&reader, int16 version)

let private receive (client: Fixture.Client) (version: int) =
    task {
        let! length = client.Receive 4
        let! reply = client.Receive(BinaryPrimitives.ReadInt32BigEndian length)

        return [
            for topic in (decode reply version).Responses do
                yield! topic.PartitionResponses
        ]
    }

/// Request with a batch of this many bytes for each of two partitions of two topics.
let private request (topicId: Guid) (acks: int16) (valueBytes: int) =
    let records =
        RecordBytes(ReadOnlyMemory(batchAt CompressionCodec.None 1L 1 valueBytes))

    let topic =
        ProduceRequest.TopicProduceData(
            Name = "a",
            TopicId = topicId,
            PartitionData = [|
                for index in 0..1 -> ProduceRequest.PartitionProduceData(Index = index, Records = records)
            |]
        )

    ProduceRequest(Acks = acks, TimeoutMs = 20_000, TopicData = [| topic; topic |])

let private serverTest name (body: Desk -> Guid -> Fixture.Server -> Task<unit>) =
    testCaseTask name (fun () ->
        task {
            use! desk = Desk.Open(BrokerSettings(MaxRequestBytes = limit))
            let! topicId = desk.Create("a", 2, [])

            let dispatcher =
                RequestDispatcher(desk.Handlers, LoggerConfiguration().CreateLogger())

            use server = new Fixture.Server(dispatcher, NetworkOptions(MaxRequestBytes = limit))
            do! body desk topicId server
        })

let tests =
    testList "a request above the limit" [
        serverTest
            "of Produce is refused in every version, between requests that are served"
            (fun desk topicId server ->
                task {
                    use client = new Fixture.Client(server)

                    for version in int ProduceRequest.LowestVersion .. int ProduceRequest.HighestVersion do
                        for valueBytes in [ 10; 300_000; 10 ] do
                            do! send client (frameOf (request topicId -1s valueBytes) version)

                        for error in [ ErrorCode.None; ErrorCode.MessageTooLarge; ErrorCode.None ] do
                            let! answers = receive client version

                            Expect.equal
                                [ for answer in answers -> answer.Index, answer.ErrorCode ]
                                [ 0, error; 1, error; 0, error; 1, error ]
                                $"version {version}"

                            if version >= 8 && error <> ErrorCode.None then
                                Expect.stringContains answers.Head.ErrorMessage $"at most {limit}" "the limit is named"

                    Expect.equal (desk.Partition("a", 0).HighWatermark) (4L * 11L) "only the small ones are stored"
                })

        serverTest "of a mirror is refused, and not taken for one without records" (fun _ topicId server ->
            task {
                use client = new Fixture.Client(server)
                do! send client (frameOf (request topicId CopiedBatches.Acks 300_000) 9)
                let! answers = receive client 9
                Expect.equal answers.Head.ErrorCode ErrorCode.MessageTooLarge "refused"
            })

        serverTest
            "closes the connection with acks=0, of another API, and with too many partitions"
            (fun _ topicId server ->
                task {
                    let wide = request topicId -1s 1
                    wide.TopicData <- Array.create 5000 wide.TopicData[0]

                    for frame in
                        [
                            frameOf (request topicId 0s 300_000) 9
                            frameOf (DeleteGroupsRequest(GroupsNames = Array.create 20 (String('g', 10_000)))) 2
                            frameOf wide 9
                        ] do
                        use client = new Fixture.Client(server)

                        try
                            do! send client frame
                        with :? Net.Sockets.SocketException ->
                            ()

                        do! client.ExpectClosed()
                })
    ]
