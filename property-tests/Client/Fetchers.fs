/// The tool's reader of records, against brokers that fail or have old records.
module Tansu.PropertyTests.CommandLine.Fetchers

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.Client
open Tansu.CommandLine
open Tansu.PropertyTests.CommandLine.FakeBrokers

let private recordAt (offset: int64) =
    let builder = RecordBatchBuilder(BaseOffset = offset)
    builder.Append(0L, ReadOnlyMemory [| 1uy |], ReadOnlyMemory [| 1uy |], ReadOnlySpan.Empty)
    builder.Build()

/// Reads two partitions of four records slowly, each from its own broker. Without records a broker closes the
/// connection. Returns the partition and offset of each batch.
let private readSlowly (recordsOf: int -> int64 -> Task<byte array option>) =
    task {
        let metadata = MetadataResponse()

        let respond (request: Request) : Task<byte array | null> =
            task {
                if request.ApiKey = ApiKeys.ApiVersions then
                    return answer request (allVersions ())
                elif request.ApiKey = ApiKeys.Metadata then
                    return answer request metadata
                else
                    let wanted = (read<FetchRequest> request).Topics[0].Partitions[0]

                    match! recordsOf wanted.Partition wanted.FetchOffset with
                    | None -> return null
                    | Some bytes ->
                        let data =
                            FetchResponse.PartitionData(
                                PartitionIndex = wanted.Partition,
                                HighWatermark = 4L,
                                Records = RecordBytes(ReadOnlyMemory bytes)
                            )

                        let topic =
                            FetchResponse.FetchableTopicResponse(Topic = "t", Partitions = [| data |])

                        return answer request (FetchResponse(Responses = [| topic |]))
            }

        use first = new FakeBroker(respond)
        use second = new FakeBroker(respond)

        let partitions =
            Array.init 2 (fun id -> MetadataResponse.MetadataResponsePartition(PartitionIndex = id, LeaderId = id))

        metadata.Topics <- [|
            MetadataResponse.MetadataResponseTopic(Name = "t", Partitions = partitions)
        |]

        metadata.Brokers <-
            [| first.Port; second.Port |]
            |> Array.mapi (fun id port ->
                MetadataResponse.MetadataResponseBroker(NodeId = id, Host = "127.0.0.1", Port = port))

        use client =
            new KafkaClient(ClientOptions(BootstrapServers = [| BrokerAddress("127.0.0.1", first.Port) |]))

        use deadline = new CancellationTokenSource(TimeSpan.FromSeconds 20.0)
        let from = readOnlyDict [ for index in 0..1 -> TopicPartition("t", index), 0L ]

        use fetches =
            RecordFetcher(client, FetcherOptions(), from).ReadAsync(deadline.Token).GetAsyncEnumerator()

        let seen = ResizeArray()

        while! fetches.MoveNextAsync() do
            do! Task.Delay(if seen.Count = 0 then 400 else 0)

            seen.AddRange [
                for batch in fetches.Current.Batches -> batch.Partition.Partition, batch.Header.BaseOffset
            ]

        return List.sort (List.ofSeq seen)
    }

let tests =
    testList "fetcher" [
        testCaseTask "a slow reader loses no records of one broker when another broker fails" (fun () ->
            task {
                let blocked, failed = TaskCompletionSource(), TaskCompletionSource()

                let recordsOf partition offset =
                    task {
                        // The reader has the first fetch and the second waits for it, so the third cannot be handed on.
                        if offset = 2L then
                            blocked.TrySetResult() |> ignore

                        if partition = 1 && failed.TrySetResult() then
                            do! blocked.Task
                            do! Task.Delay 50
                            return None
                        else
                            return Some(recordAt offset)
                    }

                let! seen = readSlowly recordsOf
                Expect.equal seen (List.allPairs [ 0; 1 ] [ 0L .. 3L ]) "batches"
            })

        testCase "a batch that does not match its CRC is an error" (fun () ->
            let reading =
                readSlowly (fun _ offset -> Task.FromResult(Some(recordAt offset |> Array.updateAt 67 9uy)))

            let failure = Expect.throwsC (fun () -> reading.Wait()) id
            Expect.stringContains failure.Message "the batch at offset 0 is corrupt" "the reason")

        testCase "records of an old format are an error, and no endless loop" (fun () ->
            let reading =
                readSlowly (fun _ offset -> Task.FromResult(Some(recordAt offset |> Array.updateAt 16 1uy)))

            let failure = Expect.throwsC (fun () -> reading.Wait()) id
            Expect.stringContains failure.Message "older than Kafka 0.11" "the reason")
    ]
