using System.Text;
using Tansu.Adapters.Stores;
using Tansu.Lake.Catalogs;
using Tansu.Lake.Changes;
using Tansu.Lake.Delta;
using Tansu.Lake.Iceberg;
using Tansu.Lake.Tables;

namespace Tansu.Lake.Writing;

/// <summary>A topic's table at one version. It holds neither rows nor a list of files.</summary>
/// <remarks>
/// A table serves one call at a time. After a call that returns false or throws, open the table again. Any number of
/// brokers may write the same table, and each record still becomes one row.
/// </remarks>
public sealed class Table
{
    private const int MaxUrlBytes = 2048;

    private readonly TableLog _log;
    private readonly TableSettings _settings;
    private readonly TimeProvider _clock;
    private readonly Func<CancellationToken, Task<TableLog>> _openDeadLetters;
    private readonly OffsetMarks _offsets;
    private bool _isSettled;
    private bool _isOutOfDate;

    private Table(
        TableLog log, TableSettings settings, TimeProvider clock, Func<CancellationToken, Task<TableLog>> dead)
    {
        (_log, _settings, _clock, _openDeadLetters) = (log, settings, clock, dead);
        _offsets = new(settings);
        Publish();
    }

    /// <summary>The offset at which each partition of the topic goes on. A missing partition has not begun.</summary>
    public IReadOnlyDictionary<int, long> NextOffsets { get; private set; } = new Dictionary<int, long>();

    /// <summary>The <see cref="TableSettings.PromotionEpoch"/> of the newest rows.</summary>
    public int PromotionEpoch => (int)_log.Marks.GetValueOrDefault(_offsets.EpochMark);

    /// <summary>The table's figures.</summary>
    public TableStatus Status { get; private set; } = new(0, 0, 0, 0, null);

    /// <summary>
    /// Says whether the table's settings are still in force. The table asks after it has planned a step that removes
    /// rows, versions or files, and gives the step up as after a lost race.
    /// </summary>
    public Func<CancellationToken, Task<bool>> AreSettingsCurrentAsync { get; set; } =
        static _ => Task.FromResult(true);

    /// <summary>The reason why rows or values are missing; empty for none.</summary>
    public string RowProblem => RowProblems.Of(_log, _settings, _clock.GetUtcNow());

    /// <summary>The snapshots and columns of the metadata, each of which takes about 3 KiB of memory.</summary>
    public int MetadataItems => _log.Snapshots + (_log.Columns?.LastId ?? 0);

    /// <summary>The table's recent work, which decides when upkeep is due.</summary>
    public TableRhythm Rhythm { get; set; } = new();

    /// <summary>The table's use of the broker's memory. A caller enters it before it adds records.</summary>
    public MemoryClaim Memory { get => _log.Memory; set => _log.Memory = value; }

    /// <summary>The folder of a table's dead letters. No topic can have this name.</summary>
    public static string DeadLettersOf(string name) => name + RestCatalog.DeadLettersSuffix;

    /// <summary>The URL of a table's files: its folder in the lake, or the place that a catalog has chosen.</summary>
    public static async Task<string> LocateAsync(ILakeFiles files, string name, CancellationToken cancellationToken)
    {
        var usual = new TableFolder(files, name);
        var signpost = await usual.TryReadAsync(TableLocation.SignpostPath, cancellationToken);
        return signpost is { Length: > 1 and <= MaxUrlBytes } ? Encoding.UTF8.GetString(signpost).Trim() : usual.Url;
    }

    /// <summary>Reads the newest version, and writes nothing. The first commit creates the table.</summary>
    /// <param name="files">The lake.</param>
    /// <param name="settings">The table's settings.</param>
    /// <param name="clock">The source of the times of commits.</param>
    /// <param name="catalog">The catalog that gets the commits of Iceberg tables; null for files alone.</param>
    /// <param name="cancellationToken">Abandons the work.</param>
    /// <exception cref="LakeException">The folder holds something that the broker must not write.</exception>
    public static async Task<Table> OpenAsync(
        ILakeFiles files,
        TableSettings settings,
        TimeProvider clock,
        RestCatalog? catalog,
        CancellationToken cancellationToken)
    {
        var log = await OpenLogAsync(new(files, settings.Name), settings.Format, catalog, cancellationToken);
        EarlierTopics.RequireOwnRows(log, settings);
        return new(
            log,
            settings,
            clock,
            token => OpenLogAsync(new(files, DeadLettersOf(settings.Name)), settings.Format, catalog, token));
    }

    /// <summary>Starts the next commit. Upkeep must not run before that commit has ended.</summary>
    public TableWriter StartCommit(TopicSchemas? schemas = null) => new(this, _log, _settings, schemas);

