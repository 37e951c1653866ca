using System.Collections.Immutable;
using Tansu.Adapters.Stores;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Benchmarks;

/// <summary>
/// Computes the state and any object of a shard that has taken 400 MB/s for some time. In each round, each partition
/// gets a chunk of 2 MiB, and two partitions share a segment. Pages have 32 chunks, as at a broker of 256 MiB.
/// </summary>
internal sealed class PretendedShard
{
    public const string LogName = "shard-0";
    public const int Partitions = 10_000;
    public const int PartitionsOfTopic = 1000;
    public const int ChunkBytes = 2 << 20;
    public const int PageChunks = 32;

    private const int StateChunks = 4;
    private const int SegmentsOfRound = Partitions / 2;
    private const int MsPerSegment = 10;

    /// <summary>Parts are split at their limit, so they are three quarters full on average.</summary>
    private const int PartRows = 12_288;

    /// <summary>Numbers in names begin here, so that all names have the same length.</summary>
    private const long FirstNumber = 1_000_000_000;

    private static readonly Guid SegmentWriter = new(1, 0, 0, new byte[8]);
    private static readonly Guid PageWriter = new(2, 0, 0, new byte[8]);
    private static readonly Guid PartWriter = new(3, 0, 0, new byte[8]);

    private readonly long _startMs;
    private readonly long _filedSegments;

    /// <summary>The tree of pages, alike in all partitions. Each node has one object for all of them.</summary>
    private readonly List<Node> _nodes = [];
    private readonly Node[] _top;
    private readonly LedgerPart[] _parts;

    public PretendedShard(int tebibytes)
    {
        Rounds = (int)(((long)tebibytes << 40) / ChunkBytes / Partitions);
        _startMs = DateTimeOffset.UtcNow.AddHours(-1).ToUnixTimeMilliseconds() - (Rounds * (long)SegmentsOfRound * MsPerSegment);
        _filedSegments = (Rounds - StateChunks) * (long)SegmentsOfRound;
        var leaves = Enumerable.Range(0, Rounds - StateChunks).Chunk(PageChunks)
            .Select(rounds => Add(rounds[0], rounds[^1], []))
            .ToArray();
        var middle = ShelvingPlan.pack(
            ShelvingLimits.Default,
            pages => PageOf(Add(NodeOf(pages[0]).First, NodeOf(pages[^1]).Last, Array.ConvertAll(pages, NodeOf)), 0),
            [.. leaves[1..^1].Select(leaf => PageOf(leaf, 0))]);
        _top = [leaves[0], .. middle.Select(NodeOf), leaves[^1]];
        _parts = [.. Enumerable.Range(0, (int)((_filedSegments + PartRows - 1) / PartRows))
            .Select(index => LedgerModule.erased(MakePart(index).Part))];
    }

    public int Rounds { get; }

    private long EndMs => TimeOf(Rounds, 0);

    public static TopicPartition Key(int partition) =>
        new(TopicId.NewTopicId(new Guid(1 + (partition / PartitionsOfTopic), 0, 0, new byte[8])), partition % PartitionsOfTopic);

    public static bool IsSegment(string name) => ObjectKey.TryParse(LogName, name, out var key) && key.Writer == SegmentWriter;

    /// <summary>The timestamp of a round's records, and the time in the name of a partition's segment.</summary>
    public long TimeOf(int round, int partition) => SegmentKey(SegmentOf(round, partition)).TimeMs;

    public ShardState MakeState()
    {
        var (empty, initial) = (PartitionModule.empty, Shard.initial);
        var partitions = Enumerable.Range(0, Partitions).Select(partition => KeyValuePair.Create(Key(partition), new Partition(
            0,
            2L * Rounds,
            [.. _top.Select(node => PageOf(node, partition))],
            ChunkList.CreateRange(ChunksOf(Rounds - StateChunks, Rounds - 1, partition)),
            0,
            empty.Producers,
            empty.OpenTransactions,
            empty.AbortedTransactions,
            empty.AbortedPages))).ToArray();
        var objects = partitions
            .SelectMany(static item => item.Value.Chunks.Select(static chunk => chunk.Source.ObjectName!)
                .Concat(item.Value.Pages.Select(static page => page.ObjectName)))
            .Concat(_parts.Select(static part => part.ObjectName))
            .CountBy(static name => name)
            .ToImmutableDictionary();

        // The last listing was a quarter of the grace period before the end.
        return new ShardState(
            PartitionTable.CreateRange(partitions),
            initial.RemovedTopics,
            initial.Groups,
            0,
            objects,
            initial.Garbage,
            initial.DeadPages,
            new Ledger(_parts, EndMs - 900_000),
            initial.Compactor,
            initial.Transactions,
            initial.Level,
            initial.RetentionEpoch,
            initial.Archive);
    }

    /// <summary>The bytes of the chunk, page or part at a position of an object.</summary>
    public byte[] Read(string name, int position)
    {
        _ = ObjectKey.TryParse(LogName, name, out var key);
        var number = key.Number - FirstNumber;
        if (key.Writer != SegmentWriter)
        {
            return key.Writer == PartWriter
                ? MakePart((int)number).Bytes
                : Encode(_nodes[(int)number], position / _nodes[(int)number].Length);
        }

        var batch = Batch(key.TimeMs, ChunkBytes - (Batch(0, ChunkBytes - 100).Length - (ChunkBytes - 100)));
        RecordBatchEditor.SetBaseOffset(batch, number / SegmentsOfRound * 2);
        RecordBatchEditor.SetPartitionLeaderEpoch(batch, 0);
        return batch;
    }

