using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Finds the objects that are still needed, and have bytes that no partition needs. Looks at those that the state
/// counts, and at the parts of the ledger that have changed since an erasure found nothing in them.
/// </summary>
/// <param name="scope">The pass.</param>
internal sealed class DeletedBytes(CompactionScope scope)
{
    /// <summary>The memory for one object that is looked at, in bytes.</summary>
    private const int ObjectBytes = 256;

    /// <summary>Whether all parts of the ledger could be read.</summary>
    public bool IsComplete { get; private set; } = true;

    private string LogName => scope.Reader.LogName;

    /// <summary>Finds the objects, in portions that fit into memory, and marks the parts that have none.</summary>
    /// <returns>The names, each with an estimate of the bytes that its rewrite copies.</returns>
    public async IAsyncEnumerable<Dictionary<string, long>> FindAsync()
    {
        // Objects of pages, of the ledger and of the archive have no records.
        var state = scope.State;
        var counted = new Queue<string>(state.Objects.Keys
            .Except(ArchiveRules.references(state))
            .Except(state.Ledger.Parts.Select(static one => one.ObjectName))
            .Except(state.Partitions.SelectMany(static item => item.Value.Pages, static (_, page) => page.ObjectName))
            .OrderBy(name => ObjectListing.TimeOf(LogName, name)));
        var lengths = new Dictionary<string, long>(StringComparer.Ordinal);
        var parts = new List<(LedgerPart Part, long FromMs, long UntilMs)>();
        for (var fromMs = 0L; fromMs < long.MaxValue;)
        {
            var ledger = scope.State.Ledger;
            var index = LedgerModule.indexOf(fromMs, ledger);
            var untilMs = LedgerModule.untilMs(index, ledger);
            var names = new HashSet<string>(StringComparer.Ordinal);
            while (counted.TryPeek(out var name) && ObjectListing.TimeOf(LogName, name) < untilMs)
            {
                names.Add(counted.Dequeue());
            }

            if (index >= 0 && ledger.Parts[index] is { IsErased: false } part)
            {
                IsComplete &= await scope.Guard.TryAsync(async () =>
                {
                    var rows = await scope.Reader.Index.ReadRowsAsync(part, scope.Token);
                    names.UnionWith(rows.Where(static row => row.Count != 0).Select(row => row.Key.ToName(LogName)));
                    parts.Add((part, index == 0 ? 0 : part.FromMs, untilMs));
                });
            }

            // A versioned bucket may take minutes to list past its delete markers.
            var listing = ListAsync(names, isAll: index < 0, lengths);
            await scope.WaitBrieflyAsync(listing);
            await scope.GiveWayUntilAsync(listing);
            await listing;
            fromMs = untilMs;
            if (fromMs == long.MaxValue || lengths.Count >= scope.Options.MemoryBytes / 4 / ObjectBytes)
            {
                var found = await CompareAsync(lengths);
                await MarkAsync(parts, ObjectListing.TimesOf(LogName, found.Keys));
                lengths.Clear();
                parts.Clear();
                yield return found;
            }
        }

        // A fork lists none of its parent's objects. It only takes its live records out of chunks with deleted ones.
        var unlisted = scope.State.Partitions.Values
            .Where(static one => !one.Chunks.IsEmpty && one.Chunks[0].BaseOffset < one.LogStartOffset)
            .Select(static one => one.Chunks[0].Source.ObjectName)
            .OfType<string>()
            .Distinct(StringComparer.Ordinal)
            .ToDictionary(static name => name, static _ => 0L, StringComparer.Ordinal);
        if (unlisted.Count > 0)
        {
            yield return unlisted;
        }
    }

    private async Task ListAsync(HashSet<string> names, bool isAll, Dictionary<string, long> lengths)
    {
        if (ObjectListing.TimesOf(LogName, names) is not { Length: > 0 } times)
        {
            return;
        }

        var (fromMs, untilMs) = isAll ? (0, long.MaxValue) : (times[0], times[^1] + 1);
        await foreach (var (name, length, _) in
            ObjectListing.ListAsync(scope.Blobs, LogName, fromMs, untilMs, scope.Token))
        {
            if (names.Contains(name))
            {
                lengths[name] = length;
            }
        }
    }

