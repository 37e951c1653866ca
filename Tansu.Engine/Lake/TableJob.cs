using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Schemas;
using Tansu.Engine.Work;
using Tansu.Lake;
using Tansu.Lake.Storage;
using Tansu.Lake.Writing;

namespace Tansu.Engine.Lake;

/// <summary>
/// Takes the turns of one table, and reports to the catalog. <see cref="TableScheduleModule"/> says when. Only one
/// caller at a time may use it.
/// </summary>
internal sealed class TableJob
{
    private const int MaxProblemLength = 500;

    /// <summary>The partitions from which a commit is large work, however few its records are.</summary>
    private const int ManyPartitions = 100;

    /// <summary>The items of metadata in a usual table, and those assumed for a table until it is opened.</summary>
    private const int UsualItems = 170, AssumedItems = 500;

    /// <summary>The time between two looks at the delay, and between two of its causes, in milliseconds.</summary>
    private const long WatchMs = 1000, CauseMs = 30_000;

    private readonly CatalogLog _catalog;
    private readonly ShardSet _shards;
    private readonly SchemaRegistry _schemas;
    private readonly TableOptions _options;
    private readonly OwnThreads _threads;
    private readonly TableFeed _feed;
    private readonly TableOrigin[] _origins;
    private readonly int[] _epochs;
    private readonly Lock _reportLock = new();
    private Topic _topic;
    private Table? _table;
    private TableSettings? _settings;
    private TableSchedule _schedule;
    private long _missedOffsets;
    private TableRhythm _rhythm = new();
    private bool _mayStayOpen;
    private TableDelay _delay = TableDelayModule.none;
    private long _watchedMs;
    private long _causeToldMs;
    private string _rowProblem = "";
    private Task _reporting = Task.CompletedTask;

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
        _epochs = StandbyRules.tableEpochs(catalog.State);
        _schedule = TableScheduleModule.start(Report);
        Weight = 1 + (Report.TableCommitMs > 0 ? AssumedItems / UsualItems : 0);
        _feed = new TableFeed(index => (StateOf(index), shards.Of(_topic, index).Reader), (int)(options.TurnBytes / 2));
    }

    /// <summary>The end of the last turn, in milliseconds since 1970.</summary>
    public long EndedMs => _schedule.TurnEndedMs;

    /// <summary>The table's name if its last turn was not done; else null.</summary>
    public string? UnfinishedName => _schedule.TurnPauseMs > 0 ? _topic.Name : null;

    /// <summary>The turn under way, or the last one.</summary>
    public Task Turn { get; private set; } = Task.CompletedTask;

    /// <summary>Whether the table's metadata is in memory.</summary>
    public bool IsOpen => _table is not null;

    /// <summary>Whether the table is open after the turn under way, or now if there is none.</summary>
    public bool StaysOpen => Turn.IsCompleted ? IsOpen : _mayStayOpen;

    /// <summary>The usual tables, of 512 KiB each, for which this table's metadata counts.</summary>
    public int Weight { get; private set; }

    /// <summary>Whether the turn in flight, or the last one, began with a backlog.</summary>
    public bool IsLargeTurn { get; private set; }

    /// <summary>Whether the waiting records need one of the few large places. Judges by the known states.</summary>
    public bool HasBacklog => MemoryClaim.SmallBytes < Enumerable.Range(0, _topic.PartitionCount)
        .Sum(index => LakeRules.bytesFrom(LakeRules.nextOffset(Report, index), MemoryClaim.SmallBytes, StateOf(index)));

    /// <summary>The table's use of the memory that all tables share.</summary>
    public MemoryClaim Memory { get; init; } = new(null);

    /// <summary>The commits by which the table's second upkeep comes early.</summary>
    public int HeadStart { get; init; }

    private long NowMs => _options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds();

    private TableReport Report => LakeRules.reportOf(_catalog.State, _topic);

    private IEnumerable<long> Ends => EndsOf(_topic);

    /// <summary>Whether a turn is due. Judges by the known states, and makes no request.</summary>
    public bool IsDue(Topic topic, TableConfig config, bool isOnStandby)
    {
        _topic = topic;
        (var isDue, _schedule) = TableScheduleModule.look(NowMs, config, Report, Ends, IsOpen, isOnStandby, _schedule);

        // The table of an empty topic may have rows that a promotion has lost, or those of an earlier topic.
        return isDue || (EndedMs == 0 && !isOnStandby && (_epochs.Length > 1 || config.LakeUpserts));
    }

    /// <summary>Reports that the table is behind, or no longer is. A turn may be under way, and even hang.</summary>
    public void WatchDelay(Topic topic, TableConfig config, Func<bool> isOnStandby)
    {
        if (Math.Abs(NowMs - _watchedMs) < WatchMs || !_reporting.IsCompleted || isOnStandby())
        {
            return;
        }

        _watchedMs = NowMs;
        (var isBehind, _delay) = TableDelayModule.look(_watchedMs, config, Report, [.. EndsOf(topic)], _delay);
        if (isBehind == TableDelayModule.isReported(Report) && (!isBehind || _watchedMs - _causeToldMs < CauseMs))
        {
            return;
        }

        var cause = Memory.IsWaiting || (Turn.IsCompleted && _watchedMs - EndedMs > config.LakeCommitMs + WatchMs)
            ? DelayCause.OtherTables
            : _rhythm.LastPartitions >= ManyPartitions ? DelayCause.NewManyPartitions(_rhythm.LastPartitions)
            : DelayCause.OwnWork;
        var problem = isBehind ? TableDelayModule.problem(config, cause) : _rowProblem;
        _causeToldMs = _watchedMs;
        _ = SubmitAsync(config, known => HasFailure(known) ? known : LakeRules.withProblem(problem, known)).Settled();
    }

    /// <summary>Begins a turn, which never fails.</summary>
    public void Start(TableConfig config, bool mayStayOpen, CancellationToken cancellationToken)
    {
        Invariant.Require(Turn.IsCompleted, "a table has one turn at a time");
        _mayStayOpen = mayStayOpen;
        IsLargeTurn = HasBacklog;
        Turn = TakeTurnAsync(config, cancellationToken);
    }

    private static TableOrigin[] OriginsOf(RecordOrigin[] origins) =>
        Array.ConvertAll(origins, static one => new TableOrigin(one.OriginId.Value, one.OriginEnds));

    internal static TableSettings SettingsOf(Topic topic, TableConfig config)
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
            ReadsChanges = LakeRules.readsChanges(topic),
            Exclude = config.LakeExclude,
            Infers = config.LakeSchema == "infer",
            ValuesAreBytes = config.LakeSchema == "none",
        };
    }

    private static long[] OffsetsOf(Table table, Topic topic) =>
        [.. Enumerable.Range(0, topic.PartitionCount).Select(index => table.NextOffsets.GetValueOrDefault(index))];

    private static bool HasFailure(TableReport report) =>
        report.TableProblem.Length > 0 && !TableDelayModule.isReported(report)
        && !RowProblems.Includes(report.TableProblem);

    private IEnumerable<long> EndsOf(Topic topic) => Enumerable.Range(0, topic.PartitionCount)
        .Select(index => PartitionModule.lastStableOffset(_shards.PartitionOf(topic, index)));

    private Partition StateOf(int index) => _shards.PartitionOf(_topic, index);

    private async Task TakeTurnAsync(TableConfig config, CancellationToken cancellationToken)
    {
        await Task.Yield();
        var end = TurnEnd.Failed;
        try
        {
            end = await WorkAsync(config, cancellationToken);
            _table = end.IsDone && _mayStayOpen && Report.TableUpkeepMs > 0 ? _table : null;
        }
#pragma warning disable CA1031 // A table's failure must end neither the broker nor other tables.
        catch (Exception failure)
#pragma warning restore CA1031
        {
            _table = null;
            Memory.Release();
            if (TableScheduleModule.reportsFailure(_schedule) && !cancellationToken.IsCancellationRequested)
            {
                await TellAsync(failure, config).WaitAsync(cancellationToken).Settled();
            }
        }

        // The next turn repeats the upkeep of one that was not done.
        _settings = end.IsDone ? _settings : null;
        _schedule = TableScheduleModule.ended(NowMs, end, _schedule);
    }

    private async Task<TurnEnd> WorkAsync(TableConfig config, CancellationToken cancellationToken)
    {
        if (await OpenAsync(config, cancellationToken) is not { } table)
        {
            return TurnEnd.Overtaken;
        }

        Weight = 1 + (table.MetadataItems / UsualItems);
        table.AreSettingsCurrentAsync = token => IsCurrentAsync(config, token);
        var outcome = FeedOutcome.Complete;
        if (TableScheduleModule.isCommitDue(NowMs, config, Report, Ends, _schedule))
        {
            if (table.Status.LastCommit is null)
            {
                await _options.Lake.RequireNoExpiryAsync(_topic.Name, cancellationToken);
            }

            var (begunMs, ends) = (NowMs, Ends.ToArray());
            var laterEnds = config.LakeUpserts ? await ReadEndsAsync().WaitAsync(cancellationToken) : ends;
            var origins = LakeRules.originsOf(_catalog.State, _topic.Id);
            var schemas = await ValueSchemas.ReadAsync(_schemas, _topic, origins, config).WaitAsync(cancellationToken);
            schemas?.Access = new TableAccess(_catalog, _options.AclPolicyOf, _options.StoreTimeout);
            await ClaimAsync(table, cancellationToken);

            // Records that were gone before the table began are not missed.
            var canMiss = table.NextOffsets.Count > 0 || LakeRules.hasLostBacklog(_catalog.State, _topic, StateOf);
            outcome = await _threads.RunAsync(
                () => _feed.CommitAsync(table, ends, schemas, cancellationToken, laterEnds));
            Memory.Release();
            _schedule = TableScheduleModule.fed(begunMs, outcome == FeedOutcome.Complete, _schedule);
            _missedOffsets += canMiss ? _feed.DeletedOffsets : 0;

            // Report before the upkeep too, which may take long or fail. A lasting failure stays in the report.
            await (outcome == FeedOutcome.Lost ? Task.CompletedTask : ReportAsync(table, config, keepsProblem: true))
                .WaitAsync(cancellationToken);
        }
        else if (TableScheduleModule.isAtRest(config, Report, _schedule) && table.RowProblem.Length == 0
            && (IsAsReported(table) || (table.Status.LastCommit is null && Report.TableCommitMs == 0)))
        {
            return TurnEnd.Done;
        }

        if (outcome == FeedOutcome.Lost || !await _threads.RunAsync(() => table.MaintainAsync(cancellationToken)))
        {
            return TurnEnd.Overtaken;
        }

        await ReportAsync(table, config, keepsProblem: false).WaitAsync(cancellationToken);
        return TurnEnd.Done;
    }

    private bool IsAsReported(Table table) => OffsetsOf(table, _topic).SequenceEqual(Report.TableOffsets);

    /// <summary>Waits for the memory that the waiting records need.</summary>
    private async Task ClaimAsync(Table table, CancellationToken cancellationToken)
    {
        var bytes = OffsetsOf(table, _topic)
            .Select((next, index) => LakeRules.bytesFrom(next, MemoryClaim.SmallBytes, StateOf(index))).Sum();
        await Memory.ExpectAsync(_rhythm.LastPartitions >= ManyPartitions ? long.MaxValue : bytes, cancellationToken);
        await Memory.EnterAsync(cancellationToken);
    }

    /// <summary>Reads the ends anew, since the known state of one shard may be older than that of another.</summary>
    private async Task<long[]> ReadEndsAsync()
    {
        var shards = _shards.Of(_topic).ToArray();
        await Task.WhenAll(
            (shards.Length > 1 ? shards : []).Select(shard => shard.Replica.CatchUpAsync(_options.StoreTimeout)));
        return [.. Ends];
    }

    private async Task<bool> IsCurrentAsync(TableConfig config, CancellationToken cancellationToken)
    {
        await _catalog.CatchUpAsync(_options.StoreTimeout).WaitAsync(cancellationToken);
        var catalog = _catalog.State;
        return catalog.TopicsById.TryGetValue(_topic.Id, out var topic)
            && config.Equals(LakeRules.configOf(Catalog.configsOf(catalog, topic)));
    }

    /// <summary>Takes a table back to the records that a promotion has kept. Returns false after a lost race.</summary>
    private async Task<bool> FollowPromotionAsync(Table table, CancellationToken cancellationToken)
    {
        var epoch = table.PromotionEpoch;
        if (!_epochs.Contains(epoch))
        {
            throw new LakeException(
                "A promoted standby has taken over the table. Stop this broker if its store is the old one. Otherwise "
                + "move the table's folder away: the broker then writes a new table.");
        }

        if (epoch == _epochs[^1] || table.NextOffsets.Count == 0)
        {
            return true;
        }

        var states = new Partition[_topic.PartitionCount];
        for (var index = 0; index < states.Length; index++)
        {
            var end = StandbyRules.endOfTableEpoch(_catalog.State, epoch, new(_topic.Id, index));
            states[index] = await _shards.Of(_topic, index).Reader.Index
                .WithAbortedAsync(StateOf(index), end, end, cancellationToken);
        }

        table.Memory = Memory;
        return await _threads.RunAsync(() => table.RewindAsync(BoundsOf, _topic.CreatedAtMs, cancellationToken));

        (long Start, long Lost) BoundsOf(int index) => states.ElementAtOrDefault(index) is { } state
            ? (state.LogStartOffset, StandbyRules.firstLostRow(_catalog.State, epoch, new(_topic.Id, index), state))
            : (0, 0);
    }

    /// <summary>Opens the table; null after a lost race.</summary>
    private async Task<Table?> OpenAsync(TableConfig config, CancellationToken cancellationToken)
    {
        var settings = SettingsOf(_topic, config) with
        {
            Origins = _origins,
            PromotionEpoch = _epochs[^1],
            MemoryBytes = _options.TurnBytes,
            UsesDeletionVectors = LakeRules.usesDeletionVectors(_topic),
            AddsDeletionVectors = LakeRules.addsDeletionVectors(_topic),
        };
        if (_table is not null && settings == _settings && IsAsReported(_table))
        {
            return _table;
        }

        // Only an Iceberg table opens without reading its list of files.
        var files = settings.Format == TableFormat.Iceberg ? 0 : Report.TableFiles;
        await Memory.ExpectAsync(files * MemoryClaim.ListedFileBytes, cancellationToken);
        var lake = _options.Lake;
        var table = await _threads.RunAsync(
            () => Table.OpenAsync(lake.Files, settings, _options.TimeProvider, lake.Catalog, cancellationToken));
        Memory.Release();
        await Task.WhenAll(_shards.Of(_topic).Select(
            shard => shard.Replica.CatchUpAsync(_options.StoreTimeout))).WaitAsync(cancellationToken);
        if (!await FollowPromotionAsync(table, cancellationToken))
        {
            return null;
        }

        foreach (var (index, next) in table.NextOffsets)
        {
            if (_topic.Has(index) && next > StateOf(index).HighWatermark)
            {
                throw new LakeException(
                    $"The table has offset {next - 1} of partition {index}, but the topic ends before that. If the "
                    + "store comes from a backup, move the table's folder away: the broker then writes a new table.");
            }
        }

        _rhythm = settings == _settings && IsAsReported(table) ? _rhythm : new(HeadStart);
        (table.Rhythm, table.Memory) = (_rhythm, Memory);
        (_table, _settings) = (table, settings);
        return table;
    }

    private async Task ReportAsync(Table table, TableConfig config, bool keepsProblem)
    {
        var status = table.Status;
        _rowProblem = table.RowProblem;
        var commitMs = status.LastCommit?.ToUnixTimeMilliseconds() ?? 0;
        var historyMs = (long)_settings!.History.TotalMilliseconds;
        await SubmitAsync(config, known => new TableReport(
            commitMs > 0 ? _options.Lake.Files.Url : known.TableLake,
            OffsetsOf(table, _topic),
            status.Rows,
            status.Files,
            status.Bytes,
            status.DeadLetters,
            known.TableMissed + _missedOffsets,
            commitMs,
            TableScheduleModule.upkeepMs(NowMs, commitMs, historyMs, hadUpkeep: !keepsProblem),
            (keepsProblem && HasFailure(known)) || TableDelayModule.isReported(known)
                ? known.TableProblem
                : _rowProblem));
        if (_missedOffsets > 0)
        {
            _options.OnNotice?.Invoke(
                $"the table of topic {_topic.Name} is missing {_missedOffsets} offsets that were deleted before they "
                + "were written to it");
            _missedOffsets = 0;
        }
    }

    private Task TellAsync(Exception failure, TableConfig config)
    {
        _options.OnNotice?.Invoke(
            $"writing the table of topic {_topic.Name} failed and will be "
            + $"retried: {(failure is LakeException ? failure.Message : Failures.Describe(failure))}");

        // A store's own words may name its user or access key, so only the log gets them.
        var problem = failure is LakeException
            ? failure.Message[..Math.Min(failure.Message.Length, MaxProblemLength)]
            : $"A request to the lake or the store failed. See the log of broker {_options.NodeId} for the cause.";
        return SubmitAsync(config, known => LakeRules.withProblem(problem, known));
    }

    /// <summary>Changes the report after all earlier changes, so that a delay never brings old figures back.</summary>
    private Task SubmitAsync(TableConfig config, Func<TableReport, TableReport> change)
    {
        lock (_reportLock)
        {
            return _reporting = AfterAsync(_reporting);
        }

        async Task AfterAsync(Task earlier)
        {
            await earlier.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ForceYielding
                | ConfigureAwaitOptions.ContinueOnCapturedContext);
            await _catalog.SubmitIfNewAsync(
                LakeCommand.NewReportTable(_topic.Id, config.LakeFormat, change(Report)), _options.StoreTimeout);
        }
    }
}
