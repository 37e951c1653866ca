using Tansu.Lake.Tables;

namespace Tansu.Lake.Changes;

/// <summary>Remembers deletes, so that an older change in another partition cannot revive a row.</summary>
/// <remarks>
/// Each commit rewrites the newest deletes. Older ones move to immutable files, which only a change from before their
/// watermark reads. The oldest file is dropped, and its watermark remains.
/// </remarks>
internal sealed class DeletedKeys(Uploads uploads)
{
    private const string TombstoneMark = "tombstone-due.", ForgottenPrefix = "forgotten-deletes.", Newest = "newest.";
    private const int MaxFiles = 64;

    private readonly TableLog _log = uploads.Log;

    /// <summary>For each partition, a hash of the last record's key if it was a delete event; else 0.</summary>
    private readonly Dictionary<int, long> _tombstonesDue = [];
    private readonly Dictionary<(ulong, uint), KeyNote> _notes = [];

    /// <summary>The files with older deletes, the newest first; null until they are needed.</summary>
    private List<DeleteFile>? _files;
    private ChangeStamp _forgotten = ChangeStamp.Read(uploads.Log.Marks, ForgottenPrefix);
    private bool _isLoaded, _hasNewNotes, _hasNewFiles;

    public long Bytes => (long)_notes.Count * KeyNotes.NoteBytes;

    /// <summary>Whether <see cref="SpillAsync"/> is due.</summary>
    public bool IsFull => _notes.Count >= uploads.Limits.RecentKeys;

    /// <summary>The paths of the files with a table's older deletes.</summary>
    public static async Task<IEnumerable<string>> PathsAsync(TableLog log, CancellationToken token) =>
        FilesIn(await KeyNotes.DeleteFiles.ReadAsync(log, token)).Select(one => log.PathOf(one.File));

