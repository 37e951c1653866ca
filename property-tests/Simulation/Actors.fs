/// Clients of the simulated cluster: producers, readers and DeleteRecords. The nemesis crashes, pauses and
/// disconnects brokers meanwhile.
module Tansu.PropertyTests.Simulation.Actors

open System
open System.Collections.Generic
open System.Threading
open System.Threading.Tasks
open Tansu.Log
open Tansu.Engine.Reading
open Tansu.Adapters.Stores
open Tansu.Domain

let newProcess (cluster: Cluster) name =
    cluster.Scheduler.NewProcess(name, TimeSpan.Zero)

let rest (cluster: Cluster) (client: Process) (longest: TimeSpan) =
    Task.Delay(longest * cluster.Scheduler.Random.NextDouble(), client.Time)

let retryRest = TimeSpan.FromMilliseconds 400.0

let clientPatience (cluster: Cluster) =
    cluster.Settings.BrokerPatience + TimeSpan.FromSeconds 1.0

/// Returns whether a client tries again after this failure, perhaps at another broker.
let isRetriable (failure: exn) =
    match failure with
    | :? TimeoutException
    | :? StoreUnavailableException
    | :? NotThereException -> true
    | _ -> false

/// Repeats a request at any brokers until there is an answer.
let insist (cluster: Cluster) (client: Process) (request: Broker -> Task<'Reply>) : Task<'Reply> =
    task {
        let mutable answer = ValueNone

        while answer.IsNone do
            try
                let connection = Connection(cluster, client, cluster.AnyBroker())
                let! reply = connection.Call(clientPatience cluster, request)
                answer <- ValueSome reply
            with failure when isRetriable failure ->
                do! rest cluster client retryRest

        return answer.Value
    }

/// Returns the timestamp of a batch's records, in milliseconds since 1970. Now and then it is -1 for none.
let private timestamp (cluster: Cluster) (client: Process) =
    if cluster.Scheduler.Random.Next 12 = 0 then
        -1L
    else
        client.Time.GetUtcNow().ToUnixTimeMilliseconds()

/// Appends a batch once, at this broker.
let produce
    (cluster: Cluster)
    (connection: Connection)
    (batch: SentBatch)
    producerId
    epoch
    (broker: Broker)
    : Task<AppendReply> =
    task {
        let random = cluster.Scheduler.Random
        let valueBytes = if random.Next 3 = 0 then 120 else 8
        let bytes = Batches.build batch producerId epoch valueBytes

        let command =
            AppendBatches [|
                {
                    Partition = batch.Partition
                    Length = bytes.Length
                    LastOffsetDelta = batch.Records - 1
                    MaxTimestampMs = batch.TimestampMs
                    ProducerId = producerId
                    ProducerEpoch = epoch
                    BaseSequence =
                        (if batch.IsIdempotent then
                             batch.Sequence
                         else
                             Absent.Sequence)
                    Transaction = 0L
                    BumpsEpoch = false
                }
            |]

        let replica = (broker.ShardOf batch.Partition).Replica

        let payload =
            Payload([| ReadOnlyMemory bytes |], [| batch.Partition.GetHashCode() |])

        cluster.LinkChecks.OnSubmitted(batch, broker.Id)

        match! replica.SubmitAsync(command, payload, cluster.Settings.BrokerPatience, connection.Chain) with
        | BatchesJudged [| Appended(offset, logStart) |] ->
            cluster.Judge.OnAnswered(broker.Name, batch, offset)
            let known = replica.Current.State

            if
                (Shard.partition batch.Partition known).HighWatermark <= offset
                && not (known.RemovedTopics.ContainsKey batch.Partition.TopicId)
            then
                cluster.Judge.Violation $"{broker.Name} acknowledges batch {batch.Id} before its own state has it"

            return Appended(offset, logStart)
        | BatchesJudged [| refused |] -> return refused
        | _ -> return failwith "not the answer to a produce request"
    }

/// Idempotent producer with up to five batches in flight, like Kafka's client with `enable.idempotence`. If one
/// fails, it sends all unacknowledged batches again in their order.
let idempotentProducer (cluster: Cluster) (number: int) =
    let client = newProcess cluster $"producer {number}"
    let random = cluster.Scheduler.Random

    let body () =
        task {
            let partition = cluster.Partition(random.Next cluster.Settings.Partitions)
            let inDoubt = Queue<SentBatch>()
            let mutable left = cluster.Settings.BatchesPerProducer
            let mutable sequence = 0
            let mutable refusals = 0

            let! producerId =
                insist cluster client (fun broker -> broker.NextProducerId cluster.Settings.BrokerPatience)

            while left > 0 || inDoubt.Count > 0 do
                let connection = Connection(cluster, client, cluster.AnyBroker())
                let flying = Queue<Task<AppendReply>>()
                let mutable isWell = true

                let send (batch: SentBatch) =
                    batch.Tries <- batch.Tries + 1

                    flying.Enqueue(
                        connection.Call(clientPatience cluster, produce cluster connection batch producerId 0s)
                    )

                // Send all unacknowledged batches again.
                for batch in inDoubt do
                    send batch

                let isUneven = random.Next 2 = 0
                let lifetime = random.Next(1, 15)
                let mutable answered = 0

                while isWell && (flying.Count > 0 || (left > 0 && answered < lifetime)) do
                    let room = random.Next(1, 6)

                    while left > 0 && answered < lifetime && inDoubt.Count < room do
                        let batch =
                            cluster.Judge.NewBatch(
                                number,
                                partition,
                                random.Next(1, 4),
                                true,
                                false,
                                timestamp cluster client
                            )

                        batch.Sequence <- sequence
                        sequence <- sequence + batch.Records
                        left <- left - 1
                        inDoubt.Enqueue batch
                        send batch

                        if isUneven then
                            do! rest cluster client (TimeSpan.FromSeconds 1.0)

                    if flying.Count > 0 then
                        let head = inDoubt.Peek()

                        try
                            match! flying.Dequeue() with
                            | Appended(offset, _) ->
                                cluster.Judge.OnAcked(head, offset)
                                cluster.Judge.Note $"producer {number}: batch {head.Id} is at offset {offset}"
                                inDoubt.Dequeue() |> ignore
                                answered <- answered + 1
                                refusals <- 0
                                do! rest cluster client cluster.Settings.LongestThought
                            | Refused refusal ->
                                cluster.Judge.Note $"producer {number}: batch {head.Id} is refused"
                                // A refusal is allowed if a batch before this one in the same burst got lost. The
                                // next burst begins with this batch, so refusals must not go on.
                                refusals <- refusals + 1

                                if refusals = 30 then
                                    cluster.Judge.Violation
                                        $"wrongly refused: batch {head.Id} (sequence {head.Sequence}) of producer {number}: %A{refusal}"

                                    inDoubt.Clear()
                                    left <- 0

                                isWell <- false
                        with failure when isRetriable failure ->
                            cluster.Judge.Note $"producer {number}: batch {head.Id} failed: {failure.GetType().Name}"
                            isWell <- false

                if not isWell then
                    do! rest cluster client retryRest
        }

    cluster.Scheduler.Spawn(client, body)

/// Producer without sequences that sends one batch at a time. A batch that it repeats may be stored twice.
let plainProducer (cluster: Cluster) (number: int) =
    let client = newProcess cluster $"producer {number}"
    let random = cluster.Scheduler.Random

    let body () =
        task {
            let partition = cluster.Partition(random.Next cluster.Settings.Partitions)

            for _ in 1 .. cluster.Settings.BatchesPerProducer do
                let batch =
                    cluster.Judge.NewBatch(number, partition, random.Next(1, 4), false, false, timestamp cluster client)

                while batch.AckedOffset.IsNone do
                    batch.Tries <- batch.Tries + 1
                    let connection = Connection(cluster, client, cluster.AnyBroker())

                    try
                        match!
                            connection.Call(
                                clientPatience cluster,
                                produce cluster connection batch Absent.ProducerId Absent.ProducerEpoch
                            )
                        with
                        | Appended(offset, _) -> cluster.Judge.OnAcked(batch, offset)
                        | Refused _ -> cluster.Judge.Violation $"batch {batch.Id} without sequence was refused"
                    with failure when isRetriable failure ->
                        do! rest cluster client retryRest

                do! rest cluster client cluster.Settings.LongestThought
        }

    cluster.Scheduler.Spawn(client, body)

/// Result of a poll.
[<NoComparison; NoEquality>]
type private Polled =
    | Records of records: struct (int64 * SimulatedRecord) list * next: int64
    | AtEnd of endOffset: int64
    | BeforeStart of logStart: int64
    | Gone

/// Number of times that a broker tries to read records that its state refers to, if they are missing.
let private looks = 5

/// Filters records as clients do: removes markers, and the records of aborted transactions that a fetch lists.
let private readable isCommitted (aborted: AbortedTransaction[]) (found: struct (int64 * SimulatedRecord) list) =
    let waiting =
        Queue<AbortedTransaction>(aborted |> Seq.sortBy (fun (one: AbortedTransaction) -> one.FirstOffset))

    let passing = HashSet<int64>()

    [
        for struct (offset, record) in found do
            while waiting.Count > 0 && waiting.Peek().FirstOffset <= offset do
                passing.Add(waiting.Dequeue().ProducerId) |> ignore

            if record.IsControl then
                if record.Id = 0L then
                    passing.Remove record.ProducerId |> ignore
            elif not (isCommitted && record.IsTransactional && passing.Contains record.ProducerId) then
                struct (offset, record)
    ]

/// Reads some records from an offset on. Returns those that a client gets, and the offset at which it goes on.
let read (shard: Tansu.Engine.ClusterShard) isCommitted (partition: Partition) (offset: int64) (endOffset: int64) =
    task {
        use lease = new RecordLease()

        if shard.Reader.ReadAheadBytes > 0 then
            let position = ReadPosition(shard.Reader, partition, offset, endOffset, 400)
            do! ReadAheadPlan.StartAsync([| position |], 400L, CancellationToken.None)

        let! bytes =
            shard.Reader.ReadAsync(partition, offset, endOffset, ReadLimits(400, true), lease, CancellationToken.None)

        let found, next = Batches.readAll (bytes.Joined().ToArray())

        // Compaction may have removed all decided records here. Then a client waits for more.
        let next = if bytes.Length = 0 && isCommitted then endOffset else next

        let given =
            readable isCommitted (Partition.abortedBetween offset next partition) found

        return given |> List.filter (fun struct (at, _) -> at >= offset), next
    }

/// Polls a partition at this broker. If the broker's state is old, compaction may have deleted its data objects. Then
/// the broker catches up and reads again, as a fetch does.
let private poll
    (cluster: Cluster)
    (reader: string)
    isCommitted
    (key: TopicPartition)
    (offset: int64)
    (broker: Broker)
    : Task<Polled> =
    task {
        let shard = broker.ShardOf key

        let look () =
            Shard.partition key shard.Replica.Current.State

        let endOf (partition: Partition) =
            if isCommitted && cluster.Settings.Control <> StableOffsetIgnored then
                Partition.lastStableOffset partition
            else
                partition.HighWatermark

        if endOf (look ()) <= offset then
            do! shard.Replica.CatchUpAsync cluster.Settings.BrokerPatience

        let mutable polled = ValueNone
        let mutable missed = 0

        while polled.IsNone do
            let partition = look ()
            let endOffset = endOf partition

            if offset < partition.LogStartOffset then
                polled <- ValueSome(BeforeStart partition.LogStartOffset)
            elif offset >= endOffset then
                polled <- ValueSome(AtEnd endOffset)
            else
                try
                    let! found, next = read shard isCommitted partition offset endOffset

                    if next > endOffset then
                        cluster.Judge.Violation
                            $"{reader} at {broker.Name} is given records up to {next} of partition {key.Partition}, beyond {endOffset}"

                    polled <- ValueSome(Records(found, next))
                with
                | :? EntryMissingException
                | :? BlobMissingException as missing ->
                    missed <- missed + 1

                    if missed < looks then
                        do! shard.Replica.CatchUpAsync cluster.Settings.BrokerPatience
                    else
                        if not (cluster.Judge.IsDeleted(key, offset)) then
                            cluster.Judge.Violation
                                $"lost data: {reader} at {broker.Name} finds nothing at offset {offset} of partition {key.Partition}: {missing.Message}"

                        polled <- ValueSome Gone

        return polled.Value
    }

/// Reads a partition from its start and changes brokers on the way. Ends once `isLast` holds and it has everything.
let reader (cluster: Cluster) (name: string) (key: TopicPartition) isCommitted (isLast: unit -> bool) =
    let client = newProcess cluster name
    let random = cluster.Scheduler.Random

    let body () =
        task {
            let mutable offset = 0L
            let mutable isDone = false
            let mutable broker = cluster.AnyBroker()
            let mutable given = []

            while not isDone do
                if random.Next 4 = 0 then
                    broker <- cluster.AnyBroker()

                let isFinal = isLast ()

                // No broker may report an earlier end than one that was known before.
                let knownEnd =
                    let partition = Shard.partition key (cluster.Judge.LogOf key).State

                    if isCommitted then
                        Partition.lastStableOffset partition
                    else
                        partition.HighWatermark

                try
                    let connection = Connection(cluster, client, broker)

                    match! connection.Call(clientPatience cluster, poll cluster client.Name isCommitted key offset) with
                    | Records(found, next) ->
                        if next <= offset then
                            cluster.Judge.Violation $"{client.Name} gets nothing at offset {offset} below the end"

                        for struct (at, record) in found do
                            if at < offset then
                                cluster.Judge.Violation
                                    $"non-monotonic poll: {client.Name} is given offset {at} of partition {key.Partition} after {offset - 1L}"

                            cluster.Judge.OnPassedOver(client.Name, key, isCommitted, offset, at)

                            if isCommitted then
                                cluster.Judge.OnReadCommitted(client.Name, key, at, record)
                            else
                                cluster.Judge.OnRead(client.Name, key, at, record)

                            given <- struct (at, record) :: given
                            offset <- at + 1L

                        cluster.Judge.OnPassedOver(client.Name, key, isCommitted, offset, next)
                        offset <- max offset next
                    | BeforeStart logStart -> offset <- logStart
                    | AtEnd endOffset ->
                        if isFinal && offset = int64 (cluster.Judge.RecordsOf key).Count then
                            isDone <- true
                            cluster.Judge.OnReadAll(client.Name, key, given)
                        elif endOffset < knownEnd then
                            cluster.Judge.Violation
                                $"{broker.Name} has caught up to {endOffset} of partition {key.Partition}, which ended at {knownEnd} before"

                        do! rest cluster client (TimeSpan.FromSeconds 2.0)
                    | Gone -> do! rest cluster client (TimeSpan.FromSeconds 1.0)
                with failure when isRetriable failure ->
                    broker <- cluster.AnyBroker()
                    do! rest cluster client retryRest
        }

    cluster.Scheduler.Spawn(client, body)

/// Deletes the first records of random partitions now and then, until `isOver` holds.
let deleter (cluster: Cluster) (isOver: unit -> bool) =
    let client = newProcess cluster "deleter"
    let random = cluster.Scheduler.Random

    let delete (key: TopicPartition) (broker: Broker) : Task<DeleteRecordsReply> =
        task {
            let replica = (broker.ShardOf key).Replica
            let partition = Shard.partition key replica.Current.State
            let span = partition.HighWatermark - partition.LogStartOffset

            let before =
                if random.Next 3 = 0 then
                    -1L
                else
                    partition.LogStartOffset + random.NextInt64(span + 1L)

            (cluster.Judge.LogOf key).Storage.OnToDelete(key, (if before < 0L then Int64.MaxValue else before))
            let command = DeleteRecords [| { Partition = key; BeforeOffset = before } |]

            match! replica.SubmitAsync(command, Payload.None, cluster.Settings.BrokerPatience) with
            | RecordsDeleted [| reply |] -> return reply
            | _ -> return failwith "not the answer to DeleteRecords"
        }

    let body () =
        task {
            while not (isOver ()) do
                do! rest cluster client (TimeSpan.FromSeconds 10.0)
                let key = cluster.Partition(random.Next cluster.Settings.Partitions)

                try
                    let connection = Connection(cluster, client, cluster.AnyBroker())

                    match! connection.Call(clientPatience cluster, delete key) with
                    | LogStartsAt offset -> cluster.Judge.OnDeleted(key, offset)
                    | DeleteRefused _ -> cluster.Judge.Violation "DeleteRecords within the log was refused"
                with failure when isRetriable failure ->
                    ()
        }

    cluster.Scheduler.Spawn(client, body)

/// Crashes, pauses and disconnects brokers until `isOver` holds.
let nemesis (cluster: Cluster) (isOver: unit -> bool) =
    let client = newProcess cluster "nemesis"
    let random = cluster.Scheduler.Random
    let settings = cluster.Settings

    let body () =
        task {
            while not (isOver ()) do
                do! rest cluster client (settings.MeanPeace * 2.0)

                let broker =
                    match cluster.Brokers |> Array.filter _.IsCompacting with
                    | compacting when compacting.Length > 0 && random.Next 2 = 0 ->
                        compacting[random.Next compacting.Length]
                    | _ -> cluster.AnyBroker()

                // Often wait until the broker compacts, to strike between any two steps of that.
                if random.Next 2 = 0 then
                    let mutable looks = 0

                    while not broker.IsCompacting && looks < 100 && not (isOver ()) do
                        looks <- looks + 1
                        do! rest cluster client (TimeSpan.FromMilliseconds 200.0)

                if not (isOver ()) then
                    if broker.IsCompacting then
                        cluster.Judge.Findings.Count "brokers struck at work on objects"

                    match random.Next 5 with
                    | 0 ->
                        cluster.Judge.Note $"{broker.Name} crashes"
                        broker.Crash()
                        broker.StartLater()
                    | 1
                    | 2 as kind ->
                        cluster.Judge.Note $"""the store is {if kind = 1 then "away" else "slow"} for {broker.Name}"""

                        broker.OwnFaults <-
                            Some(
                                if kind = 1 then
                                    Faults.away
                                else
                                    { Faults.none with IsSlow = 1.0 }
                            )

                        let span = TimeSpan.FromSeconds(random.NextDouble() * 30.0)
                        cluster.Scheduler.After(client, span, (fun () -> broker.OwnFaults <- None))
                    | _ ->
                        cluster.Judge.Note $"{broker.Name} is paused"

                        cluster.Scheduler.Pause(
                            broker.Process,
                            settings.LongestPause * random.NextDouble(),
                            random.Next 2 = 0
                        )
        }

    cluster.Scheduler.Spawn(client, body)
