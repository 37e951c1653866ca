using Tansu.Adapters.Lake;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Schemas;
using Tansu.Engine.Work;
using Tansu.Lake;
using Tansu.Lake.Writing;

namespace Tansu.Engine.Lake;

/// <summary>
/// Takes the turns of one table, and reports to the catalog. <see cref="TableScheduleModule"/> says when. Only one
/// caller at a time may use it.
/// </summary>
internal sealed class TableJob
{
    private const int MaxProblemLength = 500;

    private readonly CatalogLog _catalog;
    private readonly ShardSet _shards;
    private readonly SchemaRegistry _schemas;
    private readonly TableOptions _options;
    private readonly OwnThreads _threads;
    private readonly TableFeed _feed;
    private readonly TableOrigin[] _origins;
    private Topic _topic;
    private Table? _table;
    private TableSettings? _settings;
    private TableSchedule _schedule;
    private long _missedOffsets;

    public TableJob(
        CatalogLog catalog,
        ShardSet shards,
        SchemaRegistry schemas,
        TableOptions options,
        OwnThreads threads,
        Topic topic)
    {
        (_catalog, _shards, _schemas, _options, _threads, _topic) = (catalog, shards, schemas, options, threads, topic);
        _origins = OriginsOf(LakeRules.originsOf(catalog.State, topic.Id));
        _schedule = TableScheduleModule.start(Report);
        _feed = new TableFeed(index => (StateOf(index), shards.Of(_topic, index).Reader), (int)(options.TurnBytes / 2));
    }

    /// <summary>The end of the last turn, in milliseconds since 1970.</summary>
    public long EndedMs => _schedule.TurnEndedMs;

    /// <summary>The turn under way, or the last one.</summary>
    public Task Turn { get; private set; } = Task.CompletedTask;

    /// <summary>Whether the table's metadata is in memory.</summary>
    public bool IsOpen => _table is not null;

    private long NowMs => _options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds();

    private TableReport Report => LakeRules.reportOf(_catalog.State, _topic);

    private IEnumerable<long> Ends =>
        Enumerable.Range(0, _topic.PartitionCount).Select(index => PartitionModule.lastStableOffset(StateOf(index)));

    /// <summary>Whether a turn is due. Judges by the known states, and makes no request.</summary>
    public bool IsDue(Topic topic, TableConfig config, bool isOnStandby)
    {
        _topic = topic;
        (var isDue, _schedule) = TableScheduleModule.look(NowMs, config, Report, Ends, IsOpen, isOnStandby, _schedule);
        return isDue;
    }

    /// <summary>Begins a turn, which never fails.</summary>
    public void Start(TableConfig config, bool mayStayOpen, CancellationToken cancellationToken)
    {
        Invariant.Require(Turn.IsCompleted, "a table has one turn at a time");
        Turn = TakeTurnAsync(config, mayStayOpen, cancellationToken);
    }

    /// <summary>
    /// Gives a restored topic its offsets in the table of its origins, with a commit that has no rows. Below format
    /// level 3 the catalog cannot tell the table's writer of origins.
    /// </summary>
    /// <exception cref="LakeException">The table cannot be written.</exception>
    public static async Task HandOverAsync(
        LakeConnection lake,
        TimeProvider clock,
        Topic topic,
        RecordOrigin[] origins,
        CancellationToken cancellationToken)
    {
        var settings = SettingsOf(topic, LakeRules.configOf(topic.Configs)) with { Origins = OriginsOf(origins) };
        while (true)
        {
            var table = await Table.OpenAsync(lake.Files, settings, clock, lake.Catalog, cancellationToken);
            using var writer = table.StartCommit();
            if (table.NextOffsets.Count == 0 || await writer.CommitAsync(table.NextOffsets, cancellationToken))
            {
                return;
            }

            var pause = TimeSpan.FromMilliseconds(TableScheduleModule.FirstPauseMs);
            await Task.Delay(pause, clock, cancellationToken);
        }
    }

    private static TableOrigin[] OriginsOf(RecordOrigin[] origins) =>
        Array.ConvertAll(origins, static one => new TableOrigin(one.OriginId.Value, one.OriginEnds));

    private static TableSettings SettingsOf(Topic topic, TableConfig config)
    {
        static TimeSpan Time(long ms) => TimeSpan.FromMilliseconds(Math.Min(ms, 1000 * 365 * 86_400_000L));
        var format = config.LakeFormat switch
        {
            "iceberg" => TableFormat.Iceberg,
            "delta" => TableFormat.Delta,
            _ => TableFormat.Parquet,
        };
        return new TableSettings(topic.Name, topic.Id.Value, format)
        {
            IsUpsert = config.LakeUpserts,
            PartitionBy = config.LakePartitionBy,
            Retention = config.LakeRetentionMs < 0 ? null : Time(config.LakeRetentionMs),
            History = Time(config.LakeHistoryMs),
            ValuesAreBytes = config.LakeSchema == "none",
        };
    }

    private static long[] OffsetsOf(Table table, Topic topic) =>
        [.. Enumerable.Range(0, topic.PartitionCount).Select(index => table.NextOffsets.GetValueOrDefault(index))];

    private Partition StateOf(int index) => _shards.PartitionOf(_topic, index);

