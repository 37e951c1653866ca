using System.Collections.ObjectModel;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Nodes;

/// <summary>
/// The live nodes and their roles, as this broker sees them at one moment. Every broker accepts every request, so the
/// roles that clients are told are hints.
/// </summary>
/// <param name="All">Nodes that clients are told of, by id. Nodes that are unwell are not among them.</param>
/// <param name="Candidates">Ids of the nodes to which clients are sent; never empty.</param>
/// <param name="ShardCount">Number of shards of the cluster.</param>
/// <param name="Maintainers">Ids of the nodes that may maintain shards and tables, even if unconnected.</param>
public sealed record LiveNodes(IReadOnlyList<Node> All, int[] Candidates, int ShardCount, int[] Maintainers)
{
    /// <summary>The candidates and the distant nodes, which serve only their zones and manual assignments.</summary>
    public int[] Serving { get; init; } = Candidates;

    /// <summary>The maintainers near the store; all of them in one region.</summary>
    public int[] NearMaintainers { get; init; } = Maintainers;

    /// <summary>
    /// Whether this broker is linked with all other candidates. Roles are then spread by partition, by group and
    /// by zone. Otherwise one node leads a whole shard, because two brokers would race for each entry of its log.
    /// </summary>
    public bool IsSpread { get; init; }

    /// <summary>Nodes that have left within the last second. They are not in <see cref="All"/>.</summary>
    public IReadOnlyList<Node> JustLeft { get; init; } = [];

    /// <summary>The racks by node id; null or absent for a node without one.</summary>
    public IReadOnlyDictionary<int, string?> Racks { get; init; } = ReadOnlyDictionary<int, string?>.Empty;

    /// <summary>The rack to which <see cref="InZone"/> has narrowed the candidates; null for all.</summary>
    public string? Zone { get; private init; }

    /// <summary>The racks among which a client can choose, in order; none if leaders are not spread.</summary>
    public IEnumerable<string> Zones =>
        IsSpread ? Serving.Select(RackOf).OfType<string>().Distinct().Order(StringComparer.Ordinal) : [];

    /// <summary>The node named to clients as controller.</summary>
    public Node Controller => Find(Placement.controller(Candidates));

    private int[] OfShards => field ??= Placement.leaders(ShardCount, NearMaintainers);

    /// <summary>The node that writes a topic's table, near the store if one has its lake; null if none has.</summary>
    public int? TableWriterOf(CatalogState catalog, Topic topic) =>
        LakeRules.writerOf(catalog, NearMaintainers, topic).TryGet(out var id)
        || LakeRules.writerOf(catalog, Maintainers, topic).TryGet(out id)
            ? id
            : null;

    /// <summary>The node that runs a shard's passes and timeouts, reports its metrics and lists its groups.</summary>
    public Node HousekeeperOf(int shard) => Find(OfShard(shard));

    /// <summary>The node named to clients as coordinator of a group or a transactional id in a shard.</summary>
    public Node CoordinatorOf(string key, int shard) =>
        Find(IsSpread ? Placement.nodeOfKey(key, Candidates) : OfShard(shard));

    /// <summary>The ids of the nodes named to clients as leaders of a topic's partitions.</summary>
    /// <param name="topic">The topic.</param>
    /// <param name="shardOf">Returns the shard of a partition.</param>
    public int[] LeadersOf(Topic topic, Func<int, int> shardOf) => IsSpread
        ? Placement.partitionLeaders(topic.Name, topic.PartitionCount, Candidates)
        : [.. Enumerable.Range(0, topic.PartitionCount).Select(partition => OfShard(shardOf(partition)))];

    /// <summary>The rack of a node; null if it has none, or if this broker does not know it.</summary>
    public string? RackOf(int nodeId) => Racks.GetValueOrDefault(nodeId);

    /// <summary>
    /// The nodes as a client in this zone is told them: all are listed, but only those of the zone have roles. Returns
    /// the same nodes if the zone is not among <see cref="Zones"/>.
    /// </summary>
    public LiveNodes InZone(string? zone) =>
        zone is not null && IsSpread && Array.FindAll(Serving, id => RackOf(id) == zone) is [_, ..] inZone
            ? this with { Candidates = inZone, Serving = inZone, Zone = zone }
            : this;

    /// <summary>
    /// Lists nodes that share an address as one. KafkaJS and older librdkafka cannot tell such nodes apart, and no
    /// client can choose among them.
    /// </summary>
    /// <param name="standIn">Returns the node that is listed for the live nodes of one address.</param>
    internal LiveNodes OnePerAddress(Func<IEnumerable<Node>, Node> standIn)
    {
        var groups = All.ToLookup(static node => (node.Host, node.Port));
        var all = new SortedList<int, Node>();
        var listedIds = new Dictionary<int, int>();
        var racks = new Dictionary<int, string?>(Racks);
        foreach (var group in groups)
        {
            var listed = standIn(group);
            int[] ids = [.. group.Select(static node => node.Id)];
            var inUse = ids.Intersect(Serving).ToList();
            var ownRacks = (inUse.Count > 0 ? inUse : [.. ids]).Select(RackOf).ToHashSet();
            all[listed.Id] = listed;
            racks[listed.Id] = ownRacks.Count == 1 ? ownRacks.First() : null;
            Array.ForEach(ids, id => listedIds[id] = listed.Id);
        }

        int[] Listed(int[] ids) => [.. ids.Select(id => listedIds[id]).Distinct().Order()];
        return new LiveNodes([.. all.Values], Listed(Candidates), ShardCount, Listed(Maintainers))
        {
            Serving = Listed(Serving),
            NearMaintainers = Listed(NearMaintainers),
            IsSpread = IsSpread,
            JustLeft = [.. JustLeft.Where(node => !groups.Contains((node.Host, node.Port)))],
            Racks = racks,
        };
    }

    /// <summary>Whether the other nodes give all partitions the same leaders and replicas.</summary>
    public bool PlacesLike(LiveNodes other) =>
        IsSpread == other.IsSpread
        && Candidates.SequenceEqual(other.Candidates)
        && All.Select(static node => node.Id).SequenceEqual(other.All.Select(static node => node.Id))
        && Serving.SequenceEqual(other.Serving)
        && Serving.Select(RackOf).SequenceEqual(other.Serving.Select(other.RackOf));

    /// <summary>Whether clients are told of this node.</summary>
    public bool Contains(int nodeId) => All.Any(node => node.Id == nodeId);

    /// <summary>The node of a shard, which may have been added since this moment.</summary>
    private int OfShard(int shard) =>
        (shard < ShardCount ? OfShards : Placement.leaders(shard + 1, NearMaintainers))[shard];

    private Node Find(int nodeId) => All.First(node => node.Id == nodeId);
}
