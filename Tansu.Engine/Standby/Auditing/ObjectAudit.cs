using System.Collections.Concurrent;
using Tansu.Adapters.Threads;
using Tansu.Engine.Checking;
using Tansu.Engine.Compaction;
using Tansu.Engine.Copies;
using Tansu.Engine.Reading;

namespace Tansu.Engine.Standby;

/// <summary>Compares a shard's objects in both stores of a pair, and repairs each store from the other.</summary>
/// <param name="standby">Returns the standby's shard as the follower has last written it.</param>
/// <param name="sourceAsync">Returns the source's shard as of now.</param>
/// <param name="options">The limits.</param>
/// <param name="onDamage">Runs before each repair of the standby.</param>
internal sealed class ObjectAudit(
    Func<ShardCopy> standby, Func<Task<ShardCopy>> sourceAsync, CopyOptions options, Func<Task> onDamage)
{
    /// <summary>Receives the bytes of each object that has been verified. Any thread may call it.</summary>
    public Action<long>? OnRead { get; init; }

    /// <summary>The objects that could not be repaired. Every audit reads them again.</summary>
    public required ConcurrentDictionary<string, bool> Corrupt { get; init; }

    /// <summary>Returns an object that the standby needs and neither store has intact; null if there is none.</summary>
    public async Task<string?> RunAsync(AuditDepth depth, CancellationToken token)
    {
        var (target, source) = (standby(), await sourceAsync());
        return await WithEitherIndexAsync(target, source, async reader =>
        {
            string? lost = null;
            await foreach (var portion in new ObjectCopier(reader, target.State, source.Blobs, target.Blobs, options)
                .CompareAsync(token)
                .Where(one => depth == AuditDepth.Contents || one.Differ || Corrupt.ContainsKey(one.Name))
                .Chunk(ObjectCopier.PortionObjects))
            {
                string[] names = [.. portion.Select(static one => one.Name)];
                lost = await RepairAsync(standby(), await sourceAsync(), names, isSource: false, token) ?? lost;
                await RepairSourceAsync([.. from one in portion where one.Differ select one.Name], token);
            }

            return lost;
        });
    }

    /// <summary>Verifies objects of the source, and repairs them as far as the standby has their records.</summary>
    public async Task RepairSourceAsync(string[] names, CancellationToken token)
    {
        if (names.Length > 0)
        {
            await RepairAsync(await sourceAsync(), standby(), names, isSource: true, token);
        }
    }

    /// <summary>Index pages and the ledger have the same names in both stores, and may be corrupt in either.</summary>
    private static async Task<T> WithEitherIndexAsync<T>(
        ShardCopy own, ShardCopy other, Func<RecordsReader, Task<T>> read)
    {
        try
        {
            return await read(own.Reader);
        }
        catch (Exception failure) when (Salvage.IsLoss(failure))
        {
            return await read(other.Reader);
        }
    }

    private async Task<string?> RepairAsync(
        ShardCopy own, ShardCopy other, string[] names, bool isSource, CancellationToken token)
    {
        var pieces = await WithEitherIndexAsync(
            own, other, reader => ObjectPiece.FindAsync(reader, own.State, names, options.ParallelCopies, token));
        var repair = new ObjectRepair(own, [other], own.Blobs, options.Memory);
        var (repaired, lost) = (0, default(string));
        await Lanes.ForEachAsync(names, options.ParallelCopies, async name =>
        {
            var isIntact = await repair.IsIntactAsync(name, pieces[name], token);
            OnRead?.Invoke(pieces[name].Sum(static piece => (long)piece.Length));
            if (isIntact || await IsDeletedAsync(name))
            {
                return;
            }

            if (!isSource)
            {
                await onDamage();
            }

            var left = await repair.RepairAsync(name, pieces[name], token);
            if (await IsDeletedAsync(name))
            {
                // The repair must not undo an erasure that ran meanwhile. The standby's sweeps do the same there.
                await own.Blobs.DeleteAsync(isSource ? [name] : [], token);
            }
            else if (left.Count > 0)
            {
                lost = name;
                Corrupt[name] = true;
            }
            else
            {
                Interlocked.Increment(ref repaired);
            }
        });
        if (repaired > 0)
        {
            options.OnNotice?.Invoke($"Restored {repaired} corrupt or missing object(s) of {own.Reader.LogName} in the "
                + (isSource ? "primary store from the standby." : "standby from the primary store."));
        }

        return lost;

        async Task<bool> IsDeletedAsync(string name)
        {
            var now = isSource ? await sourceAsync() : standby();
            return await WithEitherIndexAsync(
                now, other, reader => new LedgerLookup(reader, now.State).IsStrayAsync(name, token).AsTask());
        }
    }
}
