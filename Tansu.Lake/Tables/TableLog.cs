using System.Buffers;
using System.Runtime.CompilerServices;
using Tansu.Lake.Columns;
using Tansu.Lake.Parquet;

namespace Tansu.Lake.Tables;

/// <summary>A table's metadata at one version. Each format implements this class, and decides nothing else.</summary>
/// <remarks>After a lost race or an exception, the object is out of date and must be dropped.</remarks>
internal abstract class TableLog(TableFolder folder)
{
    /// <summary>The mark with the epoch of the last commit that gave a stored column an incompatible type.</summary>
    public const string ReplacedColumnsMark = "replaced-columns";

    /// <summary>The most files that are remembered.</summary>
    private const int MaxKnownFiles = 512;

    private (long Epoch, List<DataFile>? Files) _known;

    public TableFolder Folder => folder;

    /// <summary>The table's use of the broker's memory.</summary>
    public MemoryClaim Memory { get; set; } = new(null);

    /// <summary>
    /// A number that every commit of files raises; 0 without a table. A new file has the epoch in its name, and only
    /// the next commit may add it. So a file of an earlier epoch that the table lacks is an orphan, whatever its age.
    /// </summary>
    public abstract long Epoch { get; }

    /// <summary>Whether the table exists.</summary>
    public abstract bool Exists { get; }

    /// <summary>The columns; null before the first commit.</summary>
    public TableColumns? Columns { get; protected set; }

    /// <summary>Named numbers that commits set, such as offsets. The commits of other programs keep them.</summary>
    public Dictionary<string, long> Marks { get; } = [];

    /// <summary>The table's figures, without dead letters.</summary>
    public TableStatus Status { get; protected set; } = new(0, 0, 0, 0, null);

    /// <summary>The types that the format has. Only Iceberg has delete files, and finds columns by their ids.</summary>
    public abstract Dialect Dialect { get; }

    /// <summary>The time for which the table's own properties keep removed files, whatever the topic says.</summary>
    public virtual TimeSpan LeastHistory => TimeSpan.Zero;

    /// <summary>The epoch before which unused files may be deleted; 0 if the table's files must all stay.</summary>
    /// <param name="since">The start of the history.</param>
    public virtual long SweptEpoch(DateTimeOffset since) => Epoch;

    /// <summary>The number of snapshots that the metadata in memory describes.</summary>
    public virtual int Snapshots => 0;

    /// <summary>Whether the latest commits are so large that <see cref="ExpireAsync"/> should sum them up.</summary>
    public virtual bool IsSlowToRead => false;

    /// <summary>Whether streams need an empty append to move past removed rows, so that those can expire.</summary>
    public virtual bool NeedsEmptyAppend => false;

    /// <summary>The place of work files. Readers and Delta's VACUUM pass over a folder with such a name.</summary>
    public virtual (string Folder, string Extension) Work => ("_tansu_work", "bin");

    /// <summary>The partitioning of new files, given the setting.</summary>
    public virtual string PartitionBy(string setting) => setting;

    /// <summary>The path of a new data file or delete file.</summary>
    public abstract string NewPath(TablePartition partition);

    public string PathOf(WorkFile file) => $"{Work.Folder}/{TableFolder.FileName(file.Epoch, file.Id, Work.Extension)}";

    /// <summary>Whether a commit may delete rows without rewriting their files.</summary>
    public virtual bool CanMarkRows(TableChange change) => true;

    /// <summary>Whether a commit may rewrite all files, and give a stored column another type and id.</summary>
    public abstract bool CanReplace(Column column);

    /// <summary>The path that a new file has until its commit.</summary>
    public virtual string StagedPath(string path) => path;

    /// <summary>Uploads a file for the next commit.</summary>
    public virtual Task UploadAsync(string path, ReadOnlySequence<byte> content, CancellationToken token) =>
        folder.PutAsync(path, content, token);

    /// <summary>Completes the work that follows the newest commit, as its writer may have stopped.</summary>
    public virtual Task SettleAsync(CancellationToken token) => Task.CompletedTask;

    /// <summary>Undoes commits that build on an overwritten one. True means that this object is out of date.</summary>
    public virtual Task<bool> UndoLostCommitAsync(DateTimeOffset now, CancellationToken token) =>
        Task.FromResult(false);

    /// <summary>Whether this version is still the newest.</summary>
    public abstract Task<bool> IsCurrentAsync(CancellationToken token);

    /// <summary>Reads the data files from the metadata, without holding them all.</summary>
    public abstract IAsyncEnumerable<DataFile> FilesAsync(CancellationToken token);

