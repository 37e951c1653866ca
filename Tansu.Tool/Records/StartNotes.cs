using Tansu.Client;

namespace Tansu.Tool.Records;

/// <summary>Tells the user of `cat consume --from OFFSET` where that offset has no record.</summary>
internal sealed class StartNotes(long offset, TextWriter errors)
{
    private const int MaxNotes = 10;

    private readonly HashSet<TopicPartition> _awaited = [];
    private int _count;

    /// <summary>Takes the offset at which a partition is really read.</summary>
    public void Start(TopicPartition partition, long start)
    {
        if (start > offset)
        {
            Note(MissingOffsets.Deleted(partition, offset, start));
        }
        else if (start == offset)
        {
            _awaited.Add(partition);
        }
    }

    /// <summary>Takes the offset of each record that was read.</summary>
    public void Read(TopicPartition partition, long found)
    {
        if (_awaited.Count > 0 && _awaited.Remove(partition) && found > offset)
        {
            Note(MissingOffsets.Gap(partition, offset, found));
        }
    }

    /// <summary>Takes the position at which reading has ended.</summary>
    public void End(TopicPartition partition, long position)
    {
        if (position > offset && _awaited.Remove(partition))
        {
            Note(MissingOffsets.Gap(partition, offset, null));
        }
    }

    private void Note(string text)
    {
        if (++_count <= MaxNotes + 1)
        {
            errors.WriteLine($"note: {(_count <= MaxNotes ? text : $"further partitions also lack offset {offset}")}");
        }
    }
}
