/// Producers of the simulated cluster, with and without sequence numbers.
module Tansu.PropertyTests.Simulation.Producers

open System
open System.Collections.Generic
open System.Threading.Tasks
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Domain
open Tansu.PropertyTests.Simulation.Actors

/// Outcome of one attempt to send a batch.
type Produced =
    | Stored of offset: int64
    | Rejected of error: ErrorCode
    /// No response, or a retriable error. The batch may have been stored.
    | InDoubt

let noProducer = Absent.ProducerId, Absent.ProducerEpoch

let private checkAcknowledgement (cluster: Cluster) (broker: Broker) (batch: SentBatch) (offset: int64) =
    cluster.Judge.OnAnswered(broker.Name, batch, offset)
    let known = (broker.ShardOf batch.Partition).Replica.Current.State

    if
        (Shard.partition batch.Partition known).HighWatermark <= offset
        && not (known.RemovedTopics.ContainsKey batch.Partition.TopicId)
    then
        cluster.Judge.Violation $"{broker.Name} acknowledges batch {batch.Id} before its own state has it"

/// Pairs the batches of a request with their parts of the response.
let outcomes (batches: SentBatch list) (response: ProduceResponse) =
    List.zip batches [ for topic in response.Responses -> Array.exactlyOne topic.PartitionResponses ]

/// Sends batches for different topics in one request. Acknowledgements are checked as they leave the broker.
let send (cluster: Cluster) (connection: Connection) timeout version transactionalId (producerId, epoch) batches =
    let broker = connection.Broker

    let request =
        Requests.produceAll transactionalId cluster.Settings.BrokerPatience [
            for batch: SentBatch in batches do
                let valueBytes = if cluster.Scheduler.Random.Next 3 = 0 then 120 else 8
                let number = batch.Partition.Partition
                Topics.name number, number, Batches.build batch producerId epoch valueBytes
        ]

    for batch, topic in Seq.zip batches request.TopicData do
        topic.TopicId <- batch.Partition.TopicId.Value
        broker.CountRequestFor batch.Partition
        cluster.LinkChecks.OnSubmitted(batch, broker.Number)

    let check (response: ProduceResponse) =
        for batch, outcome in outcomes batches response do
            if outcome.ErrorCode = ErrorCode.None then
                checkAcknowledgement cluster broker batch outcome.BaseOffset

    connection.Send(timeout, version, request, check)

/// Sends a batch once. The topic goes by id, since an operator reuses names.
let produce (cluster: Cluster) (connection: Connection) producer (batch: SentBatch) : Task<Produced> =
    task {
        let isKnown = connection.Broker.Knows batch.Partition

        try
            let! response =
                send cluster connection (clientPatience cluster) 13 null producer [ batch ]

            let outcome = response.Responses[0].PartitionResponses[0]
            cluster.Judge.Note $"batch {batch.Id} at {connection.Broker.Name}: {outcome.ErrorCode} {outcome.BaseOffset}"

            match outcome.ErrorCode with
            | ErrorCode.None -> return Stored outcome.BaseOffset
            | ErrorCode.UnknownTopicId
            | ErrorCode.UnknownTopicOrPartition as error -> return if isKnown then Rejected error else InDoubt
            | error ->
                return
                    if Requests.isRetriable error then
                        InDoubt
                    else
                        Rejected error
        with failure when isRetriable failure ->
            cluster.Judge.Note $"batch {batch.Id} at {connection.Broker.Name}: {failure.GetType().Name}"
            return InDoubt
    }

/// Sends a batch without sequence numbers once, and tells the judge the outcome.
let producePlain (cluster: Cluster) (connection: Connection) (batch: SentBatch) =
    task {
        match! produce cluster connection noProducer batch with
        | Stored offset -> cluster.Judge.OnAcked(batch, offset)
        | Rejected error -> cluster.Judge.Violation $"batch {batch.Id} without sequence was refused: {error}"
        | InDoubt -> ()
    }

