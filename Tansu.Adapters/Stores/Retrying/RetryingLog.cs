using System.Buffers;

namespace Tansu.Adapters.Stores;

/// <summary>A log of a <see cref="RetryingStore"/>. Only brokers erase entries, so commands can only trim.</summary>
internal sealed class RetryingLog(IEventLog inner, StorePatience patience) : IEventLog
{
    public string Name => inner.Name;

    public Exception? AppendError => inner.AppendError;

    public bool ReadsManyPayloads => inner.ReadsManyPayloads;

    public ValueTask<AppendOutcome> TryAppendAsync(
        long number,
        ReadOnlySequence<byte> head,
        ReadOnlySequence<byte> payload,
        CancellationToken cancellationToken) =>
        inner.TryAppendAsync(number, head, payload, cancellationToken);

    public ValueTask<EntryHeads> ReadHeadsAsync(long after, int maxEntries, CancellationToken cancellationToken) =>
        patience.SendAsync(() => inner.ReadHeadsAsync(after, maxEntries, cancellationToken), cancellationToken);

    public ValueTask ReadPayloadAsync(
        long number, int position, Memory<byte> destination, CancellationToken cancellationToken) =>
        patience.SendAsync(
            () => inner.ReadPayloadAsync(number, position, destination, cancellationToken), cancellationToken);

    public ValueTask<bool> TryReadPayloadsAsync(
        IReadOnlyList<PayloadRange> ranges, CancellationToken cancellationToken) =>
        patience.SendAsync(() => inner.TryReadPayloadsAsync(ranges, cancellationToken), cancellationToken);

    public ValueTask SaveSnapshotAsync(
        long number, ReadOnlySequence<byte> content, CancellationToken cancellationToken) =>
        patience.SendAsync(() => inner.SaveSnapshotAsync(number, content, cancellationToken), cancellationToken);

    public ValueTask<Snapshot?> LoadSnapshotAsync(long belowNumber, CancellationToken cancellationToken) =>
        patience.SendAsync(() => inner.LoadSnapshotAsync(belowNumber, cancellationToken), cancellationToken);

    public ValueTask TrimAsync(long below, CancellationToken cancellationToken) =>
        patience.SendAsync(() => inner.TrimAsync(below, cancellationToken), cancellationToken);

    public ValueTask<long?> FindBehindEndAsync(long last, CancellationToken cancellationToken) =>
        patience.SendAsync(() => inner.FindBehindEndAsync(last, cancellationToken), cancellationToken);

    public ValueTask DisposeAsync() => inner.DisposeAsync();
}
