using Tansu.Codec.Records;
using Tansu.Domain;

namespace Tansu.Broker.Aliases;

/// <summary>
/// Chooses the batches of a connection that get NOT_LEADER_OR_FOLLOWER, so that their producer asks for Metadata. The
/// producer asks only for the topic of such a batch, so each topic needs one.
/// </summary>
/// <param name="isByPartition">
/// Whether each partition gets one. No request then waits for a commit, so a producer soon reaches all of many topics.
/// </param>
internal sealed class Redirection(bool isByPartition)
{
    private const int MaxRefused = 1024;

    private readonly Dictionary<(TopicId, int), (int Partition, int NextSequence)?> _refused = [];
    private int _refusedBefore;
    private bool _takesTopics = true;

    /// <summary>
    /// Ends a period, and returns whether the redirection continues. It takes further topics while it still finds
    /// several, and then stays for a period in which the batches behind its last refusals arrive.
    /// </summary>
    public bool TryContinue()
    {
        var continues = _takesTopics;
        (_takesTopics, _refusedBefore) = (_refused.Count > _refusedBefore + 1, _refused.Count);
        return continues;
    }

    /// <summary>
    /// Refuses the first batch of a topic, and the batches that were sent behind it to the same partition. One of these
    /// could otherwise count as the producer's first, and the refused records would be lost.
    /// </summary>
    public bool Refuses(TopicId topic, int partition, in RecordBatchHeader header)
    {
        var key = (topic, isByPartition ? partition : -1);
        var isKnown = _refused.TryGetValue(key, out var last);
        if (isKnown ? last == (partition, header.BaseSequence) : _takesTopics && _refused.Count < MaxRefused)
        {
            _refused[key] = (partition, unchecked(header.LastSequence + 1) & int.MaxValue);
            return true;
        }

        if (last?.Partition == partition)
        {
            // The producer has begun again on this connection.
            _refused[key] = null;
        }

        return false;
    }
}
