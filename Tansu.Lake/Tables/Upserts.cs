using System.Runtime.InteropServices;
using Tansu.Lake.Columns;

namespace Tansu.Lake.Tables;

/// <summary>The keys of one commit in upsert mode, and the search for the rows that they replace.</summary>
/// <param name="uploads">The commit's uploads.</param>
/// <param name="hasher">Decides which keys are the same.</param>
internal sealed class Upserts(Uploads uploads, KeyHasher hasher)
{
    private const int NoFile = -1;

    private readonly TableLog _log = uploads.Log;
    private readonly long _mostKeys = uploads.Limits.KeysFor(uploads.Log.Status.Rows);

    /// <summary>The commit's own numbers of its files, by their paths.</summary>
    private readonly Dictionary<string, int> _numbers = [];
    private int _count;

    public KeySorter Keys { get; } = new(uploads, hasher);

    /// <summary>Chooses the keys for <see cref="Previous"/>; null for none.</summary>
    public Func<(ulong, uint), bool>? NeedsPrevious { get; set; }

    /// <summary>The replaced rows of these keys, after <see cref="ApplyAsync"/>.</summary>
    public PreviousRows? Previous { get; private set; }

    public bool IsFull => _count >= _mostKeys;

    /// <summary>Many keys take a pass over the whole index. Loading is linear if commits grow with the table.</summary>
    public bool IsTooSmall => _count < _log.Status.Rows / 4;

    /// <summary>Numbers a record. Among the records of a key, the highest number wins.</summary>
    public int NextOrder() => _count++;

    /// <summary>Notes a record that deletes its key's row.</summary>
    public void Delete(int partition, ReadOnlySpan<byte> key) => Keys.Add(partition, key, NoFile, 0, NextOrder());

    /// <summary>Notes rows that go into a new file from a position on.</summary>
    public Task AddAsync(Rows rows, string path, int position, Func<int, int> orderOf, CancellationToken token)
    {
        _numbers.TryAdd(path, _numbers.Count);
        return Keys.AddAsync(rows, _numbers[path], position, orderOf, token);
    }

    /// <summary>Adds to a commit the deletion of all replaced rows, also of those in its own new files.</summary>
    public async Task ApplyAsync(TableChange change, CancellationToken token)
    {
        if (_count == 0)
        {
            return;
        }

        await _log.Memory.ExpectAsync(3L * _count * KeyEntry.WholeBytes, token);
        var (runs, root) = (await Keys.FinishAsync(token), await KeyIndexRoot.ReadAsync(_log, token));
        List<(DataFile File, RowSet Rows)> replaced;
        try
        {
            replaced = await FindAsync(runs, root, change, token);
        }
        catch (Exception error) when (root is not null && LakeException.IsDamage(error))
        {
            if (!await _log.IsCurrentAsync(token))
            {
                throw;
            }

            // Other programs take the index for orphans. The data files have all that it had.
            replaced = await FindAsync(runs, null, change, token);
        }

        await RowDeletion.ApplyAsync(uploads, change, replaced, token);
    }

    private async Task<List<(DataFile File, RowSet Rows)>> FindAsync(
        List<KeyRun> runs, KeyIndexRoot? root, TableChange change, CancellationToken token)
    {
        var (index, added) = (new KeyIndex(uploads, hasher), new KeyRun(uploads));
        await index.LoadAsync(root, token);
        var numbers = new int[_numbers.Count];
        change.Added.ForEach(file => numbers[_numbers[file.Path]] = index.Add(file, (int)file.Rows));
        Dictionary<int, RowSet> found = [];
        KeyEntry? previous = null;
        Previous = NeedsPrevious is null ? null : new(NeedsPrevious);
        Action<KeyEntry> replaceStored = Replace;
        replaceStored += Previous is null ? null : Previous.AddStored;
        await foreach (var keys in KeyRun.MergeAsync(uploads, runs, token))
        {
            KeepNewest(keys);
            await index.FindAsync(keys, replaceStored, token);
            await added.AddAsync(keys.Where(key => key.File != NoFile), token);
        }

        await index.StoreAsync(added, change, token);
        List<(DataFile File, RowSet Rows)> replaced = [];
        change.Added.ForEach(Collect);
        if (replaced.Count < found.Count)
        {
            await foreach (var file in _log.LiveFilesAsync(token))
            {
                Collect(file);
            }
        }

        return replaced;

        void KeepNewest(List<KeyEntry> keys)
        {
            var kept = 0;
            foreach (var own in CollectionsMarshal.AsSpan(keys))
            {
                var key = own.File == NoFile ? own : own with { File = numbers[own.File] };
                if (previous?.CompareKey(key) == 0)
                {
                    Replace(key);
                    Previous?.AddOwn(key);
                }
                else
                {
                    previous = keys[kept++] = key;
                }
            }

            CollectionsMarshal.SetCount(keys, kept);
        }

        void Replace(KeyEntry row)
        {
            if (index.RowsOf(row.File) is > 0 and var rows)
            {
                (CollectionsMarshal.GetValueRefOrAddDefault(found, row.File, out _) ??= new(rows)).Add(row.Position);
            }
        }

        void Collect(DataFile file)
        {
            if (found.TryGetValue(index.NumberOf(file), out var rows))
            {
                replaced.Add((file, rows));
                Previous?.AddFile(index.NumberOf(file), file);
            }
        }
    }
}
