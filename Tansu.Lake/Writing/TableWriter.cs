using Tansu.Lake.Changes;
using Tansu.Lake.Columns;
using Tansu.Lake.Tables;

namespace Tansu.Lake.Writing;

/// <summary>Collects the records of one commit. Full files are uploaded early, unseen by readers.</summary>
public sealed class TableWriter : IDisposable
{
    private readonly Table _table;
    private readonly TableLog _log;
    private readonly long _epoch;
    private readonly TableLimits _limits;
    private readonly string _partitionBy;
    private readonly Translator _translator;
    private readonly RecordRows _rows;
    private readonly Upserts? _upserts;
    private readonly ChangeOrder? _order;
    private readonly Truncations _truncations;
    private readonly HeldChanges _held;
    private readonly List<DataFile> _files = [];
    private readonly Uploads _uploads;
    private readonly PartitionedFiles _output;
    private readonly TableSettings _settings;

    /// <summary>The commit's partitions, by their numbers. Those of the present partitioner are the last.</summary>
    private readonly List<NewPartition> _partitions = [];

    /// <summary>A label for each row in memory.</summary>
    private readonly List<RowLabel> _labels = [];

    /// <summary>The first offset that was left out, by the topic's partition.</summary>
    private readonly Dictionary<int, long> _leftOut = [];

    private TableColumns _columns;
    private int _earlierPartitions;
    private PartitionField[] _fields;
    private Partitioner _partitioner;
    private DeadLetters? _deadLetters;
    private bool _hasKeys;
    private bool _truncates;
    private bool _hasFailed;

    internal TableWriter(Table table, TableLog log, TableSettings settings, TopicSchemas? schemas)
    {
        (_table, _log, _epoch, _limits) = (table, log, log.Epoch, new(settings.MemoryBytes));
        _partitionBy = log.PartitionBy(settings.PartitionBy);
        _translator = new(log, settings, schemas);
        _rows = _translator.Rows;
        (_uploads, _settings) = (new(log, _limits), settings);
        _upserts = settings.IsUpsert ? new(_uploads, _translator.Hasher) : null;
        _order = settings.ReadsChanges ? new(log, table.NextOffsets.Keys, _limits) : null;
        _truncations = new(log);
        _held = new(log, _limits);
        _output = new(_uploads, number => new(_uploads, _partitions[number], _files), _upserts);
        _columns = _rows.Rows.Columns;
        _fields = PartitionTerm.Bind(_partitionBy, _columns);
        _partitioner = new(_fields, log.Dialect);
    }

    /// <summary>
    /// Whether the commit has used its memory. Further records are left out, and the committed offsets end before them.
    /// The caller commits, and starts another commit at <see cref="Table.NextOffsets"/>.
    /// </summary>
    public bool IsFull =>
        _leftOut.Count > 0
        || _truncates
        || _held.IsFull
        || _files.Count + _partitions.Count >= _limits.MostFiles
        || _upserts?.IsFull == true
        || _deadLetters?.IsFull == true;

    /// <summary>Whether the commit costs too much for its few records, so that it should take all that wait.</summary>
    public bool IsTooSmall => _upserts?.IsTooSmall == true;

    /// <summary>Whether a key has one row in the whole topic. Its records must then come in their order.</summary>
    public bool IsAcrossPartitions => _translator.IsAcrossPartitions;

    /// <summary>Adds a record. The records of each partition of the topic come in the order of their offsets.</summary>
    /// <param name="record">The record, whose memory is free again when the call returns.</param>
    /// <param name="problem">The reason why the record is a dead letter, such as an unknown schema; else null.</param>
    /// <param name="cancellationToken">Abandons an upload.</param>
    public ValueTask AddAsync(KafkaRecord record, string? problem, CancellationToken cancellationToken)
    {
        if (_leftOut.Count > 0 || IsFull)
        {
            _leftOut.TryAdd(record.Partition, record.Offset);
        }
        else if (TryAdd(record, problem) is { } reason)
        {
            (_deadLetters ??= new(_log.Dialect, _limits)).Add(record, reason);
        }

        return _rows.Rows.Bytes >= _limits.GroupBytes || _upserts?.Keys.IsFull == true
            ? new(FlushAsync(isLast: false, cancellationToken))
            : default;
    }

