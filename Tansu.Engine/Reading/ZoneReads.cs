using System.Collections.Concurrent;
using Tansu.Adapters.Links;
using Tansu.Adapters.Memory;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Codec;
using Tansu.Domain;

namespace Tansu.Engine.Reading;

/// <summary>
/// Lets the brokers of a zone read a recent data object or entry from the store only once. A single broker, the owner,
/// reads it whole into its cache and serves ranges to the others. A broker without a zone owns all sources, since
/// traffic between zones may cost more than requests. Safe to use from any thread.
/// </summary>
/// <remarks>The bytes are unchecked. A reader that gets none, or damaged ones, asks the store itself.</remarks>
public sealed class ZoneReads
{
    private const string Service = "zone-read";

    /// <summary>The number of the newest sources that count as recent.</summary>
    private const int MaxSources = 1024;

    /// <summary>A longer range would hold up the other messages of its link.</summary>
    private const int MaxRangeBytes = 4 * 1024 * 1024;

    /// <summary>An owner reads at most this many times the bytes that its zone asks for.</summary>
    private const int MaxWaste = 16;

    /// <summary>The longest wait for memory, and then for the owner.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(2);

    private readonly Lock _lock = new();
    private readonly Peers _peers;
    private readonly RecordCache _cache;
    private readonly IBlobStore _blobs;
    private readonly TimeProvider _timeProvider;
    private readonly ConcurrentDictionary<int, IEventLog> _logs = new();
    private readonly Dictionary<CacheKey, Source> _sources = [];
    private readonly Queue<CacheKey> _oldestFirst = new();

    /// <summary>The ranges that this broker waits for. A link may have as many bytes of answers waiting.</summary>
    private readonly ByteBudget _ranges;

    /// <summary>The bytes that this broker may still read as an owner (<see cref="MaxWaste"/>).</summary>
    private long _creditBytes;

    /// <summary>Begins to serve the other brokers.</summary>
    public ZoneReads(Peers peers, RecordCache cache, IBlobStore blobs, TimeProvider timeProvider)
    {
        (_peers, _cache, _blobs, _timeProvider) = (peers, cache, blobs, timeProvider);
        _ranges = new ByteBudget(Math.Max(1, cache.CapacityBytes / 8));
        _creditBytes = cache.CapacityBytes;
        peers.ServeCalls(Service, AnswerAsync);
    }

    /// <summary>Whether other brokers may own a source.</summary>
    internal bool HasPeers => _peers.Self.Rack is not null && _peers.Linked.Count > 0;

    /// <summary>Makes the entries of a shard readable.</summary>
    public void AddLog(int shard, IEventLog log) => _logs[shard] = log;

    /// <summary>Notes the lengths of an entry's payload and data objects, which only its events tell.</summary>
    public void Note(int shard, long entryNumber, IReadOnlyList<ShardEvent> events)
    {
        lock (_lock)
        {
            for (var index = 0; index < events.Count; index++)
            {
                var (name, end) = events[index] switch
                {
                    ShardEvent.BatchAppended { batch: var one } => (one.DataObject, one.Position + one.Length),
                    ShardEvent.MarkerAppended { marker: var one } => (one.DataObject, one.Position + one.Length),
                    _ => (null, 0),
                };
                if (end > 0)
                {
                    Include(new CacheKey(shard, name is null ? entryNumber : 0, name, CacheKey.Whole), end);
                }
            }
        }
    }

    /// <summary>Reads a range by way of its source's owner; false if the caller has to ask the store.</summary>
    /// <param name="source">The key of the whole entry or data object.</param>
    /// <param name="position">The first byte.</param>
    /// <param name="bytes">The memory to fill.</param>
    public async ValueTask<bool> TryReadAsync(CacheKey source, int position, Memory<byte> bytes)
    {
        int length;
        lock (_lock)
        {
            length = _sources.GetValueOrDefault(source)?.Length ?? 0;
        }

        // A range that is the whole source has no other readers to share with.
        if (length <= bytes.Length || _peers.Linked.Count == 0)
        {
            return false;
        }

        var range = new SourceRange(source, length, position, bytes.Length);
        if (HasPeers && OwnerOf(source) is { } owner)
        {
            return bytes.Length <= MaxRangeBytes && await AskAsync(owner, range, bytes);
        }

        using var lease = new RecordLease();
        var found = await FindAsync(range, lease);
        found.CopyTo(bytes);
        return !found.IsEmpty;
    }

    /// <summary>Picks the owner by rendezvous hashing among the zone's brokers; null for this broker.</summary>
    private Peer? OwnerOf(CacheKey source)
    {
        var name = source.ObjectName ?? $"{source.Shard}/{source.EntryNumber}";

        // The broker that has uploaded an object has it in its cache, and its id is in the name.
        ulong Rank(Guid id) => name.Contains($"{id:N}", StringComparison.Ordinal)
            ? ulong.MaxValue
            : Placement.hashOf($"{id:N}{name}");

        var best = _peers.Well.Where(peer => peer.Card.Rack == _peers.Self.Rack).MaxBy(peer => Rank(peer.Card.Id));
        return best is not null && (_peers.IsUnwell || Rank(best.Card.Id) > Rank(_peers.Self.Id)) ? best : null;
    }

