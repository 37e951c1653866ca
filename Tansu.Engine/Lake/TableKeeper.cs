using System.Collections.Immutable;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Work;
using Tansu.Log;

namespace Tansu.Engine.Lake;

/// <summary>
/// Writes the tables that fall to this node, a few at a time. Only a broker with a lake has a keeper. The choice of the
/// node only saves work: the table's conditional commit decides between two writers.
/// </summary>
internal sealed class TableKeeper : IAsyncDisposable
{
    /// <summary>The memory of one turn. A smaller budget has one smaller turn at a time.</summary>
    private const long TurnBytes = 32 * 1024 * 1024;

    /// <summary>The share of the budget for each table that stays open between its turns.</summary>
    private const long OpenTableBytes = 512 * 1024;

    /// <summary>The longest time between two looks at the known states, in milliseconds.</summary>
    private const long TickMs = 1000;

    private readonly Cluster _cluster;
    private readonly ClusterOptions _options;
    private readonly int _mostTurns;
    private readonly OwnThreads _threads;
    private readonly WakeSignal _wakeSignal;
    private readonly CancellationTokenSource _stopping = new();
    private readonly Dictionary<TopicId, TableJob> _jobs = [];
    private readonly Task _loop;
    private ImmutableDictionary<TopicId, Topic>? _topics;
    private object? _defaults;
    private (Topic Topic, TableConfig Config)[] _tables = [];
    private bool _hadOthers;

    public TableKeeper(Cluster cluster, ClusterOptions options)
    {
        (_cluster, _options) = (cluster, options);
        _mostTurns = (int)Math.Max(1, options.LakeMemoryBytes / TurnBytes);
        _threads = new OwnThreads("tables", Math.Clamp(Environment.ProcessorCount / 2, 1, _mostTurns));
        _wakeSignal = new WakeSignal(options.TimeProvider);
        _stopping.Token.Register(_wakeSignal.Wake);
        _loop = RunAsync();
    }

    /// <summary>The command that tells the cluster of this broker's lake, or that it has none.</summary>
    public static LakeCommand Announcement(int nodeId, ClusterOptions options) => LakeCommand.NewSetNodeLake(
        nodeId, options.Lake is { } lake ? Microsoft.FSharp.Core.FSharpValueOption<string>.Some(lake.Files.Url) : default);

    /// <summary>Submits a command unless the known catalog says that it changes nothing.</summary>
    public static Task SubmitIfNewAsync(Cluster cluster, LakeCommand command, TimeSpan timeout) =>
        LakeRules.decide(cluster.Catalog, command).Length > 0
            ? cluster.SubmitAsync(CatalogCommand.NewAlterLake(command), timeout)
            : Task.CompletedTask;