    /// <summary>Commits the records and the offsets together, unless another commit has come first.</summary>
    /// <param name="nextOffsets">The offset after the last handled record, for each partition that has moved.</param>
    /// <param name="cancellationToken">Abandons the commit, which may still take effect.</param>
    /// <returns>False if the table has changed. Open it again, and go on from its offsets.</returns>
    /// <exception cref="LakeException">The table cannot be written.</exception>
    public async Task<bool> CommitAsync(IReadOnlyDictionary<int, long> nextOffsets, CancellationToken cancellationToken)
    {
        var offsets = nextOffsets.ToDictionary(
            next => next.Key, next => _leftOut.GetValueOrDefault(next.Key, next.Value));
        if (_hasFailed)
        {
            return false;
        }

        _table.Rhythm.LastPartitions = _partitions.Count;
        try
        {
            await FlushAsync(isLast: true, cancellationToken);
        }
        catch (FileNotFoundException)
        {
            // The upkeep of a newer version has deleted the commit's work files.
            return false;
        }

        // Empty rows free their buffers when they are cleared. Other tables need not wait for small uploads.
        _rows.Rows.Clear();
        var heldBytes = _uploads.Bytes + (_upserts?.Keys.Count * KeyEntry.WholeBytes ?? 0);
        if (_deadLetters is null && _held.IsEmpty
            && heldBytes <= MemoryClaim.SmallBytes && _files.Count <= Overlap.Requests)
        {
            _log.Memory.Release();
        }

        await _uploads.FinishAsync();
        return await _table.CommitAsync(_epoch, offsets, () => FinishAsync(cancellationToken), cancellationToken);
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _output.Dispose();
        _deadLetters?.Dispose();
    }

    private string? TryAdd(in KafkaRecord record, string? problem)
    {
        var bytesBefore = _rows.Rows.Bytes;
        var (effect, key, reason) = _translator.Add(record, problem);
        if (effect == RowEffect.Truncate)
        {
            Truncate(record);
            return null;
        }

        _hasKeys |= key is not null;
        if (effect == RowEffect.None
            || (_upserts is not null && key is { } own && TrySetAside(record, own.Span, effect, bytesBefore)))
        {
            return reason;
        }

        reason = effect == RowEffect.Row ? PlaceLastRow() : reason;
        if (key is { } bytes && (effect == RowEffect.Delete || reason is not null))
        {
            _upserts?.Delete(record.Partition, bytes.Span);
        }

        return reason;
    }

    private ChangeStamp StampOf(in KafkaRecord record) => new(
        record.Partition,
        Math.Max(0, record.TimestampMs),
        _rows.Source.Position,
        _rows.Source.CommitMs,
        _rows.Source.EmitNs);

    /// <summary>A truncation has a commit of its own, so that it only removes stored rows.</summary>
    private void Truncate(in KafkaRecord record)
    {
        // A first commit without rows would lack the columns of its partitioning, so it continues.
        var mayHaveRows = _log.Columns is not null || _partitions.Count > 0 || !_held.IsEmpty;
        if (mayHaveRows && _hasKeys)
        {
            _leftOut[record.Partition] = record.Offset;
            return;
        }

        _truncations.Add(_rows.Source.TableName(), StampOf(record));
        _truncates = mayHaveRows;
    }

    /// <summary>Drops an outdated change, or holds one that depends on its key's previous row.</summary>
    private bool TrySetAside(in KafkaRecord record, ReadOnlySpan<byte> key, RowEffect effect, long bytesBefore)
    {
        var (isRow, isTombstone) = (effect == RowEffect.Row, record.Value is null);
        var hasFields = _settings.ReadsChanges || _settings.Infers || record.Schema is not null;
        var unchanged = isRow && hasFields ? _rows.FindUnchanged() : [];
        if (_order is null && unchanged.Length == 0 && _held.IsEmpty)
        {
            return false;
        }

        var (hash, stamp) = (_translator.Hasher.Of(record.Partition, key), StampOf(record));
        var recency = isRow && _truncations.Covers(_rows.Source.TableName(), stamp)
            ? Recency.Outdated
            : _order?.Judge(hash, stamp, isTombstone) ?? Recency.Newest;
        if (recency == Recency.Newest && unchanged.Length == 0 && !_held.Contains(hash))
        {
            return false;
        }

        if (isRow)
        {
            _labels.Add(new(-1, 0));
        }

        if (recency == Recency.Outdated)
        {
            return true;
        }

        if (!_held.Contains(hash))
        {
            _upserts!.Delete(record.Partition, key);
            _upserts.NeedsPrevious ??= _held.Contains;
        }

        if (isRow)
        {
            _held.AddRow(hash, stamp, _rows.Rows, _rows.Rows.Bytes - bytesBefore, unchanged);
        }
        else
        {
            _held.AddDelete(hash, stamp, isTombstone);
        }

        return true;
    }

