using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Broker.Access;
using Tansu.Broker.Fetching;
using Tansu.Broker.Memory;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Reading;
using Tansu.Engine.Shares;

namespace Tansu.Broker.Shares;

/// <summary>
/// Waits for records of a share session's partitions, acquires them and reads them, for one ShareFetch.
/// </summary>
/// <param name="broker">The topics and settings.</param>
/// <param name="records">The budget, the waiters and the counters of fetches.</param>
/// <param name="context">The request's context.</param>
/// <param name="session">The member's session.</param>
/// <param name="request">The request.</param>
/// <param name="answerOf">Finds or adds a partition in the response.</param>
internal sealed class ShareFetcher(
    ShareAccess broker,
    RecordAccess records,
    RequestContext context,
    ShareSession session,
    ShareFetchRequest request,
    Func<TopicPartition, ShareFetchResponse.Partition> answerOf)
{
    private const sbyte WholeBatches = 0;

    /// <summary>The longest wait for records. The broker cannot notice the end of every client meanwhile.</summary>
    private static readonly TimeSpan LongestWait = TimeSpan.FromMinutes(1);

    /// <summary>No event says that a holder is lost, or that other requests want this one's memory.</summary>
    private static readonly TimeSpan NextLook = TimeSpan.FromMilliseconds(500);

    /// <summary>Each further partition may cost a round trip, while the locks of the first ones run out.</summary>
    private static readonly TimeSpan LongestGathering = TimeSpan.FromMilliseconds(500);

    /// <summary>The greatest age of what a fetch without a wait knows of other brokers' records.</summary>
    private static readonly TimeSpan NewEnough = TimeSpan.FromMilliseconds(50);

    /// <summary>The longest wait for memory, during which the records are locked already.</summary>
    private static readonly TimeSpan MemoryPatience = TimeSpan.FromSeconds(2);

    private readonly int _maxBytes = Math.Min(
        request.MaxBytes, Math.Min(broker.Settings.FetchMaxBytes, context.Quotas?.Fetched?.MostAtOnce ?? int.MaxValue));

    private ShareSettings _settings = broker.SettingsOf(session.GroupId);
    private long _begunAt;
    private long _askedAt;
    private long _recordCount;
    private long _bytes;
    private bool _hasErrors;
    private bool _isOverQuota;
    private bool _hadLastChance;

    /// <summary>
    /// Adds records and errors to the response. Nothing is locked while the fetch waits for its MinBytes.
    /// </summary>
    /// <param name="askedAt">The timestamp at which the request began.</param>
    /// <param name="cancellationToken">Is cancelled when the client has gone.</param>
    public async Task FetchAsync(long askedAt, CancellationToken cancellationToken)
    {
        _begunAt = _askedAt = askedAt;
        var partitions = session.Partitions;
        if (Array.Exists(partitions, key => !broker.Knows(byId: true, key.TopicId.Value, name: null)))
        {
            await broker.CatchUpCatalogAsync();
        }

        var found = Find(partitions);
        await BeginAsync(found.FindAll(one => session.Shares.Find(session.GroupId, one.Key) is null), cancellationToken);
        ClusterShard[] shards = [.. found.Select(static one => one.Shard).Append(broker.ShardOf(session)).Distinct()];
        if (request.MaxWaitMs <= 0)
        {
            await broker.CatchUpAsync(NewEnough, shards);
        }

        var lease = new RecordLease();
        context.DisposeAfterReply(lease);
        if (request.MaxWaitMs <= 0 || HasEnough(found))
        {
            await ReadAllAsync(found, lease, cancellationToken);
        }

        if (_recordCount == 0 && !_hasErrors && !_isOverQuota && found.Count > 0 && request.MaxWaitMs > 0)
        {
            await WaitAsync(partitions, shards, lease, cancellationToken);
        }

        records.Fetched.Add(_recordCount, _bytes);
    }

    private async Task WaitAsync(TopicPartition[] partitions, ClusterShard[] shards, RecordLease lease, CancellationToken cancellationToken)
    {
        var time = broker.TimeProvider;
        var maxWait = TimeSpan.FromMilliseconds(Math.Min(request.MaxWaitMs, LongestWait.TotalMilliseconds));
        var begun = time.GetTimestamp();
        using var waiter = records.Waiters.Register(partitions);
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(context.Stopping, cancellationToken);
        var following = Array.ConvertAll(shards, static shard => shard.Replica.Follow());
        try
        {
            while (!ended.IsCancellationRequested)
            {
                // Rearm before the look, so that no commit is missed. The client may have lost its permission.
                waiter.Rearm();
                await broker.RenewConfigsAndAclsAsync();
                var sources = Find(partitions);
                var waited = time.GetElapsedTime(begun);
                var isLast = waited >= maxWait
                    || (waited >= NextLook / 2 && context.RequestMemory is { IsWanted: true });
                var reads = isLast || HasEnough(sources);
                if (reads)
                {
                    await ReadAllAsync(sources, lease, cancellationToken);
                }

                var left = maxWait - (reads ? time.GetElapsedTime(begun) : waited);
                if (_recordCount > 0 || _hasErrors || _isOverQuota || isLast || left <= TimeSpan.Zero)
                {
                    break;
                }

                var waitingSince = context.Connection.TimeProvider.GetTimestamp();
                using (time.CreateTimer(_ => waiter.Signal(), null, left < NextLook ? left : NextLook, Timeout.InfiniteTimeSpan))
                using (ended.Token.Register(waiter.Signal))
                {
                    await waiter.Changed;
                }

                context.Clock?.AddIntendedWait(waitingSince);
                _askedAt = time.GetTimestamp();
            }
        }
        finally
        {
            Array.ForEach(following, static one => one.Dispose());
        }
    }

    /// <summary>The readable partitions.</summary>
    private List<Source> Find(TopicPartition[] partitions)
    {
        var found = new List<Source>(partitions.Length);
        foreach (var key in partitions)
        {
            var (topic, error) = broker.FindPartition(context, key);
            if (topic is null)
            {
                Fail(key, new ShareError(error));
            }
            else if (context.Connection.Handover.TryRedirect())
            {
                Fail(key, new ShareError(ErrorCode.NotLeaderOrFollower));
            }
            else
            {
                found.Add(new Source(key, topic.Name, broker.ShardOf(topic, key.Partition)));
            }
        }

        return found;
    }

    /// <summary>
    /// Whether the fetch need not wait for more bytes. Chunks count from the group's start offset, locked or not.
    /// </summary>
    private bool HasEnough(List<Source> sources)
    {
        long missing = Math.Min(request.MinBytes, _maxBytes);
        if (missing <= 1 || _hasErrors)
        {
            return true;
        }

        foreach (var source in sources)
        {
            var log = source.Shard.Partition(source.Key);
            var start = session.Shares.Find(session.GroupId, source.Key)?.ShareStartOffset ?? log.HighWatermark;
            for (var page = PartitionModule.pagesBefore(start, log); page < log.Pages.Count && missing > 0; page++)
            {
                missing -= log.Pages[page].RecordBytes;
            }

            for (var index = log.Chunks.IndexOf(start); index < log.Chunks.Count && missing > 0; index++)
            {
                missing -= log.Chunks[index].Length;
            }
        }

        return missing <= 0;
    }

    /// <summary>Begins the partitions that are new to the group, where <c>share.auto.offset.reset</c> says.</summary>
    private async Task BeginAsync(List<Source> sources, CancellationToken cancellationToken)
    {
        // Another broker may just have changed the setting. A start by its old value would skip records for good.
        if (sources.Count == 0
            || !await broker.CatchUpCatalogAsync()
            || !await broker.CatchUpAsync(TimeSpan.Zero, sources.Select(static one => one.Shard)))
        {
            return;
        }

        _settings = broker.SettingsOf(session.GroupId);
        foreach (var some in sources.Chunk(1000))
        {
            var offsets = await StartOffsetsAsync(some, cancellationToken);
            var begun = new List<Task>();
            foreach (var (source, offset) in some.Zip(offsets))
            {
                try
                {
                    begun.Add(session.Shares.BeginAsync(session.GroupId, source.Key, await offset));
                }
                catch (Exception failure) when (failure is StoreException or Codec.Records.RecordFormatException)
                {
                    await FailAsync(source, failure);
                }
            }

            await Task.WhenAll(begun);
        }
    }

    /// <summary>Returns a completed task for each partition, because each can fail separately.</summary>
    private async Task<Task<long>[]> StartOffsetsAsync(Source[] sources, CancellationToken cancellationToken)
    {
        if (_settings.StartAgeMs is not { IsSome: true, Value: var ageMs })
        {
            return Array.ConvertAll(sources, static one => Task.FromResult(one.Log.HighWatermark));
        }

        var sinceMs = broker.NowMs - ageMs;
        if (sinceMs <= 0)
        {
            return Array.ConvertAll(sources, static one => Task.FromResult(one.Log.LogStartOffset));
        }

        var offsets = new Task<long>[sources.Length];
        await records.Lookups.ForEachAsync(Enumerable.Range(0, sources.Length), FillAsync, cancellationToken);
        return offsets;

        async Task FillAsync(int index)
        {
            offsets[index] = SearchAsync(sources[index].Shard, sources[index].Log);
            await offsets[index].Settled();
        }

        async Task<long> SearchAsync(ClusterShard shard, Partition log)
        {
            var lookup = new OffsetLookup(records.Lookups, shard, log);
            var found = await lookup.FirstAtOrAfterAsync(sinceMs, cancellationToken);
            return found.Offset >= 0 ? found.Offset : log.HighWatermark;
        }
    }

    private async Task ReadAllAsync(List<Source> sources, RecordLease lease, CancellationToken cancellationToken)
    {
        var begun = broker.TimeProvider.GetTimestamp();
        foreach (var source in sources)
        {
            if (_recordCount > 0 && broker.TimeProvider.GetElapsedTime(begun) >= LongestGathering)
            {
                return;
            }

            if (request.MaxBytes <= 0 || _recordCount >= request.MaxRecords || (_recordCount > 0 && _bytes >= _maxBytes))
            {
                return;
            }

            // Lock no records that the quota would not let the member read.
            if (_isOverQuota || context.Quotas?.Fetched?.Excess > TimeSpan.Zero)
            {
                NoteExceededQuota();
                return;
            }

            var ask = session.Ask(source.Key) with { AskedAt = _askedAt, BegunAt = _begunAt };
            var reader = new ShareReader(
                session.Shares, ask, source.Shard.Reader, source.Shard.Partition(source.Key), _settings)
            {
                HadLastChance = _hadLastChance,
            };
            var outcome = await reader.AcquireAsync((int)(request.MaxRecords - _recordCount), _recordCount > 0);
            _hadLastChance = reader.HadLastChance;
            var hasFailed = outcome is ShareOutcome.Unavailable or ShareOutcome.TooManyLocks;
            if (_recordCount == 0 && (hasFailed || !reader.Acquired.IsEmpty))
            {
                broker.Sessions.EndTurn(session, source.Key);
            }

            if (hasFailed)
            {
                Fail(source.Key, ShareRequests.ErrorOf(outcome));
                return;
            }

            if (!reader.Acquired.IsEmpty && !await TryReadAsync(source, reader, lease, cancellationToken))
            {
                await reader.GiveBackAsync();
                cancellationToken.ThrowIfCancellationRequested();
            }

            if (!reader.Acquired.IsEmpty && ShareTurns.isSuspect(_settings, reader.Acquired.Head))
            {
                return;
            }
        }
    }

    private async Task<bool> TryReadAsync(Source source, ShareReader reader, RecordLease lease, CancellationToken cancellationToken)
    {
        // Hold the memory until the client has taken the reply. Wait for it only as long as no other is held.
        var maxBytes = (int)Math.Max(0, _maxBytes - _bytes);
        var memory = FetchMemory.Grant.Empty;
        var isSent = false;
        var quota = context.Quotas?.Fetched;
        var reservedBytes = 0;
        var bytesBefore = _bytes;
        try
        {
            var (minBytes, allBytes) = await reader.BytesToHoldAsync(maxBytes, cancellationToken);
            if (quota is not null)
            {
                reservedBytes = quota.Reserve(Math.Max(minBytes, Math.Min(allBytes, maxBytes)));
                if (reservedBytes == 0)
                {
                    NoteExceededQuota();
                    return false;
                }

                maxBytes = Math.Min(maxBytes, reservedBytes);
            }

            memory = await records.FetchMemory.GrantAsync(
                new FetchDemand(minBytes, allBytes, reader.IsLive),
                _recordCount == 0 ? MemoryPatience : TimeSpan.Zero,
                broker.TimeProvider,
                context.Stopping,
                cancellationToken);
            if (memory.ShareBytes == 0)
            {
                return false;
            }

            var limits = new ReadLimits((int)Math.Min(maxBytes, memory.ShareBytes), AtLeastOneBatch: _recordCount == 0);
            var wantsWholeBatches = request.ShareAcquireMode == WholeBatches;
            var ownedBytes = lease.OwnBytes;
            var read = await reader.ReadAsync(limits, wantsWholeBatches, lease, cancellationToken);
            memory.Resize(Math.Max(read.Length, lease.OwnBytes - ownedBytes));
            isSent = !reader.Acquired.IsEmpty && !cancellationToken.IsCancellationRequested;
            if (isSent)
            {
                Add(answerOf(source.Key), reader, read);
                var counter = records.CountFetch(context);
                counter.Add(source.Topic, reader.Acquired.Sum(ShareRangeModule.length), read.Length, ErrorCode.None);
                counter.Flush();
            }

            return isSent;
        }
        catch (OperationCanceledException)
        {
            return false;
        }
        catch (StoreException failure)
        {
            await FailAsync(source, failure);
            return false;
        }
        finally
        {
            if (reservedBytes > 0)
            {
                context.Connection.HoldBack(quota!.Settle(reservedBytes, _bytes - bytesBefore));
            }

            if (isSent)
            {
                context.DisposeAfterReply(memory);
            }
            else
            {
                memory.Dispose();
            }
        }
    }

    private void NoteExceededQuota()
    {
        if (!_isOverQuota && _recordCount == 0)
        {
            context.Connection.HoldBack(context.Quotas!.Fetched!.Settle(0, 0));
        }

        _isOverQuota = true;
    }

    private void Add(ShareFetchResponse.Partition answer, ShareReader reader, RecordBytes read)
    {
        answer.Records = read;
        answer.AcquiredRecords = [.. reader.Acquired.Select(static range => new ShareFetchResponse.AcquiredRecord
        {
            FirstOffset = range.First,
            LastOffset = range.Last,
            DeliveryCount = range.Deliveries,
        })];
        _recordCount += reader.Acquired.Sum(ShareRangeModule.length);
        _bytes += read.Length;
    }

    private async Task FailAsync(Source source, Exception failure)
    {
        if (broker.MayLogRead(failure, source.Topic, source.Key.Partition))
        {
            broker.Log.Warning(
                "Cannot read {Topic}-{Partition} for a share group: {Reason:l}",
                source.Topic,
                source.Key.Partition,
                failure.Message);
        }

        if (failure is MissingException)
        {
            // The state was old. The next fetch finds the objects that have replaced these.
            await broker.CatchUpAsync(TimeSpan.Zero, [source.Shard]);
        }

        // Consumers report CORRUPT_MESSAGE to their application. After KAFKA_STORAGE_ERROR they only ask again.
        Fail(source.Key, new ShareError(failure is StoreRefusedException { IsDamage: true } ? ErrorCode.CorruptMessage : ErrorCode.KafkaStorageError));
    }

    private void Fail(TopicPartition key, ShareError error)
    {
        var answer = answerOf(key);
        (answer.ErrorCode, answer.ErrorMessage, _hasErrors) = (error.Code, error.Message, true);
    }

    /// <summary>A partition that the member may read.</summary>
    private readonly record struct Source(TopicPartition Key, string Topic, ClusterShard Shard)
    {
        public Partition Log => Shard.Partition(Key);
    }
}
