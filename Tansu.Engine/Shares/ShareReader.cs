using Microsoft.FSharp.Collections;
using Tansu.Codec;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Engine.Reading;

namespace Tansu.Engine.Shares;

/// <summary>
/// Acquires records of one partition for a member, and reads their batches. Locks are taken by offset before anything
/// is read, so the holder reads nothing. Acquired offsets that are not sent are given back.
/// </summary>
/// <param name="shares">The broker's coordinator.</param>
/// <param name="member">A request that names the group, the member and the partition, and says when it came.</param>
/// <param name="reader">The reader of the partition's shard.</param>
/// <param name="log">The partition's state, which stays the same throughout.</param>
/// <param name="settings">The group's settings.</param>
public sealed class ShareReader(
    ShareCoordinator shares, ShareAsk member, RecordsReader reader, Partition log, ShareSettings settings)
{
    private readonly long _endOffset =
        settings.ReadsCommitted ? PartitionModule.lastStableOffset(log) : log.HighWatermark;

    /// <summary>The records that are locked for the member, with the number of this delivery.</summary>
    public FSharpList<ShareRange> Acquired { get; private set; } = [];

    /// <summary>
    /// Whether the member had a record for the last time during this fetch. The fetch then takes no other such record,
    /// since the first one's lock may end with the member's death.
    /// </summary>
    public bool HadLastChance { get; set; }

    /// <summary>Whether the acquired records reach the end of the log, or begin in the cache.</summary>
    public bool IsLive => LastAcquired.Last + 1 >= _endOffset || reader.IsCached(log, Acquired.Head.First);

    private ShareRange LastAcquired => ListModule.Last(Acquired);

    /// <summary>Locks the first free records. Asks no holder if the group has finished all records.</summary>
    /// <param name="maxRecords">The most records.</param>
    /// <param name="hasRecords">Whether the fetch has records of another partition.</param>
    public async ValueTask<ShareOutcome> AcquireAsync(int maxRecords, bool hasRecords = false)
    {
        if (shares.Find(member.GroupId, member.Partition) is not { } progress
            || SharePartitionModule.unfinished(log.LogStartOffset, _endOffset, progress) is not { IsEmpty: false } left)
        {
            return ShareOutcome.Done;
        }

        HadLastChance = HadLastChance || (!hasRecords && ShareTurns.awaitLastChance(settings, left)
            && await shares.CountLastChancesAsync(member) > 0);
        var mostDeliveries = ShareTurns.mostDeliveries(settings, hasRecords, HadLastChance);
        var wish = new ShareWish(log.LogStartOffset, _endOffset, maxRecords, Absent.Offset);
        (var outcome, Acquired) = await shares.AskAsync(member with { Wish = wish, MostDeliveries = mostDeliveries });

        // A client fetches from several brokers at once. Each locks before it counts, so one of two sees the other.
        if (!Acquired.IsEmpty && ShareTurns.isLastChance(settings, Acquired.Head)
            && await shares.CountLastChancesAsync(member) > 1)
        {
            await GiveBackAsync();
        }

        return outcome;
    }

    /// <summary>The memory for the first chunk, and for all that a read takes. A chunk is read as a whole.</summary>
    /// <remarks>May read an index page, and fails as <see cref="ReadAsync"/> does.</remarks>
    public async ValueTask<(long MinBytes, long MaxBytes)> BytesToHoldAsync(int maxBytes, CancellationToken token)
    {
        var chunks = await reader.Index.ChunksAtAsync(log, Acquired.Head.First, token);
        var first = chunks.IndexOf(Acquired.Head.First);
        long minBytes = first < chunks.Count ? chunks[first].Length : 1;
        var bytes = minBytes;
        var last = LastAcquired.Last;
        for (var next = first + 1; bytes < maxBytes && next < chunks.Count && chunks[next].BaseOffset <= last; next++)
        {
            bytes += chunks[next].Length;
        }

        return (minBytes, bytes);
    }

    /// <summary>
    /// Reads the batches of the acquired records. Afterwards <see cref="Acquired"/> has only the records in them.
    /// </summary>
    /// <param name="limits">Limits for the number of bytes.</param>
    /// <param name="wantsWholeBatches">Whether the member wants the rest of the last batch too.</param>
    /// <param name="lease">Protects the returned bytes until it is disposed.</param>
    /// <param name="cancellationToken">Abandons the read.</param>
    /// <remarks>Fails as <see cref="RecordsReader"/> does. The caller then calls <see cref="GiveBackAsync"/>.</remarks>
    public async ValueTask<RecordBytes> ReadAsync(
        ReadLimits limits, bool wantsWholeBatches, RecordLease lease, CancellationToken cancellationToken)
    {
        var (first, last) = (Acquired.Head.First, LastAcquired);
        var read = await reader.ReadAsync(log, first, last.Last + 1, limits, lease, cancellationToken);
        var readBelow = first;
        if (read.Length == 0 && limits.AtLeastOneBatch)
        {
            // Compaction has removed all these records. The gap may be far longer, and ends at the next batch.
            var next = await reader.ReadAsync(log, first, _endOffset, new ReadLimits(1, true), lease, cancellationToken);
            readBelow = RecordBatchHeader.TryRead(next[0].Span, out var header) ? header.BaseOffset : _endOffset;
        }

        var aborted = settings.ReadsCommitted
            ? PartitionModule.abortedBetween(
                first, last.Last + 1, await reader.Index.WithAbortedAsync(log, first, read, cancellationToken))
            : [];
        var (records, batches) = Visible(read, aborted, ref readBelow);
        if (wantsWholeBatches && last.Deliveries == 1 && batches is [.., var final] && final.Last > last.Last)
        {
            var wish = new ShareWish(log.LogStartOffset, final.Last + 1, int.MaxValue, last.Last + 1);
            var rest = await shares.AskAsync(member with { Wish = wish });
            Acquired = ShareRangeModule.overlay(Acquired, rest.Acquired);
        }

        await KeepAsync(ShareLocks.deliver(Acquired, ListModule.OfSeq(batches), readBelow));
        return records;
    }

    /// <summary>Gives all acquired records back. Their delivery does not count.</summary>
    public ValueTask GiveBackAsync() => KeepAsync(ShareLocks.deliver(Acquired, [], 0));

    private async ValueTask KeepAsync(ShareDelivery delivery)
    {
        Acquired = delivery.Delivered;
        if (delivery.Undelivered.Length > 0 || !delivery.GapsFound.IsEmpty)
        {
            await shares.AskAsync(member with { Acknowledgements = delivery.Undelivered, Gaps = delivery.GapsFound });
        }
    }

    /// <summary>
    /// The batches with acquired records, and the offsets of all read batches that the group may see.
    /// </summary>
    private (RecordBytes Records, List<ShareRange> Batches) Visible(
        RecordBytes read, AbortedTransaction[] aborted, ref long readBelow)
    {
        var (slices, batches, rest) = (new List<ReadOnlyMemory<byte>>(), new List<ShareRange>(), Acquired);
        for (var index = 0; index < read.Count; index++)
        {
            var (start, end) = (0, -1);
            foreach (var batch in new RecordBatches(read[index]))
            {
                var header = batch.Header;
                readBelow = header.LastOffset + 1;
                if (header.IsControl || header.RecordCount == 0 || (header.IsTransactional && IsAborted(header, aborted)))
                {
                    continue;
                }

                batches.Add(new ShareRange(header.BaseOffset, header.LastOffset, 0));
                while (!rest.IsEmpty && rest.Head.Last < header.BaseOffset)
                {
                    rest = rest.Tail;
                }

                if (!rest.IsEmpty && rest.Head.First <= header.LastOffset)
                {
                    // Neighbouring batches stay one slice.
                    if (batch.Position == end)
                    {
                        slices.RemoveAt(slices.Count - 1);
                    }
                    else
                    {
                        start = batch.Position;
                    }

                    end = batch.Position + batch.TotalLength;
                    slices.Add(read[index][start..end]);
                }
            }
        }

        return (new RecordBytes([.. slices], slices.Count), batches);
    }

    private static bool IsAborted(RecordBatchHeader header, AbortedTransaction[] aborted) => Array.Exists(
        aborted, one => one.ProducerId == header.ProducerId && one.FirstOffset <= header.LastOffset && header.BaseOffset < one.LastOffset);
}
