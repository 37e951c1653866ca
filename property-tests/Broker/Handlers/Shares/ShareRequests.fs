/// A member of a share group that sends its requests one by one.
module Tansu.PropertyTests.Handlers.ShareRequests

open System
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.GroupRig

let accept, release, reject, renew = 1y, 2y, 3y, 4y

/// Sets configurations of a group.
let configure (node: Node) (group: string) (configs: (string * string) list) =
    node.Do(fun desk ->
        task {
            let resource =
                IncrementalAlterConfigsRequest.AlterConfigsResource(
                    ResourceType = 32y,
                    ResourceName = group,
                    Configs = [|
                        for name, value in configs ->
                            IncrementalAlterConfigsRequest.AlterableConfig(Name = name, Value = value)
                    |]
                )

            let! response =
                desk.Ask<_, IncrementalAlterConfigsResponse>(
                    IncrementalAlterConfigsRequest(Resources = [| resource |]),
                    1
                )

            Expect.equal response.Responses[0].ErrorCode ErrorCode.None "configured"
        })

/// Appends a batch with this many records to a partition of the topic `t`.
let append (node: Node) (partition: int) (records: int) =
    node.Do(fun desk ->
        task {
            let! answers = desk.Produce("t", [ partition, batch records ])
            Expect.equal answers.Head.ErrorCode ErrorCode.None "produced"
        })

/// Creates the topic `t` with a batch in each partition, and has the group `g` begin at the oldest record.
let queue (node: Node) (partitions: int) (records: int) (configs: (string * string) list) =
    task {
        let! topicId = node.Do(fun desk -> desk.Create("t", partitions, []))
        do! configure node "g" (("share.auto.offset.reset", "earliest") :: configs)

        for partition in 0 .. partitions - 1 do
            if records > 0 then
                do! append node partition records

        return topicId
    }

/// Returns the start offset and the lag of each partition of the group `g`.
let progress (node: Node) =
    node.Do(fun desk ->
        task {
            let group = DescribeShareGroupOffsetsRequest.Group(GroupId = "g", Topics = null)

            let! response =
                desk.Ask<_, DescribeShareGroupOffsetsResponse>(
                    DescribeShareGroupOffsetsRequest(Groups = [| group |]),
                    1
                )

            return [
                for topic in response.Groups[0].Topics do
                    for partition in topic.Partitions -> int partition.StartOffset, int partition.Lag
            ]
        })

/// Sets the start offset of the first partition of `t` for the group `g`.
let startAt (node: Node) (offset: int64) =
    let partition = AlterShareGroupOffsetsRequest.Partition(StartOffset = offset)

    let topic =
        AlterShareGroupOffsetsRequest.Topic(TopicName = "t", Partitions = [| partition |])

    let request = AlterShareGroupOffsetsRequest(GroupId = "g", Topics = [| topic |])
    node.Do(fun desk -> desk.Ask<_, AlterShareGroupOffsetsResponse>(request, 0))

/// The first offset, last offset and delivery count of each acquired range.
let acquired (response: ShareFetchResponse) = [
    Expect.equal response.ErrorCode ErrorCode.None "ShareFetch"

    for topic in response.Responses do
        for partition in topic.Partitions do
            for range in partition.AcquiredRecords ->
                int range.FirstOffset, int range.LastOffset, int range.DeliveryCount
]

/// A member of the group `g`, which reads the topic `t` from one broker.
type Worker(node: Node, id: string, topicId: Guid) =
    member val MemberEpoch = 0 with get, set
    member val SessionEpoch = 0 with get, set
    member val Partitions: int list = [] with get, set

    member this.Heartbeat(?topics: string[]) =
        task {
            let request =
                ShareGroupHeartbeatRequest(
                    GroupId = "g",
                    MemberId = id,
                    MemberEpoch = this.MemberEpoch,
                    SubscribedTopicNames = defaultArg topics (if this.MemberEpoch = 0 then [| "t" |] else null)
                )

            let! response =
                node.Do(fun desk -> desk.Ask<_, ShareGroupHeartbeatResponse>(request, 1))

            if response.ErrorCode = ErrorCode.None then
                this.MemberEpoch <- response.MemberEpoch

            if not (isNull response.Assignment) then
                this.Partitions <- [
                    for topic in response.Assignment.TopicPartitions do
                        yield! topic.Partitions
                ]

            return response.ErrorCode
        }

    /// Sends a heartbeat that has to succeed.
    member this.Beat(?topics: string[]) =
        task {
            let! error = this.Heartbeat(?topics = topics)
            Expect.equal error ErrorCode.None "ShareGroupHeartbeat"
        }

    /// Sends a ShareFetch, with acknowledgements for the member's first partition.
    member this.Fetch(change: ShareFetchRequest -> unit, acknowledgements: (int * int * sbyte list) list) =
        let partitions = [|
            for partition in this.Partitions -> ShareFetchRequest.Partition(PartitionIndex = partition)
        |]

        partitions[0].AcknowledgementBatches <- [|
            for first, last, types in acknowledgements ->
                ShareFetchRequest.AcknowledgementBatch(
                    FirstOffset = first,
                    LastOffset = last,
                    AcknowledgeTypes = Array.ofList types
                )
        |]

        let request =
            ShareFetchRequest(
                GroupId = "g",
                MemberId = id,
                ShareSessionEpoch = this.SessionEpoch,
                MaxRecords = 500,
                ShareAcquireMode = 1y,
                Topics = [| ShareFetchRequest.Topic(TopicId = topicId, Partitions = partitions) |]
            )

        this.SessionEpoch <- this.SessionEpoch + 1
        change request
        node.Do(fun desk -> desk.Ask<_, ShareFetchResponse>(request, 2))

    /// Fetches at most this many records, and checks which ones come.
    member this.Expect(most: int, expected: (int * int * int) list, message: string) =
        task {
            let! response = this.Fetch((fun request -> request.MaxRecords <- most), [])
            Expect.equal (acquired response) expected message
        }

    /// Sends a ShareAcknowledge for the member's first partition, and checks its error.
    member this.Acknowledge(acknowledgements: (int * int * sbyte list) list, ?expected: ErrorCode) =
        task {
            let partition =
                ShareAcknowledgeRequest.Partition(
                    PartitionIndex = this.Partitions.Head,
                    AcknowledgementBatches = [|
                        for first, last, types in acknowledgements ->
                            ShareAcknowledgeRequest.AcknowledgementBatch(
                                FirstOffset = first,
                                LastOffset = last,
                                AcknowledgeTypes = Array.ofList types
                            )
                    |]
                )

            let request =
                ShareAcknowledgeRequest(
                    GroupId = "g",
                    MemberId = id,
                    ShareSessionEpoch = this.SessionEpoch,
                    IsRenewAck = true,
                    Topics = [|
                        ShareAcknowledgeRequest.Topic(TopicId = topicId, Partitions = [| partition |])
                    |]
                )

            this.SessionEpoch <- this.SessionEpoch + 1

            let! response =
                node.Do(fun desk -> desk.Ask<_, ShareAcknowledgeResponse>(request, 2))

            let error = response.Responses[0].Partitions[0].ErrorCode
            Expect.equal error (defaultArg expected ErrorCode.None) $"ShareAcknowledge of %A{acknowledgements}"
        }

/// Joins a new member.
let worker (node: Node) (id: string) (topicId: Guid) =
    task {
        let worker = Worker(node, id, topicId)
        do! worker.Beat()
        return worker
    }
