using Tansu.Lake.Changes;
using Tansu.Lake.Columns;
using Tansu.Lake.Tables;
using Tansu.Schemas;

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
    private readonly ChangeResolver _changes;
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
    private long _ambiguousValues;
    private bool _hasKeys;
    private bool _hasKeylessChanges;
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
        _changes = new(_uploads, _rows, _translator.Hasher, table.NextOffsets.Keys);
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
        || _changes.Held.IsFull
        || _files.Count + _partitions.Count >= _limits.MostFiles
        || _upserts?.IsFull == true
        || _deadLetters?.IsFull == true;

    /// <summary>Whether the commit costs too much for its few records, so that it should take all that wait.</summary>
    public bool IsTooSmall => _upserts?.IsTooSmall == true;

    /// <summary>Whether a key has one row in the whole topic. Its records must then come in their order.</summary>
    public bool IsAcrossPartitions => _translator.IsAcrossPartitions;

    /// <summary>Whether the topic has only one partition, which saves work.</summary>
    public bool HasOnePartition { get => _changes.HasOnePartition; set => _changes.HasOnePartition = value; }

    /// <inheritdoc cref="KeyTypes.IsOfKeySubject"/>
    public Func<Framing, bool> IsOfKeySubject
    {
        get => _translator.KeyTypes.IsOfKeySubject;
        set => _translator.KeyTypes.IsOfKeySubject = value;
    }

    /// <summary>Whether a record's key is the first with Connect's envelope, without adding the record.</summary>
    /// <remarks>Such a key sets <see cref="IsAcrossPartitions"/>.</remarks>
    public bool DetectEnvelope(in KafkaRecord record) => _translator.DetectEnvelope(record);

    /// <summary>Adds a record. The records of each partition of the topic come in the order of their offsets.</summary>
    /// <param name="record">The record, whose memory is free again when the call returns.</param>
    /// <param name="problem">The reason why the record is a dead letter, such as an unknown schema; else null.</param>
    /// <param name="cancellationToken">Abandons an upload.</param>
    public ValueTask AddAsync(KafkaRecord record, string? problem, CancellationToken cancellationToken)
    {
        if (_changes.Stale.NeedsLoading || _changes.Revived.NeedsLoading)
        {
            return LoadAndAddAsync(record, problem, cancellationToken);
        }

        if (IsFull)
        {
            _leftOut.TryAdd(record.Partition, record.Offset);
        }
        else if (TryAdd(record, problem) is { } reason)
        {
            _ambiguousValues += reason.StartsWith(RowProblems.AmbiguousValue, StringComparison.Ordinal) ? 1 : 0;
            var letter = _translator.AsDeadLetter(record, reason);
            (_deadLetters ??= new(_log.Dialect, _limits)).Add(letter.Record, letter.Reason);
        }

        return _rows.Rows.Bytes >= _limits.GroupBytes || _upserts?.Keys.IsFull == true || _changes.Deleted.IsFull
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
        var heldBytes = _uploads.Bytes + _changes.NoteBytes + (_upserts?.Keys.Count * KeyEntry.WholeBytes ?? 0);
        if (_deadLetters is null && _changes.Held.IsEmpty
            && heldBytes <= MemoryClaim.SmallBytes && _files.Count <= Overlap.Requests)
        {
            _log.Memory.Release();
        }

        await _uploads.FinishAsync();
        return await _table.CommitAsync(
            _epoch, offsets, () => FinishAsync(cancellationToken), _hasKeylessChanges, cancellationToken);
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _output.Dispose();
        _deadLetters?.Dispose();
    }

    private async ValueTask LoadAndAddAsync(KafkaRecord record, string? problem, CancellationToken token)
    {
        await _changes.Stale.LoadAsync(token);
        await _changes.Revived.LoadAsync(token);
        await AddAsync(record, problem, token);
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
        if (effect == RowEffect.None)
        {
            if (reason is not null)
            {
                NoteDeadChange(record, key, mayBeBatch: problem is not null);
            }

            return reason;
        }

        long? rowBytes = effect == RowEffect.Row ? _rows.Rows.Bytes - bytesBefore : null;
        if (_upserts is not null && key is { } own && _changes.TrySetAside(record, own.Span, rowBytes, _upserts))
        {
            if (effect == RowEffect.Row)
            {
                _labels.Add(new(-1, 0));
            }

            return reason;
        }

        reason = effect == RowEffect.Row ? PlaceLastRow() : reason;
        if (key is { } bytes && (effect == RowEffect.Delete || reason is not null))
        {
            _upserts?.Delete(record.Partition, bytes.Span);
        }

        return reason;
    }

    private void NoteDeadChange(in KafkaRecord record, ReadOnlyMemory<byte>? key, bool mayBeBatch)
    {
        if (key is { } bytes)
        {
            _changes.AddDeadLetter(record, bytes.Span);
        }
        else if (mayBeBatch)
        {
            _changes.Stale.AddUntracked();
        }
        else
        {
            _hasKeylessChanges = true;
        }
    }

    /// <summary>A truncation has a commit of its own, so that it only removes stored rows.</summary>
    private void Truncate(in KafkaRecord record)
    {
        // A first commit without rows would lack the columns of its partitioning, so it continues.
        var mayHaveRows = _log.Columns is not null || _partitions.Count > 0 || !_changes.Held.IsEmpty;
        if (mayHaveRows && _hasKeys)
        {
            _leftOut[record.Partition] = record.Offset;
            return;
        }

        _changes.Truncate(record);
        _truncates = mayHaveRows;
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
            return "the row's partition time is outside the years 1 to 9999";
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
        if (_changes.Deleted.IsFull)
        {
            await _changes.Deleted.SpillAsync(token);
        }

        _changes.Held.TakeFrom(_rows.Rows);
        await _output.WriteAsync(_rows.Rows, _labels, isLast, token);
        _hasFailed = hadFailed;
    }

    /// <summary>Writes the rows of held keys. The next commit adds their files to the key index.</summary>
    private async Task WriteHeldAsync(PreviousRows previous, TableChange change, CancellationToken token)
    {
        using var output =
            new PartitionedFiles(_uploads, number => new(_uploads, _partitions[number], change.Added), null);
        await foreach (var row in _changes.ResolveAsync(previous, token))
        {
            if (!row.AddTo(_rows.Rows))
            {
                _changes.Stale.AddLastRow(_rows.Rows, _translator.Hasher);
            }

            if (row.MayBeDeleted)
            {
                _changes.Revived.AddLastRow(_rows.Rows, _translator.Hasher);
            }

            if (PlaceLastRow() is { } reason)
            {
                throw new LakeException($"{reason}: another writer added such rows, so delete them");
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
        var join = new ColumnJoin(_uploads, change, _settings.MaxRewriteBytes);
        if (IsAcrossPartitions && !_settings.ReadsChanges)
        {
            await _translator.KeyTypes.StoreAsync(change, token);
        }

        await _changes.ApplyAsync(change, token);
        await (_deadLetters?.StageAsync(_log, change, token) ?? Task.CompletedTask);
        _log.Memory.Exit();
        await (_upserts?.ApplyAsync(change, token) ?? Task.CompletedTask);
        if (_upserts?.Previous is { } previous)
        {
            await WriteHeldAsync(previous, change, token);
        }

        _translator.Mark(change);
        await _changes.Stale.StoreAsync(change, token);
        await _changes.Revived.StoreAsync(change, token);
        await _uploads.FinishAsync();
        await join.ApplyAsync(token);
        Count(change, UnfitRows.CountMark, _rows.UnfitConnectRows);
        Count(change, RowProblems.AmbiguousMark, _ambiguousValues);
        if (change.Added.Count + change.Removed.Count <= _limits.Files)
        {
            _log.Rest();
        }

        return change;
    }

    private void Count(TableChange change, string mark, long more)
    {
        if (more > 0)
        {
            change.Marks[mark] = _log.Marks.GetValueOrDefault(mark) + more;
        }
    }
}
