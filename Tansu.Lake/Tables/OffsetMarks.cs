using System.Globalization;

namespace Tansu.Lake.Tables;

/// <summary>Reads and writes the marks that say which records of a topic a table has.</summary>
/// <remarks>
/// A restored topic begins with the records of its origins. Their marks count for these records, and move with them.
/// So the writers of all topics that share a record agree on whether it is a row.
/// </remarks>
internal sealed class OffsetMarks(TableSettings settings)
{
    /// <summary>The mark with the leader epoch of the last promotion that the topic's rows agree with.</summary>
    public string EpochMark { get; } = $"promotion.{settings.TopicId:N}";

    /// <summary>The ids of the topics from which a table has records.</summary>
    public static IEnumerable<Guid> TopicsOf(Dictionary<string, long> marks) => marks.Keys
        .Where(name => name.StartsWith("offset.", StringComparison.Ordinal))
        .Select(static name => Guid.ParseExact(name.Split('.')[1], "N"))
        .Distinct();

    /// <summary>The offset at which each partition goes on. A partition without a mark is left out.</summary>
    public Dictionary<int, long> Read(Dictionary<string, long> marks)
    {
        var prefixes = settings.Origins.Select(static one => one.TopicId).Append(settings.TopicId).Select(PrefixOf);
        return prefixes
            .SelectMany(prefix => marks.Keys
                .Where(name => name.StartsWith(prefix, StringComparison.Ordinal))
                .Select(name => int.Parse(name.AsSpan(prefix.Length), CultureInfo.InvariantCulture)))
            .Distinct()
            .ToDictionary(static partition => partition, partition => NextOffset(marks, partition));
    }

    /// <summary>Adds the marks for a partition's next offset to a commit.</summary>
    public void Write(Dictionary<string, long> marks, TableChange change, int partition, long offset)
    {
        change.Marks[NameOf(settings.TopicId, partition)] = offset;
        if (settings.PromotionEpoch > marks.GetValueOrDefault(EpochMark))
        {
            change.Marks[EpochMark] = settings.PromotionEpoch;
        }

        foreach (var origin in settings.Origins)
        {
            var (name, shared) = (NameOf(origin.TopicId, partition), Math.Min(offset, EndOf(origin, partition)));
            if (shared > marks.GetValueOrDefault(name))
            {
                change.Marks[name] = shared;
            }
        }
    }

    /// <summary>Adds the marks with which a partition goes on at an offset that it may have passed.</summary>
    public void SetBack(Dictionary<string, long> marks, TableChange change, int partition, long offset)
    {
        Write(marks, change, partition, offset);
        foreach (var origin in settings.Origins.Where(origin => EndOf(origin, partition) > offset))
        {
            change.Marks[NameOf(origin.TopicId, partition)] = offset;
        }
    }

    /// <summary>The highest mark of each partition among the table's other topic ids.</summary>
    public Dictionary<int, long> ReadForeign(Dictionary<string, long> marks) => marks
        .Where(mark => mark.Key.StartsWith("offset.", StringComparison.Ordinal)
            && !mark.Key.StartsWith(PrefixOf(settings.TopicId), StringComparison.Ordinal))
        .GroupBy(static mark => int.Parse(mark.Key.Split('.')[^1], CultureInfo.InvariantCulture))
        .ToDictionary(static same => same.Key, static same => same.Max(static mark => mark.Value));

    private static string PrefixOf(Guid topicId) => $"offset.{topicId:N}.";

    private static string NameOf(Guid topicId, int partition) =>
        PrefixOf(topicId) + partition.ToString(CultureInfo.InvariantCulture);

    private static long EndOf(TableOrigin origin, int partition) => origin.Ends.ElementAtOrDefault(partition);

    /// <summary>A mark vouches for all records of its topic before it, also for those of older origins.</summary>
    private long NextOffset(Dictionary<string, long> marks, int partition) => settings.Origins
        .Select(origin =>
            Math.Min(marks.GetValueOrDefault(NameOf(origin.TopicId, partition)), EndOf(origin, partition)))
        .Append(marks.GetValueOrDefault(NameOf(settings.TopicId, partition)))
        .Max();
}
