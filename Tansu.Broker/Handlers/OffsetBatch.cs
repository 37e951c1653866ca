using Tansu.Codec;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>Collects the offsets of an OffsetCommit or a TxnOffsetCommit, and the outcome for each partition.</summary>
/// <param name="byId">Whether the request identifies topics by id.</param>
internal sealed class OffsetBatch(bool byId)
{
    private readonly List<ErrorCode> _errors = [];
    private int _next;

    /// <summary>The offsets of partitions that exist and that the client may read.</summary>
    public List<OffsetToCommit> Offsets { get; } = [];

    /// <summary>Whether the request names a partition that does not exist.</summary>
    public bool HasUnknownPartition => _errors.Contains(ErrorCode.UnknownTopicOrPartition);

    /// <summary>Adds the request's next partition, with the result of looking up its topic.</summary>
    public void Add((Topic? Topic, ErrorCode Error) found, int partition, long offset, int epoch, string? metadata)
    {
        if (found.Topic is not { } topic)
        {
            _errors.Add(found.Error);
        }
        else if (!topic.Has(partition))
        {
            _errors.Add(ErrorCode.UnknownTopicOrPartition);
        }
        else
        {
            _errors.Add(ErrorCode.None);
            Offsets.Add(new OffsetToCommit(new TopicPartition(topic.Id, partition), offset, epoch, metadata ?? ""));
        }
    }

    /// <summary>Records the group's reply to <see cref="Offsets"/>, or else the error that applies to all.</summary>
    public void Complete(GroupReply? reply, ErrorCode error)
    {
        var refusals = (reply as GroupReply.OffsetsJudged)?.refusals;
        var submitted = 0;
        for (var index = 0; index < _errors.Count; index++)
        {
            if (_errors[index] == ErrorCode.None)
            {
                _errors[index] = refusals is null ? error : ForVersion(Groups.ErrorOf(refusals[submitted++]));
            }
        }
    }

    /// <summary>Returns the outcome for the next partition, in the order of <see cref="Add"/>.</summary>
    public ErrorCode NextError() => _errors[_next++];

    private ErrorCode ForVersion(ErrorCode error) =>
        error == ErrorCode.UnknownTopicId && !byId ? ErrorCode.UnknownTopicOrPartition : error;
}
