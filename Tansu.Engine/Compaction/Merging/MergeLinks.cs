using System.Buffers.Binary;
using Tansu.Adapters.Links;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Carries jobs of merging and of compaction by key between linked brokers. A message is a shard's number, and then a
/// job.
/// </summary>
public static class MergeLinks
{
    private const string Merging = "merge";
    private const string Cleaning = "clean";

    /// <summary>The rate below which a cleaning job times out. A peer's crash is noticed at once anyway.</summary>
    private const double MinBytesPerSecond = 2e6;

    /// <summary>Lets this broker do jobs for the others.</summary>
    /// <param name="peers">The links.</param>
    /// <param name="compactorOf">Returns the compactor of a shard; null if this broker has not opened it.</param>
    /// <param name="stopping">Abandons the jobs.</param>
    public static void Serve(Peers peers, Func<int, Compactor?> compactorOf, CancellationToken stopping)
    {
        Serve(Merging, (compactor, job) => compactor.HelpAsync(job, stopping));
        Serve(Cleaning, (compactor, job) => compactor.HelpCleanAsync(job, stopping));

        void Serve(string service, Func<Compactor, ReadOnlyMemory<byte>, Task<ReadOnlyMemory<byte>>> helpAsync) =>
            peers.Serve(service, async (_, message) =>
                compactorOf(BinaryPrimitives.ReadInt32BigEndian(message.Span)) is { } compactor
                    ? await helpAsync(compactor, message[sizeof(int)..])
                    : default);
    }

    /// <summary>The healthy peers near the store, as helpers for a shard. Each has this time for a job.</summary>
    public static IReadOnlyList<IMergeHelper> HelpersOf(Peers peers, int shard, TimeSpan timeout)
    {
        return [.. peers.Near.Select(peer => new LinkedHelper(peers, peer, shard, timeout))];
    }

    /// <summary>A record, so that the helpers of two lists are equal.</summary>
    private sealed record LinkedHelper(Peers Peers, Peer Peer, int Shard, TimeSpan Timeout) : IMergeHelper
    {
        public Guid Id => Peer.Card.Id;

        public Task<ReadOnlyMemory<byte>> MergeAsync(ReadOnlyMemory<byte> job) => CallAsync(Merging, job, Timeout);

        public Task<ReadOnlyMemory<byte>> CleanAsync(ReadOnlyMemory<byte> job, long recordBytes) =>
            CallAsync(Cleaning, job, Timeout + TimeSpan.FromSeconds(recordBytes / MinBytesPerSecond));

        private Task<ReadOnlyMemory<byte>> CallAsync(string service, ReadOnlyMemory<byte> job, TimeSpan timeout)
        {
            byte[] message = [0, 0, 0, 0, .. job.Span];
            BinaryPrimitives.WriteInt32BigEndian(message, Shard);
            return Peers.CallAsync(Peer, service, message, timeout);
        }
    }
}