    private string? PlaceLastRow()
    {
        var rows = _rows.Rows;
        if (rows.Columns != _columns)
        {
            _columns = rows.Columns;
            var fields = PartitionTerm.Bind(_partitionBy, _columns);
            _rows.Pinned.UnionWith(fields.Select(field => field.Column.Id));
            if (!fields.Select(KindOf).SequenceEqual(_fields.Select(KindOf)))
            {
                (_fields, _partitioner, _earlierPartitions) = (fields, new(fields, _log.Dialect), _partitions.Count);
            }
        }

        var number = _partitioner.OfLast(rows);
        _labels.Add(new(number < 0 ? -1 : _earlierPartitions + number, _upserts?.NextOrder() ?? 0));
        if (number < 0)
        {
            return "the table is partitioned by a time outside the years 1 to 9999";
        }

        if (_earlierPartitions + number == _partitions.Count)
        {
            _partitions.Add(_partitioner.Partitions[number]);
        }

        return null;

        static long KindOf(PartitionField field) => ((long)field.Column.Id << 8) + (int)field.Column.Kind;
    }

    /// <summary>Moves the rows or the keys out of memory.</summary>
    private async Task FlushAsync(bool isLast, CancellationToken token)
    {
        _translator.CheckPartitioning();

        // After a failed upload it is unknown which rows are in a file.
        var hadFailed = _hasFailed;
        _hasFailed = true;
        await (_upserts?.Keys.IsFull == true ? _upserts.Keys.SpillAsync(token) : Task.CompletedTask);
        _held.TakeFrom(_rows.Rows);
        await _output.WriteAsync(_rows.Rows, _labels, isLast, token);
        _hasFailed = hadFailed;
    }

    /// <summary>Writes the rows of held keys. The next commit adds their files to the key index.</summary>
    private async Task WriteHeldAsync(PreviousRows previous, TableChange change, CancellationToken token)
    {
        using var output =
            new PartitionedFiles(_uploads, number => new(_uploads, _partitions[number], change.Added), null);
        await foreach (var row in _held.ResolveAsync(previous, token))
        {
            row.AddTo(_rows);
            if (PlaceLastRow() is { } reason)
            {
                throw new LakeException($"{reason}: delete the rows with such times that another program has written");
            }

            if (_rows.Rows.Bytes >= _limits.GroupBytes)
            {
                await output.WriteAsync(_rows.Rows, _labels, isLast: false, token);
            }
        }

        await output.WriteAsync(_rows.Rows, _labels, isLast: true, token);
        _log.Memory.Exit();
    }

    private async Task<TableChange> FinishAsync(CancellationToken token)
    {
        var change = new TableChange(_rows.Rows.Columns, _partitionBy)
        {
            IsUpsert = _upserts is not null,
            UsesVectors = _settings is { IsUpsert: true, UsesDeletionVectors: true },
            AddsVectors = _settings.AddsDeletionVectors,
        };
        change.Added.AddRange(_files);
        _translator.Mark(change);
        _order?.Mark(change);
        await _truncations.ApplyAsync(_uploads, change, token);
        await (_deadLetters?.StageAsync(_log, change, token) ?? Task.CompletedTask);
        _log.Memory.Exit();
        await (_upserts?.ApplyAsync(change, token) ?? Task.CompletedTask);
        if (_upserts?.Previous is { } previous)
        {
            await WriteHeldAsync(previous, change, token);
        }

        await _uploads.FinishAsync();
        if (_rows.UnfitRows > 0)
        {
            change.Marks[RowProblems.UnfitMark] = _log.Marks.GetValueOrDefault(RowProblems.UnfitMark) + _rows.UnfitRows;
        }

        if (change.Added.Count + change.Removed.Count <= _limits.Files)
        {
            _log.Rest();
        }

        return change;
    }
}
