using System.Collections.Immutable;
using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Background;
using Tansu.Engine.Nodes;
using Tansu.Engine.Schemas;
using Tansu.Engine.Work;
using Tansu.Lake;
using Tansu.Lake.Storage;
using Tansu.Log;

namespace Tansu.Engine.Lake;

/// <summary>
/// Writes the tables that fall to this node, many at a time. Only a broker with a lake has a keeper. The choice of the
/// node only saves work: the table's conditional commit decides between two writers.
/// </summary>
internal sealed class TableKeeper : IAsyncDisposable
{
    /// <summary>The share of the budget for each table that stays open between its turns.</summary>
    private const long OpenTableBytes = 512 * 1024;

    /// <summary>The number of tables whose upkeep may fall on the same commit.</summary>
    private const int TablesInStep = 12;

    /// <summary>The longest time between two looks at the known states, in milliseconds.</summary>
    private const long TickMs = 1000;

    private readonly CatalogLog _catalog;
    private readonly ShardSet _shards;
    private readonly ClusterNodes _nodes;
    private readonly Peers? _peers;
    private readonly SchemaRegistry _schemas;
    private readonly TableOptions _options;
    private readonly OwnThreads _threads;
    private readonly TableMemory _memory;
    private readonly FormerTables _former;
    private readonly Dictionary<TopicId, TableJob> _jobs = [];
    private ImmutableDictionary<TopicId, Topic>? _topics;
    private object? _defaults;
    private (Topic Topic, TableConfig Config)[] _tables = [];
    private bool _hadOthers;

    public TableKeeper(
        CatalogLog catalog,
        ShardSet shards,
        ClusterNodes nodes,
        Peers? peers,
        SchemaRegistry schemas,
        TableOptions options)
    {
        (_catalog, _shards, _nodes, _peers, _schemas, _options) = (catalog, shards, nodes, peers, schemas, options);
        _threads = new OwnThreads("tables", Math.Clamp(Environment.ProcessorCount / 2, 1, options.LargeTurns));
        _memory = new(options.LargeTurns);
        _former = new(options, _threads, new(_memory));
        Job = new Job("tables", RunAsync)
        {
            OnFailure = (failure, _) =>
            {
                options.OnTrouble?.Invoke($"writing tables failed and will be retried: {Failures.Describe(failure)}");
                return Pause.AtMost(TimeSpan.FromMilliseconds(TickMs));
            },
        };
    }

    /// <summary>Begins turns. Stopping it abandons those under way, and the next writer repeats their work.</summary>
    public Job Job { get; }

    /// <summary>Returns whether no turn may begin: the newest records may be abandoned, or the clock wrong.</summary>
    public required Func<bool> IsPaused { get; init; }

    /// <summary>The command that tells the cluster of a node's lake, or that it has none.</summary>
    public static LakeCommand Announcement(int nodeId, LakeConnection? lake) => LakeCommand.NewSetNodeLake(
        nodeId, lake is null ? default : Microsoft.FSharp.Core.FSharpValueOption<string>.Some(lake.Files.Url));

    /// <summary>Completes when the turns under way have ended. Stop the job first.</summary>
    public Task WaitAsync() => Task.WhenAll(_jobs.Values.Select(static job => job.Turn).Append(_former.Work));

    public ValueTask DisposeAsync()
    {
        _memory.Dispose();
        return _threads.DisposeAsync();
    }

    private async Task<Pause> RunAsync(CancellationToken stopping)
    {
        // A second broker of the node may have removed the lake.
        if (!_catalog.State.Lake.NodeLakes.ContainsKey(_options.NodeId))
        {
            await _catalog.SubmitIfNewAsync(Announcement(_options.NodeId, _options.Lake), _options.StoreTimeout)
                .WaitAsync(stopping);
        }

        return Pause.AtMost(TimeSpan.FromMilliseconds(Look(stopping)));
    }

