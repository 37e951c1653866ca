using System.Buffers;
using Tansu.Broker.Access;
using Tansu.Broker.Leaders;
using Tansu.Broker.Requests;
using Tansu.Codec.Messages;
using Tansu.Engine.Nodes;

namespace Tansu.Broker.Handlers;

/// <summary>
/// Writes the topics of a large Metadata response once for all clients that are shown the same. Each request lists its
/// own topics, so no client gets old ones or those of another user. Safe to use from any thread.
/// </summary>
internal sealed class SharedMetadata(TopicAccess broker)
{
    /// <summary>The number of different responses with which a request is compared.</summary>
    private const int MaxRemembered = 16;

    private readonly Lock _lock = new();

    /// <summary>The newest responses first. The garbage collector may take those that no reply uses.</summary>
    private volatile WeakReference<WrittenTopics>[] _remembered = [];

    /// <summary>Finds the written topics, or begins to write them.</summary>
    /// <returns>The topics. The caller awaits their bytes, and disposes them once after its reply.</returns>
    public WrittenTopics Use(IEnumerable<ShownTopic> topics, LiveNodes nodes, short version)
    {
        // Compare without the lock first, since that takes milliseconds with many topics.
        var written = Find(topics, nodes, version);
        if (written is null)
        {
            lock (_lock)
            {
                written = Find(topics, nodes, version);
                if (written is null)
                {
                    written = new WrittenTopics(broker, [.. topics], nodes, version);
                    _remembered = [new(written), .. _remembered.Take(MaxRemembered - 1)];
                }
            }
        }

        written.AddUser();
        return written;
    }

    private WrittenTopics? Find(IEnumerable<ShownTopic> topics, LiveNodes nodes, short version) => _remembered
        .Select(static reference => reference.TryGetTarget(out var written) ? written : null)
        .FirstOrDefault(written => written is not null && written.Shows(topics, nodes, version));

    /// <summary>The bytes of some topics. They count once in the budget of responses while replies use them.</summary>
    internal sealed class WrittenTopics(TopicAccess broker, ShownTopic[] topics, LiveNodes nodes, short version) : IDisposable
    {
        private readonly Lock _lock = new();
        private readonly long _mostBytes = MostBytes(topics, version, PartitionLeaders.MostForZones(nodes));
        private ReadOnlySequence<byte>? _bytes;
        private HeldMemory? _memory;
        private int _users;

        /// <summary>The number of topics.</summary>
        public int Count => topics.Length;

        /// <summary>The bytes, once the budget has room for them. Fails if they are above its limit.</summary>
        public Task<ReadOnlySequence<byte>> Bytes { get; private set; } = Task.FromResult(ReadOnlySequence<byte>.Empty);

        /// <summary>Whether a request would get the same bytes. They have the ids of nodes, but no addresses.</summary>
        public bool Shows(IEnumerable<ShownTopic> wanted, LiveNodes live, short wantedVersion) =>
            version == wantedVersion && nodes.PlacesLike(live) && topics.SequenceEqual(wanted);

        /// <summary>Counts a reply that uses the bytes.</summary>
        public void AddUser()
        {
            lock (_lock)
            {
                if (_users++ == 0)
                {
                    Bytes = HoldAndWriteAsync();
                }
            }
        }

        /// <summary>Ends the use by one reply.</summary>
        public void Dispose()
        {
            lock (_lock)
            {
                if (--_users == 0)
                {
                    _memory?.Dispose();
                }
            }
        }

        private static long MostBytes(ShownTopic[] topics, short version, int zoneReplicas) =>
            topics.Sum(topic => topic.BytesIn(version, zoneReplicas));

        private async Task<ReadOnlySequence<byte>> HoldAndWriteAsync()
        {
            // Leave the lock. Requests share the wait for memory, so none of them may cancel it.
            await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
            _memory = await broker.Messages.HoldResponseAsync(_mostBytes, CancellationToken.None);
            var leaders = new PartitionLeaders(broker, nodes);
            return _bytes ??= MetadataWriter.WriteTopics(topics.Select(topic => topic.Describe(leaders)), version);
        }
    }
}
