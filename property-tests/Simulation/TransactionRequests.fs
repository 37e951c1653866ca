/// Requests of transactional producers in the simulation. Like the handlers, they call `Tansu.Engine.Transactions`,
/// and turn its replies into what a client understands.
module Tansu.PropertyTests.Simulation.TransactionRequests

open System
open System.Threading.Tasks
open Tansu.Log
open Tansu.Engine.Transactions
open Tansu.Domain

/// Answer as a client understands it.
[<NoComparison; NoEquality>]
type Answer<'Reply> =
    | Said of 'Reply
    /// The client asks again.
    | Again
    /// The client aborts the transaction and begins a new one.
    | Abortable
    /// Another producer has taken the transactional id.
    | Fenced
    /// The refusal is none that a client can expect.
    | Unexpected of refusal: Refusal

let private ofRefusal (refusal: Refusal) : Answer<'Reply> =
    match refusal with
    | ProducerFenced
    | InvalidProducerEpoch
    | InvalidProducerIdMapping -> Fenced
    | ConcurrentTransactions
    | CommitOvertaken -> Again
    | InvalidTransactionState
    | TransactionEnded -> Abortable
    | other -> Unexpected other

let private known (found: 'Value) =
    if isNull (box found) then ValueNone else ValueSome found

/// Handles InitProducerId. Returns the producer id and epoch.
let initialize (cluster: Cluster) transactionalId (knownId: int64) (knownEpoch: int16) (broker: Broker) =
    task {
        let timeoutMs = int cluster.Settings.TransactionTimeout.TotalMilliseconds

        match!
            broker.Transactions.InitializeAsync(
                transactionalId,
                timeoutMs,
                knownId,
                knownEpoch,
                cluster.Settings.BrokerPatience
            )
        with
        | ProducerReady(producerId, epoch) -> return Said struct (producerId, epoch)
        | TransactionRefused refusal -> return ofRefusal refusal
        | other -> return failwith $"not the answer to InitProducerId: {other.GetType().Name}"
    }

let private add
    (cluster: Cluster)
    (holder: TransactionalProducer)
    partitions
    groups
    (broker: Broker)
    : Task<Answer<int64>> =
    task {
        let addition =
            holder.Adding(
                [|
                    for key: TopicPartition in partitions -> struct (key, (broker.ShardOf key).Index)
                |],
                [|
                    for groupId: string in groups -> struct (groupId, broker.Transactions.ShardOf groupId)
                |]
            )

        match! broker.Transactions.AddAsync(holder.TransactionalId, addition, cluster.Settings.BrokerPatience) with
        | InTransaction number -> return Said number
        | TransactionRefused refusal -> return ofRefusal refusal
        | other -> return failwith $"not the answer to an addition: {other.GetType().Name}"
    }

/// Handles AddPartitionsToTxn.
let addPartitions cluster holder partitions broker = add cluster holder partitions [] broker

/// Handles AddOffsetsToTxn.
let addGroup cluster holder groupId broker =
    add cluster holder [] [ groupId ] broker

/// Submits the batches for one shard.
let private submit
    (cluster: Cluster)
    (connection: Connection)
    (transaction: ProduceTransaction)
    (batches: SentBatch list)
    (broker: Broker)
    =
    let holder = transaction.Producer
    let random = cluster.Scheduler.Random
    let payload = ResizeArray<ReadOnlyMemory<byte>>()
    let groups = [| for batch: SentBatch in batches -> batch.Partition.GetHashCode() |]

    let toAppend = [|
        for batch: SentBatch in batches do
            let bytes =
                Batches.build batch holder.ProducerId holder.Epoch (if random.Next 3 = 0 then 120 else 8)

            payload.Add(ReadOnlyMemory bytes)
            cluster.LinkChecks.OnSubmitted(batch, broker.Id)

            {
                Partition = batch.Partition
                Length = bytes.Length
                LastOffsetDelta = batch.Records - 1
                MaxTimestampMs = batch.TimestampMs
                ProducerId = holder.ProducerId
                ProducerEpoch = holder.Epoch
                BaseSequence = batch.Sequence
                Transaction = transaction.Number
                BumpsEpoch = holder.BumpsEpoch
            }
    |]

    let shard = broker.ShardOf (List.head batches).Partition

    shard.Replica.SubmitAsync(
        transaction.CommandOf toAppend,
        Payload(payload.ToArray(), groups),
        cluster.Settings.BrokerPatience,
        connection.Chain
    )

/// Returns the answers for the batches of one shard.
let private answers
    (cluster: Cluster)
    (transaction: ProduceTransaction)
    (batches: SentBatch list)
    (submitted: Task<ShardReply>)
    (broker: Broker)
    : Task<Answer<int64> list> =
    task {
        let timeout = cluster.Settings.BrokerPatience

        try
            match! submitted with
            | BatchesJudged replies ->
                let answers = ResizeArray()

                for batch, reply in Seq.zip batches replies do
                    match reply with
                    | Appended(offset, _) ->
                        cluster.Judge.OnAnswered(broker.Name, batch, offset)
                        answers.Add(Said offset)
                    | Refused TransactionEnded ->
                        let! mayRepeat = transaction.MayRepeatAsync(batch.Partition, timeout)
                        answers.Add(if mayRepeat then Again else Abortable)
                    | Refused refusal -> answers.Add(ofRefusal refusal)

                return List.ofSeq answers
            | TransactionAnswered reply ->
                let! refusal = transaction.ExplainAsync(reply, timeout)
                return List.replicate batches.Length (ofRefusal refusal)
            | other -> return failwith $"not the answer to Produce: {other.GetType().Name}"
        with :? TimeoutException ->
            return List.replicate batches.Length Again
    }

/// Handles Produce. Returns an answer for each batch.
let produce
    (cluster: Cluster)
    (connection: Connection)
    (holder: TransactionalProducer)
    (batches: SentBatch list)
    (broker: Broker)
    =
    task {
        let transaction = ProduceTransaction(broker.Transactions, holder)
        let judged = ResizeArray<SentBatch * Answer<int64>>()

        let shardOf (batch: SentBatch) = (broker.ShardOf batch.Partition).Index

        for batch in batches do
            transaction.Touch(batch.Partition, shardOf batch)

        if not (transaction.TryEnter false) then
            do! transaction.EnterAsync cluster.Settings.BrokerPatience

            for batch in batches do
                let problem = transaction.ProblemOf batch.Partition

                if not (isNull (box problem)) then
                    judged.Add((batch, ofRefusal problem))
                elif connection.IsClientGone then
                    judged.Add((batch, Again))

        // Submit all parts before waiting for the first.
        let parts = [
            for _, part in batches |> List.except (Seq.map fst judged) |> List.groupBy shardOf ->
                part, submit cluster connection transaction part broker
        ]

        for part, submitted in parts do
            let! found = answers cluster transaction part submitted broker
            judged.AddRange(List.zip part found)

        return List.ofSeq judged
    }

let private request (cluster: Cluster) (connection: Connection) (holder: TransactionalProducer) (broker: Broker) =
    let timeout = cluster.Settings.BrokerPatience
    TransactionRequest(broker.Transactions, holder, (fun () -> connection.IsClientGone), timeout, timeout)

/// Handles TxnOffsetCommit.
let commitOffset cluster connection holder (groupId: string) key offset (broker: Broker) =
    task {
        let offsets: OffsetToCommit[] = [| { Partition = key; Offset = offset; LeaderEpoch = -1; Metadata = "" } |]
        let asking = request cluster connection holder broker

        let! reply = asking.CommitOffsetsAsync(groupId, "", null, -1, offsets)

        match known reply with
        | ValueNone -> return Again
        | ValueSome(OffsetsJudged _) -> return Said()
        | ValueSome(GroupRefused refusal) -> return ofRefusal refusal
        | ValueSome other -> return failwith $"not the answer to TxnOffsetCommit: {other.GetType().Name}"
    }

/// Writes the markers in other shards before the decision. Only for the control MarkersFirst.
let private markFirst (cluster: Cluster) (holder: TransactionalProducer) (broker: Broker) =
    task {
        do! broker.Transactions.CatchUpAsync(holder.TransactionalId, cluster.Settings.BrokerPatience)

        match known (broker.Transactions.FindOngoing holder) with
        | ValueSome transaction ->
            let own = broker.Transactions.ShardOf holder.TransactionalId
            let prepared = { transaction with State = TransactionState.PrepareCommit }

            let bytes =
                Tansu.Codec.Records
                    .EndTransactionMarker(Tansu.Codec.Records.ControlRecordType.Commit, 0)
                    .ToBatch(holder.ProducerId, holder.Epoch, 0L)

            let marker = { ProducerEpoch = holder.Epoch; Length = bytes.Length; TimestampMs = 0L }

            for shard in Transaction.otherShards own transaction do
                let! _ =
                    (broker.ShardAt shard)
                        .Replica.SubmitAsync(
                            WriteMarkers(Transaction.markers shard marker prepared),
                            Payload [| ReadOnlyMemory bytes; ReadOnlyMemory [| 0uy |] |],
                            cluster.Settings.BrokerPatience
                        )

                ()
        | ValueNone -> ()
    }

/// Handles EndTxn. Returns the producer id and epoch for the next transaction.
let endTransaction
    (cluster: Cluster)
    (connection: Connection)
    (holder: TransactionalProducer)
    isCommit
    (broker: Broker)
    =
    task {
        if cluster.Settings.Control = MarkersFirst && isCommit then
            do! markFirst cluster holder broker

        let! reply = (request cluster connection holder broker).EndAsync isCommit

        match known reply with
        | ValueNone -> return Again
        | ValueSome(TransactionDecided(producerId, epoch)) -> return Said struct (producerId, epoch)
        | ValueSome(TransactionRefused refusal) -> return ofRefusal refusal
        | ValueSome other -> return failwith $"not the answer to EndTxn: {other.GetType().Name}"
    }

/// Handles OffsetFetch for stable offsets. Returns the committed offset, or 0 if there is none.
let fetchOffset (cluster: Cluster) (groupId: string) key (broker: Broker) =
    task {
        let groups = (broker.ShardOfName groupId).Groups
        do! groups.CatchUpAsync cluster.Settings.BrokerPatience
        let group = known (groups.Find groupId) |> ValueOption.defaultValue Group.initial

        if Group.isUnstable key group then
            return Again
        else
            match group.Offsets.TryGetValue key with
            | true, committed -> return Said committed.Offset
            | _ -> return Said 0L
    }
