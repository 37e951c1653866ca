using Tansu.Adapters.Stores;
using Tansu.Broker.Core;
using Tansu.Broker.Memory;
using Tansu.Broker.Requests;
using Tansu.Broker.Settings;
using Tansu.Broker.Usage;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Domain.Writers;
using Tansu.Engine;
using Tansu.Engine.Reading;
using Tansu.Engine.Schemas;
using Tansu.Engine.Work;
using Tansu.Log;

namespace Tansu.Broker.Access;

/// <summary>Topics, with the budgets and counters that producing and fetching need.</summary>
internal sealed class RecordAccess(
    BrokerAccess common,
    FetchMemory fetchMemory,
    RecordTraffic produced,
    RecordTraffic fetched,
    BrokerUsage usage,
    long firstProducerIdSinceStart) : TopicAccess(common)
{
    /// <summary>Whether the cluster has ever had a second node, to which a partition's leader could move.</summary>
    public bool MayLeadersMove => Cluster.Catalog.Nodes.Count > 1;

    /// <summary>Whether a producer's id is older than this broker's start, or a topic was deleted recently.</summary>
    public bool MayBeRestored(long producerId) => producerId < firstProducerIdSinceStart
        || !Cluster.Catalog.TopicsBeingRemoved.IsEmpty
        || Cluster.Shards.Any(static shard => !shard.Replica.Current.State.RemovedTopics.IsEmpty);

    /// <summary>Whether a topic that a request found before is still in the catalog.</summary>
    public bool StillHas(Topic topic) => Cluster.Catalog.TopicsById.ContainsKey(topic.Id);

    /// <summary>
    /// The name of a topic in the records of __consumer_offsets. As in Kafka, a client that may read these records
    /// learns all names in them.
    /// </summary>
    public string? NameInOffsets(TopicId topicId) => TopicDirectory.Find(byId: true, topicId.Value, name: null)?.Name;

    /// <summary>The schemas by which records are validated.</summary>
    public SchemaRegistry Schemas => Cluster.Schemas;

    /// <summary>The memory for checking records.</summary>
    public WorkBudget Work => Cluster.Work;

    /// <summary>Whether the log has room for another line about a refused request.</summary>
    public bool MayLogRefusal() => Refusals.MayWrite();

    /// <inheritdoc cref="Cluster.ProduceWindow"/>
    public ProduceWindow? ProduceWindow => Cluster.ProduceWindow;

    public FetchPace FetchPace => field ??= new(Cluster.Cache.Ahead.CapacityBytes, TimeProvider);

    /// <inheritdoc cref="Cluster.Disk"/>
    public DiskRoom? Disk => Cluster.Disk;

    /// <inheritdoc cref="Cluster.StateBudget"/>
    public StateBudget StateBudget => Cluster.StateBudget;

    /// <summary>The records that this broker has acknowledged to producers.</summary>
    public RecordTraffic Produced => produced;

    /// <inheritdoc cref="Cluster.ProducerIdExpirationMs"/>
    public long ProducerIdExpirationMs => Cluster.ProducerIdExpirationMs;

    /// <summary>The memory budget for records that are being read or sent, over all connections.</summary>
    public FetchMemory FetchMemory => fetchMemory;

    /// <inheritdoc cref="Cluster.Waiters"/>
    public PartitionWaiters Waiters => Cluster.Waiters;

    /// <summary>The records that this broker has read for consumers.</summary>
    public RecordTraffic Fetched => fetched;

    /// <summary>The store's time; 0 if unknown. It also reveals a clock that has lagged since the start.</summary>
    public long StoreTimeMs => Cluster.StoreClock?.StoreTime?.ToUnixTimeMilliseconds() ?? 0;

    /// <inheritdoc cref="StoreClock.WallClockLag"/>
    public long ClockLagMs => (long)(Cluster.StoreClock?.WallClockLag.TotalMilliseconds ?? 0);

    /// <summary>
    /// Finds a timestamp so far ahead that the broker's clock may have been frozen. Returns its lead in milliseconds,
    /// or 0. Of a valid timestamp, only the lead beyond <paramref name="checkedLeadMs"/> counts.
    /// </summary>
    public long FindSuspectLead(ProduceRequest request, bool byId, long checkedLeadMs)
    {
        var nowMs = NowMs;
        foreach (var data in request.TopicData)
        {
            var newestMs = nowMs;
            var isSequenced = false;
            foreach (var partition in data.PartitionData)
            {
                if (!partition.Records.IsNull && RecordBatchHeader.TryRead(partition.Records[0].Span, out var header))
                {
                    newestMs = Math.Max(newestMs, Math.Max(header.BaseTimestamp, header.MaxTimestamp));
                    isSequenced |= header.ProducerId >= 0;
                }
            }

            var leadMs = newestMs - nowMs;
            if (leadMs > 0 && TopicDirectory.Find(byId, data.TopicId, data.Name) is { } topic)
            {
                var configs = ConfigsOf(topic);
                var isSuspect = ClockLag.isSuspectLead(leadMs, checkedLeadMs, HarmfulLagMs(configs, isSequenced));
                var isInvalid = !configs.UsesLogAppendTime
                    && newestMs > configs.BatchLimits(nowMs, ClockLagMs, allowsZstd: true).LatestTimestampMs;
                if (isSuspect || isInvalid)
                {
                    return leadMs;
                }
            }
        }

        return 0;
    }

    /// <inheritdoc cref="ClockLag.harmfulMs"/>
    public long HarmfulLagMs(TopicSettings configs, bool isSequenced) =>
        ClockLag.harmfulMs(configs.AppendTimeRetentionMs, isSequenced ? ProducerIdExpirationMs : -1);

    /// <summary>Reads the store's time and the catalog's end. False if the store did not respond in time.</summary>
    public async Task<bool> TryCheckClockAsync(TimeSpan timeout)
    {
        // Without links, the catch-up itself goes to the store.
        var checking = Cluster.Peers is null ? null : Cluster.TryCheckClockAsync(timeout);
        return await CatchUpCatalogWithinAsync(timeout) && (checking is null || await checking);
    }

    /// <inheritdoc cref="Cluster.WasDeletedBeforeAppendAsync"/>
    public ValueTask<bool> WasDeletedBeforeAppendAsync(ClusterShard shard, TopicId topicId, TimeSpan timeout) =>
        Cluster.WasDeletedBeforeAppendAsync(shard, topicId, timeout);

    /// <summary>Begins to count the partitions of a fetch by their topics.</summary>
    public TopicCounter CountFetch(RequestContext context) => new(usage, context, isProduce: false);

    /// <summary>Counts a produce request by its topics. The response has the request's partitions in order.</summary>
    public void CountProduce(RequestContext context, ProduceRequest request, ProduceResponse response, bool byId)
    {
        var counter = new TopicCounter(usage, context, isProduce: true);
        for (var index = 0; index < response.Responses.Length; index++)
        {
            var (sent, answers) = (request.TopicData[index], response.Responses[index].PartitionResponses);
            var isKnown = !byId && answers is [{ ErrorCode: ErrorCode.None }, ..];
            var topic = isKnown ? sent.Name : TopicDirectory.Find(byId, sent.TopicId, sent.Name)?.Name;
            for (var partition = 0; partition < answers.Length; partition++)
            {
                var (batches, error) = (sent.PartitionData[partition].Records, answers[partition].ErrorCode);
                var isPlain = error == ErrorCode.None && request.Acks != CopiedBatches.Acks;
                counter.Add(topic, isPlain ? RecordTraffic.RecordsIn(batches) : 0, batches.Length, error);
            }
        }

        counter.Flush();
    }
}