    /// <summary>Abandons the turns under way. The next writer repeats their work.</summary>
    public async Task StopAsync()
    {
        _stopping.Cancel();
        await _loop;
        await Task.WhenAll(_jobs.Values.Select(static job => job.Turn));
    }

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        await _threads.DisposeAsync();
        _stopping.Dispose();
    }

    private async Task RunAsync()
    {
        await Task.Yield();
        while (!_stopping.IsCancellationRequested)
        {
            var waitMs = TickMs;
            _wakeSignal.Reset();
            try
            {
                // The cluster was at format level 1, or a second broker of the node has removed the lake.
                if (!_cluster.Catalog.Lake.NodeLakes.ContainsKey(_cluster.Self.Id))
                {
                    await SubmitIfNewAsync(_cluster, Announcement(_cluster.Self.Id, _options), _options.StoreTimeout)
                        .WaitAsync(_stopping.Token);
                }

                waitMs = Look();
            }
#pragma warning disable CA1031 // Try again after any failure, or the tables would stand still.
            catch (Exception failure)
#pragma warning restore CA1031
            {
                if (!_stopping.IsCancellationRequested)
                {
                    _options.OnTrouble?.Invoke($"tables are written later: {Failures.Describe(failure)}");
                }
            }

            await (_stopping.IsCancellationRequested ? default : _wakeSignal.WaitAsync(TimeSpan.FromMilliseconds(waitMs)));
        }
    }

    /// <summary>Begins the turns that are due. Returns the time until the next look, in milliseconds.</summary>
    private long Look()
    {
        var own = OwnTables();
        var ids = own.Select(static table => table.Topic.Id).ToHashSet();
        foreach (var (id, job) in _jobs)
        {
            if (!ids.Contains(id) && job.Turn.IsCompleted)
            {
                _jobs.Remove(id);
            }
        }

        ReadOthersRecords(own);
        foreach (var (topic, _) in own.Where(table => !_jobs.ContainsKey(table.Topic.Id)))
        {
            _jobs.Add(topic.Id, new TableJob(_cluster, _options, _threads, topic, _options.LakeMemoryBytes / _mostTurns));
        }

        var free = _mostTurns - _jobs.Values.Count(static job => !job.Turn.IsCompleted);
        var hasRoom = _jobs.Values.Count(static job => job.IsOpen) < _options.LakeMemoryBytes / OpenTableBytes;
        foreach (var (topic, config) in own.OrderBy(table => _jobs[table.Topic.Id].EndedMs))
        {
            if (free > 0 && _jobs[topic.Id] is { Turn.IsCompleted: true } job && job.IsDue(topic, config, IsOnStandby(topic)))
            {
                free--;
                job.Start(config, job.IsOpen || hasRoom, _stopping.Token);
                _ = WakeAfterAsync(job.Turn);
            }
        }

        return own.Select(static table => table.Config.LakeCommitMs).Append(TickMs).Min();
    }

    private async Task WakeAfterAsync(Task turn)
    {
        await turn;
        _wakeSignal.Wake();
    }

    private (Topic Topic, TableConfig Config)[] OwnTables()
    {
        var catalog = _cluster.Catalog;
        if (!ReferenceEquals(catalog.TopicsById, _topics) || !ReferenceEquals(catalog.DefaultConfigs, _defaults))
        {
            (_topics, _defaults) = (catalog.TopicsById, catalog.DefaultConfigs);
            _tables = [.. TableHealth.TopicsOf(catalog).Select(topic => (topic, LakeRules.configOf(Catalog.configsOf(catalog, topic))))];
        }

        // Another broker behind this address may have announced another lake.
        if (_tables.Length == 0 || catalog.Lake.NodeLakes.TryFind(_cluster.Self.Id)?.Value != _options.Lake!.Files.Url)
        {
            return [];
        }

        var live = _cluster.Nodes.Candidates;
        return Array.FindAll(_tables, table => LakeRules.writerOf(catalog, live, table.Topic).TryGet(out var id) && id == _cluster.Self.Id);
    }

    /// <summary>Reads the shards of the tables once in a commit interval. A lone broker knows all records.</summary>
    private void ReadOthersRecords((Topic Topic, TableConfig Config)[] own)
    {
        var hasOthers = own.Length > 0 && (_cluster.Nodes.All.Count > 1 || _cluster.Peers is { Linked.Count: > 0 });
        var ages = new Dictionary<int, long>();
        foreach (var (topic, config) in hasOthers || _hadOthers ? own : [])
        {
            foreach (var shard in TableHealth.ShardsOf(_cluster, topic))
            {
                ages[shard.Index] = Math.Min(ages.GetValueOrDefault(shard.Index, long.MaxValue), hasOthers ? config.LakeCommitMs : 0);
            }
        }

        _hadOthers = hasOthers;
        foreach (var (index, ageMs) in ages)
        {
            _ = _cluster.Shards[index].Replica.CatchUpAsync(TimeSpan.FromMilliseconds(ageMs), _options.StoreTimeout).Settled();
        }
    }

    /// <summary>Whether a linked broker behind the same address goes first for this table.</summary>
    private bool IsOnStandby(Topic topic) => _cluster.Peers is { } peers && peers.Linked.Any(peer =>
        peer.Card.NodeId == _cluster.Self.Id
        && Placement.hashOf($"{topic.Name}/{peer.Card.Id}") > Placement.hashOf($"{topic.Name}/{peers.Self.Id}"));
}
