using System.Buffers;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Writes parts of the ledger anew: with counts from the state, and without the garbage that it deletes. A part that
/// cannot be read stays as it is, and so do the objects of its range.
/// </summary>
/// <param name="scope">The pass.</param>
internal sealed class LedgerKeeper(CompactionScope scope)
{
    /// <summary>The most parts that one commit replaces. Their rows wait in the heap.</summary>
    private const int PartsAtOnce = 4;

    /// <summary>The holds, as they were after the log had forbidden new references.</summary>
    public Hold[] Holds { get; set; } = [];

    /// <summary>Whether some due garbage of the ledger had to stay.</summary>
    public bool HasKept { get; private set; }

    /// <summary>The time before which a listing has just looked for strays. The next change stores it.</summary>
    public long ListedMs { get; set; }

    /// <summary>
    /// Garbage from before this time is deleted, in milliseconds since 1970. Set it only after the log has forbidden
    /// new references to objects of that age.
    /// </summary>
    public long DeletesBeforeMs { get; set; }

    /// <summary>Deletes the garbage of the state and of the ledger.</summary>
    public ObjectDeleter Deleter { get; init; } = new(scope, limit: null);

    private string LogName => scope.Reader.LogName;

    private int PartRows => scope.Options.Shelving.PartRows;

    /// <summary>Whether a hold needs garbage of this shard.</summary>
    public bool IsHeld(long namedAtMs, long garbageSinceMs) =>
        Holds.Length > 0 && HistoryRules.isHeld(Holds, ShardNames.IndexOf(LogName), namedAtMs, garbageSinceMs);

    /// <summary>
    /// Moves the state's counts of these objects, or its garbage, into the ledger, and deletes due garbage.
    /// </summary>
    public async Task FileAsync(IEnumerable<string> names)
    {
        // A key without a name only leads to a part with garbage.
        var work = scope.State.Ledger.Parts
            .Where(part => LedgerModule.hasGarbageBefore(DeletesBeforeMs, part))
            .Select(static part => (Key: new ObjectKey(part.FromMs, Guid.Empty, 0), Name: (string?)null))
            .ToList();
        foreach (var name in names)
        {
            if (ObjectKey.TryParse(LogName, name, out var key))
            {
                work.Add((key, name));
            }
        }

        work.Sort(static (left, right) => left.Key.CompareTo(right.Key));
        for (var next = 0; next < work.Count;)
        {
            var state = scope.State;
            var steps = new SortedDictionary<int, List<Change>>();
            for (var end = Math.Min(work.Count, next + PartRows); next < end; next++)
            {
                var (key, name) = work[next];
                if (name is null && Deleter.HasLeftSome)
                {
                    continue;
                }

                var index = LedgerModule.indexOf(key.TimeMs, state.Ledger);
                if (!steps.ContainsKey(index) && steps.Count == PartsAtOnce)
                {
                    break;
                }

                steps.TryAdd(index, []);
                if (name is not null && state.Objects.TryGetValue(name, out var count))
                {
                    steps[index].Add(new Change(key, name, count, scope.Replica.NowMs));
                }
                else if (name is not null && state.Garbage.TryGetValue(name, out var sinceMs))
                {
                    steps[index].Add(new Change(key, name, 0, sinceMs));
                }
            }

            await CommitAsync(state, steps);
        }
    }

    /// <summary>Replaces parts. The key of a step is the index of its part; -1 in an empty ledger.</summary>
    private async Task CommitAsync(ShardState state, SortedDictionary<int, List<Change>> steps)
    {
        var parts = state.Ledger.Parts;
        var reads = steps.Keys
            .Select(index => index < 0
                ? Task.FromResult<LedgerRow[]>([])
                : scope.Reader.Index.ReadRowsAsync(parts[index], scope.Token))
            .ToArray();
        var (old, filed) = (new List<LedgerPart>(), new List<(string, int)>());
        var made = new List<(LedgerPart Part, byte[] Bytes)>();
        var namedAtMs = long.MaxValue;
        foreach (var ((index, changes), read) in steps.Zip(reads))
        {
            if (!await scope.Guard.TryReadAsync(read))
            {
                continue;
            }

            var stored = await read;
            var kept = await DeleteGarbageAsync(state, stored);
            AddRevived(state, kept, changes);
            if (changes.Count == 0 && kept.Length == stored.Length)
            {
                continue;
            }

            var (rows, first) = (Apply(kept, changes), index);
            if (index > 0 && !steps.ContainsKey(index - 1) && rows.Count > 0
                && parts[index - 1].NeededCount + parts[index - 1].GarbageCount + rows.Count <= PartRows / 2
                && await scope.Guard.TryReadAsync(async () =>
                    rows.InsertRange(0, await scope.Reader.Index.ReadRowsAsync(parts[index - 1], scope.Token))))
            {
                // Small neighbours become one part, so that the number of parts follows the number of objects.
                first--;
            }

            Invariant.Require(
                !Invariant.IsChecked
                || rows.Zip(rows.Skip(1)).All(static two => two.First.Key.CompareTo(two.Second.Key) < 0),
                "the ledger has one row for each object, in the order of their keys");
            old.AddRange(index < 0 ? [] : parts[first..(index + 1)]);
            filed.AddRange(changes.Select(static change => (change.Name, change.Count)));
            foreach (var (fromMs, some) in Split(first <= 0 ? 0 : parts[first].FromMs, rows))
            {
                var (name, atMs) = scope.Names.Next();
                namedAtMs = Math.Min(namedAtMs, atMs);
                made.Add(LedgerCodec.Encode(name, fromMs, some));
            }
        }

        if (old.Count + made.Count == 0)
        {
            return;
        }

        scope.Count(new CompactionCounts { ObjectsWritten = made.Count, WrittenBytes = made.Sum(one => one.Bytes.Length) });
        await Task.WhenAll(made.Select(one =>
            scope.Blobs.PutAsync(one.Part.ObjectName, new ReadOnlySequence<byte>(one.Bytes), scope.Token).AsTask()));
        var change = new LedgerChange([.. old], [.. made.Select(static one => one.Part)], [.. filed], ListedMs);
        await scope.SubmitAsync(ShardCommand.NewChangeLedger(change, namedAtMs));
    }

