using Tansu.Lake.Columns;

namespace Tansu.Lake.Tables;

/// <summary>The places of a table's keys, during one commit (decision 0051).</summary>
/// <remarks>
/// The index only repeats what data files have, and these never change. So no commit of another writer makes it wrong:
/// files that it lacks are read, and files that the table lacks are forgotten.
/// </remarks>
internal sealed class KeyIndex(Uploads uploads, KeyHasher hasher)
{
    /// <summary>The factor by which a run is larger than all smaller runs together.</summary>
    private const int Growth = 8;

    /// <summary>A commit with one in so many of all entries has read the whole index, and merges all runs.</summary>
    private const int LargeShare = 16;

    /// <summary>The number of files at which storing the index is cheaper than reading them in each commit.</summary>
    private const int FilesToStore = 4;

    private readonly TableLog _log = uploads.Log;
    private readonly TableLimits _limits = uploads.Limits;
    private readonly int _kind = hasher.Kind;
    private readonly Dictionary<UInt128, IndexedFile> _files = [];
    private readonly Dictionary<int, int> _rows = [];
    private List<KeyRun> _runs = [];
    private int _nextNumber;
    private (int Files, long Rows) _unstored;

    /// <summary>Begins with a stored index, if any, and adds the table's files that it lacks.</summary>
    public async Task LoadAsync(KeyIndexRoot? root, CancellationToken token)
    {
        Dictionary<UInt128, IndexedFile> known = [];
        if (root?.Kind == _kind && root.NextNumber < int.MaxValue / 2)
        {
            (known, _nextNumber) = (root.Files.ToDictionary(file => file.Name), root.NextNumber);
            _runs = root.Runs.ConvertAll(parts => new KeyRun(uploads) { Parts = [.. parts] });
        }

        List<DataFile> lacking = [];
        await foreach (var file in _log.LiveFilesAsync(token))
        {
            if (known.TryGetValue(NameOf(file), out var indexed))
            {
                (_files[indexed.Name], _rows[indexed.Number]) = (indexed, indexed.Rows);
                continue;
            }

            lacking.Add(file);
            if (lacking.Count == _limits.Files || lacking.Sum(one => one.Rows) >= _limits.Keys)
            {
                await ScanAsync(lacking, token);
                await _runs[^1].StoreAsync(token);
            }
        }

        await ScanAsync(lacking, token);
        await uploads.FinishAsync();
    }

    public int NumberOf(DataFile file) => _files[NameOf(file)].Number;

    /// <summary>The rows in a file; 0 if the table no longer has the file.</summary>
    public int RowsOf(int number) => _rows.GetValueOrDefault(number);

    /// <summary>Gives a file its number. The caller adds its entries.</summary>
    public int Add(DataFile file, int rows)
    {
        (_files[NameOf(file)], _rows[_nextNumber]) = (new(NameOf(file), _nextNumber, rows), rows);
        _unstored = (_unstored.Files + 1, _unstored.Rows + rows);
        return _nextNumber++;
    }

    /// <summary>Reports the rows of these sorted, distinct keys. Some of the rows may be deleted already.</summary>
    public async Task FindAsync(List<KeyEntry> keys, Action<KeyEntry> found, CancellationToken token)
    {
        foreach (var run in _runs)
        {
            await run.FindAsync(keys, found, token);
        }
    }

    /// <summary>Stores the index with a commit and the entries of its files, if enough is new.</summary>
    public async Task StoreAsync(KeyRun added, TableChange change, CancellationToken token)
    {
        if (_unstored.Files >= FilesToStore || _unstored.Rows >= _limits.PartEntries / 4)
        {
            _runs.Add(added);
            await CompactAsync(added.Count, token);
            await new KeyIndexRoot(_kind, _nextNumber, [.. _files.Values], _runs.ConvertAll(run => run.Parts.ToArray()))
                .WriteAsync(uploads, change, token);
        }
    }

    private static UInt128 NameOf(DataFile file) => SipHash.Of(file.Path, file.Bytes);

    /// <summary>Makes a run of the keys in some files, and clears their list.</summary>
    private async Task ScanAsync(List<DataFile> files, CancellationToken token)
    {
        await _log.Memory.ExpectAsync(files.Sum(file => file.Bytes + (file.Rows * KeyEntry.WholeBytes)), token);
        var sorter = new KeySorter(uploads, hasher);
        await foreach (var reader in files.Overlapped(
            Overlap.Files, file => DataFileReader.OpenAsync(_log, file with { Deletes = [], Vector = null }, token)))
        {
            var (number, position) = (Add(reader.File, reader.Deleted.Capacity), 0);
            await _log.Memory.EnterAsync(token);
            await foreach (var rows in reader.ReadAsync(
                _log.Columns!.Only(TableColumns.PartitionId, TableColumns.KeyId), token))
            {
                await sorter.AddAsync(rows, number, position, _ => 0, token);
                position += rows.Count;
            }

            _log.Memory.Exit();
        }

        files.Clear();
        _runs.Add(await KeyRun.JoinAsync(uploads, await sorter.FinishAsync(token), _ => true, token));
    }

    /// <summary>Merges the smaller runs, or all if most entries are of removed files, and uploads them.</summary>
    private async Task CompactAsync(long added, CancellationToken token)
    {
        _runs = [.. _runs.Where(run => run.Count > 0).OrderByDescending(run => run.Count)];
        var (kept, rest) = (0, _runs.Sum(run => run.Count));
        var mergesAll = (added < rest && added * LargeShare >= rest) || rest > 2 * _rows.Values.Sum(rows => (long)rows);
        while (!mergesAll && kept < _runs.Count && _runs[kept].Count > Growth * (rest - _runs[kept].Count))
        {
            rest -= _runs[kept++].Count;
        }

        if (rest > 0)
        {
            await _log.Memory.ExpectAsync(2 * rest * KeyEntry.WholeBytes, token);
            var joined = await KeyRun.JoinAsync(uploads, _runs[kept..], entry => _rows.ContainsKey(entry.File), token);
            _runs = [.. _runs[..kept], joined];
        }

        foreach (var run in _runs)
        {
            await run.StoreAsync(token);
        }
    }
}
