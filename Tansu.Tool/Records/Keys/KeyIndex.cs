using System.Runtime.InteropServices;
using Tansu.Client;
using Tansu.Codec.Records;

namespace Tansu.Tool.Records;

/// <summary>A partition that has had a value for a key.</summary>
/// <param name="Partition">The partition.</param>
/// <param name="IsLive">Whether no tombstone has followed there.</param>
internal readonly record struct KeyHome(int Partition, bool IsLive);

/// <summary>Remembers the partitions of the keys that were read, and counts the hashes that fit them.</summary>
internal sealed class KeyIndex
{
    /// <summary>The votes of one partition. The first keys that are read get them.</summary>
    public const int MaxVotesPerPartition = 200;

    private const int MaxVotes = 16 * MaxVotesPerPartition;
    private const int EnoughVotes = 20;
    private const int MaxHomes = 1_000_000;

    private readonly int _partitionCount;
    private readonly bool _keepsAllKeys;
    private readonly Dictionary<ulong, KeyHome[]> _homes = [];
    private readonly HashSet<(int Partition, ulong Key)> _voters = [];
    private readonly Dictionary<int, int> _votesByPartition = [];
    private readonly Dictionary<KeyHash, int> _fitCounts = KeyHash.All.ToDictionary(static hash => hash, static _ => 0);
    private readonly Dictionary<KeyHash, long> _misfits = KeyHash.All.ToDictionary(static hash => hash, static _ => 0L);
    private long _values;
    private bool _hasVoted;
    private int _homeCount;

    /// <summary>Starts without any record.</summary>
    /// <param name="partitionCount">The topic's number of partitions.</param>
    /// <param name="wanted">The only keys that will be looked up, which saves memory; null for any.</param>
    public KeyIndex(int partitionCount, IEnumerable<ReadOnlyMemory<byte>>? wanted)
    {
        _partitionCount = partitionCount;
        _keepsAllKeys = wanted is null;
        foreach (var key in wanted ?? [])
        {
            _homes[FingerprintOf(key.Span)] = [];
        }
    }

    /// <summary>Whether any value fits no known hash, as after partitions were added.</summary>
    public bool ContradictsAllHashes { get; private set; }

    /// <summary>Whether the memory limit is reached, so that reading must stop.</summary>
    public bool IsFull => _homeCount >= MaxHomes;

    /// <summary>The number of keys that have voted.</summary>
    public int Votes => _voters.Count;

    /// <summary>Ends the vote if the newest records were enough. Older ones may follow an earlier hash.</summary>
    public void CloseVote() => _hasVoted = Votes >= EnoughVotes;

    /// <summary>Whether any value lies in another partition than a hash gives it.</summary>
    public bool Contradicts(KeyHash hash) => _misfits[hash] > 0;

    /// <summary>Returns the number of votes that a hash fits.</summary>
    public int VotesFor(KeyHash hash) => _fitCounts[hash];

    /// <summary>Returns the share of all values read, old and new, that contradict a hash.</summary>
    public double ShareAgainst(KeyHash hash) => (double)_misfits[hash] / Math.Max(1, _values);

    /// <summary>Returns the partitions in which a value of the key was read.</summary>
    public KeyHome[] HomesOf(ReadOnlySpan<byte> key) => _homes.GetValueOrDefault(FingerprintOf(key), []);

    /// <summary>Takes a record that has a value.</summary>
    public void AddValue(int partition, ReadOnlySpan<byte> key)
    {
        var fingerprint = FingerprintOf(key);
        if (!SetLive(fingerprint, partition, isLive: true)
            && (_homes.TryGetValue(fingerprint, out var homes) || _keepsAllKeys))
        {
            _homes[fingerprint] = [.. homes ?? [], new(partition, IsLive: true)];
            _homeCount++;
        }

        // An empty key is no evidence, since librdkafka places it at random.
        if (!key.IsEmpty)
        {
            Weigh(partition, key, fingerprint);
        }
    }

    /// <summary>Takes a tombstone. It is no evidence of a hash, since it may have missed its key.</summary>
    public void AddTombstone(int partition, ReadOnlySpan<byte> key) =>
        SetLive(FingerprintOf(key), partition, isLive: false);

    private static ulong FingerprintOf(ReadOnlySpan<byte> key)
    {
        var hash = new HashCode();
        hash.AddBytes(key);
        return ((ulong)Crc32C.Compute(key) << 32) | (uint)hash.ToHashCode();
    }

    // Returns false if the partition is no known home of the key.
    private bool SetLive(ulong fingerprint, int partition, bool isLive)
    {
        foreach (ref var home in _homes.GetValueOrDefault(fingerprint).AsSpan())
        {
            if (home.Partition == partition)
            {
                home = new(partition, isLive);
                return true;
            }
        }

        return false;
    }

    private void Weigh(int partition, ReadOnlySpan<byte> key, ulong fingerprint)
    {
        ref var votes = ref CollectionsMarshal.GetValueRefOrAddDefault(_votesByPartition, partition, out _);
        var isVoter = !_hasVoted && votes < MaxVotesPerPartition && Votes < MaxVotes
            && _voters.Add((partition, fingerprint));
        votes += isVoter ? 1 : 0;
        _values++;
        var fitsAny = false;
        foreach (var hash in KeyHash.All)
        {
            var fits = hash.PartitionOf(key, _partitionCount) == partition;
            fitsAny |= fits;
            _misfits[hash] += fits ? 0 : 1;
            if (fits && isVoter)
            {
                _fitCounts[hash]++;
            }
        }

        ContradictsAllHashes |= !fitsAny;
    }
}
