using Tansu.Broker.Access;
using Tansu.Broker.Fetching;
using Tansu.Broker.Leaders;
using Tansu.Broker.Memory;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Codec.Messages;
using Tansu.Engine;

namespace Tansu.Broker.Handlers;

/// <summary>
/// Fetch (API key 1). Version 4 brought isolation levels, 5 the log start offset, 7 sessions (KIP-227), 9 leader
/// epochs, 10 zstd, 11 rack ids, 12 flexible encoding, 13 topic ids. Version 15 brought the replica's state, 16 node
/// endpoints, 17 directory ids, 18 the follower's high watermark. Fields for followers are ignored, since there are
/// none.
/// </summary>
internal sealed class FetchHandler(
    RecordAccess broker, ClusterAccess clusterAccess, LeaderWatch leaders, LeaderHints hints)
    : Handler<FetchRequest, FetchResponse>
{
    private const short FirstVersionWithTopicIds = 13;

    private readonly FetchSessions _sessions =
        new(broker.Settings.MaxFetchSessions, broker.Settings.MaxFetchSessionPartitions, broker.TimeProvider);

    /// <summary>
    /// The greatest age of what a fetch without a wait knows of other brokers' records. Long polls look as often.
    /// </summary>
    private static readonly TimeSpan NewEnough = TimeSpan.FromMilliseconds(50);

    /// <summary>
    /// The longest wait for records. During the wait the broker cannot notice the end of a client that has already sent
    /// another request.
    /// </summary>
    private static readonly TimeSpan LongestWait = TimeSpan.FromMinutes(1);

    /// <summary>
    /// The longest wait for an internal topic. Changes of groups do not wake fetches, so the client has to ask again.
    /// </summary>
    private static readonly TimeSpan NextLook = TimeSpan.FromMilliseconds(500);

    /// <summary>
    /// How long a fetch waits for memory before it answers without records. Slow clients may hold the memory for longer
    /// than this client waits for a reply.
    /// </summary>
    private static readonly TimeSpan MemoryPatience = TimeSpan.FromSeconds(5);

    /// <summary>How often a long poll that holds memory looks whether other requests wait for it.</summary>
    private static readonly TimeSpan GiveWayAfter = TimeSpan.FromMilliseconds(250);

    private readonly ReadReplicas _readReplicas = new(clusterAccess, broker);

    public override async ValueTask<FetchResponse?> HandleAsync(
        RequestContext context,
        FetchRequest request)
    {
        var (error, scope) = FetchScope.Open(_sessions, request, context.Version >= FirstVersionWithTopicIds);
        if (scope is null)
        {
            return new FetchResponse { ErrorCode = error };
        }

        try
        {
            var reader = new FetchReader(broker, context, scope, request);
            if (!reader.FindTopics())
            {
                // Another broker may have created the topic.
                await broker.CatchUpCatalogAsync();
                reader.FindTopics();
            }
            else if (_readReplicas.Redirect(context, request.RackId, scope) is { } redirection)
            {
                return redirection;
            }

            var hasWaited = false;
            if (reader.ShardsBehind() is { Count: > 0 } behind)
            {
                hasWaited = true;

                // The consumer may have read from another broker, which knew more records. Or its offset belongs to a
                // restored topic, which has replaced the one that this broker knows.
                reader.IsEndUnknown = !await broker.CatchUpAsync(TimeSpan.Zero, behind)
                    || (reader.ShardsBehind().Count > 0 && !await broker.CatchUpCatalogAsync());
            }

            if (!reader.IsReady())
            {
                hasWaited = true;
                if (request.MaxWaitMs > 0)
                {
                    var wanted = TimeSpan.FromMilliseconds(request.MaxWaitMs);
                    var longest = reader.IsOfInternalTopics ? NextLook : LongestWait;
                    await WaitAsync(context, reader, wanted < longest ? wanted : longest);
                }
                else
                {
                    await broker.CatchUpAsync(NewEnough, reader.Shards());
                }
            }

            if (hasWaited)
            {
                // The client may have lost its permission during the wait, or in a freeze that the store has revealed.
                await broker.RenewConfigsAndAclsAsync();
                reader.CheckAgain();
            }

            if (context.Connection.Handover.IsInNoticePeriod
                && context.Connection.Has(Quirk.HangsOnRecordsAfterRedirect))
            {
                await context.Connection.Handover.WaitForNoticeEndAsync(context.Stopping);
            }

            if (context.Connection.Handover.TryRedirect())
            {
                scope.Partitions.ForEach(static partition => partition.Redirect());
            }
            else
            {
                RedirectMoved(context, request.RackId, scope);
            }

            // Kafka's old leader would have rejected the fetch. The client's next one needs no wait, and so is served.
            var isOutdated = hasWaited && MayHaveAskedNewLeader(context, request.RackId, scope) && reader.IsReady();
            var response = await ReadAsync(context, reader, hasRecords: !isOutdated);
            hints.AddTo(context, response, context.Version >= FirstVersionWithTopicIds);
            return response;
        }
        finally
        {
            scope.Leave();
        }
    }

    /// <summary>Rejects the partitions that have moved to other nodes. Looks once per second at most.</summary>
    private void RedirectMoved(RequestContext context, string rack, FetchScope scope)
    {
        if (context.Connection.Moves.IsLookDue && leaders.MovesOf(context) is { } moves)
        {
            moves.RetriesRequests = true;
            RedirectMoved(moves, rack, scope.Partitions);
        }
    }

    private static void RedirectMoved(LeaderMoves moves, string rack, List<FetchPartition> partitions)
    {
        if (moves.TryRedirect(HasAnyMoved(partitions, rack)) is { } found)
        {
            partitions.FindAll(partition => HasMoved(found, partition, rack)).ForEach(static moved => moved.Redirect());
        }
    }

    private bool MayHaveAskedNewLeader(RequestContext context, string rack, FetchScope scope) =>
        context.Connection.Has(Quirk.FetchesFromBothLeaders)
        && leaders.LeadsElsewhere(context, HasAnyMoved(scope.Partitions, rack));

    private static Func<ISettledLeaders, bool> HasAnyMoved(List<FetchPartition> partitions, string rack) =>
        settled => partitions.Exists(partition => HasMoved(settled, partition, rack));

    private static bool HasMoved(ISettledLeaders settled, FetchPartition partition, string rack) =>
        partition.Topic is { } topic && settled.IsElsewhere(topic, partition.Key.Partition, rack);

    /// <summary>Holds the memory for reading until the client has taken the response.</summary>
    private async ValueTask<FetchResponse> ReadAsync(RequestContext context, FetchReader reader, bool hasRecords)
    {
        context.DisposeAfterReply(reader.Lease);

        // Above its quota a fetch gets no memory, and so reads no records. Kafka's response is empty too.
        var mayRead = hasRecords && reader.TryReserveQuota();
        try
        {
            while (true)
            {
                var memory = !mayRead ? FetchMemory.Grant.Empty : await broker.FetchMemory.GrantAsync(
                    reader.Demand(), MemoryPatience, broker.TimeProvider, context.Stopping, context.ClientGone);
                context.DisposeAfterReply(memory);
                if (await reader.ReadAsync(memory, context.ClientGone) is { } response)
                {
                    return response;
                }

                // Waiting for more while holding a part could deadlock.
                memory.Dispose();
            }
        }
        finally
        {
            reader.SettleQuota(responseBytes: 0);
        }
    }

    private async ValueTask WaitAsync(RequestContext context, FetchReader reader, TimeSpan maxWait)
    {
        using var waiter = broker.Waiters.Register(reader.Listened(), isBrief: true);
        using var following = Following.Of(reader.Shards());
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(
            context.Stopping, context.ClientGone, context.Connection.Handover.Begun);
        var begun = broker.TimeProvider.GetTimestamp();
        var waitingSince = context.Connection.TimeProvider.GetTimestamp();
        while (true)
        {
            // Rearm before the check, so that no commit in between is missed.
            waiter.Rearm();
            var left = maxWait - broker.TimeProvider.GetElapsedTime(begun);
            if (reader.IsReady() || left <= TimeSpan.Zero || ended.IsCancellationRequested)
            {
                break;
            }

            if (maxWait - left >= GiveWayAfter / 2 && context.RequestMemory is { IsWanted: true })
            {
                break;
            }

            // A wait of less than a millisecond would end at once, and this loop would spin.
            left = TimeSpan.FromMilliseconds(Math.Ceiling(left.TotalMilliseconds));
            await waiter.Changed
                .WaitAsync(context.RequestMemory is null || left < GiveWayAfter ? left : GiveWayAfter, broker.TimeProvider, ended.Token)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        context.Clock?.AddIntendedWait(waitingSince);

        // A stopping broker answers with the records that there are. A client that has gone needs no reply.
        context.ClientGone.ThrowIfCancellationRequested();
    }

    /// <summary>Follows what other brokers append to some shards.</summary>
    private sealed class Following(List<IDisposable> followed) : IDisposable
    {
        public static Following Of(List<ClusterShard> shards) => new(shards.ConvertAll(static shard => shard.Replica.Follow()));

        public void Dispose() => followed.ForEach(static one => one.Dispose());
    }
}