    private async Task<bool> AskAsync(Peer owner, SourceRange range, Memory<byte> bytes)
    {
        try
        {
            using var late = new CancellationTokenSource(Patience, _timeProvider);
            await _ranges.HoldAsync(bytes.Length, late.Token);
            try
            {
                var answer = await _peers.CallAsync(owner, Service, range.ToBytes(), Patience);
                var isFilled = answer.Length == bytes.Length && answer.TryCopyTo(bytes);
                LinkBuffers.Return(answer);
                return isFilled;
            }
            finally
            {
                _ranges.Release(bytes.Length);
            }
        }
        catch (Exception failure) when (failure is LinkException or OperationCanceledException)
        {
            return false;
        }
    }

    private async Task AnswerAsync(Peer reader, LinkMessage call)
    {
        using var lease = new RecordLease();
        var found = await FindAsync(SourceRange.Read(call.Body), lease);
        reader.Answer(call, reader.QueuedBytes > _ranges.LimitBytes ? [] : found.Span);
    }

    /// <summary>Finds a range in the cache, after loading its source if that pays; empty if it is not there.</summary>
    private async ValueTask<ReadOnlyMemory<byte>> FindAsync(SourceRange range, RecordLease lease)
    {
        if (!_cache.TryGet(range.Source, lease, out var whole))
        {
            await LoadOnceAsync(range).Settled();
            _cache.TryGet(range.Source with { Position = CacheKey.Unchecked }, lease, out whole);
        }

        return range.Length <= whole.Length - range.Position ? whole.Slice(range.Position, range.Length) : default;
    }

    /// <summary>Loads a source only once: readers that lag behind the cache would load it for each range.</summary>
    private Task LoadOnceAsync(SourceRange range)
    {
        lock (_lock)
        {
            var source = Include(range.Source, range.SourceLength);
            _creditBytes = Math.Min(_cache.CapacityBytes, _creditBytes + ((long)range.Length * MaxWaste));
            if (source.Load is null && source.Length <= Math.Min(_creditBytes, _cache.CapacityBytes / 2))
            {
                _creditBytes -= source.Length;
                source.Load = LoadAsync(range.Source, source.Length);
            }

            return source.Load ?? Task.CompletedTask;
        }
    }

    private async Task LoadAsync(CacheKey source, int length)
    {
        // Leave the lock.
        await Task.Yield();
        using var lease = new RecordLease();
        if (_cache.ReserveSource(length, lease) is { } block)
        {
            await (source.ObjectName is { } name
                ? _blobs.ReadAsync(name, 0, block.Memory, CancellationToken.None)
                : _logs[source.Shard].ReadPayloadAsync(source.EntryNumber, 0, block.Memory, CancellationToken.None));
            _cache.Publish(source with { Position = CacheKey.Unchecked }, block);
        }
    }

    private Source Include(CacheKey key, int length)
    {
        if (!_sources.TryGetValue(key, out var source))
        {
            _sources[key] = source = new Source();
            _oldestFirst.Enqueue(key);
            if (_oldestFirst.Count > MaxSources)
            {
                _sources.Remove(_oldestFirst.Dequeue());
            }
        }

        source.Length = Math.Max(source.Length, length);
        return source;
    }

    /// <summary>A recent data object, or the payload of a recent entry.</summary>
    private sealed class Source
    {
        /// <summary>The end of the last batch that an event refers to.</summary>
        public int Length { get; set; }

        /// <summary>The load by this broker; null if it has made none.</summary>
        public Task? Load { get; set; }
    }

    /// <summary>A request. It has the source's length, because the owner may not have the entry yet.</summary>
    internal readonly record struct SourceRange(CacheKey Source, int SourceLength, int Position, int Length)
    {
        public static SourceRange Read(ReadOnlyMemory<byte> bytes)
        {
            var reader = new KafkaReader(bytes);
            var source = new CacheKey(
                reader.ReadInt32(), reader.ReadInt64(), reader.ReadNullableString(compact: true), CacheKey.Whole);
            return new SourceRange(source, reader.ReadInt32(), reader.ReadInt32(), reader.ReadInt32());
        }

        public byte[] ToBytes()
        {
            using var writer = new KafkaWriter();
            writer.WriteInt32(Source.Shard);
            writer.WriteInt64(Source.EntryNumber);
            writer.WriteNullableString(Source.ObjectName, compact: true);
            writer.WriteInt32(SourceLength);
            writer.WriteInt32(Position);
            writer.WriteInt32(Length);
            return writer.ToArray();
        }
    }
}
