using Tansu.Lake.Columns;

namespace Tansu.Lake.Tables;

/// <summary>Hashes keys and sorts them into runs. Keys that do not fit into memory go to work files.</summary>
/// <param name="uploads">The commit's uploads.</param>
/// <param name="hasher">Decides which keys are the same.</param>
internal sealed class KeySorter(Uploads uploads, KeyHasher hasher)
{
    private readonly int _most = 4 * uploads.Limits.PartEntries;
    private readonly List<KeyRun> _runs = [];
    private readonly List<KeyEntry> _entries = [];

    public long Count { get; private set; }

    /// <summary>Whether <see cref="SpillAsync"/> is due.</summary>
    public bool IsFull => _entries.Count >= _most;

    public void Add(long partition, ReadOnlySpan<byte> key, int file, int position, int order)
    {
        var (high, low) = hasher.Of(partition, key);
        _entries.Add(new(high, low, file, position, order));
        Count++;
    }

    /// <summary>Adds the keys of rows that lie in a file from a position on.</summary>
    public async Task AddAsync(Rows rows, int file, int position, Func<int, int> orderOf, CancellationToken token)
    {
        var (partitions, keys) = (rows.ValuesOf(TableColumns.PartitionId), rows.ValuesOf(TableColumns.KeyId));
        for (var row = 0; row < rows.Count; row++)
        {
            if (!keys.IsNull(row))
            {
                Add(partitions.Number(row), keys.Bytes(row), file, position + row, orderOf(row));
            }

            if (IsFull)
            {
                await SpillAsync(token);
            }
        }
    }

    public async Task SpillAsync(CancellationToken token)
    {
        _entries.Sort();
        _runs.Add(new(uploads, KeyEntry.WholeBytes));
        await _runs[^1].AddAsync(_entries, token);
        await _runs[^1].StoreAsync(token);
        _entries.Clear();
    }

    /// <summary>Returns the runs. Only a few keys stay in memory.</summary>
    public async Task<List<KeyRun>> FinishAsync(CancellationToken token)
    {
        await (_entries.Count > uploads.Limits.PartEntries ? SpillAsync(token) : Task.CompletedTask);
        _entries.TrimExcess();
        _entries.Sort();
        return [.. _runs, new(uploads) { Tail = _entries }];
    }
}
