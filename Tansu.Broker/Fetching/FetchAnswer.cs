using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Broker.Fetching;

/// <summary>Gathers the partitions of a fetch's response: all of them, or only the changed ones in a session.</summary>
internal sealed class FetchAnswer(FetchScope scope)
{
    private readonly List<FetchResponse.FetchableTopicResponse> _topics = [];
    private readonly List<FetchResponse.PartitionData> _partitions = [];
    private FetchKey _topic;

    /// <summary>Adds the data of a partition, unless the client already knows it.</summary>
    public void Add(FetchPartition partition, FetchResponse.PartitionData data)
    {
        var isNews = data.Records.Length > 0
            || data.ErrorCode != ErrorCode.None
            || data.HighWatermark != partition.SentHighWatermark
            || data.LogStartOffset != partition.SentLogStartOffset;
        if (data.ErrorCode == ErrorCode.None)
        {
            partition.SentHighWatermark = data.HighWatermark;
            partition.SentLogStartOffset = data.LogStartOffset;
        }
        else
        {
            // Repeat the error in each response until it is over, even if the offsets stay the same.
            partition.SentHighWatermark = -1;
        }

        if (scope.IsIncremental && !isNews)
        {
            return;
        }

        if (data.Records.Length > 0 || data.ErrorCode != ErrorCode.None)
        {
            // A partition with an error also goes to the end of the order, so that it does not hold up the others.
            scope.Served(partition);
        }

        var topic = partition.Key with { Partition = 0 };
        if (_partitions.Count > 0 && topic != _topic)
        {
            CloseTopic();
        }

        _topic = topic;
        _partitions.Add(data);
    }

    /// <summary>The response.</summary>
    public FetchResponse Build()
    {
        if (_partitions.Count > 0)
        {
            CloseTopic();
        }

        return new FetchResponse { SessionId = scope.SessionId, Responses = [.. _topics] };
    }

    private void CloseTopic()
    {
        _topics.Add(new FetchResponse.FetchableTopicResponse
        {
            Topic = _topic.TopicName ?? "",
            TopicId = _topic.TopicId,
            Partitions = [.. _partitions],
        });
        _partitions.Clear();
    }
}
