using System.Diagnostics;
using Tansu.Client;
using Tansu.Codec.Platform;
using Tansu.Codec.Records;
using Tansu.Codec.Text;
using Tansu.CommandLine;
using Tansu.Schemas;
using Tansu.Tool.Schemas;

namespace Tansu.Tool.Records;

/// <summary>Runs `tansu cat consume`, which prints records.</summary>
internal sealed class ConsumeCommand(
    KafkaClient client, ConsumeTask task, RecordDecoder? decoder, Stream output, TextWriter errors)
{
    /// <summary>The number of records past the time of `--until` after which a note explains the wait.</summary>
    private const long ManyNewer = 1_000_000;

    private static readonly TimeSpan CommitInterval = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan HeldBackInterval = TimeSpan.FromSeconds(10);

    private readonly OutputBuffer _buffer =
        new(output) { IsTerminal = output is StandardOutputStream && !Console.IsOutputRedirected };

    private readonly Dictionary<TopicPartition, long> _toCommit = [];
    private readonly Dictionary<TopicPartition, long> _passed = [];
    private readonly RecordFilter _filter = new(task, decoder);
    private readonly StartNotes? _startNotes = task.From is StartPosition.FromOffset at ? new(at.offset, errors) : null;
    private readonly TimeRange _times = new(task, client.Options.TimeProvider);
    private long _newerCount;
    private bool _hasNotedSchema;
    private Dictionary<TopicPartition, long>? _ends;
    private RecordPrinter? _printer;
    private FieldPrinter? _table;
    private bool _hasNotedFields;
    private long _left = task.Count < 0 ? long.MaxValue : task.Count;

    /// <summary>Prints each record, instead of the task's format.</summary>
    public Action<FetchedBatch, Record, OutputBuffer>? Formatter { get; init; }

    /// <summary>Whether a member of a group commits. If not, it still starts at the group's offsets.</summary>
    public bool Commits { get; init; } = true;

    /// <summary>Whether the task's number of records has been printed.</summary>
    public bool IsDone => _left == 0;

    /// <summary>Whether any record has been read, even if a filter has rejected it.</summary>
    public bool HasRead { get; private set; }

    /// <summary>Forgets the positions in all other topics, which may be created again before a later run.</summary>
    public void KeepPositionsOf(string[] topics)
    {
        foreach (var partition in _passed.Keys.Where(one => !topics.Contains(one.Topic)).ToArray())
        {
            _passed.Remove(partition);
        }
    }

    /// <summary>Prints records until the end, or until it is cancelled.</summary>
    /// <exception cref="KafkaClientException">The topic cannot be read.</exception>
    /// <exception cref="IOException">Standard output is closed, or its disk is full.</exception>
    public Task RunAsync(CancellationToken cancellationToken) => RunAsync(task.Topics, cancellationToken);

    /// <summary>Does the same for these topics. A later run resumes at the positions of the earlier one.</summary>
    public async Task RunAsync(string[] topics, CancellationToken cancellationToken)
    {
        _printer = new RecordPrinter(task, _buffer) { Decoder = task.Decodes ? decoder : null };
        _table = _filter.Fields.Row.Columns.Length > 0 ? new(task, _filter.Fields.Row, _buffer) : null;
        try
        {
            var names = new TypedNames(client, errors);
            var partitions = await names.PartitionsAsync(topics, task.Partitions, cancellationToken);
            _table?.PrintCsvHeading();
            if (task.Group is { } group)
            {
                await names.TellIfNewGroupAsync(group, cancellationToken);
                await RunInGroupAsync(group, topics, cancellationToken);
            }
            else
            {
                var added = partitions.FindAll(one => !_passed.ContainsKey(one));
                var starts = await StartPositions.FindAsync(client, added, _times.From, cancellationToken);
                foreach (var (one, start) in starts)
                {
                    _passed[one] = start;
                    _startNotes?.Start(one, start);
                }

                await PrintAsync(new Dictionary<TopicPartition, long>(_passed), null, cancellationToken);
            }
        }
        catch (OperationCanceledException) when (cancellationToken.IsCancellationRequested)
        {
            // The user stopped the command.
        }
        finally
        {
            _table?.Release();
            await _buffer.FlushAsync(CancellationToken.None);
        }

        _filter.ReportFields(Note);
    }

    private void Note(string text) => errors.WriteLine($"note: {ControlCharacters.EscapeLine(text)}");

    // A table waits for more rows, unless a user waits for them or a group is about to commit them.
    private ValueTask FlushAsync(CancellationToken cancellationToken)
    {
        if (task.Follows || task.Group is not null)
        {
            _table?.Release();
        }

        return _buffer.FlushAsync(cancellationToken);
    }

    private async Task RunInGroupAsync(string group, string[] topics, CancellationToken cancellationToken)
    {
        await using var member = new ClassicMember(client.Options, group, topics);
        try
        {
            while (true)
            {
                var partitions = await member.JoinAsync(cancellationToken);
                ForgetIfRemoved(member);
                _toCommit.Clear();
                var from = await CommittedOrStartAsync(group, partitions, cancellationToken);
                if (!await PrintGenerationAsync(member, from, cancellationToken))
                {
                    return;
                }
            }
        }
        catch (IOException)
        {
            // Standard output has lost the last records, so the next run must read them again.
            _toCommit.Clear();
            throw;
        }
        finally
        {
            ForgetIfRemoved(member);
            await LeaveAsync(member);
        }
    }

    // A removed member continues at the group's offsets, as Kafka's consumers do. Its own would undo a reset.
    private void ForgetIfRemoved(ClassicMember member)
    {
        if (member.WasRemoved)
        {
            _passed.Clear();
            _toCommit.Clear();
            member.WasRemoved = false;
        }
    }

    // Returns true if the group rebalances.
    private async Task<bool> PrintGenerationAsync(ClassicMember member, IReadOnlyDictionary<TopicPartition, long> from, CancellationToken cancellationToken)
    {
        using var generation = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var heartbeats = SendHeartbeatsAsync(member, generation);
        var isOver = false;
        try
        {
            if (from.Count == 0 && task.Follows)
            {
                await Task.Delay(Timeout.Infinite, generation.Token);
            }

            await PrintAsync(from, member, generation.Token);
        }
        catch (OperationCanceledException) when (generation.IsCancellationRequested && !cancellationToken.IsCancellationRequested)
        {
            isOver = true;
        }
        finally
        {
            await generation.CancelAsync();
            await heartbeats;
        }

        await FlushAsync(cancellationToken);
        await CommitAsync(member, cancellationToken);
        return isOver;
    }

    // Sends heartbeats, and cancels the generation when it ends.
    private static async Task SendHeartbeatsAsync(ClassicMember member, CancellationTokenSource generation)
    {
        try
        {
            await member.HeartbeatAsync(generation.Token);
            await generation.CancelAsync();
        }
        catch (OperationCanceledException)
        {
            // The generation had ended already.
        }
        catch (KafkaClientException)
        {
            // Ignore the error: joining again will report it.
            await generation.CancelAsync();
        }
    }

    // Commit the offsets of printed records even after a stop, so that they are not printed again.
    private async Task LeaveAsync(ClassicMember member)
    {
        using var limit = new CancellationTokenSource(TimeSpan.FromSeconds(5));
        try
        {
            await FlushAsync(limit.Token);
            await CommitAsync(member, limit.Token);
            await member.LeaveAsync(limit.Token);
        }
        catch (Exception failure) when (failure is KafkaClientException or OperationCanceledException)
        {
            await errors.WriteLineAsync($"tansu: group {task.Group}: the last offsets may not be committed: {failure.Message}");
        }
        catch (IOException)
        {
            // Standard output failed, so the last records are not committed: they have to come again.
        }
    }

    private async Task CommitAsync(ClassicMember member, CancellationToken cancellationToken)
    {
        if (Commits && _toCommit.Count > 0 && await member.CommitAsync(_toCommit, cancellationToken))
        {
            _toCommit.Clear();
        }
    }

    private async Task<IReadOnlyDictionary<TopicPartition, long>> CommittedOrStartAsync(
        string group, IReadOnlyList<TopicPartition> partitions, CancellationToken cancellationToken)
    {
        var (from, uncommitted) =
            await StartPositions.FindInGroupAsync(client, group, partitions, task.From, cancellationToken);

        // Commit the start even if no record follows, or the next run would skip the records written until then.
        foreach (var partition in uncommitted)
        {
            _toCommit[partition] = from[partition];
        }

        // Skip records that were printed, but could not be committed while the group rebalanced.
        foreach (var partition in partitions)
        {
            if (_passed.TryGetValue(partition, out var passed) && passed > from[partition])
            {
                from[partition] = _toCommit[partition] = passed;
            }
        }

        return from;
    }

    private async Task PrintAsync(IReadOnlyDictionary<TopicPartition, long> from, ClassicMember? member, CancellationToken cancellationToken)
    {
        if (_left == 0 || from.Count == 0)
        {
            return;
        }

        TopicPartition[] partitions = [.. from.Keys];
        var heldBack = task.IsReadCommitted ? new HeldBackRecords(client, partitions, _times.Until) : null;
        var notes = heldBack is null ? [] : await heldBack.NotesAsync(cancellationToken);
        var lookedAt = Stopwatch.GetTimestamp();

        // A count picks the same records in each run. A key's records share a partition anyway.
        var isInOrder = partitions.Length > 1 && task is { Count: >= 0, Follows: false, Group: null, OnlyKey: null };
        _ends = task.Until.IsFromEnd && !isInOrder
            ? null
            : await StartPositions.FindEndsAsync(
                client, partitions, _times.Until, task.IsReadCommitted, cancellationToken);
        var options = new FetcherOptions
        {
            Until = _ends,
            IsReadCommitted = task.IsReadCommitted,
            Follows = task.Follows,
            OnNotice = notice => errors.WriteLine($"tansu: {notice}"),
        };
        var committedAt = Stopwatch.GetTimestamp();
        var fetches = !isInOrder ? new RecordFetcher(client, options, from).ReadAsync(cancellationToken)
            : task is { Search: null, Conditions: [] }
                ? new OrderedFetcher(client, options, from).ReadAsync(cancellationToken)
            : new SearchFetcher(client, options, from).ReadAsync(cancellationToken);
        await foreach (var fetched in fetches)
        {
            using (fetched)
            {
                foreach (var batch in fetched.Batches)
                {
                    var offset = batch.FromOffset;
                    while (Print(batch, ref offset) is { } schema)
                    {
                        await decoder!.FetchAsync(schema, cancellationToken);
                    }

                    if (_buffer.HasEnough)
                    {
                        await FlushAsync(cancellationToken);
                    }

                    if (_left == 0)
                    {
                        return;
                    }
                }

                foreach (var position in fetched.Positions)
                {
                    AdvancePosition(position.Partition, position.Offset, from);
                }
            }

            await FlushAsync(cancellationToken);
            if (member is not null && Stopwatch.GetElapsedTime(committedAt) >= CommitInterval)
            {
                await CommitAsync(member, cancellationToken);
                committedAt = Stopwatch.GetTimestamp();
            }

            if (task.Follows && !_hasNotedFields && _filter.Fields.HasScanned)
            {
                _hasNotedFields = true;
                _filter.ReportFields(Note);
            }

            if (task.Follows && heldBack is not null)
            {
                notes.ForEach(errors.WriteLine);
                notes.Clear();
                if (Stopwatch.GetElapsedTime(lookedAt) >= HeldBackInterval)
                {
                    notes = await heldBack.NotesAsync(cancellationToken);
                    lookedAt = Stopwatch.GetTimestamp();
                }
            }
        }

        // The notes come last, where the user looks for the missing records.
        Array.ForEach(partitions, one => _startNotes?.End(one, _passed.GetValueOrDefault(one)));
        notes.ForEach(errors.WriteLine);
    }

    // Stops at a record whose schema must be fetched first, and returns that schema. The offset is then that record's.
    private NamedSchema? Print(FetchedBatch batch, ref long fromOffset)
    {
        var next = -1L;
        var end = EndOf(batch.Partition);
        try
        {
            using var records = new RecordReader(batch.Bytes);
            foreach (var record in records)
            {
                if (record.Offset < fromOffset || record.Offset >= end)
                {
                    continue;
                }

                if (decoder?.Missing(batch.Partition.Topic, record) is { } schema)
                {
                    fromOffset = record.Offset;
                    return schema;
                }

                HasRead = true;
                _startNotes?.Read(batch.Partition, record.Offset);
                NoteUndecoded(record);
                if (!IsInTime(record.TimestampMs) || !_filter.Accepts(batch.Partition, record))
                {
                    next = record.Offset + 1;
                    continue;
                }

                if (_table is not null)
                {
                    _table.Print(batch.Partition, _filter.WithFields(batch.Partition, record));
                }
                else if (Formatter is null)
                {
                    _printer!.Print(batch.Partition, record);
                }
                else
                {
                    Formatter(batch, record, _buffer);
                }

                next = record.Offset + 1;
                if (--_left == 0)
                {
                    break;
                }
            }

            return null;
        }
        catch (RecordFormatException malformed)
        {
            throw new KafkaClientException(
                $"topic {batch.Partition.Topic}, partition {batch.Partition.Partition}, offset {batch.Header.BaseOffset}: {malformed.Message.TrimEnd('.')}", isRetriable: false);
        }
        finally
        {
            if (next >= 0)
            {
                _toCommit[batch.Partition] = _passed[batch.Partition] = next;
            }
        }
    }

    private bool IsInTime(long timestampMs)
    {
        if (_times.IsTooNew(timestampMs) && ++_newerCount == ManyNewer)
        {
            Note("reading to the end, because later offsets can have older timestamps; --until OFFSET stops sooner");
        }

        return _times.Contains(timestampMs);
    }

    private void NoteUndecoded(in Record record)
    {
        if ((_buffer.IsTerminal || task.Search is not null) && !_hasNotedSchema && !task.Decodes
            && Formatter is null && _table is null
            && Framing.TryRead(record, isKey: false, out var framing) && framing.IsPlausible)
        {
            _hasNotedSchema = true;
            errors.WriteLine("note: the values appear to have a schema; --readable or --decode reads them as JSON");
        }
    }

    private long EndOf(TopicPartition partition) => _ends?[partition] ?? long.MaxValue;

    // Advance the position past markers and aborted records at the end as well.
    private void AdvancePosition(TopicPartition partition, long offset, IReadOnlyDictionary<TopicPartition, long> from)
    {
        offset = Math.Min(offset, EndOf(partition));
        if (offset > from[partition])
        {
            _toCommit[partition] = _passed[partition] = offset;
        }
    }
}
