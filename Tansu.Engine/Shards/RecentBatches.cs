using System.Runtime.CompilerServices;
using Tansu.Domain;

namespace Tansu.Engine;

/// <summary>
/// Remembers the offsets of the newest idempotent batches of all shards, so that a late retry finds its original. Java
/// sends any number of batches to a new leader before its requests to the old one time out. Safe for any thread.
/// </summary>
/// <param name="capacityBytes">The memory limit. The oldest batches are forgotten first.</param>
public sealed class RecentBatches(long capacityBytes)
{
    private const int BatchBytes = 24;

    /// <summary>Blocks are allocated on demand, and a lookup holds the lock for only one of them.</summary>
    private const int BlockBatches = 1024;

    /// <summary>Twice the longest default delivery timeout, that of librdkafka.</summary>
    private const int RetryMs = 600_000;

    private readonly Lock _lock = new();
    private readonly Block?[] _blocks = new Block?[Math.Max(1, capacityBytes / BatchBytes / BlockBatches)];
    private long _added;

    /// <summary>Returns the memory limit that goes with a limit for the state.</summary>
    public static long BytesBeside(long stateBytes) => Math.Min(24 << 20, stateBytes / 24);

    /// <summary>Remembers the idempotent batches of a committed entry.</summary>
    public void Add(IReadOnlyList<ShardEvent> events)
    {
        lock (_lock)
        {
            for (var index = 0; index < events.Count; index++)
            {
                if (events[index] is ShardEvent.BatchAppended { batch: { ProducerId: >= 0 } batch })
                {
                    var key = KeyOf(
                        batch.Partition, batch.ProducerId, batch.ProducerEpoch, batch.BaseSequence,
                        batch.LastOffsetDelta, batch.Length);
                    Add(key, new Original(batch.BaseOffset, batch.MaxTimestampMs));
                }
            }
        }
    }

    /// <summary>Remembers the last batches of active producers, for a broker that has not read their entries.</summary>
    public void Add(ShardState state, long nowMs)
    {
        foreach (var (partition, log) in state.Partitions)
        {
            foreach (var (producerId, producer) in log.Producers)
            {
                if (nowMs - producer.LastTimeMs > RetryMs)
                {
                    continue;
                }

                lock (_lock)
                {
                    foreach (var batch in producer.Batches)
                    {
                        var key = KeyOf(partition, producerId, producer.Epoch, batch.BaseSequence, 0, length: 0);
                        Add(key, new Original(batch.BaseOffset, MaxTimestampMs: long.MinValue));
                    }
                }
            }
        }
    }

    /// <summary>
    /// Finds a batch with this producer, these sequences and this size; null if none is remembered. A batch that was
    /// learned from a state has no size or timestamp, and matches by its first sequence.
    /// </summary>
    public Original? Find(
        TopicPartition partition, long producerId, short epoch, int baseSequence, int lastOffsetDelta, int length) =>
        Find(KeyOf(partition, producerId, epoch, baseSequence, lastOffsetDelta, length))
        ?? Find(KeyOf(partition, producerId, epoch, baseSequence, 0, length: 0));

    private void Add(ulong key, Original original)
    {
        var block = _blocks[_added / BlockBatches % _blocks.Length] ??= new Block();
        var place = _added++ % BlockBatches;
        block.Keys[place] = key;
        block.Originals[place] = original;
    }

    private Original? Find(ulong key)
    {
        var newest = Volatile.Read(ref _added) / BlockBatches;
        for (var number = newest; number >= 0 && number > newest - _blocks.Length; number--)
        {
            lock (_lock)
            {
                if (_blocks[number % _blocks.Length] is { } block && block.Keys.LastIndexOf(key) is >= 0 and var place)
                {
                    return block.Originals[place];
                }
            }
        }

        return null;
    }

    /// <summary>Returns a 64-bit hash. Zero marks an unused place, so the lowest bit is always set.</summary>
    private static ulong KeyOf(
        TopicPartition partition, long producerId, short epoch, int baseSequence, int lastOffsetDelta, int length)
    {
        var topic = Unsafe.BitCast<Guid, UInt128>(partition.TopicId.Value);
        ReadOnlySpan<long> parts =
        [
            (long)topic, (long)(topic >> 64), partition.Partition, producerId, epoch, baseSequence, lastOffsetDelta,
            length,
        ];
        var key = 0UL;
        foreach (var part in parts)
        {
            key = (key ^ (ulong)part) * 0x9E3779B97F4A7C15;
            key ^= key >> 32;
        }

        return key | 1;
    }

    /// <summary>A stored batch's first offset, and its largest timestamp in milliseconds since 1970.</summary>
    public readonly record struct Original(long BaseOffset, long MaxTimestampMs);

    private sealed class Block
    {
        public ulong[] Keys { get; } = new ulong[BlockBatches];

        public Original[] Originals { get; } = new Original[BlockBatches];
    }
}
