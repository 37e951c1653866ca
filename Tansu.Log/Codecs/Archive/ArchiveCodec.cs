using Tansu.Codec;
using Tansu.Codec.Records;
using Tansu.Codec.Storage;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>Converts the archive's events, its references and the pages of aborted transactions.</summary>
internal static class ArchiveCodec
{
    public static ArchiveChangedEvent ToStored(ArchiveChange change) => new()
    {
        Kind = (sbyte)change.Kind,
        Runs = Array.ConvertAll(change.Runs, ToStoredRun<ArchiveChangedEvent.Run>),
        Producers = Array.ConvertAll(change.Producers, static one => new ArchiveChangedEvent.PartitionProducers
        {
            TopicId = one.Item1.TopicId.Value,
            Partition = one.Item1.Partition,
            ProducerIds = one.Item2,
        }),
        Names = change.Names,
    };

    public static ArchiveChange FromStored(ArchiveChangedEvent stored) => new(
        KindOf(stored.Kind),
        Array.ConvertAll(stored.Runs, FromStored),
        Array.ConvertAll(stored.Producers, static one => (ShardCodec.Key(one.TopicId, one.Partition), one.ProducerIds)),
        stored.Names);

    public static RecalledEvent ToStored(ArchiveRow row) => new()
    {
        Kind = (sbyte)RowCodec.KindOf(row),
        Key = RowCodec.EncodeKey(row.Key),
        Value = RowCodec.EncodeValue(row),
    };

    public static ArchiveRow FromStored(RecalledEvent stored) =>
        RowCodec.Decode(KindOf(stored.Kind), stored.Key, stored.Value);

    public static AbortedArchivedEvent ToStored(AbortedMove move) => new()
    {
        TopicId = move.Partition.TopicId.Value,
        Partition = move.Partition.Partition,
        MovedCount = move.MovedCount,
        Replaced = Array.ConvertAll(move.Replaced, ToStoredPage<AbortedArchivedEvent.AbortedPage>),
        Page = ToStoredPage<AbortedArchivedEvent.AbortedPage>(move.Page),
    };

    public static AbortedMove FromStored(AbortedArchivedEvent stored) => new(
        ShardCodec.Key(stored.TopicId, stored.Partition),
        stored.MovedCount,
        Array.ConvertAll(stored.Replaced, FromStored),
        FromStored(stored.Page));

    public static TStored ToStoredRun<TStored>(ArchiveRun run)
        where TStored : IStoredRun, new() => new()
        {
            Kind = (sbyte)run.Kind,
            Name = run.Index.ObjectName,
            Position = run.Index.Position,
            Length = run.Index.Length,
            Checksum = run.Index.Checksum,
            ClientCount = run.ClientCount,
            MaxProducerId = run.MaxProducerId,
            OldestMs = run.OldestMs,
            NewestMs = run.NewestMs,
            RenewedAtMs = run.RenewedAtMs,
        };

    public static ArchiveRun FromStored(IStoredRun run) => new(
        KindOf(run.Kind),
        new ArchiveExtent(run.Name, run.Position, run.Length, run.Checksum),
        run.ClientCount,
        run.MaxProducerId,
        run.OldestMs,
        run.NewestMs,
        run.RenewedAtMs);

    public static TStored ToStoredPage<TStored>(AbortedPage page)
        where TStored : IStoredAbortedPage, new() => new()
        {
            Name = page.Extent.ObjectName,
            Position = page.Extent.Position,
            Length = page.Extent.Length,
            Checksum = page.Extent.Checksum,
            TransactionCount = page.Count,
            FirstOffset = page.FirstOffset,
            LastOffset = page.LastOffset,
            RemovedBelow = page.RemovedBelow,
        };

    public static AbortedPage FromStored(IStoredAbortedPage page) => new(
        new ArchiveExtent(page.Name, page.Position, page.Length, page.Checksum),
        page.TransactionCount,
        page.FirstOffset,
        page.LastOffset,
        page.RemovedBelow);

    /// <summary>Appends a page with these transactions to the content of an object.</summary>
    public static AbortedPage WritePage(string objectName, MemoryStream content, AbortedTransaction[] aborted)
    {
        var bytes = Encode(new AbortedPageContent
        {
            Transactions = Array.ConvertAll(aborted, static one => new AbortedPageContent.Aborted
            {
                ProducerId = one.ProducerId,
                FirstOffset = one.FirstOffset,
                LastOffset = one.LastOffset,
                LastStableOffset = one.LastStableOffset,
            }),
        });
        var firstOffset = aborted.Min(static one => one.FirstOffset);
        return new(Append(objectName, content, bytes), aborted.Length, firstOffset, aborted[^1].LastOffset, 0);
    }

    /// <summary>Decodes the transactions that a page still stands for.</summary>
    /// <exception cref="KafkaFormatException">The page is corrupt.</exception>
    public static AbortedTransaction[] DecodePage(AbortedPage page, ReadOnlyMemory<byte> bytes) =>
    [
        .. from one in Decode<AbortedPageContent>(Verified(bytes, page.Extent.Checksum)).Transactions
           where one.LastOffset >= page.RemovedBelow
           select new AbortedTransaction(one.ProducerId, one.FirstOffset, one.LastOffset, one.LastStableOffset),
    ];

    public static ArchiveExtent Append(string objectName, MemoryStream content, byte[] bytes)
    {
        var extent = new ArchiveExtent(objectName, (int)content.Length, bytes.Length, (int)Crc32C.Compute(bytes));
        content.Write(bytes);
        return extent;
    }

    public static byte[] Encode<T>(T message)
        where T : IStoredMessage<T>
    {
        using var writer = new KafkaWriter();
        EventFrame.WriteVersioned(writer, message);
        return writer.ToArray();
    }

    public static T Decode<T>(ReadOnlyMemory<byte> bytes)
        where T : IMessage<T>
    {
        var reader = new KafkaReader(bytes);
        return EventFrame.Read<T>(ref reader);
    }

    public static ReadOnlyMemory<byte> Verified(ReadOnlyMemory<byte> bytes, int checksum) =>
        (int)Crc32C.Compute(bytes.Span) == checksum
            ? bytes
            : throw new KafkaFormatException("its checksum does not match");

    private static ArchiveKind KindOf(sbyte stored) => Enum.IsDefined((ArchiveKind)stored)
        ? (ArchiveKind)stored
        : throw new KafkaFormatException($"the archive has rows of unknown kind {stored}");
}