    /// <summary>The objects of a range of time, in the order of their names.</summary>
    public IEnumerable<(string Name, int Length)> List(long fromMs, long untilMs)
    {
        var others = new Queue<(ObjectKey Key, int Length)>(_nodes
            .Select(static node => (node.Key, node.Length * Partitions))
            .Concat(_parts.Select((part, index) => (Key: PartKey(index), part.Length)))
            .Where(one => one.Key.TimeMs >= fromMs && one.Key.TimeMs < untilMs)
            .OrderBy(static one => one.Key));
        var end = Math.Min(Rounds * (long)SegmentsOfRound, FirstSegmentFrom(untilMs));
        for (var segment = FirstSegmentFrom(fromMs); segment < end || others.Count > 0;)
        {
            var isOther = others.Count > 0 && (segment >= end || others.Peek().Key.CompareTo(SegmentKey(segment)) < 0);
            var (key, length) = isOther ? others.Dequeue() : (SegmentKey(segment++), 2 * ChunkBytes);
            yield return (key.ToName(LogName), length);
        }
    }

    private static long SegmentOf(int round, int partition) => (round * (long)SegmentsOfRound) + (partition / 2);

    private static byte[] Batch(long timestampMs, int valueBytes)
    {
        var builder = new RecordBatchBuilder();
        builder.Append(timestampMs, null, new byte[valueBytes], []);
        builder.Append(timestampMs, null, new byte[1], []);
        return builder.Build();
    }

    private long FirstSegmentFrom(long timeMs) => Math.Max(0, (timeMs - _startMs + MsPerSegment - 1) / MsPerSegment);

    private ObjectKey SegmentKey(long segment) => new(_startMs + (segment * MsPerSegment), SegmentWriter, FirstNumber + segment);

    private ObjectKey PartKey(int index) => new(EndMs + index, PartWriter, FirstNumber + index);

    private Chunk[] ChunksOf(int first, int last, int partition) =>
    [
        .. Enumerable.Range(first, last - first + 1).Select(round => new Chunk(
            2L * round,
            (2L * round) + 1,
            ChunkSource.NewSegment(SegmentKey(SegmentOf(round, partition)).ToName(LogName)),
            partition % 2 * ChunkBytes,
            ChunkBytes,
            TimeOf(round, partition))),
    ];

    /// <summary>Adds a node, whose object is named just after the last segment of its last round.</summary>
    private Node Add(int first, int last, Node[] listed)
    {
        var key = new ObjectKey(TimeOf(last, Partitions - 1) + 1, PageWriter, FirstNumber + _nodes.Count);
        var depth = listed.Length == 0 ? 0 : listed.Max(static inner => inner.Depth) + 1;
        var node = new Node(key, key.ToName(LogName), first, last, depth, listed, 0);
        _nodes.Add(node with { Length = Encode(node, 0).Length });
        return _nodes[^1];
    }

    private Node NodeOf(IndexPage page) => _nodes.Find(node => node.Name == page.ObjectName)!;

    private IndexPage PageOf(Node node, int partition) => new(
        2L * node.First,
        (2L * node.Last) + 1,
        node.Name,
        partition * node.Length,
        node.Length,
        node.Depth == 0 ? node.Last - node.First + 1 : node.Listed.Length,
        (node.Last - node.First + 1L) * ChunkBytes,
        TimeOf(node.Last, partition),
        node.Depth,
        TimeOf(node.First, partition),
        node.Depth == 0 ? TimeOf(node.Last, partition) : node.Key.TimeMs);

    private byte[] Encode(Node node, int partition) => node.Depth == 0
        ? CompactionCodec.EncodePage(ChunksOf(node.First, node.Last, partition))
        : CompactionCodec.EncodeBranch(Array.ConvertAll(node.Listed, inner => PageOf(inner, partition)));

    private (LedgerPart Part, byte[] Bytes) MakePart(int index)
    {
        var first = (long)index * PartRows;
        var rows = new LedgerRow[Math.Min(PartRows, _filedSegments - first)];
        for (var row = 0; row < rows.Length; row++)
        {
            rows[row] = new LedgerRow(SegmentKey(first + row), 2, 0);
        }

        var (fromMs, untilMs) = (rows[0].Key.TimeMs, rows[^1].Key.TimeMs + MsPerSegment);
        var ofPages = _nodes.Where(node => node.Key.TimeMs >= fromMs && node.Key.TimeMs < untilMs && !_top.Contains(node))
            .Select(static node => new LedgerRow(node.Key, Partitions, 0))
            .ToArray();
        rows = ofPages.Length == 0 ? rows : [.. rows.Concat(ofPages).OrderBy(static row => row.Key)];
        return LedgerCodec.Encode(PartKey(index).ToName(LogName), index == 0 ? 0 : fromMs, rows);
    }

    private sealed record Node(ObjectKey Key, string Name, int First, int Last, int Depth, Node[] Listed, int Length);
}