/// Makes a batch of up to three records. Some have no timestamp.
let private newBatch (cluster: Cluster) (client: Process) number partition isIdempotent =
    let random = cluster.Scheduler.Random

    let timestampMs =
        if random.Next 12 = 0 then
            -1L
        else
            client.Time.GetUtcNow().ToUnixTimeMilliseconds()

    cluster.Judge.NewBatch(number, partition, random.Next(1, 4), isIdempotent, false, timestampMs)

/// Producer with up to five batches in flight. If one fails, it sends all unacknowledged batches again in their order.
type private Idempotent(cluster: Cluster, client: Process, number: int, producerId: int64) =
    let random = cluster.Scheduler.Random
    let partition = cluster.Partition(random.Next cluster.Settings.Partitions)
    let unacknowledged = Queue<SentBatch>()
    let mutable left = cluster.Settings.BatchesPerProducer
    let mutable sequence = 0
    let mutable rejections = 0

    let next () =
        let batch = newBatch cluster client number partition true
        batch.Sequence <- sequence
        sequence <- sequence + batch.Records
        left <- left - 1
        unacknowledged.Enqueue batch
        batch

    let settle (outcome: Produced) =
        match outcome with
        | Stored offset ->
            cluster.Judge.OnAcked(unacknowledged.Dequeue(), offset)
            rejections <- 0
        | Rejected error ->
            // The next connection begins with this batch, so rejections must not continue.
            rejections <- rejections + 1

            if rejections = 30 then
                cluster.Judge.Violation $"wrongly refused: batch {unacknowledged.Peek().Id} of {client.Name}: {error}"
        | InDoubt -> ()

    member _.IsDone = left = 0 && unacknowledged.Count = 0

    /// Uses a connection for some batches, or until one fails.
    member _.Use(connection: Connection) =
        let inFlight = Queue<Task<Produced>>()

        let send (batch: SentBatch) =
            batch.Tries <- batch.Tries + 1
            inFlight.Enqueue(produce cluster connection (producerId, 0s) batch)

        task {
            Seq.iter send unacknowledged
            let isUneven = random.Next 2 = 0
            let mutable lifetime = random.Next(1, 15)
            let mutable isWell = true

            while isWell && (inFlight.Count > 0 || (left > 0 && lifetime > 0)) do
                let window = random.Next(1, 6)

                while left > 0 && lifetime > 0 && unacknowledged.Count < window do
                    send (next ())

                    if isUneven then
                        do! rest cluster client (TimeSpan.FromSeconds 1.0)

                let! outcome = inFlight.Dequeue()
                settle outcome
                isWell <- outcome.IsStored
                lifetime <- lifetime - 1

                do!
                    rest
                        cluster
                        client
                        (if isWell then
                             cluster.Settings.LongestThought
                         else
                             retryRest)
        }

/// Runs a producer with `enable.idempotence`.
let idempotent (cluster: Cluster) (number: int) =
    let client = newProcess cluster $"producer {number}"

    let body () =
        task {
            let! given =
                untilAnswered cluster client 4 (Requests.initProducerId null TimeSpan.Zero noProducer)

            expectAccepted cluster [] given
            cluster.CatalogJudge.OnProducerId("a broker", given.ProducerId)
            let producer = Idempotent(cluster, client, number, given.ProducerId)

            while not producer.IsDone do
                do! connected cluster client producer.Use
        }

    cluster.Scheduler.Spawn(client, body)

/// Runs a producer without sequences that sends one batch at a time. A batch that it repeats may be stored twice.
let plain (cluster: Cluster) (number: int) =
    let client = newProcess cluster $"producer {number}"

    let body () =
        task {
            let partition =
                cluster.Partition(cluster.Scheduler.Random.Next cluster.Settings.Partitions)

            for _ in 1 .. cluster.Settings.BatchesPerProducer do
                let batch = newBatch cluster client number partition false

                while batch.AckedOffset.IsNone do
                    batch.Tries <- batch.Tries + 1
                    do! connected cluster client (fun connection -> producePlain cluster connection batch)

                    if batch.AckedOffset.IsNone then
                        do! rest cluster client retryRest

                do! rest cluster client cluster.Settings.LongestThought
        }

    cluster.Scheduler.Spawn(client, body)
