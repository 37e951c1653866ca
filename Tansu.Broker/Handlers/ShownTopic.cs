using System.Runtime.CompilerServices;
using Tansu.Broker.Leaders;
using Tansu.Codec.Messages;
using Tansu.Domain;
using Tansu.Domain.Clients;
using Tansu.Engine.Groups;

namespace Tansu.Broker.Handlers;

/// <summary>A topic as Metadata shows it to one client.</summary>
/// <param name="Topic">The topic. A changed topic is a new object, so topics are compared by reference.</param>
/// <param name="Operations">The operations that the client may do on the topic, if it has asked for them.</param>
internal readonly record struct ShownTopic(Topic Topic, int Operations)
{
    private const int TopicBytes = 32;
    private const int PartitionBytes = 26;
    private const int FlexiblePartitionBytes = 18;

    /// <summary>A replica is listed twice, since it is also in sync.</summary>
    private const int ReplicaBytes = 2 * sizeof(int);

    /// <summary>The leaders for this client; null for the usual ones.</summary>
    public ProducerLayout? Layout { get; init; }

    /// <summary>The node that leads all partitions for this client; null for the usual leaders.</summary>
    public int? OnlyLeader { get; init; }

    /// <summary>The most bytes that the topic has in a reply.</summary>
    /// <param name="version">The version of the reply.</param>
    /// <param name="zoneReplicas">See <see cref="PartitionLeaders.MostForZones"/>.</param>
    public long BytesIn(short version, int zoneReplicas)
    {
        long partitionBytes = version >= MetadataResponse.FirstFlexibleVersion ? FlexiblePartitionBytes : PartitionBytes;
        var replicas = Math.Max(Topic.ReplicationFactor, zoneReplicas);
        return TopicBytes + Topic.Name.Length + (Topic.PartitionCount * (partitionBytes + (ReplicaBytes * replicas)));
    }

    /// <summary>Makes the topic's part of the response.</summary>
    public MetadataResponse.MetadataResponseTopic Describe(PartitionLeaders leaders)
    {
        var partitions = new MetadataResponse.MetadataResponsePartition[Topic.PartitionCount];
        for (var index = 0; index < partitions.Length; index++)
        {
            var replicas = leaders.ReplicasOf(Topic, index);
            if (Layout is not null)
            {
                replicas = [AliasRules.leaderOf(Layout, replicas[0], Topic.Name, index), .. replicas.AsSpan(1)];
            }
            else if (OnlyLeader is { } only && replicas[0] is var usual && usual != only)
            {
                replicas = [only, .. replicas.Skip(1).Select(id => id == only ? usual : id)];
            }

            partitions[index] = new MetadataResponse.MetadataResponsePartition
            {
                PartitionIndex = index,
                LeaderId = replicas[0],
                LeaderEpoch = leaders.Epoch,
                ReplicaNodes = replicas,
                IsrNodes = replicas,
            };
        }

        return new MetadataResponse.MetadataResponseTopic
        {
            Name = Topic.Name,
            TopicId = Topic.Id.Value,
            IsInternal = InternalTopics.IsInternal(Topic.Name),
            Partitions = partitions,
            TopicAuthorizedOperations = Operations,
        };
    }

    public bool Equals(ShownTopic other) =>
        ReferenceEquals(Topic, other.Topic)
        && Operations == other.Operations
        && Layout == other.Layout
        && OnlyLeader == other.OnlyLeader;

    public override int GetHashCode() => RuntimeHelpers.GetHashCode(Topic);
}
