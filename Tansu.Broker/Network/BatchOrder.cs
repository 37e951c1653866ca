using Tansu.Codec.Messages;
using Tansu.Codec.Records;
using Tansu.Domain;
using static Tansu.Domain.ProduceRules;

namespace Tansu.Broker.Network;

/// <summary>
/// Keeps a connection's missing batches for <see cref="ProduceRules"/>. A batch counts as missing from its arrival
/// until its submission, so no handler can reject or drop one unnoticed. Thread-safe.
/// </summary>
internal sealed class BatchOrder
{
    private const int MaxGaps = 4096;
    private const int MaxTopicNameLength = 249;

    private readonly Dictionary<Key, Sequences> _gaps = [];

    /// <summary>The number of missing batches beyond <see cref="MaxGaps"/>.</summary>
    private int _untracked;
    private bool _hasUnknownGap;

    /// <summary>Notes the batches of a request before its handler sees them.</summary>
    /// <exception cref="Codec.CloseConnectionException">Too many batches are missing.</exception>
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
                throw new Codec.CloseConnectionException(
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
                        var key = new Key(topic.Name ?? "", topic.TopicId, partition.Index, header.ProducerId);
                        _gaps.Remove(key, out var missing);
                        _untracked += TryKeep(key, arrive(_hasUnknownGap, SequencesOf(header), missing)) ? 0 : 1;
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

    /// <summary>Returns the sequences of a batch that is not classified yet.</summary>
    public static Sequences SequencesOf(in RecordBatchHeader header) =>
        new(header.ProducerEpoch, false, header.BaseSequence, Sequence.add(header.LastSequence, 1), Arrival.Untracked);

    /// <inheritdoc cref="submit"/>
    public Sequences Submit(in Key key, Standing standing, Sequences batch)
    {
        lock (_gaps)
        {
            if (!_gaps.Remove(key, out var missing) && _untracked > 0)
            {
                _untracked--;
                return batch;
            }

            batch = submit(standing, batch, missing);
            TryKeep(key, batch.IsGuarded ? missing : default);
            return batch;
        }
    }

    /// <inheritdoc cref="settle"/>
    public void Settle(in Key key, AppendReply outcome, Response response, Sequences batch)
    {
        lock (_gaps)
        {
            _gaps.Remove(key, out var missing);
            TryKeep(key, settle(outcome, response, batch, missing));
        }
    }

    private bool TryKeep(in Key key, Sequences missing) =>
        missing.Arrival != Arrival.Untracked && _gaps.Count < MaxGaps && _gaps.TryAdd(key, missing);

    /// <summary>A producer and a partition. As in the request, either the topic's name or its id is empty.</summary>
    public readonly record struct Key(string TopicName, Guid TopicId, int Partition, long ProducerId);
}
