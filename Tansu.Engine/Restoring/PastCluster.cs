using Tansu.Adapters.Stores;
using Tansu.Codec.Storage;
using Tansu.Domain;
using Tansu.Domain.Schemas;
using Tansu.Engine.Schemas;
using Tansu.Log;

namespace Tansu.Engine.Restoring;

/// <summary>Reads the past of a cluster's logs, in a broker or beside the brokers. Writes nothing.</summary>
/// <param name="identity">The cluster object.</param>
/// <param name="openLogAsync">Opens a log, which shows at least the entries that exist at the call.</param>
/// <param name="history">The store of the checkpoints.</param>
internal sealed class PastCluster(
    ClusterObject identity, Func<string, CancellationToken, ValueTask<IEventLog>> openLogAsync, IBlobStore history)
{
    /// <summary>Settings affect only decisions, and none are made here.</summary>
    private static readonly ShardSettings AnySettings =
        new(long.MaxValue, GroupSettings.Default, TransactionSettings.Default);

    public CatalogSettings Settings { get; } = new(identity.ShardCount, int.MaxValue);

    /// <summary>The most shards that are read at a time.</summary>
    public int ParallelShards { get; init; } = 1;

    /// <summary>Reads the past of the cluster in an open store.</summary>
    public static PastCluster Of(IStore store, ClusterObject identity) =>
        new(identity, store.OpenLogAsync, store.Blobs);

    public Task<PastLog<CatalogState, CatalogEvent>> CatalogAsync(CancellationToken cancellationToken) => OpenAsync(
        StoredLog.CatalogName,
        new CatalogDecider(Settings, identity.FormatLevel),
        new CatalogCodec(Settings),
        cancellationToken);

    public Task<PastLog<ShardState, ShardEvent>> ShardAsync(int index, CancellationToken cancellationToken) =>
        OpenAsync(
            ClusterShard.LogName(index),
            new ShardDecider(AnySettings, ClusterIdentity.FirstLevel(identity, index)),
            new ShardCodec(),
            cancellationToken);

    public Task<PastLog<RegistryState, RegistryEvent>> SchemasAsync(CancellationToken cancellationToken) =>
        OpenAsync(SchemaLog.Name, new RegistryDecider(), new RegistryCodec(), cancellationToken);

    /// <summary>Makes the refusal of a moment that the history does not reach.</summary>
    public static RestoreException Unreachable(long momentMs, Exception? cause = null) => new(
        $"the recovery window does not reach back to {HistoryRules.momentText(momentMs)}. `tansu cluster` shows the "
        + "oldest recovery point, and `tansu cluster set-history` extends the window from now on.",
        cause);

    /// <summary>Runs work on a moment, and explains a failure for want of its entries or objects.</summary>
    public static async Task<T> AtAsync<T>(long momentMs, Func<Task<T>> work)
    {
        try
        {
            return await work();
        }
        catch (EntryMissingException gone)
        {
            throw Unreachable(momentMs, gone);
        }
        catch (BlobMissingException gone)
        {
            throw new RestoreException(
                $"object {gone.Name} is missing from the store. Either the recovery point has just expired (choose a "
                + "later one), or the store is corrupt (run `tansu check`).",
                gone);
        }
        catch (Codec.Records.RecordFormatException damage)
        {
            throw new RestoreException($"{damage.Message.TrimEnd('.')}. Run `tansu check`.", damage);
        }
    }

    /// <summary>
    /// Reads the shards at a moment, with the later entries that a consistent <see cref="Cut"/> needs.
    /// </summary>
    /// <param name="momentMs">The moment, in milliseconds since 1970.</param>
    /// <param name="known">A recent state of each shard, or null.</param>
    /// <param name="reduce">Drops the parts of a state that the caller does not need.</param>
    /// <param name="cancellationToken">Abandons the reading.</param>
    public async Task<Published<ShardState>[]> ReadShardsAsync(
        long momentMs,
        IReadOnlyList<Published<ShardState>?> known,
        Func<ShardState, ShardState> reduce,
        CancellationToken cancellationToken)
    {
        var cut = new Published<ShardState>[known.Count];
        await ForEachShardAsync(cut.Length, index => ReadAsync(index, leastEntry: 0), cancellationToken);
        for (var hasGrown = cut.Length > 1; hasGrown;)
        {
            var ends = Cut.ends(cut.Select(static one => one.State));
            hasGrown = false;
            await ForEachShardAsync(ends.DecidedUpTo.Count == 0 ? 0 : cut.Length, GrowAsync, cancellationToken);

            async Task GrowAsync(int index)
            {
                var state = cut[index].State;
                var log = await ShardAsync(index, cancellationToken);
                var needed = await log.FindNeededAsync(
                    cut[index].EntryNumber, momentMs + Cut.MostSkewMs, IsNeeded, cancellationToken);
                if (needed > 0)
                {
                    await ReadAsync(index, needed);
                    hasGrown = true;
                }

                bool IsNeeded(ShardEvent happened)
                {
                    var isNeeded = Cut.needs(ends, state, happened);
                    state = Cut.follow(state, happened);
                    return isNeeded;
                }
            }
        }

        return cut;

        async Task ReadAsync(int index, long leastEntry)
        {
            var log = await ShardAsync(index, cancellationToken);
            var read = await log.ReadAsync(momentMs, known[index], leastEntry, cancellationToken);
            cut[index] = read with { State = reduce(read.State) };
        }
    }

    /// <summary>Reads the catalog at a moment, with the later entries that the states of the shards need.</summary>
    public async Task<Published<CatalogState>> ReadCatalogAsync(
        long momentMs,
        Published<CatalogState> known,
        IEnumerable<ShardState> shards,
        CancellationToken cancellationToken)
    {
        var log = await CatalogAsync(cancellationToken);
        var past = await log.ReadAsync(momentMs, known, 0, cancellationToken);
        var needed = await log.FindNeededAsync(
            past.EntryNumber, momentMs + Cut.MostSkewMs, Cut.catalogNeeds(past.State, shards), cancellationToken);
        past = needed == 0 ? past : await log.ReadAsync(momentMs, past, needed, cancellationToken);
        return past.EntryNumber > 0
            ? past
            : throw new RestoreException($"the cluster did not exist at {HistoryRules.momentText(momentMs)}.");
    }

    public Task ForEachShardAsync(int count, Func<int, Task> work, CancellationToken cancellationToken) =>
        Parallel.ForAsync(
            0,
            count,
            new ParallelOptions { MaxDegreeOfParallelism = ParallelShards, CancellationToken = cancellationToken },
            async (index, _) => await work(index));

    private async Task<PastLog<TState, TEvent>> OpenAsync<TState, TCommand, TEvent, TReply>(
        string name,
        IDecider<TState, TCommand, TEvent, TReply> decider,
        ILogCodec<TState, TEvent> codec,
        CancellationToken cancellationToken)
        where TState : class => new(
        await openLogAsync(name, cancellationToken),
        new Checkpoints(history, name),
        decider.Initial,
        (state, events, context) => decider.Evolve(state, events, context).Item1,
        codec);
}
