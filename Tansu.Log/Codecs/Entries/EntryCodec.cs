using Tansu.Adapters.Stores;
using Tansu.Codec;
using Tansu.Codec.Storage;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>A decoded entry.</summary>
internal sealed record Entry<TEvent>(CommitId CommitId, long TimeMs, IReadOnlyList<TEvent> Events, string? LinkAddress)
{
    /// <summary>The id of the previous entry; unknown below format level 4.</summary>
    public CommitId Previous { get; init; }

    /// <summary>The encoded state with which a restore or a fork has replaced the log's; otherwise null.</summary>
    public ReadOnlyMemory<byte>? Restored { get; init; }

    /// <summary>The note of a standby, a switch or a promotion; otherwise null.</summary>
    public StandbyNote? Note { get; init; }

    /// <summary>The position of this entry, which has the given number.</summary>
    public LogPosition PositionAt(long number) => new(CommitId.WriterNonce, number, TimeMs);

    /// <summary>The lineage after this entry, which has the given number.</summary>
    public Lineage Extend(Lineage before, long number) => StandbyNote.Extend(before, PositionAt(number), Note);
}

/// <summary>
/// Encodes and decodes heads of entries, and snapshots. A head is a <see cref="LevelMark"/>, an
/// <see cref="EntryHeader"/>, the events, and a <see cref="HeadChecksum"/>. A snapshot is a <see cref="LevelMark"/>, a
/// <see cref="SnapshotHeader"/>, and the state.
/// </summary>
internal sealed class EntryCodec<TState, TEvent>(ILogCodec<TState, TEvent> codec, string logName)
{
    /// <summary>
    /// The longest array in a stored message. Higher than in requests: the log would be lost if a broker could write an
    /// array that brokers refuse to read.
    /// </summary>
    internal const int MaxStoredElements = 100_000_000;

    /// <summary>Equal strings of a longer head are read as one, since it may list the topics of many members.</summary>
    private const int LargeHeadBytes = 1024 * 1024;

    /// <summary>Encodes a head. Brokers that cannot read its format level never append after it.</summary>
    public ReadOnlyMemory<byte> EncodeEntry(
        CommitId commitId, CommitId previous, long timeMs, List<TEvent> events, string? linkAddress = null)
    {
        using var writer = Begin(commitId, previous, timeMs, events.Count, linkAddress);
        foreach (var happened in events)
        {
            codec.WriteEvent(writer, happened);
        }

        return HeadChecksum.Seal(writer);
    }

    /// <summary>Encodes a head that replaces the log's whole state.</summary>
    public ReadOnlyMemory<byte> EncodeRestored(CommitId commitId, CommitId previous, long timeMs, TState state)
    {
        using var writer = Begin(commitId, previous, timeMs, eventCount: 1, linkAddress: null);
        EventFrame.WriteRestored(writer, EncodeState(state));
        return HeadChecksum.Seal(writer);
    }

    /// <summary>Encodes a head with a note, and then events. Without a list, the head replaces the state.</summary>
    public ReadOnlyMemory<byte> EncodeNoted(
        CommitId commitId, CommitId previous, long timeMs, StandbyNote note, List<TEvent>? events, TState after)
    {
        using var writer = Begin(commitId, previous, timeMs, 1 + (events?.Count ?? 1), linkAddress: null);
        EventFrame.WriteNote(writer, note.ToStored());
        events?.ForEach(happened => codec.WriteEvent(writer, happened));
        if (events is null)
        {
            EventFrame.WriteRestored(writer, EncodeState(after));
        }

        return HeadChecksum.Seal(writer);
    }

    /// <summary>Encodes a state. Equal states give equal bytes.</summary>
    public byte[] EncodeState(TState state)
    {
        using var content = new KafkaWriter();
        codec.WriteState(content, state);
        return content.ToArray();
    }

    /// <summary>The state with which an entry replaces the log's; null for an ordinary entry.</summary>
    /// <exception cref="StoreRefusedException">A newer Tansu wrote the state.</exception>
    public TState? RestoredBy(Entry<TEvent> entry, long number)
    {
        if (entry.Restored is not { } content)
        {
            return default;
        }

        try
        {
            var reader = new KafkaReader(content, MaxStoredElements);
            return codec.ReadState(ref reader);
        }
        catch (KafkaFormatException malformed)
        {
            throw Unreadable(number, malformed);
        }
    }

