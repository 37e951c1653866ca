using Tansu.Lake.Tables;

namespace Tansu.Lake.Changes;

/// <summary>Remembers the newest deletes, so that an older change in another partition cannot revive a row.</summary>
internal sealed class DeletedKeys(Uploads uploads)
{
    private const string TombstoneMark = "tombstone-due.";

    private readonly TableLog _log = uploads.Log;
    private readonly int _most = (int)uploads.Limits.RecentKeys;

    /// <summary>For each partition, a hash of the last record's key if it was a delete event; else 0.</summary>
    private readonly Dictionary<int, long> _tombstonesDue = [];
    private Dictionary<(ulong, uint), KeyNote> _notes = [];

    public long Bytes => (long)_notes.Count * KeyNotes.NoteBytes;

    /// <summary>
    /// Sees every change, and returns whether it is the tombstone after a delete event. Such a tombstone must be
    /// skipped: it has no position, so it could delete a row that is newer than its event.
    /// </summary>
    public bool IsRepeatedDelete(int partition, (ulong High, uint) key, bool deletes, bool isTombstone)
    {
        var hash = (long)(key.High >> 1) | 1;
        var isRepeated = isTombstone && hash == (_tombstonesDue.TryGetValue(partition, out var due)
            ? due
            : _log.Marks.GetValueOrDefault(TombstoneMark + partition));
        _tombstonesDue[partition] = deletes && !isTombstone ? hash : 0;
        return isRepeated;
    }

    public void Add((ulong, uint) key, in ChangeStamp stamp)
    {
        _notes[key] = new(stamp);
        TrimAbove(2 * _most);
    }

    /// <summary>The stamp of a key's last delete, or the default. Call it after <see cref="StoreAsync"/>.</summary>
    public ChangeStamp StampOf((ulong, uint) key) => _notes.GetValueOrDefault(key).Stamp;

    /// <summary>Adds the commit's deletes to the stored ones, which are read only for that or for lookups.</summary>
    public async Task StoreAsync(TableChange change, bool needsLookups, CancellationToken token)
    {
        foreach (var (partition, due) in _tombstonesDue)
        {
            if (due != _log.Marks.GetValueOrDefault(TombstoneMark + partition))
            {
                change.Marks[TombstoneMark + partition] = due;
            }
        }

        var hasNew = _notes.Count > 0;
        if (!hasNew && !needsLookups)
        {
            return;
        }

        await _log.Memory.ExpectAsync(Bytes + (KeyNotes.Deleted.CountIn(_log) * KeyNotes.NoteBytes), token);
        foreach (var (key, stored) in await KeyNotes.Deleted.ReadAsync(_log, token))
        {
            if (!_notes.TryGetValue(key, out var added) || added.Stamp.YieldsTo(stored.Stamp))
            {
                _notes[key] = stored;
            }
        }

        if (hasNew)
        {
            TrimAbove(_most);
            await KeyNotes.Deleted.WriteAsync(_notes, uploads, change, token);
        }
    }

    private void TrimAbove(int count)
    {
        if (_notes.Count > count)
        {
            _notes = _notes.OrderByDescending(one => (one.Value.Stamp.TimestampMs, one.Value.Stamp.Position))
                .Take(_most).ToDictionary();
        }
    }
}