    /// <summary>Does the upkeep that is due. Call it after each commit, and each minute without one.</summary>
    /// <returns>False if the table has changed. Open it again.</returns>
    /// <exception cref="LakeException">The table cannot be written.</exception>
    public async Task<bool> MaintainAsync(CancellationToken cancellationToken)
    {
        if (!Rhythm.TryBeginUpkeep(_clock.GetUtcNow(), Status.LastCommit, _settings.History, out var sweeps))
        {
            return _log.IsSlowToRead
                ? await ChangeAsync(() => UpkeepOf(_log, _settings).ExpireAsync(cancellationToken), cancellationToken)
                : !_isOutOfDate;
        }

        return await ChangeAsync(
            async () =>
            {
                var upkeep = UpkeepOf(_log, _settings);
                if (!await upkeep.RunAsync(sweeps, cancellationToken)
                    || !await Rhythm.Unfit.CheckAsync(_log, _settings, _clock, cancellationToken))
                {
                    return false;
                }

                Rhythm.HasUpkeepLeft = upkeep.HasMore;
                var unpartitioned = _settings with { PartitionBy = "none" };
                return Status.DeadLetters == 0
                    || await UpkeepOf(await OpenDeadLettersAsync(cancellationToken), unpartitioned)
                        .RunAsync(sweeps, cancellationToken);
            },
            cancellationToken);

        Upkeep UpkeepOf(TableLog log, TableSettings settings) => new(log, settings, _clock, AreSettingsCurrentAsync)
        {
            KeptPathsAsync = async () =>
                KeyNotes.PathsOf(log).Concat(await DeletedKeys.PathsAsync(log, cancellationToken)),
        };
    }

    /// <summary>
    /// Removes the rows and dead letters that a promotion has lost, and notes its epoch. Lost upserts have replaced
    /// other rows, so such a table then takes its whole topic again.
    /// </summary>
    /// <param name="offsetsOf">Returns a partition's log start offset, and its first lost offset.</param>
    /// <param name="createdAtMs">The time of the topic's creation, in milliseconds since 1970.</param>
    /// <param name="token">Abandons the commit, which may still take effect.</param>
    /// <returns>False if the table has changed. Open it again.</returns>
    public Task<bool> RewindAsync(
        Func<int, (long Start, long Lost)> offsetsOf, long createdAtMs, CancellationToken token)
    {
        var lost = NextOffsets.Where(next => next.Value > offsetsOf(next.Key).Lost)
            .ToDictionary(static next => next.Key, next => offsetsOf(next.Key).Lost);
        var restarts = NextOffsets.ToDictionary(static next => next.Key, next => Math.Min(
            lost.GetValueOrDefault(next.Key, next.Value),
            _settings.IsUpsert && lost.Count > 0 ? offsetsOf(next.Key).Start : long.MaxValue));
        var rewind = new Rewind(_settings, _offsets.ReadForeign(_log.Marks), createdAtMs);
        return ChangeAsync(RunAsync, token);

        async Task<bool> RunAsync()
        {
            var change = new TableChange(_log.Columns!, _log.PartitionBy(_settings.PartitionBy));
            if (lost.Count > 0 && Status.DeadLetters > 0
                && await OpenDeadLettersAsync(token) is { Columns: { } columns } dead)
            {
                // While the main table is unchanged, no other writer has added letters of the new epoch.
                var letters = new TableChange(columns, "none") { Time = _clock.GetUtcNow() };
                await rewind.RemoveAsync(dead, letters, restarts, token);
                if (!await _log.IsCurrentAsync(token) || !await dead.CommitAsync(letters, token))
                {
                    return false;
                }

                change.Marks[DeadLetters.CountMark] = dead.Status.Rows;
            }

            if (lost.Count > 0)
            {
                await rewind.RemoveAsync(_log, change, lost, token);
                Truncations.Forget(_log, change);
                DeletedKeys.Forget(_log, change);
            }

            foreach (var (partition, offset) in restarts)
            {
                _offsets.SetBack(_log.Marks, change, partition, offset);
            }

            change.Time = _clock.GetUtcNow();
            return await _log.CommitAsync(change, token);
        }
    }

    /// <summary>Commits a writer's change, which is made only when the commit before it is complete.</summary>
    internal Task<bool> CommitAsync(
        long epoch, IReadOnlyDictionary<int, long> nextOffsets, Func<Task<TableChange>> finish,
        bool hasKeylessChanges, CancellationToken token) =>
        ChangeAsync(
            async () =>
            {
                if (epoch != _log.Epoch)
                {
                    return false;
                }

                var change = await finish();
                foreach (var (partition, offset) in nextOffsets)
                {
                    _offsets.Write(_log.Marks, change, partition, offset);
                }

                change.Time = _clock.GetUtcNow();
                EarlierTopics.Mark(_log, _settings, change);
                RowProblems.Mark(_log, change, _settings.ReadsChanges, hasKeylessChanges);
                Rhythm.NoteCommit(change.Added.Count);
                return (!_settings.IsUpsert || await AreSettingsCurrentAsync(token))
                    && await _log.CommitAsync(change, token)
                    && (!change.Marks.ContainsKey(DeadLetters.CountMark) || await MoveDeadLettersAsync(token));
            },
            token);

