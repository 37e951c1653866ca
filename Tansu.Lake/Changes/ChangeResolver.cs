using Tansu.Lake.Columns;
using Tansu.Lake.Tables;

namespace Tansu.Lake.Changes;

/// <summary>Decides for each upsert of one commit whether it applies now, later or never.</summary>
/// <param name="uploads">The commit's uploads.</param>
/// <param name="rows">The rows, of which each change has just become the last.</param>
/// <param name="hasher">Decides which keys are the same.</param>
/// <param name="partitions">The partitions from which the table has records.</param>
internal sealed class ChangeResolver(Uploads uploads, RecordRows rows, KeyHasher hasher, IEnumerable<int> partitions)
{
    private readonly ChangeOrder? _order = rows.ReadsChanges ? new(uploads.Log, partitions, uploads.Limits) : null;
    private readonly NullArrays? _arrays = rows.ReadsChanges ? new(uploads.Log) : null;
    private readonly Truncations _truncations = new(uploads.Log);
    private readonly PrimaryKeys _primaryKeys = new(uploads.Log);

    public DeletedKeys Deleted { get; } = new(uploads);

    public HeldChanges Held { get; } = new(uploads.Log, uploads.Limits);

    public StaleKeys Stale { get; } = new(uploads, KeyNotes.Stale);

    /// <summary>The keys of rows with <see cref="ResolvedRow.MayBeDeleted"/>.</summary>
    public StaleKeys Revived { get; } = new(uploads, KeyNotes.Revived);

    /// <summary>Whether offsets order all changes, so that deletes need not be remembered.</summary>
    public bool HasOnePartition { get; set; }

    /// <summary>The memory of the notes on keys.</summary>
    public long NoteBytes => Deleted.Bytes + Stale.Bytes + Revived.Bytes;

    public void Truncate(in KafkaRecord record)
    {
        _truncations.Add(rows.Source.TableName(), StampOf(record));
        _primaryKeys.Truncate(rows.Source.TableName());
        Revived.Truncate(rows.Source.TableName(), StampOf(record));
        Stale.Truncate(rows.Source.TableName(), StampOf(record));
    }

    /// <summary>Notes that a key's row lacks this change.</summary>
    public void AddDeadLetter(in KafkaRecord record, ReadOnlySpan<byte> key) => Stale.Add(
        hasher.Of(record.Partition, key),
        new(StampOf(record), record.Offset, Truncations.HashOf(rows.Source.TableName()), IsDeadLetter: true));

    /// <summary>Drops an outdated change, or holds one that depends on its key's previous row.</summary>
    /// <param name="record">The change.</param>
    /// <param name="key">The value of <c>kafka_key</c>.</param>
    /// <param name="rowBytes">The memory of the change's row; null if it deletes.</param>
    /// <param name="upserts">The commit's keys.</param>
    public bool TrySetAside(in KafkaRecord record, ReadOnlySpan<byte> key, long? rowBytes, Upserts upserts)
    {
        var (deletes, isTombstone) = (rowBytes is null, record.Value is null);
        var unchanged = deletes ? [] : FindUnchanged(record);
        if (_order is null && unchanged.Length == 0 && Held.IsEmpty && Stale.Bytes == 0)
        {
            return false;
        }

        var (hash, stamp) = (hasher.Of(record.Partition, key), StampOf(record));
        var recency = Judge(hash, stamp, deletes, isTombstone);
        if (recency == Recency.Outdated)
        {
            return true;
        }

        if (_order is not null && !(deletes && _truncations.Covers(rows.Source.TableName(), stamp)))
        {
            _primaryKeys.Add(rows.Source.TableName(), rows.KeyNamesHash, record);
        }

        if (deletes || !Deleted.MayPrecedeForgotten(stamp))
        {
            Revived.Repair(hash, stamp, inherits: false);
        }

        Stale.Repair(hash, stamp, inherits: unchanged.Length > 0);
        if (!Held.Contains(hash))
        {
            if (recency == Recency.Newest && unchanged.Length == 0)
            {
                return false;
            }

            upserts.Delete(record.Partition, key);
            upserts.NeedsPrevious ??= Held.Contains;
        }

        if (rowBytes is { } bytes)
        {
            Held.AddRow(hash, stamp, rows.Rows, bytes, unchanged);
        }
        else
        {
            Held.AddDelete(hash, stamp, isTombstone);
        }

        return true;
    }

    /// <summary>Applies a truncation, and stores what later commits need for ordering.</summary>
    public async Task ApplyAsync(TableChange change, CancellationToken token)
    {
        _order?.Mark(change);
        _arrays?.Mark(change);
        _primaryKeys.Mark(change);
        await Deleted.StoreAsync(change, Held, token);
        await _truncations.ApplyAsync(uploads, change, token);
    }

    /// <summary>Yields the final row of each held key that has one.</summary>
    public IAsyncEnumerable<ResolvedRow> ResolveAsync(PreviousRows previous, CancellationToken token) =>
        Held.ResolveAsync(previous, Deleted, token);

    private Recency Judge((ulong, uint) key, in ChangeStamp stamp, bool deletes, bool isTombstone)
    {
        if (_order is null)
        {
            return Recency.Newest;
        }

        if (Deleted.IsRepeatedDelete(stamp.Partition, key, deletes, isTombstone)
            || (!deletes && _truncations.Covers(rows.Source.TableName(), stamp)))
        {
            return Recency.Outdated;
        }

        var recency = _order.Judge(key, stamp, isTombstone);
        if (deletes && recency != Recency.Outdated && !HasOnePartition)
        {
            Deleted.Add(key, stamp);
        }

        return recency;
    }

    private int[] FindUnchanged(in KafkaRecord record) => rows.ReadsChanges || rows.Infers || record.Schema is not null
        ? rows.FindUnchanged(_arrays?.InLastRow(rows, record) ?? [])
        : [];

    private ChangeStamp StampOf(in KafkaRecord record) => new(
        record.Partition,
        Math.Max(0, record.TimestampMs),
        rows.Source.Position,
        rows.Source.CommitMs,
        rows.Source.EmitNs);
}
