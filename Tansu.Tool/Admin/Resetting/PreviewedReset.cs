using Tansu.Client;

namespace Tansu.Tool.Admin;

/// <summary>A reset as its preview showed it. The broker checks it again in the entry that sets the offsets.</summary>
/// <param name="Rows">The committed and the new offset of each partition.</param>
/// <param name="HadMembers">Whether the preview showed members.</param>
internal sealed record PreviewedReset(Dictionary<TopicPartition, OffsetReset.Row> Rows, bool HadMembers)
{
    private const long NoOffset = -1;

    /// <summary>The new offsets.</summary>
    public Dictionary<TopicPartition, long> Offsets =>
        Rows.ToDictionary(static one => one.Key, static one => one.Value.After);

    /// <summary>The committed offsets that the preview showed for these rows.</summary>
    public long[] SeenOf(OffsetReset.Row[] rows) => Array.ConvertAll(rows, SeenOf);

    /// <summary>Compares the preview with the group's present offsets and members.</summary>
    /// <exception cref="OffsetReset.NotResettableException">The reset would not do what was shown.</exception>
    public void Require(OffsetReset.Row[] present, int members)
    {
        var change = members > 0 && !HadMembers
            ? "a consumer has joined"
            : present.Select(ChangeOf).FirstOrDefault(static one => one is not null);
        if (change is not null)
        {
            throw new OffsetReset.NotResettableException(
                $"nothing was changed, because {change} since the preview. Cancel, and preview it again");
        }
    }

    private long SeenOf(OffsetReset.Row row) => Rows[row.Partition].Before ?? NoOffset;

    private string? ChangeOf(OffsetReset.Row row)
    {
        var (place, wanted) = ($"{row.Partition.Topic}:{row.Partition.Partition}", Rows[row.Partition].After);
        return row.After != wanted ? $"offset {wanted} of {place} has been deleted"
            : Domain.GroupRejoin.matchesPreview(HadMembers, SeenOf(row), wanted, row.Before ?? NoOffset) ? null
            : row.Before is { } committed ? $"the group has moved on to offset {committed} of {place}"
            : $"its committed offset in {place} has been deleted";
    }
}
