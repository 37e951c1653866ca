using Tansu.Broker.Access;
using Tansu.Broker.Leaders;
using Tansu.Broker.Network;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;
using Tansu.Domain;

namespace Tansu.Broker.Producing;

/// <summary>Directs a request's producer to the new leaders of its partitions, if that can fail no record.</summary>
/// <param name="records">The partitions' states.</param>
/// <param name="connection">The producer's connection.</param>
/// <param name="response">The request's response.</param>
/// <param name="isAcknowledged">False with acks=0, where the producer reads no response.</param>
/// <param name="isStoreSlow">Whether brokers advertise aliases to the producers that need them.</param>
internal readonly struct MovedBatches(
    RecordAccess records, ConnectionInfo connection, ProduceResponse response, bool isAcknowledged, bool isStoreSlow)
{
    /// <summary>Whether a valid batch must get NOT_LEADER_OR_FOLLOWER. It may get a hint instead.</summary>
    public bool Rejects(Topic topic, in RecordBatchHeader header, ProduceResponse.PartitionProduceResponse answer)
    {
        var moves = connection.Moves;
        var isSequenced = header.ProducerId >= 0;
        moves.RetriesRequests = isAcknowledged && (isSequenced || connection.Has(Quirk.RetriesWithoutIdempotence));
        if (!moves.RetriesRequests || !moves.IsActive || (isSequenced && IsFirst(topic, answer.Index, header)))
        {
            return false;
        }

        var mayHaveAliases = isSequenced && isStoreSlow && connection.Has(Quirk.NeedsAliases);
        if (mayHaveAliases || !connection.Has(Quirk.FollowsHintsWithoutError))
        {
            // Only an idempotent producer is certain to retry, and to keep its order when it does.
            return isSequenced && moves.Rejects(topic, answer.Index, header.BaseSequence, mayHaveAliases);
        }

        if (moves.HintFor(topic, answer.Index) is { } hint)
        {
            LeaderHints.Add(response, answer, hint);
        }

        return false;
    }

    /// <summary>A first batch is never moved, since the second could take its place at the new leader.</summary>
    private bool IsFirst(Topic topic, int partition, in RecordBatchHeader header) => !PartitionModule.knowsProducer(
        records.NowMs,
        records.ProducerIdExpirationMs,
        header.ProducerId,
        records.ShardOf(topic, partition).Partition(new TopicPartition(topic.Id, partition)));
}
