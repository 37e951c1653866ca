using System.Runtime.InteropServices;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Broker.Access;
using Tansu.Broker.Aliases;
using Tansu.Broker.Fetching;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Broker.Settings;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Groups;
using Tansu.Engine.Transactions;
using Tansu.Log;

namespace Tansu.Broker.Producing;

/// <summary>
/// A Produce request on its way to the shards: the valid batches for each shard, and the places of their answers in the
/// response.
/// </summary>
internal sealed class ProducePlan(
    RecordAccess recordAccess, TransactionAccess transactionAccess, RequestContext context, bool byId)
{
    private const short FirstVersionWithZstd = 7;
    private const short FirstVersionWithAbortable = 11;
    private const short FirstVersionThatAdds = 12;

    /// <summary>The most batches in one command, so that a very wide request is committed in parts.</summary>
    private const int MaxBatchesPerCommand = 1024;

    private readonly List<ShardPart> _parts = [];
    private ProduceTransaction? _transaction;
    private List<Recompression>? _recompressions;
    private List<SchemaCheck>? _schemaChecks;

    /// <summary>Whether a shard has removed a topic that this broker's catalog still has.</summary>
    private bool _isCatalogOld;

    /// <summary>Whether the connection's <see cref="BatchOrder"/> has the request's batches.</summary>
    private bool _isTracked;

    /// <summary>Whether all partitions are redirected. A client might repeat some if only the others were.</summary>
    private bool _isRedirected;

    /// <summary>Whether the request is rejected to make its client refresh its metadata.</summary>
    public bool ForcesRefresh { get; init; }

    /// <summary>Whether the client may be directed to the new leaders of its partitions.</summary>
    public bool MayMove { get; init; }

    /// <summary>The watch of the request's connection; null on a fast store.</summary>
    public ProducerWatch? Watch { get; init; }

    /// <summary>Whether a timestamp is in the future, and the store could not confirm the broker's clock.</summary>
    public bool IsClockInDoubt { get; init; }

    /// <summary>The response as far as it is known.</summary>
    public ProduceResponse Response { get; } = new();

    /// <summary>
    /// Whether <see cref="EnterTransactionAsync"/> must ask the store about the transaction before anything is
    /// submitted.
    /// </summary>
    public bool MustEnterTransaction { get; private set; }

    /// <summary>Whether <see cref="RecompressAsync"/> has work to do before anything is submitted.</summary>
    public bool MustRecompress => _recompressions is not null;

    /// <summary>Whether <see cref="CheckSchemasAsync"/> has work to do before anything is submitted.</summary>
    public bool MustCheckSchemas => _schemaChecks is not null;

    /// <summary>The error code for an unknown topic. Clients that name topics do not know UNKNOWN_TOPIC_ID.</summary>
    private ErrorCode UnknownTopic => byId ? ErrorCode.UnknownTopicId : ErrorCode.UnknownTopicOrPartition;

    /// <summary>
    /// Validates every batch and prepares the response. <see cref="CommitAsync"/> then submits the valid ones.
    /// </summary>
    public void Judge(ProduceRequest request)
    {
        _isTracked = BatchOrder.IsTracked(request);

        // A producer with acks=0 would not retry, so it is served until its connection closes.
        _isRedirected = request.Acks != 0 && (context.Connection.Handover.TryRedirect() || ForcesRefresh);
        var topics = new ProduceResponse.TopicProduceResponse[request.TopicData.Length];
        for (var index = 0; index < topics.Length; index++)
        {
            topics[index] = JudgeTopic(request, request.TopicData[index]);
        }

        Response.Responses = topics;
        MustEnterTransaction = _transaction is not null && !_transaction.TryEnter(isSplit: _parts.Exists(static part => part.Batches.Count == MaxBatchesPerCommand));
    }

    /// <summary>Refuses the batches that break the schema rules of their topics.</summary>
    public async ValueTask CheckSchemasAsync(TimeSpan timeout)
    {
        if (_schemaChecks is null)
        {
            return;
        }

        await SchemaCheck.RunAsync(_schemaChecks, recordAccess, context, timeout);
        RemoveRejected();
        List<Recompression> left = [.. _parts.SelectMany(static part => part.Batches).Select(static batch => batch.Recompression).OfType<Recompression>()];
        _recompressions = left.Count > 0 ? left : null;
    }

    /// <summary>Gives batches the codec of their topic, and refuses those that become too large.</summary>
    /// <returns>The memory of the new batches, to be disposed when they are stored.</returns>
    public async ValueTask<HeldMemory> RecompressAsync(CancellationToken cancellationToken)
    {
        var memory = await Recompression.RunAsync(_recompressions!, recordAccess.Messages, cancellationToken);
        foreach (var part in _parts)
        {
            foreach (var batch in part.Batches.Where(static batch => batch.Recompression is { Result: null }))
            {
                const string message = "The batch exceeds max.message.bytes with the topic's compression.type.";
                Refuse(batch.Answer, ErrorCode.MessageTooLarge, message);
            }
        }

        RemoveRejected();
        return memory;
    }

    /// <summary>Finds the transaction of the batches, and refuses batches that belong to none.</summary>
    /// <param name="timeout">How long the outcome may stay open.</param>
    public async ValueTask EnterTransactionAsync(TimeSpan timeout)
    {
        if (!MustEnterTransaction)
        {
            return;
        }

        ErrorCode? failure = null;
        try
        {
            await _transaction!.EnterAsync(timeout);
        }
        catch (Exception failed) when (Errors.Of(failed, ApiFamily.Records) is var (error, _))
        {
            failure = error;
        }

        foreach (var part in _parts)
        {
            foreach (var batch in part.Batches.Where(static batch => batch.IsTransactional))
            {
                batch.Answer.ErrorCode = failure ?? TransactionErrorOf(_transaction!.ProblemOf(batch.Partition));
            }
        }

        RemoveRejected();
    }

    /// <summary>Submits the valid batches, and completes the response.</summary>
    /// <param name="timeout">How long the outcome may stay open.</param>
    /// <param name="chain">The earlier commands of the connection's producers.</param>
    /// <returns>False if the outcome of a batch is unknown: the store may then still read the request's
    /// memory.</returns>
    public async ValueTask<bool> CommitAsync(TimeSpan timeout, CommandChain chain)
    {
        if (_parts.Count == 0)
        {
            return true;
        }

        // Submit all commands before awaiting the first, so that shards commit side by side and batches stay in order.
        var pending = new Task<ShardReply>[_parts.Count];
        using (ThisThread.PostponeLoops())
        {
            for (var index = 0; index < pending.Length; index++)
            {
                CheckOrder(_parts[index]);
                pending[index] = _parts[index].Submit(_transaction, timeout, chain, recordAccess.NowMs);
            }
        }

        var known = true;
        for (var index = 0; index < pending.Length; index++)
        {
            // Wait here, which spares each request a suspended call.
            await pending[index].Settled();
            known &= await FillAsync(_parts[index], pending[index], timeout);
        }

        if (_isCatalogOld)
        {
            // Another broker has deleted the topic, and may have created it again. The client's next attempt must find
            // the new one.
            await recordAccess.CatchUpCatalogAsync();
        }

        return known;
    }

    private void RemoveRejected()
    {
        _parts.ForEach(static part => part.Batches.RemoveAll(static batch => batch.Answer.ErrorCode != ErrorCode.None));
        _parts.RemoveAll(static part => part.Batches.Count == 0);
    }

    private ProduceResponse.TopicProduceResponse JudgeTopic(ProduceRequest request, ProduceRequest.TopicProduceData data)
    {
        var (topic, error) = recordAccess.FindTopic(context, Operation.Write, byId, data.TopicId, data.Name);
        if (topic is null
            && request.TransactionalId is { } transactionalId
            && recordAccess.Check(context, Operation.Write, ResourceType.TransactionalId, transactionalId) is var denied and not ErrorCode.None)
        {
            // Kafka judges the transactional id first: the producer cannot go on with another topic.
            error = denied;
        }

        var partitions = new ProduceResponse.PartitionProduceResponse[data.PartitionData.Length];
        for (var index = 0; index < partitions.Length; index++)
        {
            var answer = new ProduceResponse.PartitionProduceResponse
            {
                Index = data.PartitionData[index].Index,
                BaseOffset = -1,
                LogAppendTimeMs = -1,
                LogStartOffset = -1,
            };
            partitions[index] = answer;
            JudgePartition(request, topic, error, data.PartitionData[index], answer);
        }

        return new ProduceResponse.TopicProduceResponse { Name = data.Name, TopicId = data.TopicId, PartitionResponses = partitions };
    }

    private void JudgePartition(
        ProduceRequest request,
        Topic? topic,
        ErrorCode error,
        ProduceRequest.PartitionProduceData data,
        ProduceResponse.PartitionProduceResponse answer)
    {
        if (request.Acks is < -1 or > 1)
        {
            Refuse(answer, ErrorCode.InvalidRequiredAcks, "acks must be 0, 1 or all (-1)");
        }
        else if (topic is null)
        {
            Refuse(answer, error, null);
        }
        else if (InternalTopics.IsInternal(topic.Name))
        {
            Refuse(answer, ErrorCode.InvalidTopicException, null);
        }
        else if (!topic.Has(data.Index))
        {
            Refuse(answer, ErrorCode.UnknownTopicOrPartition, null);
        }
        else if (_isRedirected)
        {
            Refuse(answer, ErrorCode.NotLeaderOrFollower, null);
        }
        else
        {
            JudgeBatch(request, topic, data, answer);
        }
    }

    private void JudgeBatch(
        ProduceRequest request,
        Topic topic,
        ProduceRequest.PartitionProduceData data,
        ProduceResponse.PartitionProduceResponse answer)
    {
        var nowMs = recordAccess.NowMs;
        var configs = recordAccess.ConfigsOf(topic);
        var records = data.Records.Joined();
        var clockLagMs = recordAccess.ClockLagMs;
        var limits = configs.BatchLimits(nowMs, clockLagMs, context.Version >= FirstVersionWithZstd);
        var validation = RecordBatchValidator.Validate(records, limits);
        var shard = recordAccess.ShardOf(topic, data.Index);
        var partition = new TopicPartition(topic.Id, data.Index);
        var header = validation.Header;
        var moved = new MovedBatches(recordAccess, context.Connection, Response, _isTracked, Watch is not null);
        if (FindClockProblem(configs, records, validation, nowMs, clockLagMs) is { } problem)
        {
            Refuse(answer, ErrorCode.RequestTimedOut, problem);
        }
        else if (!validation.IsValid)
        {
            RejectInvalid(validation, shard, partition, answer);
        }
        else if (Watch?.Redirects(context, topic, data.Index, header) == true
            || (MayMove && moved.Rejects(topic, header, answer)))
        {
            Refuse(answer, ErrorCode.NotLeaderOrFollower, null);
        }
        else if (recordAccess.DataStore?.Judge(shard) is { } full)
        {
            Refuse(answer, ErrorCode.KafkaStorageError, full.Message);
        }
        else if (!header.IsTransactional || TryTouchTransaction(request, header, partition, shard, answer))
        {
            Accept(topic, configs, shard, partition, records, validation, limits.MaxBatchBytes, answer);
        }
    }

    /// <summary>Returns the reason why a batch must wait for the broker's clock; null if it need not.</summary>
    private string? FindClockProblem(
        TopicSettings configs,
        ReadOnlyMemory<byte> records,
        in RecordBatchValidation validation,
        long nowMs,
        long lagMs)
    {
        var isSequenced = validation.IsValid && validation.Header.ProducerId >= 0;
        var hasBadTimestamp = validation.Outcome == RecordBatchOutcome.BadTimestamp;
        if (IsClockInDoubt && (configs.UsesLogAppendTime || isSequenced || hasBadTimestamp))
        {
            return "The broker could not check its clock against storage.";
        }

        // The store and the producer agree that the clock lags.
        var agreedLagMs = Math.Min(lagMs, Math.Max(validation.MaxTimestampMs, 0) - nowMs);
        var allowsZstd = context.Version >= FirstVersionWithZstd;
        var suitsStoreTime = hasBadTimestamp
            && recordAccess.StoreTimeMs is var storeMs && storeMs > nowMs
            && RecordBatchValidator.Validate(records, configs.BatchLimits(storeMs, 0, allowsZstd)).IsValid;
        return suitsStoreTime || agreedLagMs > recordAccess.HarmfulLagMs(configs, isSequenced)
            ? "The broker's clock is behind; retry when it is synchronized."
            : null;
    }

    private void RejectInvalid(
        in RecordBatchValidation validation,
        ClusterShard shard,
        TopicPartition partition,
        ProduceResponse.PartitionProduceResponse answer)
    {
        Refuse(answer, Errors.Of(validation.Outcome), Errors.Describe(validation.Outcome));
        if (validation.Faults is { Count: > 0 } faults)
        {
            var listed = faults.Take(recordAccess.Messages.TryHoldItems(context, faults.Count) ? faults.Count : 1);
            answer.RecordErrors = [.. listed.Select(static fault => new ProduceResponse.BatchIndexAndErrorMessage
            {
                BatchIndex = fault.Index,
                BatchIndexErrorMessage = Errors.Describe(fault.Outcome),
            })];
            answer.LogStartOffset = shard.Partition(partition).LogStartOffset;
        }
    }

    /// <summary>Adds a valid batch to its shard's command, and schedules its schema check and recompression.</summary>
    private void Accept(
        Topic topic,
        TopicSettings configs,
        ClusterShard shard,
        TopicPartition partition,
        ReadOnlyMemory<byte> records,
        in RecordBatchValidation validation,
        int maxBatchBytes,
        ProduceResponse.PartitionProduceResponse answer)
    {
        var header = validation.Header;

        // A client must not pass the value that asks the shard for a time.
        var maxTimestampMs = Math.Max(validation.MaxTimestampMs, AppendTime.Unassigned + 1);
        if (!configs.UsesLogAppendTime && maxTimestampMs != header.MaxTimestamp)
        {
            // Searches by time trust the header, so correct a wrong timestamp, as Kafka does.
            RecordBatchEditor.SetMaxTimestamp(MemoryMarshal.AsMemory(records).Span, maxTimestampMs);
        }

        if (configs.SchemaRules.Length > 0)
        {
            (_schemaChecks ??= []).Add(new SchemaCheck(
                topic.Name, records, validation, configs.SchemaRules,
                shard.Partition(partition).LogStartOffset, answer));
        }

        Recompression? recompression = null;
        if (configs.Compression is { } setting && setting.Codec != header.Codec)
        {
            recompression = new Recompression(records, setting, validation.RecordsBytes, maxBatchBytes);
            (_recompressions ??= []).Add(recompression);
        }

        var batch = new Batch(
            topic,
            partition,
            header.LastOffsetDelta,
            maxTimestampMs,
            configs.UsesLogAppendTime,
            EndOffsetBefore: configs.UsesLogAppendTime ? shard.Partition(partition).HighWatermark : 0,
            header.ProducerId,
            BatchOrder.SequencesOf(header),
            header.IsTransactional,
            records,
            recompression,
            answer);
        var part = PartOf(shard);
        part.Batches.Add(batch);
        part.BypassesLogStore |= configs.BypassesLogStore && recordAccess.DataStore is not null;
        context.Connection.WaitsForDataStore |= part.BypassesLogStore;
    }

    private bool TryTouchTransaction(
        ProduceRequest request,
        RecordBatchHeader header,
        TopicPartition partition,
        ClusterShard shard,
        ProduceResponse.PartitionProduceResponse answer)
    {
        if (string.IsNullOrEmpty(request.TransactionalId))
        {
            Refuse(answer, ErrorCode.TransactionalIdAuthorizationFailed, "A transactional batch needs a transactional id.");
            return false;
        }

        if (_transaction is null)
        {
            var (coordinator, denied) = transactionAccess.FindTransaction(context, Operation.Write, request.TransactionalId);
            if (coordinator is null)
            {
                Refuse(answer, denied, null);
                return false;
            }

            _transaction = new ProduceTransaction(coordinator, new TransactionalProducer(
                request.TransactionalId,
                header.ProducerId,
                header.ProducerEpoch,
                BumpsEpoch: context.Version >= FirstVersionThatAdds));
        }

        var producer = _transaction.Producer;
        if (producer.ProducerId != header.ProducerId || producer.Epoch != header.ProducerEpoch)
        {
            Refuse(answer, ErrorCode.InvalidProducerIdMapping, "All transactional batches in a request must come from the same producer.");
            return false;
        }

        _transaction.Touch(partition, shard.Index);
        return true;
    }

    private ShardPart PartOf(ClusterShard shard)
    {
        // Only the newest part of a shard has room.
        for (var index = _parts.Count - 1; index >= 0; index--)
        {
            var part = _parts[index];
            if (part.Shard == shard && part.Batches.Count < MaxBatchesPerCommand)
            {
                return part;
            }
        }

        var added = new ShardPart(shard);
        _parts.Add(added);
        return added;
    }

    /// <summary>Marks the batches that the shard must not accept as their producer's first.</summary>
    private void CheckOrder(ShardPart part)
    {
        var nowMs = recordAccess.NowMs;
        foreach (ref var batch in CollectionsMarshal.AsSpan(part.Batches))
        {
            if (_isTracked && batch.ProducerId >= 0)
            {
                var standing = StandingOf(part.Shard, batch, nowMs);
                batch.Sequences = context.Connection.Batches.Submit(KeyOf(batch), standing, batch.Sequences);
            }
        }
    }

    private BatchOrder.Key KeyOf(in Batch batch) => byId
        ? new("", batch.Topic.Id.Value, batch.Partition.Partition, batch.ProducerId)
        : new(batch.Topic.Name, Guid.Empty, batch.Partition.Partition, batch.ProducerId);

    private ProduceRules.Standing StandingOf(ClusterShard shard, in Batch batch, long nowMs)
    {
        var partition = shard.Partition(batch.Partition);
        var logTimeMs = Math.Max(nowMs, shard.Replica.Current.TimeMs);
        var expirationMs = recordAccess.ProducerIdExpirationMs;
        return (batch.IsTransactional && _transaction!.Producer.BumpsEpoch)
            || PartitionModule.knowsProducer(logTimeMs, expirationMs, batch.ProducerId, partition)
            ? ProduceRules.Standing.Known
            : ProduceRules.standingOfUnknown(
                nowMs, logTimeMs, expirationMs, recordAccess.MayBeRestored(batch.ProducerId), batch.ProducerId,
                batch.Topic, partition);
    }

    private async ValueTask<bool> FillAsync(ShardPart part, Task<ShardReply> pending, TimeSpan timeout)
    {
        try
        {
            var reply = await pending;
            if (reply is ShardReply.TransactionAnswered entered)
            {
                part.RefuseAll(TransactionErrorOf(await _transaction!.ExplainAsync(entered.reply, timeout)));
                return true;
            }

            var judged = (ShardReply.BatchesJudged)reply;
            bool? isCaughtUp = null;
            List<int>? untimed = null;
            for (var index = 0; index < judged.replies.Length; index++)
            {
                var batch = part.Batches[index];
                if (judged.replies[index] is { IsAppended: false, refusal.IsTransactionEnded: true })
                {
                    isCaughtUp ??= await _transaction!.TryCatchUpAsync(timeout);
                    var error = isCaughtUp == false || _transaction!.MayRepeat(batch.Partition)
                        ? ErrorCode.NotEnoughReplicas
                        : TransactionErrorOf(Refusal.InvalidTransactionState);
                    Refuse(batch.Answer, error, null);
                }
                else if (judged.replies[index].IsAppended
                    && await recordAccess.WasDeletedBeforeAppendAsync(part.Shard, batch.Partition.TopicId, timeout))
                {
                    Refuse(batch.Answer, UnknownTopic, null);
                }
                else if (judged.replies[index] is { IsAppended: false, refusal.IsDuplicateSequence: true }
                    && recordAccess.MayLeadersMove
                    && !await new RetriedBatch(recordAccess.Lookups, part.Shard, batch.Partition, batch.Records)
                        .IsStoredAsync())
                {
                    // Clients take DUPLICATE_SEQUENCE_NUMBER for success.
                    Fill(part.Shard, batch, AppendReply.NewRefused(Refusal.OutOfOrderSequence));
                }
                else
                {
                    Fill(part.Shard, batch, judged.replies[index]);
                }

                if (batch.UsesLogAppendTime && batch.Answer.ErrorCode == ErrorCode.None)
                {
                    var timeMs = OffsetLookup.KnownAppendTime(
                        part.Shard.Partition(batch.Partition), batch.Answer.BaseOffset,
                        isRepeated: batch.Answer.BaseOffset < batch.EndOffsetBefore);
                    batch.Answer.LogAppendTimeMs = timeMs ?? part.StampMs;
                    if (timeMs is null)
                    {
                        (untimed ??= []).Add(index);
                    }
                }
            }

            if (untimed is not null)
            {
                await ReadAppendTimesAsync(part, untimed);
            }

            return true;
        }
        catch (Exception failure) when (Errors.Of(failure, ApiFamily.Records) is var (error, message))
        {
            part.RefuseAll(error, message);
            return false;
        }
    }

    private Task ReadAppendTimesAsync(ShardPart part, List<int> indexes)
    {
        return recordAccess.Lookups.ForEachAsync(indexes, ReadAsync, CancellationToken.None);

        async Task ReadAsync(int index)
        {
            var batch = part.Batches[index];
            var lookup = new OffsetLookup(recordAccess.Lookups, part.Shard, part.Shard.Partition(batch.Partition));
            if (await lookup.ReadAppendTimeAsync(batch.Answer.BaseOffset) is { } timeMs)
            {
                batch.Answer.LogAppendTimeMs = timeMs;
            }
        }
    }

    /// <summary>
    /// The error code of a transaction's refusal. Older clients get one that they know and that has the same effect.
    /// </summary>
    private ErrorCode TransactionErrorOf(Refusal? refusal) => refusal is null ? ErrorCode.None : refusal.Tag switch
    {
        Refusal.Tags.ProducerFenced => ErrorCode.InvalidProducerEpoch,
        Refusal.Tags.ConcurrentTransactions =>
            context.Version >= FirstVersionThatAdds ? ErrorCode.ConcurrentTransactions : ErrorCode.NotEnoughReplicas,
        Refusal.Tags.InvalidTransactionState =>
            context.Version >= FirstVersionWithAbortable ? ErrorCode.TransactionAbortable : ErrorCode.InvalidTxnState,
        _ => Errors.Of(refusal),
    };

    private void Fill(ClusterShard shard, in Batch batch, AppendReply reply)
    {
        var answer = batch.Answer;
        var response = reply.IsAppended ? ProduceRules.Response.AsDecided : ProduceRules.respond(
            reply, batch.Sequences, StandingOf(shard, batch, recordAccess.NowMs),
            context.Connection.Has(Quirk.OvertakesOwnBatches),
            batch.IsTransactional || context.Connection.Has(Quirk.BumpsEpochWhenOvertaken),
            recordAccess.MayLeadersMove);
        if (batch.Sequences.IsGuarded || !reply.IsAppended)
        {
            context.Connection.Batches.Settle(KeyOf(batch), reply, response, batch.Sequences);
        }

        if (reply.IsAppended)
        {
            recordAccess.Produced.Add(batch.LastOffsetDelta + 1L, batch.Records.Length);
            answer.BaseOffset = reply.baseOffset;
            answer.LogStartOffset = reply.logStartOffset;
        }
        else if (reply.refusal!.IsUnknownTopicId)
        {
            _isCatalogOld = true;
            Refuse(answer, UnknownTopic, null);
        }
        else if (response == ProduceRules.Response.Retry)
        {
            Refuse(answer, ErrorCode.NotEnoughReplicas, "The producer's previous batch may be missing; retry.");
        }
        else
        {
            var refusal = response == ProduceRules.Response.OutOfOrder ? Refusal.OutOfOrderSequence : reply.refusal;
            Refuse(answer, Errors.Of(refusal), null);
            answer.LogStartOffset = shard.Partition(batch.Partition).LogStartOffset;
        }
    }

    /// <summary>Fills in an error.</summary>
    private static void Refuse(ProduceResponse.PartitionProduceResponse answer, ErrorCode error, string? message)
    {
        answer.ErrorCode = error;
        answer.ErrorMessage = message;
        answer.LogAppendTimeMs = -1;
    }

    /// <summary>A valid batch and the place of its answer.</summary>
    private record struct Batch(
        Topic Topic,
        TopicPartition Partition,
        int LastOffsetDelta,
        long MaxTimestampMs,
        bool UsesLogAppendTime,
        long EndOffsetBefore,
        long ProducerId,
        ProduceRules.Sequences Sequences,
        bool IsTransactional,
        ReadOnlyMemory<byte> Sent,
        Recompression? Recompression,
        ProduceResponse.PartitionProduceResponse Answer)
    {
        public readonly ReadOnlyMemory<byte> Records => Recompression?.Result ?? Sent;
    }

    /// <summary>The batches of the request that one command brings to a shard.</summary>
    private sealed class ShardPart(ClusterShard shard)
    {
        public ClusterShard Shard => shard;

        public List<Batch> Batches { get; } = [];

        /// <summary>Whether a topic asks for the data store. Since the response waits, all batches go there.</summary>
        public bool BypassesLogStore { get; set; }

        /// <summary>The provisional LogAppendTime, once the batches are submitted.</summary>
        public long StampMs { get; private set; }

        public Task<ShardReply> Submit(
            ProduceTransaction? transaction, TimeSpan timeout, CommandChain chain, long nowMs)
        {
            StampMs = nowMs;
            var slices = new ReadOnlyMemory<byte>[Batches.Count];
            var groups = new int[Batches.Count];
            var toAppend = new BatchToAppend[Batches.Count];
            for (var index = 0; index < toAppend.Length; index++)
            {
                var batch = Batches[index];
                slices[index] = batch.Records;
                groups[index] = CompactionPlan.placeInPayload(batch.Partition);
                chain.HasSequences |= batch.ProducerId >= 0;
                toAppend[index] = new BatchToAppend(
                    batch.Partition,
                    batch.Records.Length,
                    batch.LastOffsetDelta,
                    batch.UsesLogAppendTime ? AppendStamp.Apply(batch.Records, nowMs) : batch.MaxTimestampMs,
                    batch.ProducerId,
                    batch.Sequences.Epoch,
                    batch.Sequences.First,
                    batch.IsTransactional ? transaction!.Number : 0,
                    batch.Sequences.IsGuarded || (batch.IsTransactional && transaction!.Producer.BumpsEpoch));
            }

            // A part without transactional batches must not add partitions to the transaction.
            var command = transaction is not null && Batches.Exists(static batch => batch.IsTransactional)
                ? transaction.CommandOf(toAppend)
                : ShardCommand.NewAppendBatches(toAppend);
            var payload = new Payload(slices, groups) { BypassesLogStore = BypassesLogStore };
            return shard.Replica.SubmitAsync(command, payload, timeout, chain, isBrief: true);
        }

        public void RefuseAll(ErrorCode error, string? message = null)
        {
            foreach (var batch in Batches)
            {
                Refuse(batch.Answer, error, message);

                // The explanation would be most of a wide reply, so only the first batch has it.
                message = null;
            }
        }
    }
}
