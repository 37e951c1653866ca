using Tansu.CommandLine;

namespace Tansu.Tool.Records;

/// <summary>Numbers of lines, which may be added in any order and by several threads.</summary>
internal sealed class LineSet
{
    private readonly List<LineRange> _ranges = [];
    private readonly Lock _lock = new();

    /// <summary>Adds a line.</summary>
    public void Add(long line) => Add(new LineRange(line, line));

    /// <summary>Adds consecutive lines.</summary>
    public void Add(LineRange range)
    {
        lock (_lock)
        {
            Append(_ranges, range);
        }
    }

    /// <summary>Returns the lines in ascending order, as few ranges as possible.</summary>
    public List<LineRange> ToRanges()
    {
        var joined = new List<LineRange>();
        lock (_lock)
        {
            _ranges.Sort(static (one, other) => one.First.CompareTo(other.First));
            _ranges.ForEach(range => Append(joined, range));
        }

        return joined;
    }

    /// <summary>Formats the lines as `--only-lines` takes them, such as `3,7-9,120-`.</summary>
    public override string ToString() => string.Join(',', ToRanges().Select(static range => range.Last switch
    {
        long.MaxValue => $"{range.First}-",
        var last when last == range.First => $"{last}",
        var last => $"{range.First}-{last}",
    }));

    private static void Append(List<LineRange> ranges, LineRange next)
    {
        if (ranges is [.., var last] && last.First <= next.First && next.First - 1 <= last.Last)
        {
            ranges[^1] = new LineRange(last.First, Math.Max(last.Last, next.Last));
        }
        else
        {
            ranges.Add(next);
        }
    }
}
