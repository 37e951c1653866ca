using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>Counts how many chunks and pages refer to each object.</summary>
internal sealed class References
{
    private readonly SortedDictionary<string, int> _counts = new(StringComparer.Ordinal);

    /// <summary>Counts each chunk once.</summary>
    public static References Of(IEnumerable<Chunk> chunks)
    {
        var references = new References();
        references.Add(chunks, 1);
        return references;
    }

    /// <summary>Adds a number for each chunk, which may be negative.</summary>
    public void Add(IEnumerable<Chunk> chunks, int change)
    {
        foreach (var chunk in chunks)
        {
            if (chunk.Source.ObjectName is { } name)
            {
                _counts[name] = _counts.GetValueOrDefault(name) + change;
            }
        }
    }

    /// <summary>Adds a number for each page, which may be negative.</summary>
    public void Add(IEnumerable<IndexPage> pages, int change)
    {
        foreach (var page in pages)
        {
            _counts[page.ObjectName] = _counts.GetValueOrDefault(page.ObjectName) + change;
        }
    }

    /// <summary>The counts that are not 0, by name.</summary>
    public (string Name, int Count)[] ToArray() =>
        [.. _counts.Where(static item => item.Value != 0).Select(static item => (item.Key, item.Value))];
}
