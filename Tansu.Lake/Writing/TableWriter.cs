using System.Runtime.InteropServices;
using Tansu.Lake.Columns;
using Tansu.Lake.Tables;

namespace Tansu.Lake.Writing;

/// <summary>Collects the records of one commit. Full files are uploaded early, unseen by readers.</summary>
public sealed class TableWriter : IDisposable
{
    /// <summary>The partitions whose files stay open between row groups.</summary>
    private const int MaxOpenFiles = 4;

    private readonly Table _table;
    private readonly TableLog _log;
    private readonly long _epoch;
    private readonly TableLimits _limits;
    private readonly string _partitionBy;
    private readonly RecordRows _rows;
    private readonly Upserts? _upserts;
    private readonly List<DataFile> _files = [];
    private readonly Dictionary<NewPartition, DataFileWriter> _open = new(ReferenceEqualityComparer.Instance);

    /// <summary>The positions of the rows in memory, by partition. A dead letter is in none.</summary>
    private readonly Dictionary<NewPartition, List<int>> _positions = new(ReferenceEqualityComparer.Instance);

    /// <summary>The first offset that was left out, by the topic's partition.</summary>
    private readonly Dictionary<int, long> _leftOut = [];

    private TableColumns _columns;
    private TableColumns _openColumns;
    private PartitionField[] _fields;
    private Partitioner _partitioner;
    private DeadLetters? _deadLetters;
    private bool _hasFailed;

    internal TableWriter(Table table, TableLog log, TableSettings settings)
    {
        (_table, _log, _epoch, _limits) = (table, log, log.Epoch, new(settings.MemoryBytes));
        _partitionBy = log.PartitionBy(settings.PartitionBy);
        _rows = new(log.Columns ?? TableColumns.Initial, log.Dialect, settings.ValuesAreBytes);
        _upserts = settings.IsUpsert ? new() : null;
        _columns = _openColumns = _rows.Rows.Columns;
        _fields = PartitionTerm.Bind(_partitionBy, _columns);
        _partitioner = new(_fields);
    }

    /// <summary>
    /// Whether the commit has used its memory. Further records are left out, and the committed offsets end before them.
    /// The caller commits, and starts another commit at <see cref="Table.NextOffsets"/>.
    /// </summary>
    public bool IsFull =>
        _leftOut.Count > 0
        || _files.Count + _positions.Count >= _limits.Files
        || _upserts?.Bytes >= _limits.KeyBytes
        || _deadLetters?.IsFull == true;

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
        else if ((problem ?? TryAdd(record)) is { } reason)
        {
            (_deadLetters ??= new(_log.Dialect, _limits)).Add(record, reason);
        }

        return _rows.Rows.Bytes >= _limits.GroupBytes ? new(FlushAsync(cancellationToken)) : default;
    }

    /// <summary>Commits the records and the offsets together, unless another commit has come first.</summary>
    /// <param name="nextOffsets">The offset after the last handled record, for each partition that has moved.</param>
    /// <param name="cancellationToken">Abandons the commit, which may still take effect.</param>
    /// <returns>False if the table has changed. Open it again, and go on from its offsets.</returns>
    /// <exception cref="LakeException">The table cannot be written.</exception>
    public Task<bool> CommitAsync(IReadOnlyDictionary<int, long> nextOffsets, CancellationToken cancellationToken)
    {
        var offsets = nextOffsets.ToDictionary(
            next => next.Key, next => _leftOut.GetValueOrDefault(next.Key, next.Value));
        return _hasFailed
            ? Task.FromResult(false)
            : _table.CommitAsync(_epoch, offsets, () => FinishAsync(cancellationToken), cancellationToken);
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        foreach (var writer in _open.Values)
        {
            writer.Dispose();
        }

        _deadLetters?.Dispose();
    }

    private string? TryAdd(in KafkaRecord record)
    {
        if (_upserts is not null && record.Key is null)
        {
            return "the record has no key, which a table in upsert mode needs";
        }

        if ((_upserts is null || record.Value is not null) && (_rows.Add(record) ?? PlaceLastRow()) is { } reason)
        {
            return reason;
        }

        _upserts?.Add(record.Partition, record.Key!.Value.Span, record.Offset);
        return null;
    }

    private string? PlaceLastRow()
    {
        var rows = _rows.Rows;
        if (rows.Columns != _columns)
        {
            _columns = rows.Columns;
            var fields = PartitionTerm.Bind(_partitionBy, _columns);
            if (!fields.Select(KindOf).SequenceEqual(_fields.Select(KindOf)))
            {
                (_fields, _partitioner) = (fields, new(fields));
            }
        }

        var number = _partitioner.OfLast(rows);
        if (number < 0)
        {
            return $"the table is partitioned by a text of more than {Partitioner.MaxTextBytes} bytes, "
                + "or by a time outside the years 1 to 9999";
        }

        (CollectionsMarshal.GetValueRefOrAddDefault(_positions, _partitioner.Partitions[number], out _) ??= [])
            .Add(rows.Count - 1);
        return null;

        static long KindOf(PartitionField field) => ((long)field.Column.Id << 8) + (int)field.Column.Kind;
    }

    /// <summary>Writes the rows in memory as one row group for each partition.</summary>
    private async Task FlushAsync(CancellationToken token)
    {
        // After a failed upload it is unknown which rows are in a file.
        var (rows, hadFailed) = (_rows.Rows, _hasFailed);
        _hasFailed = true;
        foreach (var partition in _open.Keys.ToArray())
        {
            if (rows.Columns != _openColumns || (_open.Count == MaxOpenFiles && !_positions.ContainsKey(partition)))
            {
                await CloseAsync(partition, token);
            }
        }

        _openColumns = rows.Columns;
        Rows? part = null;
        foreach (var (partition, positions) in _positions)
        {
            if (positions.Count < rows.Count)
            {
                (part ??= new(rows.Columns)).Clear();
                part.Append(rows, CollectionsMarshal.AsSpan(positions));
            }

            if (!_open.TryGetValue(partition, out var writer))
            {
                _open[partition] = writer = new(_log, partition, _limits, _files);
            }

            await writer.WriteAsync(part ?? rows, token);
            if (_open.Count > MaxOpenFiles)
            {
                await CloseAsync(partition, token);
            }
            else if (_open.Values.Sum(open => open.Bytes) >= _limits.FileBytes)
            {
                await CloseAsync(_open.MaxBy(open => open.Value.Bytes).Key, token);
            }
        }

        _positions.Clear();
        rows.Clear();
        _hasFailed = hadFailed;
    }

    private async Task CloseAsync(NewPartition partition, CancellationToken token)
    {
        await _open[partition].FinishAsync(token);
        _open.Remove(partition);
    }

    private async Task<TableChange> FinishAsync(CancellationToken token)
    {
        await FlushAsync(token);
        foreach (var partition in _open.Keys.ToArray())
        {
            await CloseAsync(partition, token);
        }

        var change = new TableChange(_rows.Rows.Columns, _partitionBy);
        change.Added.AddRange(_files);
        await (_upserts?.ApplyAsync(_log, change, _limits, token) ?? Task.CompletedTask);
        await (_deadLetters?.StageAsync(_log, change, token) ?? Task.CompletedTask);
        return change;
    }
}
