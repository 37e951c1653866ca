using System.Runtime.InteropServices;
using Tansu.Domain;

namespace Tansu.Broker.Core;

/// <summary>Remembers the commits that <see cref="RetriedCommits"/> needs. Safe to use from any thread.</summary>
internal sealed class CommitRetries(TimeProvider clock)
{
    private const long MaxBytes = 4 << 20;

    private readonly Dictionary<Key, SentCommits> _sent = [];

    /// <summary>An upper bound of the memory of the partitions without a commit in flight.</summary>
    private long _bytes;

    private long NowMs => (long)clock.GetElapsedTime(0).TotalMilliseconds;

    /// <summary>Notes a commit, and returns the offsets to submit in its place.</summary>
    public OffsetToCommit[] Arrive(string group, string member, int generation, List<OffsetToCommit> offsets)
    {
        var (nowMs, submitted) = (NowMs, new OffsetToCommit[offsets.Count]);
        var client = new Client(group, member, generation);
        lock (_sent)
        {
            for (var index = 0; index < submitted.Length; index++)
            {
                var key = new Key(client, offsets[index].Partition);
                ref var sent = ref CollectionsMarshal.GetValueRefOrAddDefault(_sent, key, out _);
                sent = RetriedCommits.arrive(nowMs, offsets[index], sent);
                submitted[index] = sent.NewestCommit;
            }
        }

        return submitted;
    }

    /// <summary>Notes the outcome of a commit that has arrived.</summary>
    public void Finish(string group, string member, int generation, List<OffsetToCommit> offsets, bool isRetriable)
    {
        var nowMs = NowMs;
        var client = new Client(group, member, generation);
        lock (_sent)
        {
            foreach (var offset in offsets)
            {
                var key = new Key(client, offset.Partition);
                _sent.Remove(key, out var known);
                var sent = RetriedCommits.finish(nowMs, offset.Offset, isRetriable, known!);
                if (!RetriedCommits.isSettled(nowMs, sent))
                {
                    _sent[key] = sent;
                    _bytes += SizeOf(group, member, sent);
                }
            }

            if (_bytes > MaxBytes)
            {
                _bytes = 0;
                foreach (var (key, sent) in _sent.Where(static item => item.Value.CommitsInFlight == 0))
                {
                    if (RetriedCommits.isSettled(nowMs, sent)
                        || (_bytes += SizeOf(key.Client.Group, key.Client.Member, sent)) > MaxBytes / 2)
                    {
                        _sent.Remove(key);
                    }
                }
            }
        }
    }

    private static long SizeOf(string group, string member, SentCommits sent) =>
        200 + (2L * (group.Length + member.Length + sent.NewestCommit.Metadata.Length))
        + (32L * sent.FailedOffsets.Length);

    private readonly record struct Key(Client Client, TopicPartition Partition);

    /// <summary>A member in one generation: after a rebalance, it may reach a failed offset anew.</summary>
    private readonly record struct Client(string Group, string Member, int Generation)
    {
        /// <summary>Computed once for all partitions of a request.</summary>
        private readonly int _hash = HashCode.Combine(Group, Member, Generation);

        public override int GetHashCode() => _hash;
    }
}
