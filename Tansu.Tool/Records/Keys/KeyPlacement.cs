using Tansu.Client;

namespace Tansu.Tool.Records;

/// <summary>The partition for a record with a key.</summary>
/// <param name="Partition">The partition.</param>
/// <param name="Note">A remark if the usual hash was left, or is unconfirmed. It never contains the key.</param>
/// <param name="IsDoubtful">Whether the topic's records suggest that a tombstone would leave a value behind.</param>
internal readonly record struct KeyPlace(int Partition, string? Note = null, bool IsDoubtful = false);

/// <summary>Chooses the partition of a key.</summary>
internal delegate ValueTask<KeyPlace> KeyPlacer(ReadOnlyMemory<byte> key, CancellationToken token);

/// <summary>
/// Places keys beside their earlier records. Clients differ in their hashes, and a record in another partition neither
/// replaces nor deletes its key. The usual hash applies unless a sample contradicts it. Then a key goes to the
/// partition in which it already lies, unless the topic has changed its hash and the key's new partition is unread.
/// Other keys follow the hash that most of the sample fits.
/// </summary>
internal sealed class KeyPlacement
{
    /// <summary>The number of keys that are more than chance.</summary>
    private const int MinVotes = 5;

    /// <summary>A topic has changed its partitioning if this share of its values contradicts the newest ones.</summary>
    private const double ChangedShare = 0.1;

    private const string Remedy = "; specify the partitioner to choose the hash";

    private readonly int _partitionCount;
    private readonly bool _searches;
    private readonly KeyIndex _index;
    private readonly KeyScan _scan;
    private bool _hasSampled;
    private int _searchCount;

    /// <summary>The result of the vote, which is held once so that a new key's records stay together.</summary>
    private Vote? _vote;

    /// <summary>Reads nothing until the first key is placed.</summary>
    /// <param name="client">The cluster.</param>
    /// <param name="topic">The topic that gets the records.</param>
    /// <param name="partitionCount">The topic's number of partitions.</param>
    /// <param name="searches">Whether old records matter, as they do for compaction. If not, the newest decide.</param>
    /// <param name="limits">The limits for reading.</param>
    /// <param name="keys">All keys that will be placed; null if they are not known yet.</param>
    public KeyPlacement(
        KafkaClient client,
        string topic,
        int partitionCount,
        bool searches,
        KeyScanLimits limits,
        IEnumerable<ReadOnlyMemory<byte>>? keys = null)
    {
        _partitionCount = partitionCount;
        _searches = searches;
        _index = new(partitionCount, keys);
        _scan = new(client, topic, partitionCount, _index, limits)
        {
            EndsWhenThrottled = () => YieldsToQuota && IsUniform(CurrentVote),
        };
    }

    /// <summary>The hash for a topic whose records do not contradict it.</summary>
    public KeyHash Usual { get; set; } = KeyHash.Java;

    /// <summary>
    /// Whether a quota ends the search while all records that were read follow one hash. Only for callers that send no
    /// tombstone: a tombstone's key exists somewhere, so its search is worth the time.
    /// </summary>
    public bool YieldsToQuota { get; init; }

    private Vote CurrentVote => _vote ?? HoldVote();

    /// <summary>Places keys by one hash, without reading the topic.</summary>
    public static KeyPlacer By(KeyHash hash, int partitionCount) =>
        (key, _) => new(new KeyPlace(hash.PartitionOf(key.Span, partitionCount)));

    /// <summary>Chooses a partition, as a <see cref="KeyPlacer"/>.</summary>
    public async ValueTask<KeyPlace> PlaceAsync(ReadOnlyMemory<byte> key, CancellationToken token)
    {
        if (!_hasSampled && _partitionCount > 1)
        {
            _hasSampled = true;
            await _scan.SampleAsync(_searches, token);

            // If the sample decides, the caller's hash is irrelevant. Stray keys are then murmur2's, as in any command.
            Usual = WinnerOver(Usual) != Usual || WinnerOver(KeyHash.Java) != KeyHash.Java ? KeyHash.Java : Usual;
        }

        // A sample of tombstones, or of very few keys, confirms nothing.
        var needsSearch = _index.Contradicts(Usual) || (_index.Votes < MinVotes && _index.HomesOf(key.Span) is []);
        while (needsSearch && _hasSampled && _searches && _searchCount < 2 && _scan.CanSearch && !IsSettled(key.Span))
        {
            // A single key needs only its candidates. More keys are a list, for which a joint read saves round trips.
            await _scan.SearchAsync(++_searchCount == 1 ? SearchedFor(key.Span) : AllPartitions(), token);
        }

        return Place(key.Span);
    }

    private int[] AllPartitions() => [.. Enumerable.Range(0, _partitionCount)];

    private int[] CandidatesOf(ReadOnlySpan<byte> key)
    {
        var partitions = new List<int>();
        foreach (var hash in KeyHash.All)
        {
            partitions.Add(hash.PartitionOf(key, _partitionCount));
        }

        return [.. partitions.Distinct()];
    }

