using System.Text;
using Tansu.Lake.Columns;
using Tansu.Lake.Tables;

namespace Tansu.Lake.Changes;

/// <summary>Applies truncations, and remembers the last ones: older rows may still come in other partitions.</summary>
internal sealed class Truncations(TableLog log)
{
    private const string Prefix = "truncation.";

    /// <summary>The most source tables whose last truncation is remembered.</summary>
    private const int MaxTables = 16;

    private readonly List<(long Table, ChangeStamp Stamp)> _known =
    [
        .. Enumerable.Range(0, MaxTables).Select(slot => $"{Prefix}{slot}.")
            .TakeWhile(prefix => log.Marks.GetValueOrDefault(prefix + "table") != 0)
            .Select(prefix => (log.Marks[prefix + "table"], ChangeStamp.Read(log.Marks, prefix))),
    ];

    private (byte[] Table, ChangeStamp Stamp)? _added;

    public static long HashOf(ReadOnlySpan<byte> table) => (long)(SipHash.Of(table, 0) >> 65) | 1;

    /// <summary>Forgets all truncations, as the table is about to read its topic again.</summary>
    public static void Forget(TableLog log, TableChange change)
    {
        foreach (var name in log.Marks.Keys.Where(name => name.StartsWith(Prefix, StringComparison.Ordinal)))
        {
            change.Marks[name] = 0;
        }
    }

    /// <summary>Notes a truncation. Only the first commit of a table may have several.</summary>
    public void Add(ReadOnlySpan<byte> table, ChangeStamp stamp)
    {
        if (Covers(table, stamp))
        {
            return;
        }

        var hash = HashOf(table);
        _added = (table.ToArray(), stamp);
        _known.RemoveAll(one => one.Table == hash);
        _known.Add((hash, stamp));
        _known.RemoveRange(0, Math.Max(0, _known.Count - MaxTables));
    }

    /// <summary>Whether a change is older than a truncation of its table.</summary>
    public bool Covers(ReadOnlySpan<byte> table, in ChangeStamp stamp)
    {
        foreach (var known in _known)
        {
            if (stamp.YieldsTo(known.Stamp) && known.Table == HashOf(table))
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>Adds the marks and the deletions of the commit's truncation, if it has one.</summary>
    public async Task ApplyAsync(Uploads uploads, TableChange change, CancellationToken token)
    {
        if (_added is not var (table, stamp))
        {
            return;
        }

        foreach (var (slot, known) in _known.Index())
        {
            change.Marks[$"{Prefix}{slot}.table"] = known.Table;
            known.Stamp.Write(change.Marks, $"{Prefix}{slot}.");
        }

        await log.Memory.ExpectAsync(log.Status.Bytes, token);
        await log.Memory.EnterAsync(token);
        var columns = ChangeStamp.ColumnsOf(change.Columns, TableColumns.KeyId);
        List<(DataFile File, RowSet Rows)> partly = [];
        await foreach (var file in log.LiveFilesAsync(token))
        {
            var reader = await DataFileReader.OpenAsync(log, file, token);
            await reader.DeleteAsync(columns, rows => TestOf(rows, table, stamp), token);
            if (reader.Deleted.Count == reader.Deleted.Capacity)
            {
                change.Remove(file);
            }
            else
            {
                partly.Add((file, reader.Deleted));
            }
        }

        await RowDeletion.ApplyAsync(uploads, change, partly, token);
    }

    private static Func<int, bool> TestOf(Rows rows, byte[] table, ChangeStamp stamp)
    {
        var (stampOf, source) = (ChangeStamp.ReaderOf(rows), SourceColumn.Of(rows));
        var keys = rows.ValuesOf(TableColumns.KeyId);

        // Rows of version 0.3.0 have no source. If they were routed, their keys have the original topic's name.
        var topicEnd = string.Join('.', Encoding.UTF8.GetString(table).Split('.').TakeLast(2))
            .Select(letter => char.IsAsciiLetterOrDigit(letter) || letter is '.' or '-' ? letter : '_');
        var route = Encoding.ASCII.GetBytes($".{string.Concat(topicEnd)}\"");
        return row => (table.Length == 0 || IsOfTable(row)) && !stamp.YieldsTo(stampOf(row));

        bool IsOfTable(int row) => source is not null && source.TableOf(row) is [_, ..] own
            ? own.SequenceEqual(table)
            : keys.IsNull(row) || keys.Bytes(row).IndexOf("\"__dbz__physicalTableIdentifier\":"u8) < 0
                || keys.Bytes(row).IndexOf(route) >= 0;
    }
}