    /// <summary>The same, but a short list is remembered until the next commit or <see cref="Rest"/>.</summary>
    public async IAsyncEnumerable<DataFile> LiveFilesAsync([EnumeratorCancellation] CancellationToken token)
    {
        await Memory.ExpectAsync(Status.Files * MemoryClaim.ListedFileBytes, token);
        List<DataFile>? files = [];
        var known = _known.Epoch == Epoch ? _known.Files : null;
        await foreach (var file in known?.ToAsyncEnumerable() ?? FilesAsync(token))
        {
            files = files?.Count < MaxKnownFiles ? files : null;
            files?.Add(file);
            yield return file;
        }

        _known = (Epoch, files);
    }

    /// <summary>Gives back the memory of a commit or of a round of upkeep.</summary>
    public void Rest()
    {
        _known = default;
        Memory.Release();
    }

    /// <summary>Writes the next version. False means that the change may or may not be in the table.</summary>
    public abstract Task<bool> CommitAsync(TableChange change, CancellationToken token);

    /// <summary>Drops the versions that were replaced before a time. Returns false after a lost race.</summary>
    public abstract Task<bool> ExpireAsync(
        DateTimeOffset before, DateTimeOffset now, bool isUpsert, CancellationToken token);

    /// <summary>The paths of all Parquet and Avro files that the versions since a time need.</summary>
    /// <remarks>Files from <see cref="SweptEpoch"/> on may be left out.</remarks>
    public abstract IAsyncEnumerable<string> NeededAsync(DateTimeOffset since, CancellationToken token);
}

/// <summary>A partition of a table. Files may be merged if their partitions have the same key.</summary>
internal abstract record TablePartition(string Key);

/// <summary>A data file, or a file of position deletes.</summary>
/// <param name="Path">The path in the table's folder.</param>
/// <param name="Rows">The rows in the file, deleted or not; 0 if another writer has not counted them.</param>
/// <param name="Bytes">The file's length.</param>
/// <param name="Partition">The partition of all rows.</param>
internal sealed record DataFile(string Path, long Rows, long Bytes, TablePartition Partition)
{
    /// <summary>The statistics of a file that is not yet committed; null for all others.</summary>
    public IReadOnlyList<ColumnStatistics>? Statistics { get; init; }

    /// <summary>The bounds of <c>kafka_timestamp</c> in microseconds, if they are known.</summary>
    public (long? Lower, long? Upper) Times { get; init; }

    /// <summary>The deleted rows of a Delta data file.</summary>
    public DeletionVector? Vector { get; init; }

    /// <summary>The <c>stats</c> of a committed Delta file, which a commit repeats with a new vector.</summary>
    public string? StatisticsText { get; init; }

    /// <summary>The delete files that may name rows of this data file.</summary>
    public IReadOnlyList<DataFile> Deletes { get; init; } = [];

    /// <summary>Whether equality deletes of another writer may apply, so that the rows must not be copied.</summary>
    public bool HasUnknownDeletes { get; init; }

    /// <summary>Whether this is a delete file.</summary>
    public bool IsDeletes { get; init; }

    /// <summary>Whether this delete file names rows of several data files.</summary>
    public bool IsShared { get; init; }

    /// <summary>The URL of a committed file as Iceberg's metadata spells it, which delete files must repeat.</summary>
    public string? Url { get; init; }

    /// <summary>The URL of the Iceberg manifest that lists the file.</summary>
    public string? Manifest { get; init; }
}

/// <summary>The content of one commit.</summary>
/// <param name="columns">The table's columns after the commit.</param>
/// <param name="partitionBy">The table's partitioning.</param>
internal sealed class TableChange(TableColumns columns, string partitionBy)
{
    public TableColumns Columns { get; set; } = columns;

    public string PartitionBy => partitionBy;

    public DateTimeOffset Time { get; set; }

    /// <summary>Whether the rows stay the same, so that readers of changes skip the commit.</summary>
    public bool IsMerge { get; init; }

    /// <summary>Whether the commit depends on the rows that the table had.</summary>
    public bool IsUpsert { get; init; }

    /// <summary>Whether the commit may use Delta's deletion vectors.</summary>
    public bool UsesVectors { get; init; }

    /// <summary>Whether a commit that may use them also gives the feature to a table that began without it.</summary>
    public bool AddsVectors { get; init; }

    /// <summary>Chooses the files that the commit rewrites in the end, and whose rows it must not mark.</summary>
    public Predicate<DataFile> WillRewrite { get; set; } = static _ => false;

    public List<DataFile> Added { get; } = [];

    public List<DataFile> Removed { get; } = [];

    /// <summary>The marks that change.</summary>
    public Dictionary<string, long> Marks { get; } = [];

    /// <summary>Removes a data file with its own delete files, or takes a new file back.</summary>
    public void Remove(DataFile file)
    {
        if (file.Statistics is not null)
        {
            Added.Remove(file);
            return;
        }

        Removed.Add(file);
        RemoveDeletesOf(file);
    }

    public void RemoveDeletesOf(DataFile file) => Removed.AddRange(file.Deletes.Where(deletes => !deletes.IsShared));
}
