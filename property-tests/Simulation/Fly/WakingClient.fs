namespace Tansu.PropertyTests.Simulation

open System
open System.Text
open System.Threading.Tasks
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.PropertyTests.Codec

/// A connection to a `SleepingBroker`, all of whose requests must succeed. Topics have one partition.
type internal WakingClient(cluster: SleepingCluster, broker: SleepingBroker) =
    let timeout = TimeSpan.FromSeconds 30.0
    let wire = broker.Connect()

    let bytesOf (text: string) : Nullable<ReadOnlyMemory<byte>> =
        if isNull text then
            Nullable()
        else
            Nullable(ReadOnlyMemory(Encoding.UTF8.GetBytes text))

    let succeeds (response: IHasErrors) =
        Expect.equal (Requests.errorOf response) ErrorCode.None (response.GetType().Name)

    let batchOf (builder: RecordBatchBuilder) key value =
        let nowMs = cluster.Main.Time.GetUtcNow().ToUnixTimeMilliseconds()
        builder.Append(nowMs, bytesOf key, bytesOf value, ReadOnlySpan.Empty)
        builder.Build()

    let produce transactionalId topic batch : Task =
        task {
            let! response =
                wire.Send<_, ProduceResponse>(timeout, 9, Requests.produce transactionalId timeout topic 0 batch)

            succeeds response
        }

    let offsetAt isCommitted topic timestamp =
        task {
            let! response =
                wire.Send<_, ListOffsetsResponse>(timeout, 6, Requests.listOffsets isCommitted topic 0 timestamp)

            succeeds response
            return response.Topics[0].Partitions[0].Offset
        }

    let valuesOf (batches: ReadOnlyMemory<byte>) =
        let values = ResizeArray<string>()
        let mutable found = RecordBatches(batches).GetEnumerator()

        while found.MoveNext() do
            let batch = batches.Slice(found.Current.Position, found.Current.TotalLength)

            if not found.Current.Header.IsControl then
                for record in RecordsSamples.read (batch.ToArray()) do
                    values.Add(Encoding.UTF8.GetString record.Value.Value)

        values

    /// Repeats the request while the previous transaction of its id is still ending.
    let rec initialize (request: InitProducerIdRequest) =
        task {
            let! response = wire.Send<_, InitProducerIdResponse>(timeout, 4, request)

            if Requests.errorOf response = ErrorCode.ConcurrentTransactions then
                do! cluster.Sleep 0.1
                return! initialize request
            else
                succeeds response
                return response
        }

    /// Begins a transaction with one record, whose key is the transactional id. Its timeout is ten minutes.
    let beginTransaction (topic: string) (id: string) (value: string) =
        task {
            let request = Requests.initProducerId id (TimeSpan.FromMinutes 10.0) (-1L, -1s)
            let! given = initialize request
            let producer = given.ProducerId, given.ProducerEpoch
            let request = Requests.addPartitions id producer [ topic, 0 ]
            let! _ = wire.Send<_, AddPartitionsToTxnResponse>(timeout, 3, request)

            let builder =
                RecordBatchBuilder(
                    ProducerId = given.ProducerId,
                    ProducerEpoch = given.ProducerEpoch,
                    BaseSequence = 0,
                    IsTransactional = true
                )

            do! produce id topic (batchOf builder id value)
            return producer
        }

    member _.Close() = wire.Close()

    member _.Create(topic: string, configs: (string * string) list) : Task =
        task {
            let! response =
                wire.Send<_, CreateTopicsResponse>(timeout, 7, AdminRequests.createTopic timeout topic 1 (Map configs))

            succeeds response
        }

    member _.Delete(topic: string) : Task =
        task {
            let request = DeleteTopicsRequest(TopicNames = [| topic |], TimeoutMs = 30_000)
            let! response = wire.Send<_, DeleteTopicsResponse>(timeout, 5, request)
            succeeds response
        }

    /// Sends a record. A null value is a tombstone.
    member _.Write(topic: string, key: string, value: string) =
        produce null topic (batchOf (RecordBatchBuilder()) key value)

    /// Initializes a transactional producer, and returns its producer id.
    member _.Initialize(id: string) =
        task {
            let request = Requests.initProducerId id (TimeSpan.FromMinutes 10.0) (-1L, -1s)
            let! given = wire.Send<_, InitProducerIdResponse>(timeout, 4, request)
            succeeds given
            return given.ProducerId
        }

    /// Leaves a transaction with one record open. Its timeout is ten minutes.
    member _.Abandon(topic: string, id: string) : Task = beginTransaction topic id id

    /// Commits or aborts a transaction with one record, whose key is the transactional id.
    member _.Transact(topic: string, id: string, value: string, isCommit: bool) : Task =
        task {
            let! producer = beginTransaction topic id value

            let! response =
                wire.Send<_, EndTxnResponse>(timeout, 3, Requests.endTxn id producer isCommit)

            succeeds response
        }

    member _.Commit(group: string, topic: string) : Task =
        task {
            let offsets = [| OffsetCommitRequest.OffsetCommitRequestPartition(CommittedOffset = 1L) |]

            let topics = [|
                OffsetCommitRequest.OffsetCommitRequestTopic(Name = topic, Partitions = offsets)
            |]

            let! response =
                wire.Send<_, OffsetCommitResponse>(timeout, 8, OffsetCommitRequest(GroupId = group, Topics = topics))

            succeeds response
        }

    member _.HasOffset(group: string, topic: string) =
        task {
            let! response =
                wire.Send<_, OffsetFetchResponse>(timeout, 7, Requests.stableOffset group topic 0)

            return response.Topics[0].Partitions[0].CommittedOffset >= 0L
        }

    /// Returns the values of a topic, also those of aborted transactions.
    member _.ReadAll(topic: string) =
        task {
            let values = ResizeArray<string>()
            let! last = offsetAt false topic -1L
            let mutable next = 0L

            while next < last do
                let request = Requests.fetch false timeout 1_000_000 topic 0 next
                let! response = wire.Send<_, FetchResponse>(timeout, 12, request)
                succeeds response
                let batches = response.Responses[0].Partitions[0].Records.Joined()
                values.AddRange(valuesOf batches)
                next <- RecordBatches(batches).EndOffset()

            return List.ofSeq values
        }

    member _.LogStartOffset(topic: string) = offsetAt false topic -2L
    member _.LastStableOffset(topic: string) = offsetAt true topic -1L
