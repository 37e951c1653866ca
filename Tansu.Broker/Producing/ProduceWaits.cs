using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec.Messages;

namespace Tansu.Broker.Producing;

/// <summary>The waits of a Produce request before its validation: for capacity, metadata and a clock check.</summary>
internal readonly struct ProduceWaits(
    RecordAccess recordAccess, RequestContext context, ProduceRequest request, bool byId, TimeSpan timeout)
{
    /// <summary>Whether any wait is due. Starts to read the metadata log if configurations and ACLs are old.</summary>
    public bool MustWait() => HasUnknownPartition()
        || !recordAccess.RenewConfigsAndAclsAsync().IsCompleted
        || FindSuspectLead() > 0
        || recordAccess.StateBudget.MustWait(CountBatches())
        || recordAccess.Disk is { MustWait: true };

    /// <summary>
    /// Waits for memory, disk space and bandwidth to the store, for a part of the request's timeout. False if there is
    /// no bandwidth. With acks=0 nobody would retry, so such a request keeps waiting for bandwidth.
    /// </summary>
    public async Task<bool> WaitForCapacityAsync(Task admitted)
    {
        context.Connection.HasRecordBacklog |= request.Acks == 0 && !admitted.IsCompleted;
        var limit = timeout / 2;
        var linkLimit = request.Acks == 0
            ? Timeout.InfiniteTimeSpan
            : recordAccess.ProduceWindow?.LongestWait(timeout) ?? limit;
        var onLink = admitted.WaitAsync(linkLimit, recordAccess.TimeProvider, context.Stopping);
        await Task.WhenAll(
            recordAccess.StateBudget.WaitAsync(CountBatches(), limit, context.Stopping),
            recordAccess.Disk?.WaitAsync(limit, context.Stopping) ?? Task.CompletedTask,
            Task.WhenAny(onLink));
        return onLink.Exception is null;
    }

    /// <summary>Reads the metadata log if a partition is unknown, or if configurations and ACLs are old.</summary>
    public Task RefreshMetadataAsync() =>
        HasUnknownPartition() ? recordAccess.CatchUpCatalogAsync() : recordAccess.RenewConfigsAndAclsAsync();

    /// <summary>
    /// Lets a response of the store reveal a frozen clock, since no producer retries INVALID_TIMESTAMP. False if the
    /// store does not respond in time.
    /// </summary>
    public async ValueTask<bool> TryCheckClockAsync()
    {
        if (FindSuspectLead() is > 0 and var leadMs)
        {
            if (!await recordAccess.TryCheckClockAsync(timeout / 2))
            {
                return false;
            }

            context.Connection.CheckedLeadMs = Math.Max(0, leadMs - recordAccess.ClockLagMs);
        }

        return true;
    }

    private long FindSuspectLead() => recordAccess.FindSuspectLead(request, byId, context.Connection.CheckedLeadMs);

    private int CountBatches()
    {
        var batches = 0;
        foreach (var topic in request.TopicData)
        {
            batches += topic.PartitionData.Length;
        }

        return batches;
    }

    private bool HasUnknownPartition()
    {
        foreach (var topic in request.TopicData)
        {
            if (!recordAccess.Knows(byId, topic.TopicId, topic.Name, topic.PartitionData, static one => one.Index))
            {
                return true;
            }
        }

        return false;
    }
}
