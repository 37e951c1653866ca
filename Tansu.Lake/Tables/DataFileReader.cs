using System.Text;
using Tansu.Lake.Columns;
using Tansu.Lake.Parquet;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Tables;

/// <summary>A data file, with a mark for each row that is deleted or is to be deleted.</summary>
internal sealed class DataFileReader
{
    /// <summary>The field ids that Iceberg reserves for position deletes.</summary>
    public const int PathId = 2147483546, PositionId = 2147483545;

    public static readonly TableColumns DeleteColumns = new(
    [
        new(PathId, "file_path", DataKind.Text) { IsRequired = true },
        new(PositionId, "pos", DataKind.Long) { IsRequired = true },
    ]);

    private readonly TableLog _log;
    private readonly ParquetReader _parquet;

    private DataFileReader(TableLog log, DataFile file, ParquetReader parquet, RowSet deleted) =>
        (_log, File, _parquet, Deleted) = (log, file, parquet, deleted);

    public DataFile File { get; }

    /// <summary>The marked rows.</summary>
    public RowSet Deleted { get; }

    /// <summary>Opens a file, and marks the rows that are deleted.</summary>
    public static Task<DataFileReader> OpenAsync(TableLog log, DataFile file, CancellationToken token) =>
        OpenAsync(log, file, null, token);

    /// <summary>Opens a file whose deleted rows may be known.</summary>
    public static async Task<DataFileReader> OpenAsync(
        TableLog log, DataFile file, RowSet? deleted, CancellationToken token)
    {
        var path = file.Statistics is null ? file.Path : log.StagedPath(file.Path);
        var parquet = await log.Folder.OpenAsync(path, file.Bytes, token);
        deleted ??= await ReadDeletedAsync(log, file, checked((int)parquet.RowCount), token);
        return new(log, file, parquet, deleted);
    }

    /// <summary>Reads the delete files or the deletion vector of a file with so many rows.</summary>
    public static async Task<RowSet> ReadDeletedAsync(TableLog log, DataFile file, int count, CancellationToken token)
    {
        if (file.HasUnknownDeletes)
        {
            throw new LakeException(
                $"the table {log.Folder.Name} has equality deletes: compact it with the engine that wrote them");
        }

        var deleted = new RowSet(count);
        await (file.Vector?.ReadAsync(log.Folder, deleted, token) ?? Task.CompletedTask);
        foreach (var deletes in file.Deletes)
        {
            var url = Encoding.UTF8.GetBytes(file.Url!);
            var parquet = await log.Folder.OpenAsync(deletes.Path, deletes.Bytes, token);
            await foreach (var rows in parquet.ReadAsync(DeleteColumns, byName: true, token))
            {
                var (paths, positions) = (rows.ValuesOf(PathId), rows.ValuesOf(PositionId));
                for (var row = 0; row < rows.Count; row++)
                {
                    if (paths.Bytes(row).SequenceEqual(url))
                    {
                        deleted.Add(positions.Number(row));
                    }
                }
            }
        }

        return deleted;
    }

    /// <summary>Marks the rows that a test chooses. Only the given columns are read.</summary>
    public async Task DeleteAsync(TableColumns columns, Func<Rows, Func<int, bool>> test, CancellationToken token)
    {
        var position = 0;
        await foreach (var rows in ReadAsync(columns, token))
        {
            var isChosen = test(rows);
            for (var row = 0; row < rows.Count; row++, position++)
            {
                if (isChosen(row))
                {
                    Deleted.Add(position);
                }
            }
        }
    }

    /// <summary>Copies the rows without a mark. A conversion may give them other columns.</summary>
    public async Task CopyAsync(
        TableColumns columns, DataFileWriter writer, CancellationToken token, Func<Rows, Rows>? convert = null)
    {
        if (Deleted.Count == Deleted.Capacity)
        {
            return;
        }

        var position = 0;
        List<int> kept = [];
        await foreach (var rows in ReadAsync(columns, token))
        {
            kept.Clear();
            for (var row = 0; row < rows.Count; row++, position++)
            {
                if (!Deleted.Contains(position))
                {
                    kept.Add(row);
                }
            }

            await writer.CopyAsync(convert?.Invoke(rows) ?? rows, kept.ToArray(), token);
        }
    }

    /// <summary>Adds new files with the rows that have no mark.</summary>
    public async Task RewriteAsync(
        TableChange change, Uploads uploads, CancellationToken token, Func<Rows, Rows>? convert = null)
    {
        await _log.Memory.EnterAsync(token);
        using var writer = new DataFileWriter(uploads, File.Partition, change.Added);
        await CopyAsync(change.Columns, writer, token, convert);
        await writer.FinishAsync(token);
        _log.Memory.Exit();
    }

    /// <summary>Reads some columns of all rows, with or without a mark.</summary>
    public IAsyncEnumerable<Rows> ReadAsync(TableColumns columns, CancellationToken token) =>
        _parquet.ReadAsync(columns, byName: _log.Dialect != Dialect.Iceberg, token);
}