    /// <summary>Deletes the objects of rows that are due, as time allows, and returns the other rows.</summary>
    private async Task<LedgerRow[]> DeleteGarbageAsync(ShardState state, LedgerRow[] rows)
    {
        // The true count is the row's plus the state's. It stays 0 only if the name is too old for new entries.
        var beforeMs = Math.Min(DeletesBeforeMs, state.ObjectsCollectedBeforeMs);
        bool IsDue(LedgerRow row) => row.Count == 0
            && row.GarbageSinceMs < beforeMs
            && row.Key.TimeMs < beforeMs
            && !state.Objects.ContainsKey(row.Key.ToName(LogName));

        // A restored topic may have needed the object since, which the state's garbage then shows.
        var isDoomed = rows.ToLookup(row => IsDue(row)
            && !IsHeld(row.Key.TimeMs, row.GarbageSinceMs)
            && !state.Garbage.ContainsKey(row.Key.ToName(LogName)));
        var deletedCount = await Deleter.DeleteAsync([.. isDoomed[true].Select(row => row.Key.ToName(LogName))]);
        var deleted = isDoomed[true].Take(deletedCount).Select(static row => row.Key).ToHashSet();
        HasKept |= isDoomed[false].Any(IsDue);
        return Array.FindAll(rows, row => !deleted.Contains(row.Key));
    }

    /// <summary>Adds the counts of garbage that a restored topic needs again. Its rows would stay due.</summary>
    private void AddRevived(ShardState state, LedgerRow[] rows, List<Change> changes)
    {
        var changed = changes.Select(static change => change.Key).ToHashSet();
        foreach (var (key, _, _) in rows.Where(row => row.Count == 0 && !changed.Contains(row.Key)))
        {
            if (key.ToName(LogName) is var name && state.Objects.TryGetValue(name, out var count))
            {
                changes.Add(new Change(key, name, count, scope.Replica.NowMs));
            }
        }

        changes.Sort(static (left, right) => left.Key.CompareTo(right.Key));
    }

    /// <summary>Adds counts to rows. Both are ordered by key.</summary>
    private static List<LedgerRow> Apply(LedgerRow[] rows, List<Change> changes)
    {
        var result = new List<LedgerRow>(rows.Length + changes.Count);
        var next = 0;
        foreach (var (key, _, change, sinceMs) in changes)
        {
            while (next < rows.Length && rows[next].Key.CompareTo(key) < 0)
            {
                result.Add(rows[next++]);
            }

            var old = next < rows.Length && rows[next].Key == key ? rows[next++] : default;
            var (count, latestMs) = (change + old.Count, Math.Max(sinceMs, Math.Max(key.TimeMs, old.GarbageSinceMs)));
            result.Add(new LedgerRow(key, count, count == 0 ? latestMs : 0));
        }

        result.AddRange(rows.AsSpan(next));
        return result;
    }

    /// <summary>Splits rows evenly into parts, but never between two objects of one millisecond.</summary>
    private IEnumerable<(long FromMs, LedgerRow[] Rows)> Split(long fromMs, List<LedgerRow> rows)
    {
        var parts = (rows.Count + PartRows - 1) / PartRows;
        for (var start = 0; start < rows.Count;)
        {
            var end = Math.Min(rows.Count, start + ((rows.Count + parts - 1) / parts));
            while (end < rows.Count && rows[end].Key.TimeMs == rows[end - 1].Key.TimeMs)
            {
                end++;
            }

            yield return (start == 0 ? fromMs : rows[start].Key.TimeMs, [.. rows[start..end]]);
            start = end;
        }
    }

    private readonly record struct Change(ObjectKey Key, string Name, int Count, long SinceMs);
}
