namespace Tansu.Engine.Reading;

/// <summary>Combines pieces into requests, within a limit on memory that includes the gaps between them.</summary>
internal sealed class RangeSet(ReadPrice price, long memoryBytes)
{
    private readonly List<PlannedRange> _ranges = [];
    private readonly Dictionary<CacheKey, PlannedRange> _latest = [];

    public int Count => _ranges.Count;

    /// <summary>The unused memory; negative after an oversized first piece.</summary>
    public long LeftBytes { get; set; } = memoryBytes;

    /// <summary>Adds a piece if it fits or is forced.</summary>
    public bool TryAdd(ReadPiece piece, ByteRange bytes, bool isForced)
    {
        var range = _latest.TryGetValue(bytes.Source, out var latest) && AreClose(latest.Bytes, bytes) ? latest : null;
        var union = range?.Bytes.Union(bytes) ?? bytes;
        var cost = union.Length - (range?.Bytes.Length ?? 0) + ReadPiece.OverheadBytes;
        if (!isForced && (cost > LeftBytes || (range is null && Count == price.MaxRequests)))
        {
            return false;
        }

        if (range is null)
        {
            range = new PlannedRange(bytes);
            _ranges.Add(range);
            _latest[bytes.Source] = range;
        }

        range.Bytes = union;
        range.Pieces.Add(piece);
        LeftBytes -= cost;
        return true;
    }

    /// <summary>Returns the requests, oldest first. Joins those that have grown towards each other.</summary>
    public List<PlannedRange> Finish()
    {
        _ranges.Sort(static (one, other) => ByteRange.Compare(one.Bytes, other.Bytes));
        var joined = new List<PlannedRange>(Count);
        foreach (var range in _ranges)
        {
            if (joined is [.., var last]
                && AreClose(last.Bytes, range.Bytes)
                && GapBetween(last.Bytes, range.Bytes) <= LeftBytes)
            {
                LeftBytes -= GapBetween(last.Bytes, range.Bytes);
                last.Bytes = last.Bytes.Union(range.Bytes);
                last.Pieces.AddRange(range.Pieces);
            }
            else
            {
                joined.Add(range);
            }
        }

        return joined;
    }

    private static int GapBetween(ByteRange one, ByteRange other) =>
        one.Union(other).Length - one.Length - other.Length;

    private bool AreClose(ByteRange one, ByteRange other) => one.Source == other.Source
        && GapBetween(one, other) <= price.RequestBytes
        && one.Union(other).Length <= price.MaxRangeBytes;
}
