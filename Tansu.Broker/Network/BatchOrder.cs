using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;
using Tansu.Domain;

namespace Tansu.Broker.Network;

/// <summary>
/// Tracks a connection's sequenced batches until they join its command chain. A batch counts as missing from its
/// arrival until its submission, so no handler can reject or drop one unnoticed. Thread-safe.
/// </summary>
internal sealed class BatchOrder
{
    private const int MaxGaps = 4096;
    private const int MaxTopicNameLength = 249;

    /// <summary>Clients retry at least once a second, so a real gap is reported between these times.</summary>
    private const long OvertakingMs = 1000, DisorderMs = 10_000;

    private readonly Dictionary<Key, Gap> _gaps = [];

    /// <summary>The number of missing batches beyond <see cref="MaxGaps"/>.</summary>
    private int _untracked;
    private bool _hasUnknownGap;
    private Key? _disordered;
    private long _disorderSinceMs;

    /// <summary>Notes the batches of a request before its handler sees them.</summary>
    /// <exception cref="KafkaFormatException">Too many batches are missing, so the connection must close.</exception>
    public void Arrive(ProduceRequest request)
    {
        if (!IsTracked(request))
        {
            return;
        }

        lock (_gaps)
        {
            if (_untracked > 0)
            {
                throw new KafkaFormatException(
                    $"batches for more than {MaxGaps} partitions were rejected, so the client must reconnect");
            }

            foreach (var topic in request.TopicData)
            {
                foreach (var partition in topic.PartitionData)
                {
                    if (topic.Name is not { Length: > MaxTopicNameLength }
                        && RecordBatchHeader.TryRead(partition.Records.Joined().Span, out var header)
                        && header.ProducerId >= 0)
                    {
                        Arrive(new Key(topic.Name ?? "", topic.TopicId, partition.Index, header.ProducerId), header);
                    }
                }
            }
        }
    }

    /// <summary>Whether a request's producer can retry by sequence. It cannot with acks=0 or as a mirror.</summary>
    public static bool IsTracked(ProduceRequest request) => request.Acks is -1 or 1;

    /// <summary>Notes a request that was rejected or dropped unread. Any later batch may follow its batches.</summary>
    public void NoteUnreadRequest()
    {
        lock (_gaps)
        {
            _hasUnknownGap = true;
            _gaps.Clear();
        }
    }

    /// <summary>Classifies a batch at its submission. It counts as missing until <see cref="Forget"/>.</summary>
    /// <returns>Null if the batch is not tracked, so that its retry could not be recognized.</returns>
    public BatchArrival? Submit(in Key key, int baseSequence)
    {
        lock (_gaps)
        {
            if (_gaps.TryGetValue(key, out var gap))
            {
                return gap.FirstSequence == baseSequence ? gap.Arrival : BatchArrival.AfterGap;
            }

            if (_untracked == 0)
            {
                return BatchArrival.InOrder;
            }

            _untracked--;
            return null;
        }
    }

    /// <summary>Stops tracking a producer's batches, because the log keeps their order from here on.</summary>
    public void Forget(in Key key)
    {
        lock (_gaps)
        {
            _gaps.Remove(key);
        }
    }

    /// <summary>
    /// Notes a batch that is out of order. True at first, when it may only have overtaken its predecessor. The Java
    /// producer sends to a new leader while the old one is still committing, and retries only after that commit.
    /// </summary>
    public bool MayHaveOvertaken(in Key key, long nowMs)
    {
        lock (_gaps)
        {
            if (_disordered is null || nowMs - _disorderSinceMs is < 0 or >= DisorderMs)
            {
                (_disordered, _disorderSinceMs) = (key, nowMs);
            }

            return nowMs - _disorderSinceMs < OvertakingMs;
        }
    }

    /// <summary>Notes that a batch was in order, so that the next leader move counts as new.</summary>
    public void NoteInOrder(in Key key)
    {
        lock (_gaps)
        {
            _disordered = _disordered == key ? null : _disordered;
        }
    }

    private void Arrive(in Key key, in RecordBatchHeader header)
    {
        var isKnown = _gaps.TryGetValue(key, out var gap);
        if (!isKnown && _gaps.Count == MaxGaps)
        {
            _untracked++;
            return;
        }

        var next = Sequence.add(header.LastSequence, 1);
        isKnown &= gap.Epoch == header.ProducerEpoch;
        if (isKnown && header.BaseSequence == gap.NextSequence)
        {
            _gaps[key] = gap with { NextSequence = next };
            return;
        }

        var arrival = isKnown && header.BaseSequence == gap.FirstSequence ? BatchArrival.Retried
            : _hasUnknownGap ? BatchArrival.AfterGap
            : BatchArrival.InOrder;
        _gaps[key] = new Gap(header.ProducerEpoch, header.BaseSequence, next, arrival);
    }

    /// <summary>A producer and a partition. As in the request, either the topic's name or its id is empty.</summary>
    public readonly record struct Key(string TopicName, Guid TopicId, int Partition, long ProducerId);

    /// <summary>Consecutive batches that may not be in the log, with the arrival of the first one.</summary>
    private readonly record struct Gap(short Epoch, int FirstSequence, int NextSequence, BatchArrival Arrival);
}
