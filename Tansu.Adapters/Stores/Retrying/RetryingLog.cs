using System.Buffers;

namespace Tansu.Adapters.Stores;

/// <summary>A log of a <see cref="RetryingStore"/>. Only brokers erase entries, so commands can only trim.</summary>
internal sealed class RetryingLog(IEventLog inner, StorePatience patience) : IEventLog
{
    public string Name => inner.Name;

    public Exception? AppendError => inner.AppendError;

    public bool ReadsManyPayloads => inner.ReadsManyPayloads;

    public ValueTask<AppendOutcome> TryAppendAsync(
        long number, ReadOnlySequence<byte> head, ReadOnlySequence<byte> payload, CancellationToken token) =>
        inner.TryAppendAsync(number, head, payload, token);

    public ValueTask<EntryHeads> ReadHeadsAsync(long after, int maxEntries, CancellationToken token) =>
        patience.SendAsync(() => inner.ReadHeadsAsync(after, maxEntries, token), token);

    public ValueTask ReadPayloadAsync(long number, int position, Memory<byte> destination, CancellationToken token) =>
        patience.SendAsync(() => inner.ReadPayloadAsync(number, position, destination, token), token);

    public ValueTask<bool> TryReadPayloadsAsync(IReadOnlyList<PayloadRange> ranges, CancellationToken token) =>
        patience.SendAsync(() => inner.TryReadPayloadsAsync(ranges, token), token);

    public ValueTask SaveSnapshotAsync(long number, ReadOnlySequence<byte> content, CancellationToken token) =>
        patience.SendAsync(() => inner.SaveSnapshotAsync(number, content, token), token);

    public ValueTask<Snapshot?> LoadSnapshotAsync(long belowNumber, CancellationToken token) =>
        patience.SendAsync(() => inner.LoadSnapshotAsync(belowNumber, token), token);

    public ValueTask TrimAsync(long below, CancellationToken token) =>
        patience.SendAsync(() => inner.TrimAsync(below, token), token);

    public ValueTask<long?> FindBehindEndAsync(long last, CancellationToken token) =>
        patience.SendAsync(() => inner.FindBehindEndAsync(last, token), token);

    public ValueTask DisposeAsync() => inner.DisposeAsync();
}
