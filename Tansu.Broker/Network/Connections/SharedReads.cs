using Tansu.Codec;
using Tansu.Log;

namespace Tansu.Broker.Network;

/// <summary>
/// Lets the read requests that queue on one connection share a read of the store. They still run one at a time, but
/// each needs only the writes from before its arrival, and those of earlier requests on the connection.
/// </summary>
internal sealed class SharedReads
{
    private bool _followsWrite;
    private long _writesEnded;

    /// <summary>Returns the <see cref="RequestTicket.ReadArrival"/> of a request that starts now.</summary>
    /// <param name="apiKey">The request's API.</param>
    /// <param name="arrival">The <see cref="ReadOrder"/> by which the whole request had arrived.</param>
    public long? ArrivalOf(short apiKey, long arrival)
    {
        if (!IsRead(apiKey))
        {
            _followsWrite = true;
            return null;
        }

        if (_followsWrite)
        {
            // Another broker may have finished that write in other logs, as with the markers of a transaction.
            _writesEnded = ReadOrder.Now;
            _followsWrite = false;
        }

        return Math.Max(arrival, _writesEnded);
    }

    /// <summary>Metadata may create topics, but the log decides that, and this broker's state then has them.</summary>
    private static bool IsRead(short apiKey) => apiKey
        is ApiKeys.ApiVersions or ApiKeys.Metadata or ApiKeys.FindCoordinator or ApiKeys.DescribeCluster
        or ApiKeys.Fetch or ApiKeys.ListOffsets or ApiKeys.OffsetForLeaderEpoch or ApiKeys.DescribeProducers
        or ApiKeys.OffsetFetch or ApiKeys.ListGroups or ApiKeys.DescribeGroups or ApiKeys.ConsumerGroupDescribe
        or ApiKeys.ShareGroupDescribe or ApiKeys.DescribeShareGroupOffsets or ApiKeys.StreamsGroupDescribe
        or ApiKeys.ListTransactions or ApiKeys.DescribeTransactions or ApiKeys.DescribeTopicPartitions
        or ApiKeys.DescribeConfigs or ApiKeys.ListConfigResources or ApiKeys.DescribeLogDirs or ApiKeys.DescribeAcls
        or ApiKeys.DescribeClientQuotas or ApiKeys.DescribeUserScramCredentials or ApiKeys.ListPartitionReassignments;
}
