using Microsoft.FSharp.Collections;
using Tansu.Adapters.Links;
using Tansu.Adapters.Threads;
using Tansu.Codec;
using Tansu.Domain;

namespace Tansu.Engine.Shares;

/// <summary>
/// Carries members' requests to the holders of their partitions. Records never travel here, only offsets.
/// </summary>
internal sealed class ShareLinks
{
    private const string Service = "share-session";
    private const string LastChances = "share-last-chances";

    private readonly Peers _peers;
    private readonly ShareLockTable _table;

    /// <summary>Serves the requests of other brokers from this broker's locks.</summary>
    public ShareLinks(Peers peers, ShareLockTable table)
    {
        _peers = peers;
        _table = table;
        peers.Serve(Service, ServeAsync);
        peers.Serve(LastChances, (_, request) => Task.FromResult<ReadOnlyMemory<byte>>(
            new[] { byte.CreateSaturating(table.CountLastChances(DecodeAsk(request))) }));
    }

    /// <summary>Counts a member's last chances at the linked brokers. A silent broker counts as having none.</summary>
    public async Task<int> CountLastChancesAsync(ShareAsk member, TimeSpan timeout)
    {
        var request = Encode(member);
        var calls = _peers.Linked.Select(peer => _peers.CallAsync(peer, LastChances, request, timeout)).ToArray();
        await Task.WhenAll(calls).Settled();
        return calls.Sum(static call => call.IsCompletedSuccessfully ? call.Result.Span[0] : 0);
    }

    /// <summary>Asks a holder; null if there is no link with it.</summary>
    public async Task<ShareAnswer?> TryAskAsync(Guid holderId, ShareAsk ask, TimeSpan timeout)
    {
        if (_peers.FindFit(holderId) is not { } peer)
        {
            return null;
        }

        try
        {
            // The commit of a fetch's acknowledgements so spares the holder a read for the same fetch's records.
            var end = _table.EndOf(ask.GroupId);
            var sentAt = end.Now;
            var answer = DecodeAnswer(await _peers.CallAsync(peer, Service, Encode(ask), timeout));
            end.Note(sentAt, answer.EndEntry);
            return answer;
        }
        catch (LinkException)
        {
            return ShareAnswer.Of(ShareOutcome.Unavailable);
        }
    }

    private async Task<ReadOnlyMemory<byte>> ServeAsync(Peer peer, ReadOnlyMemory<byte> request)
    {
        var ask = DecodeAsk(request) with { Sender = peer.Card };
        var end = _table.EndOf(ask.GroupId);
        var cameAt = end.Now;
        return Encode(await _table.AskAsync(ask) with { EndEntry = end.Since(cameAt) });
    }

    internal static byte[] Encode(ShareAsk ask)
    {
        using var writer = new KafkaWriter();
        writer.WriteString(ask.GroupId, compact: true);
        writer.WriteString(ask.MemberId, compact: true);
        writer.WriteUuid(ask.Partition.TopicId.Value);
        writer.WriteInt32(ask.Partition.Partition);
        writer.WriteBoolean(ask.Wish is not null);
        if (ask.Wish is { } wish)
        {
            writer.WriteInt64(wish.WishedFrom);
            writer.WriteInt64(wish.WishedBelow);
            writer.WriteInt32(wish.MostRecords);
            writer.WriteInt64(wish.BatchRestFrom);
        }

        writer.WriteInt64(ask.EndEntry);
        Write(writer, [.. ask.Acknowledgements.Select(static one =>
            new ShareRange(one.FirstAcknowledged, one.LastAcknowledged, (short)one.Verdict))]);
        Write(writer, ask.Gaps);
        writer.WriteBoolean(ask.ReleasesAll);
        writer.WriteInt64(ask.Session);
        writer.WriteInt64(ask.AgeMs);
        writer.WriteInt16(ask.MostDeliveries);
        return writer.ToArray();
    }

    internal static ShareAsk DecodeAsk(ReadOnlyMemory<byte> bytes)
    {
        var reader = new KafkaReader(bytes);
        return new ShareAsk(
            reader.ReadString(compact: true),
            reader.ReadString(compact: true),
            new TopicPartition(TopicId.NewTopicId(reader.ReadUuid()), reader.ReadInt32()))
        {
            Wish = reader.ReadBoolean()
                ? new ShareWish(reader.ReadInt64(), reader.ReadInt64(), reader.ReadInt32(), reader.ReadInt64())
                : null,
            EndEntry = reader.ReadInt64(),
            Acknowledgements = [.. ReadRanges(ref reader).Select(static one =>
                new Acknowledgement(one.First, one.Last, (AcknowledgeType)one.Deliveries))],
            Gaps = ReadRanges(ref reader),
            ReleasesAll = reader.ReadBoolean(),
            Session = reader.ReadInt64(),
            AgeMs = reader.ReadInt64(),
            MostDeliveries = reader.ReadInt16(),
        };
    }

    internal static ReadOnlyMemory<byte> Encode(ShareAnswer answer)
    {
        using var writer = new KafkaWriter();
        writer.WriteInt8((sbyte)answer.Outcome);
        Write(writer, answer.Acquired);
        writer.WriteInt64(answer.EndEntry);
        return writer.ToArray();
    }

    internal static ShareAnswer DecodeAnswer(ReadOnlyMemory<byte> bytes)
    {
        var reader = new KafkaReader(bytes);
        return new ShareAnswer((ShareOutcome)reader.ReadInt8(), ReadRanges(ref reader))
        {
            EndEntry = reader.ReadInt64(),
        };
    }

    private static void Write(KafkaWriter writer, FSharpList<ShareRange> ranges)
    {
        writer.WriteCount(ranges.Length, compact: true);
        foreach (var range in ranges)
        {
            writer.WriteInt64(range.First);
            writer.WriteInt64(range.Last);
            writer.WriteInt16(range.Deliveries);
        }
    }

    private static FSharpList<ShareRange> ReadRanges(ref KafkaReader reader)
    {
        var ranges = new ShareRange[reader.ReadArrayCount(compact: true, elementBytes: 18)];
        for (var index = 0; index < ranges.Length; index++)
        {
            ranges[index] = new ShareRange(reader.ReadInt64(), reader.ReadInt64(), reader.ReadInt16());
        }

        return ListModule.OfArray(ranges);
    }
}
