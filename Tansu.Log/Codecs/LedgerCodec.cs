using Tansu.Adapters.Stores;
using Tansu.Codec;
using Tansu.Codec.Records;
using Tansu.Codec.Storage;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>Converts the ledger, its changes and the rows of its parts to their stored form and back.</summary>
internal static class LedgerCodec
{
    public static LedgerChangedEvent ToStored(LedgerChange change) => new()
    {
        OldParts = Array.ConvertAll(change.OldParts, ToStored<LedgerChangedEvent.Part>),
        NewParts = Array.ConvertAll(change.NewParts, ToStored<LedgerChangedEvent.Part>),
        Filed = Array.ConvertAll(
            change.Filed, static one => new LedgerChangedEvent.Reference { Name = one.Item1, Count = one.Item2 }),
        ListedMs = change.ListedMs,
    };

    public static LedgerChange FromStored(LedgerChangedEvent stored) => new(
        Array.ConvertAll(stored.OldParts, FromStored),
        Array.ConvertAll(stored.NewParts, FromStored),
        Array.ConvertAll(stored.Filed, static one => (one.Name, one.Count)),
        stored.ListedMs);

    public static ShardSnapshot.LedgerPart[] ToSnapshot(Ledger ledger) =>
        Array.ConvertAll(ledger.Parts, ToStored<ShardSnapshot.LedgerPart>);

    public static Ledger FromSnapshot(ShardSnapshot stored) =>
        new(Array.ConvertAll(stored.LedgerParts, FromStored), stored.ListedBeforeMs);

    /// <summary>Makes a part with these rows, which are ordered by key.</summary>
    public static (LedgerPart Part, byte[] Bytes) Encode(string objectName, long fromMs, LedgerRow[] rows)
    {
        using var writer = new KafkaWriter();
        EventFrame.WriteVersioned(writer, new LedgerPartContent
        {
            TimesMs = Array.ConvertAll(rows, static row => row.Key.TimeMs),
            Writers = Array.ConvertAll(rows, static row => row.Key.Writer),
            Numbers = Array.ConvertAll(rows, static row => row.Key.Number),
            Counts = Array.ConvertAll(rows, static row => row.Count),
            GarbageSinceMs = Array.ConvertAll(rows, static row => row.GarbageSinceMs),
        });
        var bytes = writer.ToArray();
        var garbage = Array.FindAll(rows, static row => row.Count == 0);
        var sinceMs = garbage.Length == 0 ? 0 : garbage.Min(static row => row.GarbageSinceMs);
        var checksum = (int)Crc32C.Compute(bytes);
        var needed = rows.Length - garbage.Length;
        return (new LedgerPart(fromMs, objectName, bytes.Length, checksum, needed, garbage.Length, sinceMs, false), bytes);
    }

    /// <summary>Decodes the rows of a part. The state has their checksum, so no other object passes for them.</summary>
    /// <exception cref="KafkaFormatException">The part is damaged, or of a newer version.</exception>
    public static LedgerRow[] Decode(LedgerPart part, ReadOnlyMemory<byte> bytes)
    {
        if ((int)Crc32C.Compute(bytes.Span) != part.Checksum)
        {
            throw new KafkaFormatException("its checksum does not match");
        }

        var reader = new KafkaReader(bytes);
        var content = EventFrame.Read<LedgerPartContent>(ref reader);
        int[] lengths =
        [
            content.TimesMs.Length, content.Writers.Length, content.Numbers.Length, content.Counts.Length,
            content.GarbageSinceMs.Length,
        ];
        if (Array.Exists(lengths, length => length != part.NeededCount + part.GarbageCount))
        {
            throw new KafkaFormatException("its row count does not match the state");
        }

        var rows = new LedgerRow[lengths[0]];
        for (var index = 0; index < rows.Length; index++)
        {
            var key = new ObjectKey(content.TimesMs[index], content.Writers[index], content.Numbers[index]);
            rows[index] = new LedgerRow(key, content.Counts[index], content.GarbageSinceMs[index]);
        }

        return rows;
    }

    private static TStored ToStored<TStored>(LedgerPart part)
        where TStored : IStoredLedgerPart, new() => new()
        {
            FromMs = part.FromMs,
            Name = part.ObjectName,
            Length = part.Length,
            Checksum = part.Checksum,
            NeededCount = part.NeededCount,
            GarbageCount = part.GarbageCount,
            GarbageSinceMs = part.GarbageSinceMs,
            IsErased = part.IsErased,
        };

    private static LedgerPart FromStored(IStoredLedgerPart part) => new(
        part.FromMs,
        part.Name,
        part.Length,
        part.Checksum,
        part.NeededCount,
        part.GarbageCount,
        part.GarbageSinceMs,
        part.IsErased);
}
