using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Engine.Reading;
using Tansu.Log;

namespace Tansu.Engine.Checking;

/// <summary>Makes the rows of a lost part of the ledger anew, from the state and the index pages.</summary>
internal static class LedgerRecount
{
    /// <summary>
    /// Counts the references to the objects of a part's range. Fails as <see cref="IndexReader.OpenAsync"/> does, so
    /// no row is ever made from some of the pages. The part's garbage gets no rows, and is later found as strays.
    /// </summary>
    /// <returns>Null if the state no longer has the part, or the part can be read again.</returns>
    public static async Task<LedgerRow[]?> CountAsync(
        RecordsReader reader, ShardState state, LedgerPart part, CancellationToken cancellationToken)
    {
        var index = Array.IndexOf(state.Ledger.Parts, part);
        if (index < 0 || await IsReadableAsync(reader, part, cancellationToken))
        {
            return null;
        }

        var (fromMs, untilMs) = (index == 0 ? 0 : part.FromMs, LedgerModule.untilMs(index, state.Ledger));
        var counts = new SortedDictionary<ObjectKey, int>();
        foreach (var (_, partition) in state.Partitions)
        {
            CountChunks(partition.Chunks);
            await CountPagesAsync(partition.Pages);
        }

        await CountPagesAsync(state.DeadPages);
        Array.ForEach(ArchiveRules.references(state), name => Count(name, 1));
        Array.ForEach(state.Ledger.Parts, other => Count(other.ObjectName, 1));

        // A row has what the state does not count.
        foreach (var (name, count) in state.Objects)
        {
            Count(name, -count);
        }

        return [.. counts.Where(static item => item.Value != 0).Select(static item => new LedgerRow(item.Key, item.Value, 0))];

        async Task CountPagesAsync(IEnumerable<IndexPage> pages)
        {
            await foreach (var page in reader.Index.WalkAsync(pages, Meet, cancellationToken))
            {
                CountChunks(await reader.Index.ListAsync(page, cancellationToken));
            }
        }

        bool Meet(IndexPage page)
        {
            Count(page.ObjectName, 1);
            return page.NewestObjectMs == 0 || (page.NewestObjectMs >= fromMs && page.OldestObjectMs < untilMs);
        }

        void CountChunks(ChunkList chunks)
        {
            foreach (var chunk in chunks)
            {
                Count(chunk.Source.ObjectName ?? "", 1);
            }
        }

        void Count(string name, int change)
        {
            if (ObjectKey.TryParse(reader.LogName, name, out var key) && key.TimeMs >= fromMs && key.TimeMs < untilMs)
            {
                counts[key] = counts.GetValueOrDefault(key) + change;
            }
        }
    }

    private static async Task<bool> IsReadableAsync(
        RecordsReader reader, LedgerPart part, CancellationToken cancellationToken)
    {
        try
        {
            await reader.Index.ReadRowsAsync(part, cancellationToken);
            return true;
        }
        catch (Exception failure) when (Salvage.IsLoss(failure))
        {
            return false;
        }
    }
}
