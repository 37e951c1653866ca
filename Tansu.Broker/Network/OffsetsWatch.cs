using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine;

namespace Tansu.Broker.Network;

/// <summary>
/// Closes the connection of a producer that has announced offsets with AddOffsetsToTxn, and then does not send them.
/// Only a change of a connection ends librdkafka's wait for a departed group coordinator. See decision 0087.
/// </summary>
/// <remarks>Only the connection's requests call it, one at a time.</remarks>
/// <param name="clock">The clock.</param>
/// <param name="disconnect">Closes the connection after its pending responses.</param>
internal sealed class OffsetsWatch(TimeProvider clock, Action disconnect)
{
    /// <summary>A slow store must not cause disconnects, so the wait also covers this many commits.</summary>
    private const int AwaitedCommits = 3;

    /// <summary>librdkafka looks up a coordinator at most once per second.</summary>
    private static readonly TimeSpan MinWait = TimeSpan.FromSeconds(1);

    private ITimer? _timer;

    /// <summary>Begins to wait for a producer's offsets.</summary>
    /// <param name="shard">The group's shard.</param>
    /// <param name="groupId">The group.</param>
    /// <param name="producerId">The producer.</param>
    /// <param name="commitTime">The time that AddOffsetsToTxn took.</param>
    public void Begin(ClusterShard shard, string groupId, long producerId, TimeSpan commitTime)
    {
        End();
        var earlier = Pending();
        var wait = MinWait + (AwaitedCommits * commitTime);
        _timer = clock.CreateTimer(state => _ = CheckAsync(), null, wait, Timeout.InfiniteTimeSpan);

        GroupTransaction? Pending() => shard.Groups.Find(groupId)?.Transactions.GetValueOrDefault(producerId);

        async Task CheckAsync()
        {
            // The offsets may have gone to another broker. The fired timer must not keep the shard in memory.
            var fired = _timer;
            await shard.Replica.CatchUpAsync(MinWait).Settled();
            var hasArrived = Pending() is { Offsets.IsEmpty: false } pending && !ReferenceEquals(pending, earlier);
            if (fired is not null && Interlocked.CompareExchange(ref _timer, null, fired) == fired && !hasArrived)
            {
                disconnect();
            }
        }
    }

    /// <summary>Stops waiting, because the producer ends its transaction.</summary>
    public void End() => Interlocked.Exchange(ref _timer, null)?.Dispose();
}
