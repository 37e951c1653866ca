using System.Runtime.InteropServices;
using Tansu.Lake.Columns;

namespace Tansu.Lake.Tables;

/// <summary>Keeps a table in order: retention, merging, expiry of versions, removal of orphans.</summary>
/// <remarks>A round reads the clock before it checks its settings, so a suspension never moves its limits.</remarks>
internal sealed class Upkeep(
    TableLog log, TableSettings settings, TimeProvider clock, Func<CancellationToken, Task<bool>> areSettingsCurrent)
{
    /// <summary>The small files at which a partition that still gets rows is merged.</summary>
    private const int FilesToMerge = 8;

    /// <summary>The most files that one round deletes as orphans.</summary>
    private const int MaxOrphans = 30_000;

    /// <summary>The age of its newest row at which a partition is merged for the last time.</summary>
    private static readonly TimeSpan ColdAge = TimeSpan.FromHours(2);

    /// <summary>The time for which a row may outlive the retention before its file is rewritten.</summary>
    private static readonly TimeSpan RetentionDelay = TimeSpan.FromDays(1);

    private readonly TableLimits _limits = new(settings.MemoryBytes);
    private readonly Uploads _uploads = new(log, new(settings.MemoryBytes));

    /// <summary>The work files that the table needs besides its key index.</summary>
    public required Func<Task<IEnumerable<string>>> KeptPathsAsync { get; init; }

    /// <summary>Whether the last round has left work because of a limit.</summary>
    public bool HasMore { get; private set; }

    /// <summary>The bytes that one round rewrites, so that new rows do not wait for long.</summary>
    private long RoundBytes => 16 * _limits.FileBytes;

    /// <summary>Runs one round. Returns false after a lost race.</summary>
    /// <param name="sweeps">Whether orphans are removed, which takes a listing of the whole table.</param>
    /// <param name="token">Abandons the round.</param>
    public async Task<bool> RunAsync(bool sweeps, CancellationToken token)
    {
        HasMore = false;
        var now = clock.GetUtcNow();
        var since = HistoryStart(now);
        return await log.IsCurrentAsync(token)
            && (log.Columns is not { } columns
                || (await CommitAsync(await RetainAsync(columns, now, token), token)
                    && await CommitAsync(await MergeAsync(columns, now, token), token)
                    && await AdvanceStreamsAsync(columns, token)
                    && await areSettingsCurrent(token)
                    && await log.ExpireAsync(since, now, settings.IsUpsert, token)
                    && (!sweeps || await SweepAsync(since, token))));
    }

    /// <summary>Runs only the expiry of a round, which writes Delta's checkpoint.</summary>
    public async Task<bool> ExpireAsync(CancellationToken token)
    {
        var now = clock.GetUtcNow();
        await log.Memory.ExpectAsync(log.Status.Files * MemoryClaim.ListedFileBytes, token);
        await log.Memory.EnterAsync(token);
        return await areSettingsCurrent(token)
            && await log.ExpireAsync(HistoryStart(now), now, settings.IsUpsert, token);
    }

    private static DateTimeOffset Before(DateTimeOffset now, TimeSpan age) =>
        age < now - DateTimeOffset.UnixEpoch ? now - age : DateTimeOffset.UnixEpoch;

    private static long MicrosecondsBefore(DateTimeOffset now, TimeSpan age) =>
        Before(now, age).ToUnixTimeMilliseconds() * 1000;

    /// <summary>A hash that stands for a text in a large set. A collision only keeps a file that could go.</summary>
    private static long HashOf(string text) =>
        ((long)text.GetHashCode(StringComparison.Ordinal) << 32)
        ^ (uint)(text + "/").GetHashCode(StringComparison.Ordinal);

    /// <summary>
    /// The smallest files, up to the last that is no larger than those before it together. So each merge of a row at
    /// least doubles its file, and the files that stay are few.
    /// </summary>
    private static List<DataFile> Choose(List<DataFile> files, bool isCold)
    {
        files.Sort((one, other) => one.Bytes.CompareTo(other.Bytes));
        var (count, sum) = (0, 0L);
        for (var i = 0; i < files.Count; sum += files[i++].Bytes)
        {
            count = isCold || files[i].Bytes <= sum ? i + 1 : count;
        }

        return count >= (isCold ? 2 : FilesToMerge / 2) ? files[..count] : [];
    }

    private DateTimeOffset HistoryStart(DateTimeOffset now) =>
        Before(now, settings.History > log.LeastHistory ? settings.History : log.LeastHistory);

    private async Task<bool> CommitAsync(TableChange change, CancellationToken token)
    {
        await _uploads.FinishAsync();
        change.Time = clock.GetUtcNow();
        return change.Removed.Count == 0
            || ((change.IsMerge || await areSettingsCurrent(token)) && await log.CommitAsync(change, token));
    }

    private async Task<bool> AdvanceStreamsAsync(TableColumns columns, CancellationToken token) =>
        settings.IsUpsert || !log.NeedsEmptyAppend || await log.CommitAsync(
            new(columns, log.PartitionBy(settings.PartitionBy)) { Time = clock.GetUtcNow() }, token);

    private async Task<TableChange> RetainAsync(TableColumns columns, DateTimeOffset now, CancellationToken token)
    {
        var change = new TableChange(columns, log.PartitionBy(settings.PartitionBy));
        if (settings.Retention is not { } retention)
        {
            return change;
        }

        var oldest = MicrosecondsBefore(now, retention);
        var overdue = MicrosecondsBefore(Before(now, retention), RetentionDelay);
        var copied = 0L;
        await foreach (var file in log.LiveFilesAsync(token))
        {
            if (change.Removed.Count >= _limits.Files || copied >= RoundBytes)
            {
                HasMore = true;
                break;
            }

            if (file.Times.Upper < oldest)
            {
                change.Remove(file);
            }
            else if (file.Times.Lower < overdue && !file.HasUnknownDeletes)
            {
                await log.Memory.ExpectAsync(long.MaxValue, token);
                var reader = await DataFileReader.OpenAsync(log, file, token);
                await reader.DeleteAsync(columns.Only(TableColumns.TimestampId), IsExpired, token);
                await reader.RewriteAsync(change, _uploads, token);
                change.Remove(file);
                copied += file.Bytes;
            }
        }

        return change;

        Func<int, bool> IsExpired(Rows rows)
        {
            var times = rows.ValuesOf(TableColumns.TimestampId);
            return row => !times.IsNull(row) && times.Number(row) < oldest;
        }
    }

    private async Task<TableChange> MergeAsync(TableColumns columns, DateTimeOffset now, CancellationToken token)
    {
        var change = new TableChange(columns, log.PartitionBy(settings.PartitionBy)) { IsMerge = true };
        var copied = 0L;
        var plan = await PlanMergesAsync(MicrosecondsBefore(now, ColdAge), token);
        List<DataFile> chosen = [];
        foreach (var files in plan.TakeWhile(_ => copied < RoundBytes))
        {
            foreach (var file in files.TakeWhile((_, index) => index < 2 || copied < RoundBytes))
            {
                chosen.Add(file);
                copied += file.Bytes;
            }
        }

        await log.Memory.ExpectAsync(copied, token);

        // Small work asks for its files before it takes the place that other tables wait for.
        var atOnce = copied <= MemoryClaim.SmallBytes ? 2 * Overlap.Requests : Overlap.Files;
        await using var readers = chosen.Overlapped(atOnce, file => DataFileReader.OpenAsync(log, file, token))
            .GetAsyncEnumerator(token);
        for (var hasNext = await readers.MoveNextAsync(); hasNext; log.Memory.Exit())
        {
            var partition = readers.Current.File.Partition;
            await log.Memory.EnterAsync(token);
            using var writer = new DataFileWriter(_uploads, partition, change.Added);
            while (hasNext && readers.Current.File.Partition.Key == partition.Key)
            {
                await readers.Current.CopyAsync(columns, writer, token);
                change.Remove(readers.Current.File);
                hasNext = await readers.MoveNextAsync();
            }

            await writer.FinishAsync(token);
        }

        HasMore |= copied >= RoundBytes;
        return change;
    }

    /// <summary>Counts the small files of each partition first, so that only the files to merge are held.</summary>
    private async Task<List<List<DataFile>>> PlanMergesAsync(long coldBefore, CancellationToken token)
    {
        Dictionary<long, (int Count, bool IsWarm)> counts = [];
        await foreach (var file in log.LiveFilesAsync(token))
        {
            if (IsSmall(file))
            {
                Count(ref CollectionsMarshal.GetValueRefOrAddDefault(counts, HashOf(file.Partition.Key), out _), file);
            }
        }

        if (!counts.Values.Any(IsDue))
        {
            return [];
        }

        Dictionary<string, List<DataFile>> groups = [];
        var (held, isCut) = (0, false);
        await foreach (var file in log.LiveFilesAsync(token))
        {
            if (!IsSmall(file) || !IsDue(counts[HashOf(file.Partition.Key)]))
            {
                continue;
            }

            // A new group reserves room for all its files, so that a limit never leaves only groups of one file.
            if (!groups.TryGetValue(file.Partition.Key, out var group) && held < _limits.MostFiles)
            {
                groups[file.Partition.Key] = group = [];
                held += counts[HashOf(file.Partition.Key)].Count;
            }

            if (group?.Count < _limits.Files)
            {
                group.Add(file with { Partition = group.FirstOrDefault(file).Partition, StatisticsText = null });
            }
            else
            {
                isCut = true;
            }
        }

        List<List<DataFile>> plan =
        [
            .. groups.Select(group => Choose(group.Value, !counts[HashOf(group.Key)].IsWarm))
                .Where(files => files.Count > 0),
        ];
        HasMore |= isCut && plan.Count > 0;
        return plan;

        void Count(ref (int Count, bool IsWarm) sum, DataFile file) =>
            sum = (sum.Count + 1, sum.IsWarm || !(file.Times.Upper < coldBefore));

        bool IsSmall(DataFile file) => file.Bytes < _limits.FileBytes / 2 && !file.HasUnknownDeletes;

        static bool IsDue((int Count, bool IsWarm) small) => small.Count >= (small.IsWarm ? FilesToMerge : 2);
    }

    private async Task<bool> SweepAsync(DateTimeOffset since, CancellationToken token)
    {
        var sweptEpoch = log.SweptEpoch(since);
        if (!log.Folder.CanDelete)
        {
            return true;
        }

        HashSet<long> needed = settings.IsUpsert ? [.. (await KeyIndexRoot.PathsAsync(log, token)).Select(HashOf)] : [];
        needed.UnionWith((await KeptPathsAsync()).Select(HashOf));
        await foreach (var path in sweptEpoch > 0 ? log.NeededAsync(since, token) : AsyncEnumerable.Empty<string>())
        {
            needed.Add(HashOf(path));
        }

        List<string> orphans = [];
        await foreach (var file in log.Folder.ListAsync(sweptEpoch > 0 ? null : log.Work.Folder, token))
        {
            // No snapshot or branch needs a work file, so the rules that keep their files do not apply.
            var isWork = file.Path.StartsWith(log.Work.Folder, StringComparison.Ordinal)
                && file.Path.EndsWith(log.Work.Extension, StringComparison.Ordinal);

            // A file of another program has no epoch, and stays. So does a table that a catalog has put in this folder.
            var isDone = TableFolder.EpochOf(file.Path) < (isWork ? log.Epoch : sweptEpoch)
                && file.Path.Split('/') is not [_, .., "data" or "metadata", _];
            if (isDone && !needed.Contains(HashOf(file.Path)) && orphans.Count < MaxOrphans)
            {
                orphans.Add(file.Path);
            }
        }

        // The check follows the listing, as another program may have committed a listed file by now.
        if (orphans.Count > 0 && !(await log.IsCurrentAsync(token) && await areSettingsCurrent(token)))
        {
            return false;
        }

        await orphans.ForEachAsync(Overlap.Requests, path => log.Folder.DeleteAsync(path, token));
        return true;
    }
}
