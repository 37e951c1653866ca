using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using Tansu.Lake.Columns;
using Tansu.Lake.Tables;

namespace Tansu.Lake.Changes;

/// <summary>Holds changes that depend on their keys' previous rows, until the commit has found those rows.</summary>
/// <remarks>The commit deletes each held key's row. It then writes the result, which may be that row again.</remarks>
internal sealed class HeldChanges(TableLog log, TableLimits limits)
{
    /// <summary>The memory of a change apart from its row.</summary>
    private const int ChangeBytes = 200;

    private readonly Dictionary<(ulong, uint), List<Change>> _byKey = [];

    /// <summary>The positions of held rows that are still among the writer's rows.</summary>
    private readonly List<int> _untaken = [];
    private Rows? _rows;
    private long _bytes;

    public bool IsEmpty => _byKey.Count == 0;

    public bool IsFull => _bytes >= limits.HeldBytes;

    private RowCells Cells => field ??= new(_rows!);

    public bool Contains((ulong, uint) key) => _byKey.ContainsKey(key);

    /// <summary>Whether a held change may yield to one of the changes with this watermark.</summary>
    public bool MayYieldTo(ChangeStamp watermark) =>
        _byKey.Values.Any(changes => changes.Exists(change => change.Stamp.MayYieldTo(watermark)));

    public void AddDelete((ulong, uint) key, ChangeStamp stamp, bool isTombstone) =>
        Add(key, new(stamp, null, isTombstone, []));

    /// <summary>Holds the last of the writer's rows, which takes this much memory.</summary>
    public void AddRow((ulong, uint) key, ChangeStamp stamp, Rows rows, long bytes, int[] unchanged)
    {
        Add(key, new(stamp, (_rows?.Count ?? 0) + _untaken.Count, false, unchanged));
        _untaken.Add(rows.Count - 1);
        _bytes += bytes + (RowCells.CellBytes * rows.Root.Leaves.Length);
    }

    /// <summary>Copies the held rows, before the writer clears its own.</summary>
    public void TakeFrom(Rows rows)
    {
        if (IsEmpty)
        {
            return;
        }

        if (_rows?.Columns != rows.Columns)
        {
            var grown = new Rows(rows.Columns);
            grown.Append(_rows ?? new(rows.Columns));
            _rows = grown;
        }

        _rows!.Append(rows, CollectionsMarshal.AsSpan(_untaken));
        _untaken.Clear();
    }

    /// <summary>Yields the final row of each held key that has one.</summary>
    public async IAsyncEnumerable<ResolvedRow> ResolveAsync(
        PreviousRows previous, DeletedKeys deleted, [EnumeratorCancellation] CancellationToken token)
    {
        await log.Memory.ExpectAsync(_bytes + previous.Files.Sum(one => one.File.Bytes), token);
        await log.Memory.EnterAsync(token);
        foreach (var (file, places) in previous.Files)
        {
            var reader = await DataFileReader.OpenAsync(log, file, token);
            await foreach (var (rows, found) in ReadAsync(
                reader, _rows!.Columns, await NeededAsync(reader, places, token), token))
            {
                var (cells, stampOf) = (new RowCells(rows), ChangeStamp.ReaderOf(rows));
                foreach (var (row, place) in found.Index())
                {
                    if (_byKey.Remove((place.High, place.Low), out var changes)
                        && Fold(new(cells, row, [], null), stampOf(row), changes) is { } result)
                    {
                        yield return result;
                    }
                }
            }
        }

        foreach (var (key, changes) in _byKey)
        {
            if (Fold(null, deleted.StampOf(key), changes) is { } result)
            {
                result.MayBeDeleted = !changes[0].FollowsRow
                    && changes.TrueForAll(change => deleted.MayPrecedeForgotten(change.Stamp));
                yield return result;
            }
        }
    }

    /// <summary>Reads the rows at some places of a file, in batches.</summary>
    private static async IAsyncEnumerable<(Rows Rows, List<KeyEntry> Places)> ReadAsync(
        DataFileReader reader, TableColumns columns, List<KeyEntry> places,
        [EnumeratorCancellation] CancellationToken token)
    {
        var chosen = new Rows(columns);
        await using var batches = reader.ReadAsync(columns, token).GetAsyncEnumerator(token);
        for (int next = 0, start = 0; next < places.Count && await batches.MoveNextAsync();)
        {
            var end = start + batches.Current.Count;
            List<KeyEntry> found = [.. places.Skip(next).TakeWhile(place => place.Position < end)];
            chosen.Clear();
            chosen.Append(batches.Current, [.. found.Select(place => place.Position - start)]);
            yield return (chosen, found);
            next += found.Count;
            start = end;
        }
    }

    /// <summary>The live rows that affect their keys' results. Most late changes need only a row's stamp.</summary>
    private async Task<List<KeyEntry>> NeededAsync(DataFileReader reader, KeyEntry[] places, CancellationToken token)
    {
        List<KeyEntry> live = [.. places.Where(place => !reader.Deleted.Contains(place.Position))], needed = [];
        await foreach (var (rows, found) in ReadAsync(reader, ChangeStamp.ColumnsOf(_rows!.Columns), live, token))
        {
            var stampOf = ChangeStamp.ReaderOf(rows);
            foreach (var (row, place) in found.Index())
            {
                if (_byKey.GetValueOrDefault((place.High, place.Low)) is not [var first, ..])
                {
                    continue;
                }

                first.FollowsRow = true;
                if (first.Unchanged.Length > 0 || first.Stamp.YieldsTo(stampOf(row)))
                {
                    needed.Add(place);
                }
            }
        }

        return needed;
    }

    private ResolvedRow? Fold(ResolvedRow? current, ChangeStamp stamp, List<Change> changes)
    {
        var newest = new NewestChange(stamp);
        foreach (var change in changes)
        {
            if (newest.TryAdvance(change.Stamp, change.IsTombstone))
            {
                current = change.Row is { } row ? new(Cells, row, change.Unchanged, current) : null;
            }
        }

        return current;
    }

    private void Add((ulong, uint) key, Change change)
    {
        (CollectionsMarshal.GetValueRefOrAddDefault(_byKey, key, out _) ??= []).Add(change);
        _bytes += ChangeBytes;
    }

    /// <summary>A change with the number of its held row; without one it deletes.</summary>
    private sealed record Change(ChangeStamp Stamp, int? Row, bool IsTombstone, int[] Unchanged)
    {
        /// <summary>Whether the table had a row of the key before this change.</summary>
        public bool FollowsRow { get; set; }
    }
}
