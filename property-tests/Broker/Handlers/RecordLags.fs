/// The lag in records, on which the metrics and the list of groups must agree. Tests GroupProgress.cs.
module Tansu.PropertyTests.Handlers.RecordLags

open System
open Expecto
open Tansu.Client.Operations
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Web.Http
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.GroupRequests

/// Creates a topic with ten records in each partition.
let private fill (desk: Desk) (topic: string) partitions =
    task {
        let! _ = desk.Create(topic, partitions, [])
        let! _ = desk.Produce(topic, [ for index in 0 .. partitions - 1 -> index, batch 10 ])
        ()
    }

let private commit (desk: Desk) group topic offsets =
    task {
        let! response =
            desk.Ask<_, OffsetCommitResponse>(commitRequest group topic offsets, 8)

        Expect.all response.Topics[0].Partitions (fun one -> one.ErrorCode = ErrorCode.None) "committed"
    }

let private deleteBefore (desk: Desk) index offset =
    let partition =
        DeleteRecordsRequest.DeleteRecordsPartition(PartitionIndex = index, Offset = offset)

    let topic =
        DeleteRecordsRequest.DeleteRecordsTopic(Name = "t", Partitions = [| partition |])

    desk.Ask<_, DeleteRecordsResponse>(DeleteRecordsRequest(Topics = [| topic |]), 2)

let private listed (desk: Desk) (topic: string) =
    task {
        let read = ReadGroupPage(true, topic)
        let resource = OperationForm.ResourceOf(OperationCall(read, Guid.Empty))

        let! response =
            desk.Ask<_, DescribeConfigsResponse>(DescribeConfigsRequest(Resources = [| resource |]), 4)

        let page =
            OperationForm.AnswerOf(read, response.Results[0].Configs).Report :?> ListPage<GroupRow>

        return [ for row in page.Rows -> row.Group, Option.ofNullable row.Lag ]
    }

let private expectMetrics (desk: Desk) (expected: (string * string * string * int) list) =
    let broker, text = desk.Broker, PrometheusText()
    LagMetrics(broker.Cluster, broker.Topics, broker.Lags, broker.TimeProvider).Write text

    for name, group, topic, value in expected do
        Expect.stringContains (string text) $"tansu_group_{name}{{group=\"{group}\",topic=\"{topic}\"}} {value}\n" name

let tests =
    testList "record lag" [
        deskTest "counts only stored records after a committed offset" (fun desk ->
            task {
                do! fill desk "t" 5
                do! fill desk "u" 1
                let! _ = deleteBefore desk 1 6L
                let! _ = deleteBefore desk 4 2L

                // The offsets are inside the log, before its start, past its end, negative and missing.
                do! commit desk "g" "t" [ 0, 3L; 1, 2L; 2, 15L; 3, -1L ]
                do! commit desk "g" "u" [ 0, 9L ]
                do! commit desk "reset" "t" [ 0, -1L ]

                expectMetrics desk [
                    "lag", "g", "t", 11
                    "lag", "g", "u", 1
                    "lag", "reset", "t", 0
                    "records_without_commit", "g", "t", 18
                    "records_without_commit", "reset", "t", 42
                ]

                let! all = listed desk null
                Expect.equal all [ "g", Some 12L; "reset", None ] "all topics"
                let! ofOne = listed desk "t"
                Expect.equal ofOne [ "g", Some 11L ] "one topic"
            })

        deskTest "of a share group counts from its start offsets" (fun desk ->
            task {
                do! fill desk "t" 3

                let starts = [|
                    for index in 0..1 ->
                        AlterShareGroupOffsetsRequest.Partition(PartitionIndex = index, StartOffset = 3L)
                |]

                let topic =
                    AlterShareGroupOffsetsRequest.Topic(TopicName = "t", Partitions = starts)

                let request = AlterShareGroupOffsetsRequest(GroupId = "g", Topics = [| topic |])
                let! _ = desk.Ask<_, AlterShareGroupOffsetsResponse>(request, 0)
                let! _ = deleteBefore desk 1 6L

                // The partition without a start offset counts as added, and so from its first record.
                expectMetrics desk [ "lag", "g", "t", 21 ]
                let! all = listed desk null
                Expect.equal all [ "g", Some 21L ] "the list"
            })

        deskTest "lists a group that reads an internal topic" (fun desk ->
            task {
                do! commit desk "g" "__consumer_offsets" [ 0, 0L ]
                let! readers = listed desk "__consumer_offsets"
                Expect.equal readers [ "g", Some 0L ] "the readers"
            })
    ]
