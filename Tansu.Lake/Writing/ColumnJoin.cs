using Tansu.Lake.Columns;
using Tansu.Lake.Tables;

namespace Tansu.Lake.Writing;

/// <summary>Rewrites files, so that a commit which splits a numeric field leaves it in one column.</summary>
/// <remarks>
/// The commit's own files are always rewritten, and the table's files if a stored column changes its type. A field that
/// cannot be joined stays split, which <see cref="RowProblems"/> reports.
/// </remarks>
internal sealed class ColumnJoin
{
    private readonly Uploads _uploads;
    private readonly TableLog _log;
    private readonly TableChange _change;
    private readonly int _storedLastId;
    private readonly List<SplitField> _fields;

    /// <summary>Plans the join for a commit that has its final columns, and has not yet deleted any rows.</summary>
    public ColumnJoin(Uploads uploads, TableChange change, long maxBytes)
    {
        (_uploads, _log, _change) = (uploads, uploads.Log, change);
        _storedLastId = (_log.Columns ?? TableColumns.Initial).LastId;
        _fields = change.Columns == _log.Columns ? [] : JoinedColumns.FieldsOf(change.Columns, _storedLastId);
        var isSmall = _log.Status.Bytes <= maxBytes && _log.Status.Files <= uploads.Limits.MostFiles;
        _fields.RemoveAll(field => IsPartitioning(field)
            || (ReplacesStored(field) && !(isSmall && _log.CanReplace(field.Columns[0]))));
        var rewritesAll = _fields.Exists(ReplacesStored);
        change.WillRewrite = file => rewritesAll || (_fields.Count > 0 && file.Statistics is not null);
    }

    /// <summary>Replaces the files and the columns of the complete commit. Its uploads must have finished.</summary>
    public async Task ApplyAsync(CancellationToken token)
    {
        if (_fields.Count == 0)
        {
            return;
        }

        var own = _change.Added.FindAll(file => file is { Statistics: not null, IsDeletes: false });
        var removed = _change.Removed.Select(file => file.Path).ToHashSet();
        var stored = _fields.Exists(ReplacesStored)
            ? await _log.LiveFilesAsync(token).Where(file => !removed.Contains(file.Path)).ToListAsync(token)
            : [];
        if (stored.Exists(file => file.HasUnknownDeletes))
        {
            _fields.RemoveAll(ReplacesStored);
            stored.Clear();
        }

        await _log.Memory.ExpectAsync(own.Concat(stored).Sum(file => file.Bytes), token);
        await DropInexactAsync(own.Concat(stored), token);
        if (_fields.Count == 0)
        {
            return;
        }

        if (_fields.Exists(ReplacesStored))
        {
            own.AddRange(stored);
            _change.Marks[TableLog.ReplacedColumnsMark] = _log.Epoch;
        }

        await RewriteAsync(own, new(_change.Columns, _fields, _storedLastId), token);
    }

    private bool IsPartitioning(SplitField field) => Array.Exists(
        PartitionTerm.Bind(_change.PartitionBy, _change.Columns), term => field.Columns.Contains(term.Column));

    private bool ReplacesStored(SplitField field) =>
        field.Columns[0].Id <= _storedLastId && !JoinedColumns.KeepsType(field);

    private IAsyncEnumerable<DataFileReader> OpenAsync(IEnumerable<DataFile> files, CancellationToken token) =>
        files.Overlapped(Overlap.Files, file => DataFileReader.OpenAsync(_log, file, token));

    /// <summary>Leaves a field split if a double would round one of its whole numbers, such as an id.</summary>
    private async Task DropInexactAsync(IEnumerable<DataFile> files, CancellationToken token)
    {
        var names = _fields.SelectMany(field => field.Columns.Select(one => (field.Path + one.Name).Split('.')[0]));
        var columns = new TableColumns([.. _change.Columns.All.IntersectBy(names, column => column.Name)]);
        await foreach (var reader in OpenAsync(files, token))
        {
            await _log.Memory.EnterAsync(token);
            await foreach (var rows in reader.ReadAsync(columns, token))
            {
                _fields.RemoveAll(field => !JoinedColumns.IsExact(field, rows));
            }

            _log.Memory.Exit();
        }
    }

    private async Task RewriteAsync(List<DataFile> files, JoinedColumns joined, CancellationToken token)
    {
        files.ForEach(_change.Remove);
        await foreach (var reader in OpenAsync(files, token))
        {
            await reader.RewriteAsync(_change, _uploads, token, joined.Convert);
        }

        _change.Columns = joined.Columns;
        await _uploads.FinishAsync();
    }
}