    private async Task TakeTurnAsync(TableConfig config, bool mayStayOpen, CancellationToken cancellationToken)
    {
        await Task.Yield();
        var end = TurnEnd.Failed;
        try
        {
            end = await WorkAsync(config, cancellationToken);
            _table = end.IsDone && mayStayOpen && Report.TableUpkeepMs > 0 ? _table : null;
        }
#pragma warning disable CA1031 // A table's failure must end neither the broker nor other tables.
        catch (Exception failure)
#pragma warning restore CA1031
        {
            _table = null;
            if (TableScheduleModule.reportsFailure(_schedule) && !cancellationToken.IsCancellationRequested)
            {
                await TellAsync(failure, config).WaitAsync(cancellationToken).Settled();
            }
        }

        _schedule = TableScheduleModule.ended(NowMs, end, _schedule);
    }

    private async Task<TurnEnd> WorkAsync(TableConfig config, CancellationToken cancellationToken)
    {
        var table = await OpenAsync(config, cancellationToken);
        table.AreSettingsCurrentAsync = token => IsCurrentAsync(config, token);
        var outcome = FeedOutcome.Complete;
        if (TableScheduleModule.isCommitDue(NowMs, config, Report, Ends, _schedule))
        {
            var (begunMs, ends) = (NowMs, Ends.ToArray());
            var origins = LakeRules.originsOf(_catalog.State, _topic.Id);
            var schemas = await ValueSchemas.ReadAsync(_schemas, _topic, origins, config)
                .WaitAsync(cancellationToken);
            outcome = await _threads.RunAsync(() => _feed.CommitAsync(table, ends, schemas, cancellationToken));
            _schedule = TableScheduleModule.fed(begunMs, outcome == FeedOutcome.Complete, _schedule);
            _missedOffsets += _feed.MissedOffsets;

            // Report before the upkeep too, which may take long or fail. A lasting failure stays in the report.
            await (outcome == FeedOutcome.Lost ? Task.CompletedTask : ReportAsync(table, config, keepsProblem: true))
                .WaitAsync(cancellationToken);
        }

        if (outcome == FeedOutcome.Lost || !await _threads.RunAsync(() => table.MaintainAsync(cancellationToken)))
        {
            return TurnEnd.Overtaken;
        }

        await ReportAsync(table, config, keepsProblem: false).WaitAsync(cancellationToken);
        return TurnEnd.Done;
    }

    private async Task<bool> IsCurrentAsync(TableConfig config, CancellationToken cancellationToken)
    {
        await _catalog.CatchUpAsync(_options.StoreTimeout).WaitAsync(cancellationToken);
        var catalog = _catalog.State;
        return catalog.TopicsById.TryGetValue(_topic.Id, out var topic)
            && config.Equals(LakeRules.configOf(Catalog.configsOf(catalog, topic)));
    }

    private async Task<Table> OpenAsync(TableConfig config, CancellationToken cancellationToken)
    {
        var settings = SettingsOf(_topic, config) with { Origins = _origins, MemoryBytes = _options.TurnBytes };
        if (_table is not null && settings == _settings && OffsetsOf(_table, _topic).SequenceEqual(Report.TableOffsets))
        {
            return _table;
        }

        var lake = _options.Lake;
        var table = await _threads.RunAsync(
            () => Table.OpenAsync(lake.Files, settings, _options.TimeProvider, lake.Catalog, cancellationToken));
        await Task.WhenAll(_shards.Of(_topic).Select(
            shard => shard.Replica.CatchUpAsync(_options.StoreTimeout))).WaitAsync(cancellationToken);
        foreach (var (index, next) in table.NextOffsets)
        {
            if (_topic.Has(index) && next > StateOf(index).HighWatermark)
            {
                throw new LakeException(
                    $"The table has offset {next - 1} of partition {index}, and the topic ends before that. "
                    + "If the store comes from a backup, move the table's folder away: the broker then writes a new table.");
            }
        }

        (_table, _settings) = (table, settings);
        return table;
    }

    private async Task ReportAsync(Table table, TableConfig config, bool keepsProblem)
    {
        var (known, status) = (Report, table.Status);
        var commitMs = status.LastCommit?.ToUnixTimeMilliseconds() ?? 0;
        var historyMs = (long)_settings!.History.TotalMilliseconds;
        await SubmitAsync(config, new TableReport(
            commitMs > 0 ? _options.Lake.Files.Url : known.TableLake,
            OffsetsOf(table, _topic),
            status.Rows,
            status.Files,
            status.Bytes,
            status.DeadLetters,
            known.TableMissed + _missedOffsets,
            commitMs,
            TableScheduleModule.upkeepMs(NowMs, commitMs, historyMs, hadUpkeep: !keepsProblem),
            keepsProblem ? known.TableProblem : ""));
        if (_missedOffsets > 0)
        {
            _options.OnNotice?.Invoke($"the table of topic {_topic.Name} lacks {_missedOffsets} offsets that were deleted before it got them");
            _missedOffsets = 0;
        }
    }

    private Task TellAsync(Exception failure, TableConfig config)
    {
        _options.OnNotice?.Invoke($"the table of topic {_topic.Name} is written later: {(failure is LakeException ? failure.Message : Failures.Describe(failure))}");

        // A store's own words may name its user or access key, so only the log gets them.
        var problem = failure is LakeException
            ? failure.Message[..Math.Min(failure.Message.Length, MaxProblemLength)]
            : $"A request to the lake or to the store fails. The log of broker {_options.NodeId} says why.";
        return SubmitAsync(config, LakeRules.withProblem(problem, Report));
    }

    private Task SubmitAsync(TableConfig config, TableReport report) => _catalog.SubmitIfNewAsync(
        LakeCommand.NewReportTable(_topic.Id, config.LakeFormat, report), _options.StoreTimeout);
}
