using Tansu.Lake.Columns;
using Tansu.Lake.Tables;

namespace Tansu.Lake.Changes;

/// <summary>Tracks the keys whose rows lack a change or a value, until a later change repairs them.</summary>
internal sealed class StaleKeys(Uploads uploads, KeyNotes list)
{
    private const string Dead = "dead.", Unsent = "unsent.";
    private const string UntrackedMark = "stale-keys.untracked";

    private readonly TableLog _log = uploads.Log;
    private Dictionary<(ulong, uint), KeyNote> _notes = [];
    private long _untracked;
    private bool _hasChanged;

    /// <summary>Whether <see cref="LoadAsync"/> must precede the first record.</summary>
    public bool NeedsLoading { get; private set; } = list.CountIn(uploads.Log) > 0;

    public long Bytes => (long)_notes.Count * KeyNotes.NoteBytes;

    /// <summary>Describes the stale rows of a table.</summary>
    public static IEnumerable<string> ProblemsOf(TableLog log)
    {
        if (Describe(KeyNotes.Stale.Prefix + Dead) is { } dead)
        {
            yield return $"rows are stale or missing because their changes became dead letters ({dead}). "
                + "Fix the cause shown in the dead-letter table, then update or snapshot those rows at the source.";
        }

        if (Describe(KeyNotes.Stale.Prefix + Unsent) is { } unsent)
        {
            yield return $"rows may have wrong values because the source did not send them ({unsent}); kafka_rest "
                + "lists the columns. Set REPLICA IDENTITY FULL, then update or snapshot those rows at the source.";
        }

        if (Describe(KeyNotes.Revived.Prefix + Unsent) is { } revived)
        {
            yield return "deleted rows may be back because their changes are older than deletes that the table no "
                + $"longer remembers ({revived}). Update those rows at the source, or produce a tombstone for each "
                + "key that the source lacks.";
        }

        if (log.Marks.GetValueOrDefault(UntrackedMark) is > 0 and var untracked)
        {
            yield return $"changes were not fully applied, and their repair cannot be tracked (count: {untracked}). "
                + "See the dead-letter table and kafka_rest, then rebuild the table from a new snapshot.";
        }

        string? Describe(string prefix) => log.Marks.GetValueOrDefault(prefix + "count") is > 0 and var count
            ? $"count: {count}, first at partition {log.Marks.GetValueOrDefault(prefix + "partition")}, "
                + $"offset {log.Marks.GetValueOrDefault(prefix + "offset")}"
            : null;
    }

    public async Task LoadAsync(CancellationToken token)
    {
        await _log.Memory.ExpectAsync(list.CountIn(_log) * KeyNotes.NoteBytes, token);
        _notes = await list.ReadAsync(_log, token);
        _untracked = list.CountIn(_log) - _notes.Count;
        NeedsLoading = false;
    }

    /// <summary>Counts a lost change whose keys are unknown.</summary>
    public void AddUntracked() => _untracked++;

    public void Add((ulong, uint) key, in KeyNote note)
    {
        if (!_notes.TryGetValue(key, out var known) && _notes.Count >= uploads.Limits.StaleKeys)
        {
            _untracked++;
        }
        else if (note.IsDeadLetter || !known.IsDeadLetter)
        {
            _notes[key] = note;
            _hasChanged = true;
        }
    }

    /// <summary>Notes that the last of these rows may differ from the source.</summary>
    public void AddLastRow(Rows rows, KeyHasher hasher)
    {
        var last = rows.Count - 1;
        var stamp = ChangeStamp.ReaderOf(rows)(last);
        var table = Truncations.HashOf(SourceColumn.Of(rows) is { } source ? source.TableOf(last) : []);
        Add(
            hasher.Of(stamp.Partition, rows.ValuesOf(TableColumns.KeyId).Bytes(last)),
            new(stamp, rows.ValuesOf(TableColumns.OffsetId).Number(last), table));
    }

    /// <summary>Sees a change. If it inherits values, a dead letter may have changed those.</summary>
    public void Repair((ulong, uint) key, in ChangeStamp stamp, bool inherits)
    {
        if (_notes.TryGetValue(key, out var note) && !stamp.YieldsTo(note.Stamp) && !(inherits && note.IsDeadLetter))
        {
            _hasChanged |= _notes.Remove(key);
        }
    }

    /// <summary>Sees a truncation of a source table.</summary>
    public void Truncate(ReadOnlySpan<byte> table, in ChangeStamp stamp)
    {
        var (hash, unknown) = (Truncations.HashOf(table), Truncations.HashOf([]));
        foreach (var (key, note) in _notes)
        {
            if (table.IsEmpty || note.Table == hash || note.Table == unknown)
            {
                Repair(key, stamp, inherits: false);
            }
        }
    }

    public async Task StoreAsync(TableChange change, CancellationToken token)
    {
        if (!_hasChanged && _untracked == 0)
        {
            return;
        }

        change.Marks[UntrackedMark] =
            change.Marks.GetValueOrDefault(UntrackedMark, _log.Marks.GetValueOrDefault(UntrackedMark)) + _untracked;
        foreach (var kind in new[] { Dead, Unsent })
        {
            var prefix = list.Prefix + kind;
            List<KeyNote> notes = [.. _notes.Values.Where(note => note.IsDeadLetter == (kind == Dead))];
            var first = notes.DefaultIfEmpty().MinBy(note => (note.Stamp.Partition, note.Offset));
            change.Marks[prefix + "count"] = notes.Count;
            change.Marks[prefix + "partition"] = first.Stamp.Partition;
            change.Marks[prefix + "offset"] = first.Offset;
        }

        await list.WriteAsync(_notes, uploads, change, token);
    }
}
