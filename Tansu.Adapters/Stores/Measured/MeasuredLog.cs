using System.Buffers;

namespace Tansu.Adapters.Stores;

/// <summary>Measures the requests to a log.</summary>
internal sealed class MeasuredLog(IEventLog inner, StoreMeasures measures) : IEventLog
{
    public string Name => inner.Name;

    public Exception? AppendError => inner.AppendError;

    public ILogFiles? Files => inner.Files;

    public bool ReadsManyPayloads => inner.ReadsManyPayloads;

    public ValueTask<AppendOutcome> TryAppendAsync(
        long number, ReadOnlySequence<byte> head, ReadOnlySequence<byte> payload, CancellationToken cancellationToken) =>
        measures.TimeAsync(
            StoreRequestKind.Append,
            head.Length + payload.Length,
            () => inner.TryAppendAsync(number, head, payload, cancellationToken),
            inner);

    public async ValueTask<EntryHeads> ReadHeadsAsync(long after, int maxEntries, CancellationToken cancellationToken)
    {
        var heads = await measures.TimeAsync(StoreRequestKind.ReadEntries, 0, () => inner.ReadHeadsAsync(after, maxEntries, cancellationToken))
            .ConfigureAwait(false);
        measures.Of(StoreRequestKind.ReadEntries).AddBytes(heads.Sum(static head => (long)head.Head.Length));
        return heads;
    }

    public void NoteEntry(EntryHead head) => inner.NoteEntry(head);

    public ValueTask ReadPayloadAsync(long number, int position, Memory<byte> destination, CancellationToken cancellationToken) =>
        measures.TimeAsync(StoreRequestKind.ReadRecords, destination.Length, () => inner.ReadPayloadAsync(number, position, destination, cancellationToken));

    public ValueTask<bool> TryReadPayloadsAsync(
        IReadOnlyList<PayloadRange> ranges, CancellationToken cancellationToken) =>
        measures.TimeAsync(
            StoreRequestKind.ReadRecords,
            ranges.Sum(static range => range.Destination.Length),
            () => inner.TryReadPayloadsAsync(ranges, cancellationToken));

    public ValueTask SaveSnapshotAsync(long number, ReadOnlySequence<byte> content, CancellationToken cancellationToken) =>
        measures.TimeAsync(StoreRequestKind.SaveSnapshot, content.Length, () => inner.SaveSnapshotAsync(number, content, cancellationToken));

    public async ValueTask<Snapshot?> LoadSnapshotAsync(long belowNumber, CancellationToken cancellationToken)
    {
        var found = await measures.TimeAsync(StoreRequestKind.LoadSnapshot, 0, () => inner.LoadSnapshotAsync(belowNumber, cancellationToken))
            .ConfigureAwait(false);
        measures.Of(StoreRequestKind.LoadSnapshot).AddBytes(found?.Content.Length ?? 0);
        return found;
    }

    public ValueTask TrimAsync(long below, CancellationToken cancellationToken) =>
        measures.TimeAsync(StoreRequestKind.Trim, 0, () => inner.TrimAsync(below, cancellationToken));

    public ValueTask<long> SealAsync(long below, CancellationToken cancellationToken) =>
        inner.SealAsync(below, cancellationToken);

    public ValueTask<bool> EraseAsync(long below, bool isUrgent, CancellationToken cancellationToken) =>
        measures.TimeAsync(StoreRequestKind.Trim, 0, () => inner.EraseAsync(below, isUrgent, cancellationToken));

    public ValueTask<long?> FindBehindEndAsync(long last, CancellationToken cancellationToken) =>
        inner.FindBehindEndAsync(last, cancellationToken);

    public ValueTask DisposeAsync() => inner.DisposeAsync();
}
