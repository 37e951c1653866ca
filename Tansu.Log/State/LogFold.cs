using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>
/// The state of one log as this broker knows it. All entries that the loop reads or appends go through here into the
/// published state. Other threads may use only <see cref="Current"/>, the snapshots, the writers and the times.
/// </summary>
internal sealed class LogFold<TState, TCommand, TEvent, TReply>
    where TState : class
{
    /// <summary>Attempts to find a snapshot that must exist, before the log counts as damaged.</summary>
    private const int MaxSnapshotLooks = 10;

    private readonly IEventLog _log;
    private readonly ICommitObserver<TEvent> _observer;
    private readonly EntryCodec<TState, TEvent> _codec;
    private readonly ReplicaOptions _options;
    private volatile Published<TState> _current;
    private long _confirmedAt;
    private long _endSeenAt;
    private long _lastOfOthers;
    private bool _isOpened;
    private volatile WriterOfEntry _writer = new(Guid.Empty, null);

    public LogFold(
        IEventLog log,
        IDecider<TState, TCommand, TEvent, TReply> decider,
        ICommitObserver<TEvent> observer,
        EntryCodec<TState, TEvent> codec,
        Guid self,
        ReplicaOptions options)
    {
        _log = log;
        Decider = decider;
        _observer = observer;
        _codec = codec;
        Self = self;
        _options = options;
        Snapshots = new SnapshotKeeper<TState, TEvent>(log, codec, decider.OldestEntry, () => Current, options);
        _current = new Published<TState>(decider.Initial, 0, 0);
        ProvenEnd = new ProvenEnd(options.TimeProvider);
    }

    public string LogName => _log.Name;

    public IDecider<TState, TCommand, TEvent, TReply> Decider { get; }

    public SnapshotKeeper<TState, TEvent> Snapshots { get; }

    /// <summary>The id under which this broker writes entries.</summary>
    public Guid Self { get; }

    /// <summary>The newest state that the store is known to hold.</summary>
    public Published<TState> Current => _current;

    /// <summary>
    /// The timestamp of the last moment at which <see cref="Current"/> was known to include the whole log.
    /// </summary>
    public long ConfirmedAt => Interlocked.Read(ref _confirmedAt);

    /// <summary>The time since that moment. Failed reads (<see cref="Postpone"/>) do not count here.</summary>
    public TimeSpan Age => _options.AgeOf(Interlocked.Read(ref _endSeenAt));

    /// <summary>The time for decisions: this broker's clock, or the newest entry's time if that is later.</summary>
    public long NowMs => Math.Max(_options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds(), _current.TimeMs);

    /// <summary>The newest proof of where the log has ended.</summary>
    public ProvenEnd ProvenEnd { get; }

    /// <summary>The number of the last entry that another broker has appended, or may have.</summary>
    public long LastOfOthers => Interlocked.Read(ref _lastOfOthers);

    /// <summary>The broker that wrote the newest entry; empty if the state is that of a snapshot.</summary>
    public Guid WriterId => _writer.Id;

    /// <summary>The address at which that broker accepts links; null if it has none, or is this broker.</summary>
    public string? WriterAddress => _writer.Address;

    /// <summary>
    /// Is told the number and the writer of each entry of another broker. The writer is null for a snapshot that takes
    /// the place of entries.
    /// </summary>
    public Action<long, Guid?>? OnEntryOfOther { get; set; }

    /// <summary>Whether the log's end must be read for a request that accepts this age.</summary>
    public bool IsOlderThan(TimeSpan maxAge) => maxAge == TimeSpan.Zero || Age > maxAge;

    /// <summary>Reports a failed read that will be tried again.</summary>
    public void TellUnreadable(StoreUnavailableException failure) =>
        _options.OnTrouble?.Invoke($"cannot read log {_log.Name}: {Failures.Describe(failure)}; retrying");

    /// <summary>Loads the newest usable snapshot, if there is one, and reads the entries after it.</summary>
    /// <exception cref="StoreUnavailableException">
    /// The store has not answered for as long as <see cref="ReplicaOptions.Patience"/> allows.
    /// </exception>
    public async Task OpenAsync(CancellationToken cancellationToken)
    {
        var patience = _options.Patience;
        Restore(await patience.RunAsync(() => Snapshots.LoadAsync(cancellationToken), cancellationToken) ?? _current);
        var isMore = !Snapshots.LoadedEnd;
        while (isMore)
        {
            var read = await patience.RunAsync(() => ReadOnceAsync(cancellationToken), cancellationToken);

            // An open log's state may always be a little behind, and another read would cost every start a round trip.
            isMore = !read.IsEnd && !(read.WasEnd && _current.Note is null);
        }

        EndOpening();
    }

    /// <summary>Does the same for a state that is published already, and reads to the log's end.</summary>
    /// <exception cref="StoreUnavailableException">The store does not answer now.</exception>
    public async Task OpenLateAsync(CancellationToken cancellationToken)
    {
        await TrySkipAsync(cancellationToken);
        await CatchUpAsync(cancellationToken);
        EndOpening();
    }

    /// <summary>
    /// Reads until it has seen the log's end at a moment after the call, however often the store fails. True if there
    /// were new entries.
    /// </summary>
    public async Task<bool> CatchUpAsync(CancellationToken cancellationToken)
    {
        var advanced = false;
        var backoff = _options.Backoff(_options.MaxBackoff);
        while (true)
        {
            try
            {
                var read = await ReadOnceAsync(cancellationToken);
                advanced |= read.Moved > 0;
                if (read.IsEnd)
                {
                    return advanced;
                }

                backoff = _options.Backoff(_options.MaxBackoff);
            }
            catch (StoreUnavailableException unavailable)
            {
                TellUnreadable(unavailable);
                await backoff.WaitAsync(cancellationToken);
            }
        }
    }

    /// <summary>
    /// Reads once what follows the current state. Returns the number of new entries, whether the log ended there at a
    /// moment after the call, and whether it did shortly before.
    /// </summary>
    /// <exception cref="StoreUnavailableException">The store does not answer now.</exception>
    public Task<(long Moved, bool IsEnd, bool WasEnd)> ReadOnceAsync(CancellationToken cancellationToken) =>
        FinishReadAsync(BeginRead(cancellationToken), cancellationToken);

    /// <summary>Begins to read what follows the current state. Any thread may call this.</summary>
    public LogRead BeginRead(CancellationToken cancellationToken)
    {
        var after = _current.EntryNumber;
        return new LogRead(after, _options.TimeProvider.GetTimestamp(), ReadAsync());

        async Task<EntryHeads> ReadAsync() =>
            await _log.ReadHeadsAsync(after, _options.EntriesAtOnce, cancellationToken);
    }

    /// <summary>Applies the entries of a read that the state still lacks. See <see cref="ReadOnceAsync"/>.</summary>
    public async Task<(long Moved, bool IsEnd, bool WasEnd)> FinishReadAsync(
        LogRead read, CancellationToken cancellationToken)
    {
        var before = _current.EntryNumber;
        long? missing = null;
        var isEnd = false;
        var wasEnd = false;
        try
        {
            var heads = await read.Heads;
            Apply(before == read.After ? heads : heads.Where(head => head.Number > before).ToArray());
            isEnd = heads.IsEnd;
            wasEnd = heads.WasEnd;
            if (isEnd)
            {
                NoteEnd(read.BegunAt, _current.EntryNumber);
            }
        }
        catch (EntryMissingException gone)
        {
            missing = gone.Number;
        }

        if (missing is { } number && before == read.After)
        {
            await SkipToSnapshotAsync(number, cancellationToken);
        }

        return (_current.EntryNumber - before, isEnd, wasEnd);
    }

    /// <summary>Applies entries of other brokers, which follow the current state.</summary>
    public void Apply(IReadOnlyList<EntryHead> heads)
    {
        foreach (var head in heads)
        {
            Apply(head, _codec.DecodeEntry(head), isPrepared: false, isAskedFor: false);
        }
    }

    /// <summary>Applies the next entry, which its writer has sent.</summary>
    /// <param name="head">The entry.</param>
    /// <param name="written">The record batches of the entry that this broker has at hand.</param>
    /// <param name="isAskedFor">Whether the entry answers commands of this broker.</param>
    public void ApplyPushed(EntryHead head, List<WrittenPayload> written, bool isAskedFor)
    {
        var entry = _codec.DecodeEntry(head);
        _observer.OnAppending(head.Number, entry.Events, written);
        Apply(head, entry, isPrepared: true, isAskedFor);
        _log.NoteEntry(head);
    }

    /// <summary>Makes a state the current one. This broker's entry that leads to it is in the store.</summary>
    /// <param name="published">The state.</param>
    /// <param name="events">The entry's events.</param>
    /// <param name="headLength">The bytes of the entry's head.</param>
    /// <param name="hasForwarded">Whether some events come from commands of other brokers.</param>
    public void PublishOwn(Published<TState> published, IReadOnlyList<TEvent> events, int headLength, bool hasForwarded)
    {
        Invariant.Require(published.TimeMs >= _current.TimeMs, "an own entry is not older than the one before");
        NoteWriter(Self, null);
        Publish(published, events, isPrepared: true, isOwn: !hasForwarded);
        Snapshots.Consider(published, headLength, isOwn: true, isAskedFor: true);
    }

    /// <summary>
    /// Notes that the log had no newer entries at this moment than the state that is, or is about to be, published.
    /// </summary>
    public void Confirm(long timestamp)
    {
        Interlocked.Exchange(ref _confirmedAt, timestamp);
        Interlocked.Exchange(ref _endSeenAt, timestamp);
    }

    /// <summary>Like <see cref="Confirm"/>, for a moment that may be earlier than one that is known.</summary>
    public void ConfirmAtLeast(long timestamp)
    {
        Interlocked.Exchange(ref _confirmedAt, Math.Max(timestamp, ConfirmedAt));
        Interlocked.Exchange(ref _endSeenAt, Math.Max(timestamp, Interlocked.Read(ref _endSeenAt)));
    }

    /// <summary>Notes that a read which began at this timestamp found nothing after a published entry.</summary>
    public void NoteEnd(long begunAt, long entryNumber)
    {
        ConfirmAtLeast(begunAt);
        ProvenEnd.Note(begunAt, entryNumber);
    }

    /// <summary>Notes a failed read, so that the next poll comes no sooner than after a successful one.</summary>
    public void Postpone(long timestamp) => Interlocked.Exchange(ref _confirmedAt, timestamp);

    /// <summary>Checks the log's role. Notes before its end are of the past, and every later one is news.</summary>
    private void EndOpening()
    {
        _isOpened = true;
        if (_current.Role != StoreRole.Open && !_options.ReadsStandby)
        {
            throw new ClusterMovedException(_current.Role, _current.Note!.OtherUrl);
        }
    }

    private void Apply(EntryHead head, Entry<TEvent> entry, bool isPrepared, bool isAskedFor)
    {
        if (entry.Note is { } note && _isOpened && (!_options.ReadsStandby || note.Role == StoreRole.Open))
        {
            throw new ClusterMovedException(note.Role, note.OtherUrl);
        }

        if (_isOpened && entry.Previous.Contradicts(_current.CommitId))
        {
            throw new StoreRolledBackException(
                $"entry {head.Number} of log {_log.Name} does not continue the entries that this broker has seen");
        }

        LogChain.Require(_log.Name, _current.CommitId, head.Number, entry);
        var lineage = entry.Extend(_current.Lineage, head.Number);
        if (_codec.RestoredBy(entry, head.Number) is { } restored)
        {
            SkipTo(new(restored, head.Number, entry.TimeMs)
            {
                CommitId = entry.CommitId,
                Note = entry.Note,
                Lineage = lineage,
            });
            return;
        }

        var (state, growth) = Decider.Evolve(_current.State, entry.Events, new EntryContext(head.Number, entry.TimeMs));
        var published = new Published<TState>(state, head.Number, entry.TimeMs)
        {
            CommitId = entry.CommitId,
            Size = _current.Size + growth,
            Note = entry.Note,
            Lineage = lineage,
        };
        Interlocked.Exchange(ref _lastOfOthers, head.Number);
        NoteWriter(entry.CommitId.WriterNonce, entry.LinkAddress);
        Publish(published, entry.Events, isPrepared, isOwn: false);
        Snapshots.Consider(published, head.Head.Length, isOwn: false, isAskedFor);
        OnEntryOfOther?.Invoke(head.Number, entry.CommitId.WriterNonce);
    }

    private void Publish(Published<TState> published, IReadOnlyList<TEvent> events, bool isPrepared, bool isOwn)
    {
        Invariant.Require(published.EntryNumber == _current.EntryNumber + 1, "entries are published without a gap");
        _observer.OnCommitted(published.EntryNumber, events, isPrepared);
        SetCurrent(published);
        _observer.OnPublished(events, isOwn);
    }

    private void NoteWriter(Guid id, string? address)
    {
        if (_writer.Id != id)
        {
            _writer = new WriterOfEntry(id, address);
        }
    }

    private void Restore(Published<TState> snapshot)
    {
        _observer.OnRestored(snapshot.State, snapshot.TimeMs);
        SetCurrent(snapshot with { Size = Decider.SizeOf(snapshot.State) });
    }

    private void SetCurrent(Published<TState> published)
    {
        Invariant.Require(published.EntryNumber >= _current.EntryNumber, "the state never goes back");
        Invariant.Require(LastOfOthers <= published.EntryNumber, "the state includes the last entry of others");
        var change = published.Size - _current.Size;
        _current = published;
        _options.StateBudget.Add(change);
    }

    /// <summary>
    /// Loads a newer snapshot, which must exist since the next entries were trimmed. The state never goes back.
    /// </summary>
    private async Task SkipToSnapshotAsync(long missing, CancellationToken cancellationToken)
    {
        var backoff = _options.Backoff(_options.MaxBackoff);
        for (var look = 0; look < MaxSnapshotLooks; look++)
        {
            if (await TrySkipAsync(cancellationToken))
            {
                return;
            }

            await backoff.WaitAsync(cancellationToken);
        }

        throw new StoreRefusedException(
            $"log {_log.Name} no longer holds entry {missing}, and no usable snapshot replaces it: either a newer "
            + "version of Tansu wrote its snapshots (start that version), or objects were deleted (restore them from a "
            + "backup, and delete nothing)");
    }

    /// <summary>Makes the newest snapshot the state; false if there is no newer one.</summary>
    private async Task<bool> TrySkipAsync(CancellationToken cancellationToken)
    {
        if (await Snapshots.LoadAsync(cancellationToken) is not { } newer || newer.EntryNumber <= _current.EntryNumber)
        {
            return false;
        }

        SkipTo(newer);
        return true;
    }

    private void SkipTo(Published<TState> newer)
    {
        Interlocked.Exchange(ref _lastOfOthers, newer.EntryNumber);
        NoteWriter(Guid.Empty, null);
        Restore(newer);
        _observer.OnSkipped();
        OnEntryOfOther?.Invoke(newer.EntryNumber, null);
    }

    private sealed record WriterOfEntry(Guid Id, string? Address);
}
