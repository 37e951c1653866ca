using System.Runtime.CompilerServices;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Codec.Messages;
using Tansu.Domain.Clients;

namespace Tansu.Broker.Advice;

/// <summary>
/// Finds consumers that spend their time committing one partition after another, as KafkaJS does by default. Safe for
/// any thread.
/// </summary>
/// <param name="advice">The warnings.</param>
/// <param name="isStoreSlow">Whether commits are slow enough to matter.</param>
internal sealed class CommitWatches(ClientAdvice advice, Func<bool> isStoreSlow)
{
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan LeastLatency = TimeSpan.FromMilliseconds(5);

    private readonly ConditionalWeakTable<ConnectionInfo, Watch> _watches = [];

    /// <summary>Notes a commit that has ended.</summary>
    /// <param name="context">The request's context.</param>
    /// <param name="request">The request.</param>
    /// <param name="begun">The timestamp at which the commit began.</param>
    public void Note(RequestContext context, OffsetCommitRequest request, long begun)
    {
        if (request.Topics is not [{ Partitions: [var partition] } topic] || !isStoreSlow())
        {
            return;
        }

        var watch = _watches.GetValue(context.Connection, static connection => new(connection.TimeProvider));
        if (watch.IsSerial((topic.Name, topic.TopicId, partition.PartitionIndex), begun))
        {
            advice.Give(
                context,
                "consumer",
                "commits its partitions one by one, waiting for storage each time.",
                Cures.JointCommits(ClientFamilies.Of(context)));
        }
    }

    /// <summary>The commits of single partitions on one connection.</summary>
    private sealed class Watch(TimeProvider clock)
    {
        private readonly Lock _lock = new();
        private readonly HashSet<(string? Topic, Guid TopicId, int Index)> _partitions = [];
        private long _periodAt = clock.GetTimestamp();
        private long _endedAt;
        private TimeSpan _busy;
        private int _commits;
        private int _overlapping;

        /// <summary>Counts a commit. True at the end of a period that such commits have filled one by one.</summary>
        public bool IsSerial((string?, Guid, int) partition, long begun)
        {
            lock (_lock)
            {
                var latency = clock.GetElapsedTime(begun);
                _busy += latency >= LeastLatency ? latency : TimeSpan.Zero;
                _commits++;
                _overlapping += begun < _endedAt ? 1 : 0;
                _endedAt = clock.GetTimestamp();
                if (_partitions.Count <= Pace.Window)
                {
                    _partitions.Add(partition);
                }

                var length = clock.GetElapsedTime(_periodAt);
                if (length < Period)
                {
                    return false;
                }

                var isSerial = _partitions.Count > Pace.Window && _busy >= length / 2 && _overlapping <= _commits / 10;
                (_periodAt, _busy, _commits, _overlapping) = (_endedAt, TimeSpan.Zero, 0, 0);
                _partitions.Clear();
                return isSerial;
            }
        }
    }
}
