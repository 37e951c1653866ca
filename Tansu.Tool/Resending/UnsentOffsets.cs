using Tansu.CommandLine;

namespace Tansu.Tool.Resending;

/// <summary>The offsets that a resend still has to read, as ranges in the order of partitions and offsets.</summary>
/// <param name="ranges">Ranges that do not overlap.</param>
internal sealed class UnsentOffsets(IEnumerable<ResendRange> ranges)
{
    private readonly List<ResendRange> _ranges =
    [
        .. ranges.Where(static range => range.StartOffset < range.EndOffset)
            .OrderBy(static range => range.SourcePartition).ThenBy(static range => range.StartOffset),
    ];

    public IReadOnlyList<ResendRange> Ranges => _ranges;

    /// <summary>Returns a copy of each partition's ranges.</summary>
    public List<ResendRange[]> ByPartition() =>
        [.. _ranges.GroupBy(static range => range.SourcePartition).Select(static group => group.ToArray())];

    /// <summary>Removes offsets of a partition. The end is exclusive.</summary>
    public void Remove(int partition, long from, long end)
    {
        for (var index = _ranges.Count - 1; index >= 0 && _ranges[index].SourcePartition >= partition; index--)
        {
            var range = _ranges[index];
            if (range.SourcePartition > partition || range.StartOffset >= end)
            {
                continue;
            }

            if (range.EndOffset <= from)
            {
                return;
            }

            ResendRange[] rest = [new(partition, range.StartOffset, from), new(partition, end, range.EndOffset)];
            _ranges.RemoveAt(index);
            _ranges.InsertRange(index, rest.Where(static one => one.StartOffset < one.EndOffset));
        }
    }

    /// <summary>Removes some records of a piece, each with the unselected offsets before the next record.</summary>
    public void Remove(IReadOnlyList<RecordCopy> piece, Predicate<RecordCopy> isRemoved)
    {
        for (var index = 0; index < piece.Count; index++)
        {
            var first = piece[index];
            while (index < piece.Count && isRemoved(piece[index]))
            {
                index++;
            }

            var end = index < piece.Count ? piece[index].Offset : piece[^1].Offset + 1;
            if (first.Offset < end)
            {
                Remove(first.SourcePartition, first.Offset, end);
            }
        }
    }

    /// <summary>Formats the ranges for `--resume`.</summary>
    public override string ToString() => string.Join(
        ',', _ranges.Select(static one => $"{one.SourcePartition}:{one.StartOffset}-{one.EndOffset - 1}"));
}