    /// <exception cref="StoreRefusedException">The entry is damaged, or a newer Tansu wrote it.</exception>
    public Entry<TEvent> DecodeEntry(EntryHead head)
    {
        try
        {
            var reader = new KafkaReader(HeadChecksum.Open(head.Head), MaxStoredElements)
            {
                Strings = head.Head.Length > LargeHeadBytes ? [] : null,
            };
            var header = LevelMark.ReadHeader<EntryHeader>(ref reader);
            var events = new List<TEvent>(Math.Clamp(header.EventCount, 0, reader.Remaining));
            var note = EventFrame.ReadNote(ref reader);
            var count = header.EventCount - (note is null ? 0 : 1);
            var restored = count == 1 ? EventFrame.ReadRestored(ref reader) : null;
            for (var index = 0; index < count && restored is null; index++)
            {
                events.Add(codec.ReadEvent(ref reader));
            }

            reader.RequireEnd();
            var commitId = new CommitId(header.WriterNonce, header.CommitNumber);
            return new Entry<TEvent>(commitId, header.TimeMs, events, header.LinkAddress)
            {
                Previous = new CommitId(header.PreviousNonce, header.PreviousCommitNumber),
                Restored = restored?.State,
                Note = note is null ? null : StandbyNote.Of(note),
            };
        }
        catch (KafkaFormatException malformed)
        {
            throw Unreadable(head.Number, malformed);
        }
    }

    /// <returns>The writer that holds the snapshot. The caller disposes it.</returns>
    public KafkaWriter EncodeSnapshot(Published<TState> published)
    {
        var writer = new KafkaWriter();
        LevelMark.WriteHeader(writer, new SnapshotHeader
        {
            EntryNumber = published.EntryNumber,
            TimeMs = published.TimeMs,
            WriterNonce = published.CommitId.WriterNonce,
            CommitNumber = published.CommitId.CommitNumber,
            Lineage = published.Lineage.Timelines.IsEmpty ? [] : LineageCodec.Encode(published.Lineage),
        });
        codec.WriteState(writer, published.State);
        return writer;
    }

    /// <exception cref="KafkaFormatException">The snapshot cannot be used.</exception>
    public Published<TState> DecodeSnapshot(ReadOnlyMemory<byte> content)
    {
        var reader = new KafkaReader(content, MaxStoredElements);
        var header = LevelMark.ReadHeader<SnapshotHeader>(ref reader);
        try
        {
            var state = codec.ReadState(ref reader);
            reader.RequireEnd();
            return new Published<TState>(state, header.EntryNumber, header.TimeMs)
            {
                CommitId = new CommitId(header.WriterNonce, header.CommitNumber),
                Lineage = LineageCodec.Decode(header.Lineage) ?? Lineages.unknownUntil(header.TimeMs),
            };
        }
        catch (ArgumentException damage)
        {
            // A key occurs twice, which the state's dictionaries refuse.
            throw new KafkaFormatException(damage.Message, damage);
        }
    }

    private static KafkaWriter Begin(
        CommitId commitId, CommitId previous, long timeMs, int eventCount, string? linkAddress)
    {
        var writer = new KafkaWriter();
        var header = new EntryHeader
        {
            WriterNonce = commitId.WriterNonce,
            CommitNumber = commitId.CommitNumber,
            TimeMs = timeMs,
            EventCount = eventCount,
            PreviousNonce = previous.WriterNonce,
            PreviousCommitNumber = previous.CommitNumber,
            LinkAddress = linkAddress,
        };
        LevelMark.WriteHeader(writer, header);
        return writer;
    }

    private StoreRefusedException Unreadable(long number, KafkaFormatException malformed) => new(
        $"entry {number} of log {logName} cannot be read: {malformed.Message.TrimEnd('.')}. Either a newer version of "
        + "Tansu wrote it (start that version), or it is corrupt (restore the store from a backup).",
        malformed);
}
