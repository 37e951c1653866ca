using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using Tansu.Codec.Records;
using Tansu.Lake.Tables;

namespace Tansu.Lake.Changes;

/// <summary>A record that a table remembers apart from its rows. Work files store this layout.</summary>
/// <param name="Stamp">The record's order.</param>
/// <param name="Offset">The record's offset.</param>
/// <param name="Table">The result of <see cref="Truncations.HashOf"/> for its source table.</param>
/// <param name="IsDeadLetter">Whether the record could not be applied.</param>
internal readonly record struct KeyNote(ChangeStamp Stamp, long Offset = 0, long Table = 0, bool IsDeadLetter = false);

/// <summary>A work file with a note for each of some keys, after a checksum. Marks with a prefix name it.</summary>
internal sealed class KeyNotes(string prefix)
{
    /// <summary>The memory of a note in a dictionary and in a file's buffer.</summary>
    public const int NoteBytes = 200;

    public static KeyNotes Deleted { get; } = new("deleted-keys.");

    /// <summary>Lists the files with older deletes: see <see cref="DeletedKeys"/>.</summary>
    public static KeyNotes DeleteFiles { get; } = new("delete-files.");

    public static KeyNotes Stale { get; } = new("stale-keys.");

    public static KeyNotes Revived { get; } = new("revived-keys.");

    public string Prefix => prefix;

    /// <summary>The paths of the files that a table's marks refer to.</summary>
    public static IEnumerable<string> PathsOf(TableLog log) => new[] { Deleted, DeleteFiles, Stale, Revived }
        .Where(notes => notes.CountIn(log) > 0).Select(notes => notes.PathIn(log));

    public long CountIn(TableLog log) => log.Marks.GetValueOrDefault(prefix + "count");

    public async Task<Dictionary<(ulong, uint), KeyNote>> ReadAsync(TableLog log, CancellationToken token) =>
        CountIn(log) > 0 ? await ReadAsync(log, PathIn(log), token) : [];

    /// <summary>Reads a file's notes. A missing or corrupt file has none.</summary>
    public static async Task<Dictionary<(ulong, uint), KeyNote>> ReadAsync(
        TableLog log, string path, CancellationToken token)
    {
        Dictionary<(ulong, uint), KeyNote> notes = [];
        if (await log.Folder.TryReadAsync(path, token) is { Length: > sizeof(long) } content
            && BitConverter.ToInt64(content) == Crc32C.Compute(content.AsSpan(sizeof(long))))
        {
            foreach (var entry in MemoryMarshal.Cast<byte, Entry>(content.AsSpan(sizeof(long))))
            {
                notes[(entry.High, entry.Low)] = entry.Note;
            }
        }

        return notes;
    }

    /// <summary>Replaces the notes in a commit.</summary>
    public async Task WriteAsync(
        Dictionary<(ulong, uint), KeyNote> notes, Uploads uploads, TableChange change, CancellationToken token)
    {
        change.Marks[prefix + "count"] = notes.Count;
        if (notes.Count > 0)
        {
            var file = await uploads.AddAsync(Encode(notes), token);
            change.Marks[prefix + "epoch"] = file.Epoch;
            change.Marks[prefix + "file"] = file.Id;
        }
    }

    /// <summary>Drops the notes in a commit.</summary>
    public void Forget(TableLog log, TableChange change)
    {
        if (CountIn(log) > 0)
        {
            change.Marks[prefix + "count"] = 0;
        }
    }

    public static byte[] Encode(Dictionary<(ulong, uint), KeyNote> notes)
    {
        var content = new byte[sizeof(long) + (notes.Count * Unsafe.SizeOf<Entry>())];
        var entries = MemoryMarshal.Cast<byte, Entry>(content.AsSpan(sizeof(long)));
        foreach (var (index, ((high, low), note)) in notes.Index())
        {
            entries[index] = new(high, low, note);
        }

        MemoryMarshal.Write<long>(content, Crc32C.Compute(content.AsSpan(sizeof(long))));
        return content;
    }

    private string PathIn(TableLog log) => log.PathOf(
        new WorkFile(log.Marks.GetValueOrDefault(prefix + "epoch"), log.Marks.GetValueOrDefault(prefix + "file")));

    private readonly record struct Entry(ulong High, uint Low, KeyNote Note);
}