    // In a topic of a single hash, only a key that this tool has once placed by its usual hash can lie elsewhere.
    private int[] SearchedFor(ReadOnlySpan<byte> key) =>
        IsUniform(CurrentVote) ? [Usual.PartitionOf(key, _partitionCount)] : CandidatesOf(key);

    private bool IsUniform(Vote vote) => vote.Hash != Usual && _index.ShareAgainst(vote.Hash) == 0;

    // Whether further reading cannot change a key's partition.
    private bool IsSettled(ReadOnlySpan<byte> key)
    {
        var vote = CurrentVote;
        var byVote = vote.Hash.PartitionOf(key, _partitionCount);
        var byUsual = Usual.PartitionOf(key, _partitionCount);
        return HasRead(key)
            || (vote.IsOverwhelming && _index.HomesOf(key).Contains(new KeyHome(byVote, IsLive: true)))
            || (IsUniform(vote) && (byUsual == byVote || _scan.HasRead(byUsual)));
    }

    // Whether all partitions were read in which the key can lie.
    private bool HasRead(ReadOnlySpan<byte> key) => _scan.HasReadAll
        || (!_index.ContradictsAllHashes && !key.IsEmpty && Array.TrueForAll(CandidatesOf(key), _scan.HasRead));

    private KeyPlace Place(ReadOnlySpan<byte> key)
    {
        var byUsual = Usual.PartitionOf(key, _partitionCount);
        if (!_index.Contradicts(Usual))
        {
            var isUnconfirmed = _hasSampled && _index.Votes < MinVotes && (_searches || _scan.HasFailed)
                && _index.HomesOf(key) is [] && !HasRead(key);
            return new(byUsual, isUnconfirmed ? NotFound(Usual) : null);
        }

        var vote = _vote ??= HoldVote();
        var byVote = vote.Hash.PartitionOf(key, _partitionCount);
        var homes = HomesOf(key);
        if (homes.Length == 0)
        {
            return IsSettled(key) || (!_searches && vote.IsClear)
                ? new(byVote, vote.Note)
                : new(byVote, NotFound(vote.Hash), IsDoubtful: !vote.IsOverwhelming);
        }

        // The value that was found may be outdated, and the current one in the part that was not read.
        var hasChanged = vote.IsOverwhelming && _index.ShareAgainst(vote.Hash) >= ChangedShare;
        if (_searches && hasChanged && !homes.Contains(byVote) && !_scan.HasRead(byVote))
        {
            return new(byVote, NotFound(vote.Hash));
        }

        var partition = homes.Contains(byVote) ? byVote : homes.Contains(byUsual) ? byUsual : homes.Min();
        if (homes.Length > 1 && _searches && Array.Exists(_index.HomesOf(key), static home => home.IsLive))
        {
            return new(
                partition,
                "some keys have values in several partitions, and a record replaces or deletes only one of them; "
                + "`tansu cat consume --key` finds the others",
                IsDoubtful: !(vote.IsOverwhelming && partition == byVote));
        }

        return new(
            partition,
            partition == byUsual ? null
            : partition == byVote ? vote.Note
            : $"some keys go to the partitions of their earlier records, instead of following {Usual.Name}");
    }

    // Returns the partitions with a live value of the key, or if it has none anywhere, those in which it was deleted.
    private int[] HomesOf(ReadOnlySpan<byte> key)
    {
        var homes = _index.HomesOf(key);
        if (!_searches)
        {
            // After partitions were added, a stream's new records belong where its producers now write.
            var candidates = CandidatesOf(key);
            homes = Array.FindAll(homes, home => candidates.Contains(home.Partition));
        }

        var isLive = Array.Exists(homes, static home => home.IsLive) || (_searches && !HasRead(key));
        return [.. from home in homes where home.IsLive == isLive select home.Partition];
    }

    private string NotFound(KeyHash hash) =>
        (_scan.HasFailed ? "the topic's records cannot be read, so keys" : "keys that a limited search does not find")
        + $" are partitioned by {hash.Name}, and may miss their earlier records{Remedy}";

    private KeyHash WinnerOver(KeyHash usual)
    {
        var best = KeyHash.All.MaxBy(_index.VotesFor)!;
        var hasWon = 4 * _index.VotesFor(best) >= 3 * _index.Votes
            && _index.VotesFor(best) >= _index.VotesFor(usual) + MinVotes;
        return hasWon ? best : usual;
    }

    private Vote HoldVote()
    {
        var hash = WinnerOver(Usual);
        var fits = _index.VotesFor(hash);
        var isClear = 4 * fits >= 3 * _index.Votes;
        var note = hash != Usual ? $"keys are partitioned by {hash.Name}, like the topic's records"
            : isClear ? null
            : $"the topic's records follow no single hash, so new keys are partitioned by {hash.Name}{Remedy}";
        return new(hash, isClear, IsOverwhelming: 100 * fits >= 99 * _index.Votes, note);
    }

    /// <summary>The hash of the newest records, and whether it fits 75% and 99% of the votes.</summary>
    private sealed record Vote(KeyHash Hash, bool IsClear, bool IsOverwhelming, string? Note);
}
