using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Fetching;

/// <summary>A partition as a fetch names it: with a topic id (version 13 and later) or a name, never both.</summary>
internal readonly record struct FetchKey(string? TopicName, Guid TopicId, int Partition);

/// <summary>
/// A partition of a fetch with the client's last request for it. In a session it also has the last reply, since
/// incremental responses leave out unchanged partitions.
/// </summary>
internal sealed class FetchPartition(FetchKey key)
{
    /// <summary>The partition's name in the request.</summary>
    public FetchKey Key => key;

    /// <summary>The first offset to read.</summary>
    public long FetchOffset { get; private set; }

    /// <summary>The most bytes to read from this partition.</summary>
    public int MaxBytes { get; private set; }

    /// <summary>The leader epoch that the client knows; -1 if it sends none.</summary>
    public int CurrentLeaderEpoch { get; private set; }

    /// <summary>The last high watermark sent to the client; -1 before the first response.</summary>
    public long SentHighWatermark { get; set; } = -1;

    /// <summary>The last log start offset sent to the client; -1 before the first response.</summary>
    public long SentLogStartOffset { get; set; } = -1;

    /// <summary>The topic, as found for the current request; null if there is none.</summary>
    public Topic? Topic { get; set; }

    /// <summary>The error if there is no topic; NONE otherwise.</summary>
    public ErrorCode TopicError { get; set; }

    /// <summary>The number of records in the current response, if that has any.</summary>
    public long RecordCount { get; set; }

    /// <summary>Makes the consumer look for the partition's new leader, unless there is another error.</summary>
    public void Redirect()
    {
        if (Topic is not null)
        {
            Topic = null;
            TopicError = ErrorCode.NotLeaderOrFollower;
        }
    }

    /// <summary>Takes over the client's new request for the partition.</summary>
    public void Want(FetchRequest.FetchPartition wanted)
    {
        FetchOffset = wanted.FetchOffset;
        MaxBytes = Math.Max(0, wanted.PartitionMaxBytes);
        CurrentLeaderEpoch = wanted.CurrentLeaderEpoch;
    }
}
