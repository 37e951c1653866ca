using System.Text;
using Tansu.Adapters.Stores;
using Tansu.Codec;
using Tansu.Codec.Storage;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine;

/// <summary>
/// Reads and writes the cluster object, which holds a cluster's id, number of shards and first level.
/// </summary>
internal static class ClusterIdentity
{
    /// <summary>Reads the cluster object, or creates it in an empty store.</summary>
    /// <exception cref="StoreRefusedException">
    /// The cluster object is damaged, or from a newer version of Tansu.
    /// </exception>
    public static async Task<ClusterObject> GetOrCreateAsync(
        IStore store, string? id, int shardCount, int level, CommonOptions options, CancellationToken cancellationToken)
    {
        var proposed = Propose(id, shardCount, level, options.TimeProvider);
        var stored = await options.Patience.RunAsync(() => store.GetOrCreateClusterAsync(Encode(proposed), cancellationToken).AsTask(), cancellationToken);
        var identity = Decode(stored, store.Description);
        if (id is not null && id != identity.ClusterId)
        {
            options.OnNotice?.Invoke(
                $"the store belongs to cluster {identity.ClusterId}: --cluster-id {id} is ignored");
        }

        return identity;
    }

    /// <summary>Reads the cluster object, and creates none.</summary>
    /// <exception cref="StoreRefusedException">The cluster object is missing or corrupt.</exception>
    public static async Task<ClusterObject> ReadAsync(IStore store, CancellationToken cancellationToken) =>
        await FindAsync(store, cancellationToken)
            ?? throw new StoreRefusedException($"{store.Description} holds no cluster.");

    /// <summary>Like <see cref="ReadAsync"/>, but returns null if the store has no cluster object.</summary>
    public static async Task<ClusterObject?> FindAsync(IStore store, CancellationToken cancellationToken) =>
        await store.FindClusterAsync(cancellationToken) is { } stored ? Decode(stored, store.Description) : null;

    /// <summary>Makes the cluster object of a new cluster. Its id is random unless one is given.</summary>
    public static ClusterObject Propose(string? clusterId, int shardCount, int level, TimeProvider clock) => new()
    {
        ClusterId = clusterId ?? System.Buffers.Text.Base64Url.EncodeToString(Guid.NewGuid().ToByteArray()),
        ShardCount = shardCount,
        CreatedAtMs = clock.GetUtcNow().ToUnixTimeMilliseconds(),
        FormatLevel = (short)level,
        FirstVersion = FormatLevel.firstVersion(level),
    };

    /// <summary>Names a cluster in other stores. An operator may give two clusters the same id.</summary>
    public static string NameOf(ClusterObject identity) =>
        $"cluster {identity.ClusterId}, created at {identity.CreatedAtMs}";

    /// <summary>The format level at which a shard's log begins. Shards are added only from level 2 on.</summary>
    public static int FirstLevel(ClusterObject identity, int shard) =>
        Math.Max((int)identity.FormatLevel, shard < identity.ShardCount ? FormatLevel.Lowest : 2);

    public static byte[] Encode(ClusterObject identity)
    {
        using var writer = new KafkaWriter();
        EventFrame.WriteVersioned(writer, identity);
        return writer.ToArray();
    }

    /// <exception cref="StoreRefusedException">The object is damaged, or from a newer version of Tansu.</exception>
    public static ClusterObject Decode(ReadOnlyMemory<byte> stored, string store)
    {
        if (DataStoreLabel.Decode(stored.Span) is { } label)
        {
            throw new StoreRefusedException(
                $"{store} is the data store of {label.Owner}. Specify it with --data-store, and that cluster's log "
                + "store with --storage-engine.");
        }

        try
        {
            var reader = new KafkaReader(stored);
            var identity = EventFrame.Read<ClusterObject>(ref reader);
            LevelMark.Require(identity.FormatLevel, Encoding.UTF8.GetBytes(identity.FirstVersion));
            return identity.ShardCount >= 1 ? identity : throw new KafkaFormatException(
                $"it specifies {identity.ShardCount} shards");
        }
        catch (KafkaFormatException malformed)
        {
            throw new StoreRefusedException(
                $"the cluster object of {store} cannot be read: {malformed.Message.TrimEnd('.')}. Either a newer "
                + "version of Tansu wrote it (start that version), or it is corrupt (restore the store from a backup).",
                malformed);
        }
    }
}
