using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Domain;
using Tansu.Engine;

namespace Tansu.Broker.Access;

/// <summary>Reads the ends of the shards that hold groups and transactional ids.</summary>
internal abstract class CoordinatorAccess(BrokerAccess common) : BrokerAccess(common)
{
    /// <summary>The error while the store does not answer: clients look for the coordinator and ask again.</summary>
    public const ErrorCode NotNow = ErrorCode.CoordinatorNotAvailable;

    /// <summary>The most blocks of the archive that one request reads at a time.</summary>
    private const int ArchiveLanes = 16;

    /// <summary>
    /// The shards whose groups and transactional ids this broker lists. Brokers of all versions agree on them, whereas
    /// coordinators depend on connections and zones.
    /// </summary>
    public ClusterShard[] ListedShards(RequestContext context)
    {
        var nodes = Cluster.NodesBehind(context.Connection.Listener);
        var listed = context.Connection.ListedNodeId ?? Cluster.OwnIdBehind(context.Connection.Listener);
        var shards = Cluster.Shards.Append(Cluster.LocalShard).OfType<ClusterShard>();
        return [.. shards.Where(shard => nodes.HousekeeperOf(shard.Index).Id == listed)];
    }

    /// <summary>Learns what other brokers have done to these groups or transactional ids.</summary>
    /// <returns>NONE, or the error to answer if the store does not.</returns>
    public ValueTask<ErrorCode> CatchUpCoordinatorsAsync(IEnumerable<string> keys) =>
        CatchUpCoordinatorsAsync(keys.Select(key => Cluster.ShardOf(key)).Distinct());

    /// <summary>Learns what other brokers have done to the groups and transactional ids of these shards.</summary>
    /// <returns>NONE, or the error to answer if the store does not.</returns>
    public async ValueTask<ErrorCode> CatchUpCoordinatorsAsync(IEnumerable<ClusterShard> shards)
    {
        try
        {
            await Task.WhenAll(shards.Select(shard => shard.Replica.CatchUpForRequestAsync(Settings.CatchUpTimeout)));
            return ErrorCode.None;
        }
        catch (Exception failure) when (Errors.IsStoreAway(failure))
        {
            return NotNow;
        }
    }

    /// <summary>Lists the archived rows of these states of shards, as far as the client may describe them.</summary>
    /// <param name="context">The request.</param>
    /// <param name="shards">The shards, each with the state whose other rows the caller lists.</param>
    /// <param name="kind">Groups or transactional ids.</param>
    /// <param name="select">Returns a small item for a row; null to leave the row out.</param>
    /// <returns>Null if the store is unavailable.</returns>
    public async Task<List<T>?> ListArchivedAsync<T>(
        RequestContext context,
        IEnumerable<(ClusterShard, ShardState)> shards,
        ArchiveKind kind,
        Func<ArchiveRow, T?> select)
        where T : class
    {
        var (items, bytes) = (new List<T>(), 0L);
        try
        {
            foreach (var (shard, state) in shards)
            {
                await shard.Archive.ScanAsync(state, kind, shard.Replica.NowMs, Add, context.ClientGone);
            }

            return items;
        }
        catch (Exception failure) when (Errors.IsStoreAway(failure))
        {
            return null;
        }

        void Add(ArchiveRow row)
        {
            var (type, name) = row is ArchiveRow.OfGroup group
                ? (ResourceType.Group, group.groupId)
                : (ResourceType.TransactionalId, ((ArchiveRow.OfTransaction)row).transactionalId);
            if (Allows(context, Operation.Describe, type, name) && select(row) is { } item)
            {
                bytes += MessageBudget.ItemOf(name);
                Messages.CheckResponse(bytes);
                items.Add(item);
            }
        }
    }

    /// <summary>Catches up, and reads the groups or transactional ids that exist, including archived ones.</summary>
    protected async ValueTask<(Dictionary<string, T> Found, ErrorCode Error)> ReadAsync<T>(
        string[] keys, Func<ClusterShard, string, ValueTask<T?>> findAsync)
        where T : class
    {
        var found = new Dictionary<string, T>(StringComparer.Ordinal);
        var error = await CatchUpCoordinatorsAsync(keys);
        try
        {
            // Runs are sorted, so the neighbouring names of a lane share a read.
            var sorted = error == ErrorCode.None ? keys.Order(StringComparer.Ordinal).Distinct() : [];
            var keysPerLane = Math.Max(1, (keys.Length + ArchiveLanes - 1) / ArchiveLanes);
            await Task.WhenAll(sorted.Chunk(keysPerLane).Select(FindAllAsync));
            return (found, error);
        }
        catch (Exception failure) when (Errors.IsStoreAway(failure))
        {
            return (found, NotNow);
        }

        async Task FindAllAsync(string[] neighbours)
        {
            foreach (var key in neighbours)
            {
                if (await findAsync(Cluster.ShardOf(key), key) is { } value)
                {
                    lock (found)
                    {
                        found.Add(key, value);
                    }
                }
            }
        }
    }
}
