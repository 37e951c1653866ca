using Tansu.CommandLine;
using Tansu.Tool.Records;
using static Tansu.Tool.Terminal.ValueText;

namespace Tansu.Tool.Resending;

/// <summary>
/// Collects the originals of dead letters that have only headers. The user previews and resends them separately, since
/// any producer can write such headers, and a recreated topic has other records at the same offsets.
/// </summary>
internal sealed class Originals
{
    private readonly SortedDictionary<string, SortedSet<(int Partition, long Offset)>> _places =
        new(StringComparer.Ordinal);

    /// <summary>Adds the original of a dead letter, if its headers have the whole place.</summary>
    public void Add(LetterOrigin? origin)
    {
        if (origin is { Topic: { } topic, Partition: { } partition, Offset: { } offset and < long.MaxValue })
        {
            _places.TryAdd(topic, []);
            _places[topic].Add((partition, offset));
        }
    }

    /// <summary>Returns a command for each topic, which previews resending the originals.</summary>
    /// <param name="target">The topic that gets the records; null for their own.</param>
    public IEnumerable<string> Commands(string? target) =>
        from one in _places
        select $"tansu cat resend {ShellWord(one.Key)} --to {ShellWord(target ?? one.Key)} {FlagsOf(one.Value)}";

    private static string FlagsOf(SortedSet<(int Partition, long Offset)> places)
    {
        if (places.Count == 1)
        {
            return $"-p {places.Min.Partition} -o {places.Min.Offset} -n 1";
        }

        var ranges = new List<ResendRange>();
        foreach (var (partition, offset) in places)
        {
            if (ranges is [.., var last] && last.SourcePartition == partition && last.EndOffset == offset)
            {
                ranges[^1] = new(partition, last.StartOffset, offset + 1);
            }
            else
            {
                ranges.Add(new(partition, offset, offset + 1));
            }
        }

        return $"--resume {new UnsentOffsets(ranges)}";
    }
}
