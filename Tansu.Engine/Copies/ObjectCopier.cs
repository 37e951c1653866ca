using System.Buffers;
using System.Runtime.CompilerServices;
using Tansu.Adapters.Memory;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Compaction;
using Tansu.Engine.Reading;
using Tansu.Engine.Restoring;

namespace Tansu.Engine.Copies;

/// <summary>
/// Copies the objects that a shard's state needs, under their names, so that index pages stay valid. The target
/// gets no damaged byte, and loses no whole one. Compares ordered listings, and so needs little memory.
/// </summary>
/// <param name="reader">Reads the shard's ledger in the source.</param>
/// <param name="state">The state.</param>
/// <param name="source">The objects of the source.</param>
/// <param name="target">The objects of the target; null for a target that does not exist yet.</param>
/// <param name="request">The limits.</param>
internal sealed class ObjectCopier(
    RecordsReader reader, ShardState state, IBlobStore source, IBlobStore? target, CopyOptions request)
{
    /// <summary>The pieces of this many objects are in memory at a time.</summary>
    public const int PortionObjects = 1024;

    /// <summary>The length of an object that a store lacks.</summary>
    private const long Missing = -1;

    /// <summary>The target's objects that the state does not need. Complete after <see cref="CopyAsync"/>.</summary>
    public List<string> Surplus { get; } = [];

    /// <summary>Receives the name of each object that is corrupt or missing in the source.</summary>
    public Action<string>? OnSourceDamage { get; init; }

    /// <summary>A lower limit within <see cref="CopyOptions.Memory"/>, which leaves memory for other work.</summary>
    public ByteBudget? Share { get; init; }

    /// <summary>The bytes that the target lacks.</summary>
    public ValueTask<long> MeasureAsync(CancellationToken cancellationToken) => CompareAsync(cancellationToken)
        .Select(static one => one.InTarget == Missing ? Math.Max(0, one.InSource) : 0)
        .SumAsync(cancellationToken);

    /// <summary>Copies the objects that the target lacks, and mends those that may be damaged there.</summary>
    /// <param name="provenUntilMs">
    /// The target's objects with an earlier time in their names are not read, unless their lengths are wrong.
    /// </param>
    /// <param name="cancellationToken">Abandons the copying.</param>
    /// <exception cref="BlobMissingException">Neither store has an object that the state needs.</exception>
    /// <exception cref="RestoreException">Neither store has a piece whole that the state needs.</exception>
    public async Task CopyAsync(long provenUntilMs, CancellationToken cancellationToken)
    {
        await foreach (var portion in CompareAsync(cancellationToken).Where(IsOpen).Chunk(PortionObjects))
        {
            await CopyPortionAsync(portion, cancellationToken);
        }

        bool IsOpen(Lengths one) => one.InTarget == Missing
            || (one.InSource != Missing && one.InSource != one.InTarget)
            || DataObjectName.TimeOf(one.Name) >= provenUntilMs;
    }

    /// <summary>Copies some objects. Fails as the copy of all objects does.</summary>
    /// <param name="names">The names, in order.</param>
    /// <param name="newSinceMs">The target is not asked whether it has objects that were named since this time.</param>
    /// <param name="cancellationToken">Abandons the copying.</param>
    public async Task CopyNamedAsync(string[] names, long newSinceMs, CancellationToken cancellationToken)
    {
        foreach (var portion in names.Chunk(PortionObjects))
        {
            var old = Array.FindAll(portion, name => DataObjectName.TimeOf(name) < newSinceMs);
            var present = await LengthsAsync(target!, old, cancellationToken);
            if (Array.FindAll(portion, name => !present.ContainsKey(name)) is { Length: > 0 } lacking)
            {
                var lengths = await LengthsAsync(source, lacking, cancellationToken);
                await CopyPortionAsync(
                    [.. lacking.Select(name => new Lengths(name, lengths.GetValueOrDefault(name, Missing), Missing))],
                    cancellationToken);
            }
        }
    }

    /// <summary>Finds objects with one listing for each 100 s in their names. The result may have others too.</summary>
    private static async Task<Dictionary<string, long>> LengthsAsync(
        IBlobStore store, string[] names, CancellationToken cancellationToken)
    {
        var lengths = new Dictionary<string, long>(StringComparer.Ordinal);
        foreach (var near in names.GroupBy(static name => DataObjectName.TimeOf(name) / 100_000))
        {
            var prefix = near.First()[..near.First().AsSpan().CommonPrefixLength(near.Last())];
            await foreach (var found in store.ListAsync(prefix, cancellationToken))
            {
                lengths[found.Name] = found.Length;
            }
        }

        return lengths;
    }

    private async Task CopyPortionAsync(Lengths[] portion, CancellationToken token)
    {
        var pieces = await ObjectPiece.FindAsync(
            reader, state, portion.Select(static one => one.Name), request.ParallelCopies, token);
        using var reused = new NativeBlocks();
        await Lanes.ForEachAsync(portion, request.ParallelCopies, async one =>
        {
            var length = checked((int)Math.Max(1, Math.Max(one.InSource, one.InTarget)));
            await (Share?.HoldAsync(length, token) ?? default);
            try
            {
                await CopyInMemoryAsync(one, length);
            }
            finally
            {
                Share?.Release(length);
            }
        });

        async Task CopyInMemoryAsync(Lengths one, int length)
        {
            await request.Memory.HoldAsync(length, token);
            try
            {
                // Fresh pages cost more than the copy, but work that shares the memory needs it back at once.
                using var own = Share is null ? null : new NativeBlocks();
                await (own ?? reused).UseAsync(length, memory => one.InTarget == Missing
                    ? CopyOneAsync(one, pieces[one.Name], memory, token)
                    : MendAsync(one, pieces[one.Name], memory, token));
            }
            catch (Exception failure) when (failure is RestoreException or BlobMissingException)
            {
                OnSourceDamage?.Invoke(one.Name);
                throw;
            }
            finally
            {
                request.Memory.Release(length);
            }
        }
    }

    private static RestoreException Damaged(string name, string finding) => new(
        $"the source's object {name} is corrupt: {finding}. The new recovery point was not saved. Run `tansu check` on "
        + "the source. An earlier backup may have the records intact.");

    private async Task CopyOneAsync(Lengths one, List<ObjectPiece> pieces, Memory<byte> memory, CancellationToken token)
    {
        // The objects of deleted records, or of an index page that a repair has given up, may be lost without harm.
        if (one.InSource == Missing && pieces.Count == 0)
        {
            return;
        }

        var content = one.InSource == Missing
            ? throw new BlobMissingException(one.Name, $"There is no object {one.Name}.")
            : memory[..(int)one.InSource];
        await ReadAsync(source, one.Name, 0, content, token);
        if (pieces.Select(piece => piece.Check(content)).FirstOrDefault(static finding => finding is not null)
            is { } finding)
        {
            throw Damaged(one.Name, finding);
        }

        await target!.PutAsync(one.Name, new ReadOnlySequence<byte>(content), token);
        request.OnCopied?.Invoke(content.Length);
    }

    /// <summary>Replaces only the damaged pieces: the source may be damaged in others.</summary>
    private async Task MendAsync(Lengths one, List<ObjectPiece> pieces, Memory<byte> memory, CancellationToken token)
    {
        var content = memory[..(int)Math.Max(one.InSource, one.InTarget)];
        var present = content[..(int)one.InTarget];
        await ReadAsync(target!, one.Name, 0, present, token);
        var damaged = pieces.FindAll(piece => piece.Check(present) is not null);
        if (damaged.Count == 0)
        {
            return;
        }

        await ReadAsync(source, one.Name, present.Length, content[present.Length..], token);
        foreach (var piece in damaged)
        {
            await (piece.End > content.Length
                ? Task.CompletedTask
                : ReadAsync(source, one.Name, piece.Position, content[piece.Position..piece.End], token));
            if (piece.Check(content) is { } finding)
            {
                throw Damaged(one.Name, finding);
            }
        }

        await target!.PutAsync(one.Name, new ReadOnlySequence<byte>(content), token);
        request.OnNotice?.Invoke($"object {one.Name} was corrupt in the target and has been repaired");
    }

    private static Task ReadAsync(IBlobStore store, string name, int at, Memory<byte> bytes, CancellationToken token) =>
        bytes.IsEmpty ? Task.CompletedTask : store.ReadAsync(name, at, bytes, token).AsTask();

    /// <summary>Enumerates the needed objects with their lengths in both stores, and notes the surplus.</summary>
    public async IAsyncEnumerable<Lengths> CompareAsync([EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var prefix = DataObjectName.Prefix(reader.LogName);
        Surplus.Clear();
        await using var theirs = source.ListAsync(prefix, cancellationToken).GetAsyncEnumerator(cancellationToken);
        await using var ours = (target?.ListAsync(prefix, cancellationToken) ?? AsyncEnumerable.Empty<BlobInfo>())
            .GetAsyncEnumerator(cancellationToken);
        var (hasTheirs, hasOurs) = (await theirs.MoveNextAsync(), await ours.MoveNextAsync());
        await foreach (var name in NeededAsync(cancellationToken))
        {
            while (hasTheirs && string.CompareOrdinal(theirs.Current.Name, name) < 0)
            {
                hasTheirs = await theirs.MoveNextAsync();
            }

            for (; hasOurs && string.CompareOrdinal(ours.Current.Name, name) < 0; hasOurs = await ours.MoveNextAsync())
            {
                Surplus.Add(ours.Current.Name);
            }

            var inTarget = hasOurs && ours.Current.Name == name ? ours.Current.Length : Missing;
            hasOurs = inTarget == Missing ? hasOurs : await ours.MoveNextAsync();
            yield return new(
                name, hasTheirs && theirs.Current.Name == name ? theirs.Current.Length : Missing, inTarget);
        }

        for (; hasOurs; hasOurs = await ours.MoveNextAsync())
        {
            Surplus.Add(ours.Current.Name);
        }

        Surplus.RemoveAll(DataObjectName.IsForeign);
    }

    /// <summary>Enumerates the names of the needed objects in order, one part of the ledger at a time.</summary>
    private async IAsyncEnumerable<string> NeededAsync([EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var (logName, parts) = (reader.LogName, state.Ledger.Parts);
        var counted = state.Objects.ToLookup(
            item => LedgerModule.indexOf(ObjectListing.TimeOf(logName, item.Key), state.Ledger));
        for (var index = parts.Length == 0 ? -1 : 0; index < parts.Length; index++)
        {
            var counts = new SortedDictionary<string, int>(counted[index].ToDictionary(), StringComparer.Ordinal);
            foreach (var row in index < 0 ? [] : await reader.Index.ReadRowsAsync(parts[index], cancellationToken))
            {
                var name = row.Key.ToName(logName);
                counts[name] = counts.GetValueOrDefault(name) + row.Count;
            }

            foreach (var (name, _) in counts.Where(static item => item.Value != 0))
            {
                yield return name;
            }
        }
    }

    /// <summary>The lengths of an object in both stores; -1 where it is missing.</summary>
    public readonly record struct Lengths(string Name, long InSource, long InTarget)
    {
        /// <summary>Whether either store lacks the object, or a part of it.</summary>
        public bool Differ => InSource != InTarget || InTarget == Missing;
    }
}