    /// <summary>Completes the last commit, and makes an empty one. No file from before can be added then.</summary>
    internal async Task<bool> FenceAsync(CancellationToken token) => _log.Columns is { } columns && await ChangeAsync(
        () => _log.CommitAsync(new(columns, _log.PartitionBy("none")) { Time = _clock.GetUtcNow() }, token), token);

    internal static async Task<TableLog> OpenLogAsync(
        TableFolder folder, TableFormat format, RestCatalog? catalog, CancellationToken token)
    {
        // Another writer may delete a listed version, or create the table, between two requests.
        for (var attempt = 1; ; attempt++)
        {
            try
            {
                var log = format switch
                {
                    TableFormat.Iceberg =>
                        await IcebergLog.OpenAsync(folder, CatalogTable.HomeOf(folder, catalog), token),
                    TableFormat.Delta => await new DeltaLog(folder).OpenAsync(token),
                    _ => await new PlainLog(folder).OpenAsync(token),
                };
                if (log.Exists || await IsFreeAsync(folder, token))
                {
                    return log.Columns is null || HasKafkaColumns(log)
                        ? log
                        : throw new LakeException(
                            $"the table at {folder.Url} does not begin with the broker's kafka_ columns: "
                            + "move it aside, or use a different --lake-url");
                }

                if (attempt == 3)
                {
                    throw new LakeException(
                        $"{folder.Url} contains unrelated files, or a table of another format or catalog: "
                        + "restore the previous setting, or move the folder aside");
                }
            }
            catch (FileNotFoundException) when (attempt < 3)
            {
            }
            catch (Exception error) when (LakeException.IsDamage(error))
            {
                throw Damaged(folder, error);
            }
        }
    }

    private static bool HasKafkaColumns(TableLog log) => Columns.TableColumns.Initial.All.All(
        own => log.Columns!.All.Any(column => column.Id == own.Id && column.Kind == own.Kind));

    /// <summary>Whether a folder has only leftovers of brokers. Other files may be those of another table.</summary>
    private static async Task<bool> IsFreeAsync(TableFolder folder, CancellationToken token)
    {
        await foreach (var file in folder.ListAsync(null, token))
        {
            if (TableFolder.EpochOf(file.Path) is null && file.Path != IcebergFiles.HintPath && file.Bytes > 0
                && file.Path != BucketPolicies.ProbeName)
            {
                return false;
            }
        }

        return true;
    }

    private static LakeException Damaged(TableFolder folder, Exception error) => new(
        $"the table at {folder.Url} cannot be read ({error.Message}): "
        + "restore its files, or move the folder aside to rebuild the table",
        error);

    private async Task<bool> ChangeAsync(Func<Task<bool>> change, CancellationToken token)
    {
        // A change that has failed leaves metadata in memory that must never be the base of another.
        if (_isOutOfDate)
        {
            return false;
        }

        _isOutOfDate = true;
        try
        {
            if (!_isSettled && !await _log.UndoLostCommitAsync(_clock.GetUtcNow(), token))
            {
                await _log.SettleAsync(token);
                _isSettled = Status.DeadLetters == 0 || await MoveDeadLettersAsync(token);
            }

            _isOutOfDate = !_isSettled || !await change();
            return !_isOutOfDate;
        }
        catch (Exception error) when (LakeException.IsDamage(error))
        {
            // The upkeep of a newer version deletes files that this version needs.
            return error is FileNotFoundException && !await _log.IsCurrentAsync(token)
                ? false
                : throw Damaged(_log.Folder, error);
        }
        finally
        {
            _log.Rest();
            Publish();
        }
    }

    private async Task<TableLog> OpenDeadLettersAsync(CancellationToken token)
    {
        var dead = await _openDeadLetters(token);
        dead.Memory = Memory;
        await dead.SettleAsync(token);
        return dead;
    }

    private async Task<bool> MoveDeadLettersAsync(CancellationToken token) => await DeadLetters.MoveAsync(
        _log, await OpenDeadLettersAsync(token), new(_settings.MemoryBytes), _clock.GetUtcNow(), token);

    /// <summary>Replaces the public figures as a whole, as other threads read them.</summary>
    private void Publish()
    {
        Status = _log.Status with { DeadLetters = _log.Marks.GetValueOrDefault(DeadLetters.CountMark) };
        NextOffsets = _offsets.Read(_log.Marks);
    }
}
