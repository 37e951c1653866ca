using Tansu.Log;
using Item = Tansu.Codec.Messages.DescribeConfigsResponse.DescribeConfigsResourceResult;

namespace Tansu.Host.Dumping;

/// <summary>A page of a dump, as the configurations of a DescribeConfigs response.</summary>
internal sealed class DumpPage
{
    /// <summary>The name of items with text to print.</summary>
    public const string TextName = "text";

    /// <summary>The name of an item for each entry or snapshot that cannot be read whole.</summary>
    public const string ProblemName = "problem";

    /// <summary>The name of the item with the query for the next page. The last page has none.</summary>
    public const string NextName = "next";

    /// <summary>A page ends with the event that brings it to this length.</summary>
    private const int FullCharacters = 256 * 1024;

    /// <summary>A string of the protocol has at most 32,767 bytes, and a character takes up to three.</summary>
    private const int ItemCharacters = 10_000;

    /// <summary>Few entries keep the memory small, and a page is quick also on a slow store.</summary>
    private const int MaxEntries = 32;

    private int _characters;

    /// <summary>The items, in order.</summary>
    public List<Item> Items { get; } = [];

    /// <summary>Adds the snapshots of a log, of which stores keep only a few.</summary>
    public async Task AddSnapshotsAsync(StoredLog log, DumpQuery query, CancellationToken cancellationToken)
    {
        await foreach (var snapshot in log.SnapshotsAsync(cancellationToken))
        {
            AddText(DumpText.Of(snapshot, query.Json));
            AddProblem(snapshot.Problem);
        }
    }

    /// <summary>Adds entries until the page is full.</summary>
    /// <param name="log">The log.</param>
    /// <param name="newest">The newest entry that the broker knows.</param>
    /// <param name="query">The entries to add.</param>
    /// <param name="cancellationToken">Ends the reading.</param>
    public async Task AddEntriesAsync(StoredLog log, long newest, DumpQuery query, CancellationToken cancellationToken)
    {
        var from = query.From > 0 ? query.From : await log.OldestAsync(newest, cancellationToken);

        // Never read behind the end: the replica uses the same log, and a store learns its end from empty reads.
        var next = query with { From = from, Count = Math.Min(query.Count, newest - from + 1) };
        if (next.Count <= 0)
        {
            return;
        }

        foreach (var entry in await log.ReadAsync(from, (int)Math.Min(next.Count, MaxEntries), cancellationToken))
        {
            var part = next.Part;
            for (; part < DumpText.PartCount(entry) && _characters < FullCharacters; part++)
            {
                AddText(DumpText.Of(entry, part, query.Json));
            }

            if (part < DumpText.PartCount(entry))
            {
                next = next with { Part = part };
                break;
            }

            AddProblem(entry.Problem);
            next = next with { From = next.From + 1, Count = next.Count - 1, Part = 0 };
        }

        if (next.Count > 0)
        {
            Items.Add(new Item { Name = NextName, Value = next.ToString() });
        }
    }

    private void AddText(ReadOnlySpan<char> text)
    {
        _characters += text.Length;
        while (!text.IsEmpty)
        {
            // JSON escapes surrogates, so no cut divides a pair.
            var length = Math.Min(text.Length, ItemCharacters);
            Items.Add(new Item { Name = TextName, Value = text[..length].ToString() });
            text = text[length..];
        }
    }

    private void AddProblem(string? problem)
    {
        if (problem is not null)
        {
            Items.Add(new Item { Name = ProblemName, Value = problem });
        }
    }
}
