using Tansu.Lake.Columns;

namespace Tansu.Lake.Tables;

/// <summary>Takes rows out of a table: by Iceberg's delete files, by Delta's deletion vectors, or by copying.</summary>
internal static class RowDeletion
{
    /// <summary>Adds to a commit the deletion of rows in the table's files and in its own.</summary>
    public static async Task ApplyAsync(
        Uploads uploads, TableChange change, List<(DataFile File, RowSet Rows)> chosen, CancellationToken token)
    {
        var (log, vectors) = (uploads.Log, new DeletionVectorWriter(uploads));
        List<(DataFile File, RowSet Rows)> copied = [];
        await foreach (var (file, deleted) in chosen.Overlapped(Overlap.Files, JoinAsync))
        {
            if (deleted is null)
            {
                continue;
            }

            // Marks spare the copy of a large file, until readers would skip a quarter of its rows.
            if (!log.CanMarkRows(change) || change.WillRewrite(file)
                || file.Bytes < uploads.Limits.MarkedBytes || deleted.Count >= file.Rows / 4)
            {
                change.Remove(file);
                copied.AddRange(deleted.Count < deleted.Capacity ? [(file, deleted)] : []);
            }
            else if (log.Dialect == Dialect.Iceberg)
            {
                change.RemoveDeletesOf(file);
                await WriteDeletesAsync(uploads, change, file, deleted, token);
            }
            else
            {
                change.Remove(file);
                change.Added.Add(file with { Vector = await vectors.AddAsync(deleted, token) });
            }
        }

        await vectors.FinishAsync(token);
        await log.Memory.ExpectAsync(copied.Sum(one => one.File.Bytes), token);
        await foreach (var reader in copied.Overlapped(
            Overlap.Files, one => DataFileReader.OpenAsync(log, one.File, one.Rows, token)))
        {
            await reader.RewriteAsync(change, uploads, token);
        }

        // The result has no rows if all of them were deleted before.
        async Task<(DataFile File, RowSet? Deleted)> JoinAsync((DataFile File, RowSet Rows) one)
        {
            var deleted = await DataFileReader.ReadDeletedAsync(log, one.File, one.Rows.Capacity, token);
            var before = deleted.Count;
            foreach (var position in one.Rows.Positions)
            {
                deleted.Add(position);
            }

            return (one.File, deleted.Count > before ? deleted : null);
        }
    }

    private static async Task WriteDeletesAsync(
        Uploads uploads, TableChange change, DataFile file, RowSet deleted, CancellationToken token)
    {
        using var writer = new DataFileWriter(uploads, file.Partition, change.Added, isDeletes: true);
        var url = System.Text.Encoding.UTF8.GetBytes(file.Url ?? uploads.Log.Folder.UrlOf(file.Path));
        var (rows, left) = (new Rows(DataFileReader.DeleteColumns), deleted.Count);
        foreach (var position in deleted.Positions)
        {
            rows.Add(url, (long)position);
            if (--left == 0 || rows.Bytes >= uploads.Limits.GroupBytes / 4)
            {
                await writer.WriteAsync(rows, token);
                rows.Clear();
            }
        }

        await writer.FinishAsync(token);
    }
}