    /// <summary>Forgets all deletes, as the table is about to read its topic again.</summary>
    public static void Forget(TableLog log, TableChange change)
    {
        KeyNotes.Deleted.Forget(log, change);
        KeyNotes.DeleteFiles.Forget(log, change);
        MarkForgotten(log, change, default);
    }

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
        if (!stamp.YieldsTo(StampOf(key)))
        {
            _notes[key] = new(stamp);
            _hasNewNotes = true;
        }
    }

    /// <summary>The stamp of a key's last delete, or the default. <see cref="StoreAsync"/> finds older ones.</summary>
    public ChangeStamp StampOf((ulong, uint) key) => _notes.GetValueOrDefault(key).Stamp;

    /// <summary>Whether a change may be older than a delete whose key is no longer known.</summary>
    public bool MayPrecedeForgotten(in ChangeStamp stamp) => stamp.MayYieldTo(_forgotten);

    /// <summary>Moves the newest deletes to a file of their own.</summary>
    public async Task SpillAsync(CancellationToken token)
    {
        await LoadAsync(token);
        _files ??= FilesIn(await ReadAsync(KeyNotes.DeleteFiles, token));
        _files.Insert(0, new(await uploads.AddAsync(KeyNotes.Encode(_notes), token), WatermarkOf(_notes)));
        _notes.Clear();
        _hasNewFiles = true;
        if (_files.Count > MaxFiles)
        {
            _forgotten = _forgotten.Max(_files[MaxFiles].Watermark);
            _files.RemoveAt(MaxFiles);
        }
    }

    /// <summary>Stores the commit's deletes, and looks up those of the held keys.</summary>
    public async Task StoreAsync(TableChange change, HeldChanges held, CancellationToken token)
    {
        foreach (var (partition, due) in _tombstonesDue)
        {
            if (due != _log.Marks.GetValueOrDefault(TombstoneMark + partition))
            {
                change.Marks[TombstoneMark + partition] = due;
            }
        }

        if (!_hasNewNotes && held.IsEmpty)
        {
            return;
        }

        await _log.Memory.ExpectAsync(Bytes + (KeyNotes.Deleted.CountIn(_log) * KeyNotes.NoteBytes), token);
        await LoadAsync(token);
        if (_hasNewNotes)
        {
            if (IsFull)
            {
                await SpillAsync(token);
            }

            await WriteAsync(KeyNotes.Deleted, _notes, change, token);
        }

        if (_hasNewFiles)
        {
            await WriteAsync(KeyNotes.DeleteFiles, NotesOf(_files!), change, token);
        }

        if (_hasNewFiles || held.MayYieldTo(StoredWatermarkOf(KeyNotes.DeleteFiles)))
        {
            await FindOlderAsync(held, token);
        }

        MarkForgotten(_log, change, _forgotten);
    }

    private static void MarkForgotten(TableLog log, TableChange change, ChangeStamp watermark)
    {
        if (watermark != ChangeStamp.Read(log.Marks, ForgottenPrefix))
        {
            watermark.Write(change.Marks, ForgottenPrefix);
        }
    }

    private static ChangeStamp WatermarkOf(Dictionary<(ulong, uint), KeyNote> notes)
    {
        ChangeStamp watermark = default;
        foreach (var (_, note) in notes)
        {
            watermark = watermark.Max(note.Stamp);
        }

        return watermark;
    }

    /// <summary>The stored list has a note with each file's watermark and epoch, under its id and index.</summary>
    private static Dictionary<(ulong, uint), KeyNote> NotesOf(List<DeleteFile> files)
    {
        Dictionary<(ulong, uint), KeyNote> notes = [];
        files.ForEach(one => notes.Add(((ulong)one.File.Id, (uint)notes.Count), new(one.Watermark, one.File.Epoch)));
        return notes;
    }

    private static List<DeleteFile> FilesIn(Dictionary<(ulong, uint), KeyNote> notes)
    {
        var files = new DeleteFile[notes.Count];
        foreach (var ((id, index), note) in notes)
        {
            files[index] = new(new(note.Offset, (long)id), note.Stamp);
        }

        return [.. files];
    }

    private ChangeStamp StoredWatermarkOf(KeyNotes list) => ChangeStamp.Read(_log.Marks, list.Prefix + Newest);

    private Task WriteAsync(
        KeyNotes list, Dictionary<(ulong, uint), KeyNote> notes, TableChange change, CancellationToken token)
    {
        WatermarkOf(notes).Write(change.Marks, list.Prefix + Newest);
        return list.WriteAsync(notes, uploads, change, token);
    }

    /// <summary>Reads a list. Other programs may have deleted it as an orphan, which forgets its deletes.</summary>
    private async Task<Dictionary<(ulong, uint), KeyNote>> ReadAsync(KeyNotes list, CancellationToken token)
    {
        var notes = await list.ReadAsync(_log, token);
        _forgotten = notes.Count < list.CountIn(_log) ? _forgotten.Max(StoredWatermarkOf(list)) : _forgotten;
        return notes;
    }

    private async Task LoadAsync(CancellationToken token)
    {
        if (!_isLoaded)
        {
            AddEarlier(await ReadAsync(KeyNotes.Deleted, token), static _ => true);
            _isLoaded = true;
        }
    }

    private async Task FindOlderAsync(HeldChanges held, CancellationToken token)
    {
        await uploads.FinishAsync();
        _files ??= FilesIn(await ReadAsync(KeyNotes.DeleteFiles, token));
        foreach (var one in _files.Where(one => held.MayYieldTo(one.Watermark)))
        {
            await _log.Memory.ExpectAsync(uploads.Limits.RecentKeys * KeyNotes.NoteBytes, token);
            var notes = await KeyNotes.ReadAsync(_log, _log.PathOf(one.File), token);
            _forgotten = notes.Count == 0 ? _forgotten.Max(one.Watermark) : _forgotten;
            AddEarlier(notes, held.Contains);
        }
    }

    private void AddEarlier(Dictionary<(ulong, uint), KeyNote> notes, Func<(ulong, uint), bool> isWanted)
    {
        foreach (var (key, earlier) in notes)
        {
            if (isWanted(key) && (!_notes.TryGetValue(key, out var later) || later.Stamp.YieldsTo(earlier.Stamp)))
            {
                _notes[key] = earlier;
            }
        }
    }

    private sealed record DeleteFile(WorkFile File, ChangeStamp Watermark);
}