    /// <summary>Begins the turns that are due. Returns the time until the next look, in milliseconds.</summary>
    private long Look(CancellationToken stopping)
    {
        if (IsPaused())
        {
            return TickMs;
        }

        var own = OwnTables();
        var ids = own.Select(static table => table.Topic.Id).ToHashSet();
        foreach (var (id, job) in _jobs)
        {
            if (!ids.Contains(id) && job.Turn.IsCompleted)
            {
                _jobs.Remove(id);
                if (job.UnfinishedName is { } name && !Array.Exists(_tables, table => table.Topic.Id.Equals(id)))
                {
                    _former.Add(name);
                }
            }
        }

        _former.Look(_catalog.State, _nodes.Live.Maintainers, stopping);
        ReadOthersRecords(own);
        foreach (var (topic, _) in own.Where(table => !_jobs.ContainsKey(table.Topic.Id)))
        {
            _jobs.Add(topic.Id, new TableJob(_catalog, _shards, _schemas, _options, _threads, topic)
            {
                Memory = new(_memory),
                HeadStart = _jobs.Count / TablesInStep,
            });
        }

        var free = _options.MostTurns - _jobs.Values.Sum(static job => job.Turn.IsCompleted ? 0 : job.Weight);
        var room = (_options.LargeBytes / OpenTableBytes)
            - _jobs.Values.Sum(static job => job.StaysOpen ? job.Weight : 0);

        // Tables with a backlog queue for memory, and must leave a quarter of the turns to the others meanwhile.
        var freeForLarge = _options.MostTurns - (_options.MostTurns / 4)
            - _jobs.Values.Sum(static job => job is { Turn.IsCompleted: false, IsLargeTurn: true } ? job.Weight : 0);
        foreach (var (topic, config) in own.OrderBy(table => _jobs[table.Topic.Id].EndedMs))
        {
            _jobs[topic.Id].WatchDelay(topic, config, () => IsOnStandby(topic));
            if (free > 0 && _jobs[topic.Id] is { Turn.IsCompleted: true } job
                && job.IsDue(topic, config, IsOnStandby(topic)) && (freeForLarge > 0 || !job.HasBacklog))
            {
                (free, room) = (free - job.Weight, room - (job.IsOpen ? 0 : job.Weight));
                job.Start(config, mayStayOpen: room >= 0, stopping);
                freeForLarge -= job.IsLargeTurn ? job.Weight : 0;
                _ = WakeAfterAsync(job.Turn);
            }
        }

        return own.Select(static table => table.Config.LakeCommitMs).Append(TickMs).Min();
    }

    private async Task WakeAfterAsync(Task turn)
    {
        await turn;
        Job.Wake();
    }

    private (Topic Topic, TableConfig Config)[] OwnTables()
    {
        var catalog = _catalog.State;
        if (!ReferenceEquals(catalog.TopicsById, _topics) || !ReferenceEquals(catalog.DefaultConfigs, _defaults))
        {
            (_topics, _defaults) = (catalog.TopicsById, catalog.DefaultConfigs);
            _tables = [.. TableHealth.TopicsOf(catalog).Select(topic => (topic, LakeRules.configOf(Catalog.configsOf(catalog, topic))))];
        }

        // Another broker behind this address may have announced another lake.
        if (_tables.Length == 0 || catalog.Lake.NodeLakes.TryFind(_options.NodeId)?.Value != _options.Lake.Files.Url)
        {
            return [];
        }

        var live = _nodes.Live;
        return Array.FindAll(_tables, table => live.TableWriterOf(catalog, table.Topic) == _options.NodeId);
    }

    /// <summary>Reads the shards of the tables once in a commit interval. A lone broker knows all records.</summary>
    private void ReadOthersRecords((Topic Topic, TableConfig Config)[] own)
    {
        var hasOthers = own.Length > 0 && (_nodes.Live.All.Count > 1 || _peers is { Linked.Count: > 0 });
        var ages = new Dictionary<int, long>();
        foreach (var (topic, config) in hasOthers || _hadOthers ? own : [])
        {
            foreach (var shard in _shards.Of(topic))
            {
                ages[shard.Index] = Math.Min(ages.GetValueOrDefault(shard.Index, long.MaxValue), hasOthers ? config.LakeCommitMs : 0);
            }
        }

        _hadOthers = hasOthers;
        foreach (var (index, ageMs) in ages)
        {
            _ = _shards[index].CatchUpAsync(TimeSpan.FromMilliseconds(ageMs), _options.StoreTimeout).Settled();
        }
    }

    /// <summary>Whether a linked broker behind the same address goes first for this table.</summary>
    private bool IsOnStandby(Topic topic) => _peers is { } peers && peers.Linked.Any(peer =>
        peer.Card.NodeId == _options.NodeId
        && (peers.Distant.Contains(peer.Card.Id) == peers.IsDistant
            ? Placement.hashOf($"{topic.Name}/{peer.Card.Id}") > Placement.hashOf($"{topic.Name}/{peers.Self.Id}")
            : peers.IsDistant));
}