    /// <summary>Compares the lengths of objects with their needed chunks.</summary>
    private async Task<Dictionary<string, long>> CompareAsync(Dictionary<string, long> lengths)
    {
        // The chunks of an unreadable page count as not needed, so their objects stay in the result and the erasure is
        // not complete.
        var needed = new Dictionary<string, long>(StringComparer.Ordinal);
        var times = ObjectListing.TimesOf(LogName, lengths.Keys);
        var keys = scope.State.Partitions.Select(static item => item.Key).Where(_ => times.Length > 0).ToArray();

        // A restored topic shares chunks with its source, in partitions of the same number. Each must count once.
        var (number, counted, cut) = (-1, new HashSet<(string, int)>(), new HashSet<string>(StringComparer.Ordinal));
        foreach (var group in keys.OrderBy(static key => key.Partition).Chunk(scope.Options.ParallelReads))
        {
            var uses = Array.ConvertAll(group, static _ => new List<Use>());
            var reads = group.Zip(uses, (key, own) => CountAsync(scope.PartitionOf(key), own)).ToArray();
            foreach (var (key, read, own) in group.Zip(reads, uses))
            {
                await scope.Guard.TryAsync(() => read);
                (number, counted) = (key.Partition, key.Partition == number ? counted : []);
                cut.UnionWith(own.Where(static use => use.Bytes == 0).Select(static use => use.Name));
                foreach (var (name, _, bytes) in own.Where(use => counted.Add((use.Name, use.Position))))
                {
                    needed[name] = Math.Min(lengths[name], needed.GetValueOrDefault(name) + bytes);
                }
            }
        }

        var found = cut.ToDictionary(static name => name, name => lengths[name], StringComparer.Ordinal);
        foreach (var (name, length) in lengths)
        {
            if (!cut.Contains(name) && await HasDeletedBytesAsync(name, length, needed.GetValueOrDefault(name)))
            {
                found[name] = needed.GetValueOrDefault(name);
            }
        }

        return found;

        async Task CountAsync(Partition partition, List<Use> uses)
        {
            Count(partition.Chunks);
            await foreach (var page in scope.Reader.Index.WalkAsync(partition.Pages, Meet, scope.Token))
            {
                Count(await scope.Reader.Index.ListAsync(page, scope.Token));
            }

            bool Meet(IndexPage page)
            {
                // An object of pages has no records, so all of it counts as needed.
                if (lengths.TryGetValue(page.ObjectName, out var length))
                {
                    uses.Add(new Use(page.ObjectName, page.Position, length));
                }

                return ShelvingPlan.mayReferTo(times, page);
            }

            void Count(ChunkList chunks) => uses.AddRange(chunks
                .Where(chunk => chunk.Source.ObjectName is { } name && lengths.ContainsKey(name))
                .Select(chunk => new Use(
                    chunk.Source.ObjectName!, chunk.Position, ErasurePlan.neededBytes(partition, chunk))));
        }
    }

    /// <summary>The frames and heads of a linked log file hold no records, so only its payloads count.</summary>
    private async Task<bool> HasDeletedBytesAsync(string name, long length, long neededBytes)
    {
        if (ErasurePlan.hasDeletedBytes(length, neededBytes) && scope.Log.Files is { } files)
        {
            length = await files.MeasurePayloadsAsync(name, scope.Token) ?? length;
        }

        return ErasurePlan.hasDeletedBytes(length, neededBytes);
    }

    /// <summary>Marks the parts in whose ranges nothing was found. A change of a part removes its mark.</summary>
    private async Task MarkAsync(List<(LedgerPart Part, long FromMs, long UntilMs)> parts, long[] foundMs)
    {
        var clean = parts
            .Where(one => !Array.Exists(foundMs, timeMs => timeMs >= one.FromMs && timeMs < one.UntilMs))
            .Select(static one => one.Part)
            .Intersect(scope.State.Ledger.Parts)
            .ToArray();
        if (clean.Length > 0)
        {
            var change = new LedgerChange(clean, Array.ConvertAll(clean, LedgerModule.erased), [], 0);
            await scope.SubmitAsync(ShardCommand.NewChangeLedger(change, long.MaxValue));
        }
    }

    private readonly record struct Use(string Name, int Position, long Bytes);
}
