using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Restoring;
using Tansu.Log;

namespace Tansu.Engine.Standby;

/// <summary>Gives one log of the standby the events of the source, many entries in one.</summary>
internal interface ILogFollower
{
    TrackedLog Source { get; }

    TrackedLog Target { get; }

    /// <summary>The last entry of the source that has been taken, with its time; -1 if a base is needed.</summary>
    (long Entry, long TimeMs) Position { get; }

    /// <summary>The bytes that have been taken and wait for their entry; 0 if there is nothing to write.</summary>
    long WaitingBytes { get; }

    /// <summary>The entries that are being written.</summary>
    EntryPipeline Pipeline { get; }

    /// <summary>The end of the standby's log once those entries are written.</summary>
    long PlannedEnd { get; }

    /// <summary>Whether the source has trimmed, deleted or damaged what is due, so that a base comes next.</summary>
    bool IsStuck { get; }

    /// <summary>Saves snapshots and trims; null if the follower only finishes a switch.</summary>
    ILogUpkeep? Upkeep { get; }

    /// <summary>Makes a note with <see cref="Position"/>, and the timelines taken since the last note.</summary>
    StandbyNote NoteOf(StoreRole role);

    /// <summary>Makes the next attachment begin with a base.</summary>
    void WantBase();

    /// <summary>Forgets all that waits, and goes on where the standby's log ends.</summary>
    Task AttachAsync(CancellationToken cancellationToken);

    /// <summary>Copies the objects that the source's state needs and the standby lacks.</summary>
    Task CopyObjectsAsync(CancellationToken cancellationToken);

    /// <summary>Gives the standby's log the source's whole state, whose objects must be there.</summary>
    Task WriteBaseAsync(CancellationToken cancellationToken);

    /// <summary>Takes entries up to a number and a time. Begins to write them, except for the last portion.</summary>
    Task TakeAsync(long lastEntry, long lastTimeMs, CancellationToken cancellationToken);

    /// <summary>Begins to write an entry with all that waits, which may be nothing.</summary>
    void Flush(CancellationToken token);

    /// <summary>Does the same for the entry that names a cut, which follows the cut's entries in other logs.</summary>
    void FlushCut(StandbyCut cut, EntryProgress[] others, Action onWritten, CancellationToken token);

    /// <summary>Waits until no request is in flight, and empties the pipeline. Never fails.</summary>
    Task SettleAsync();
}

/// <inheritdoc cref="ILogFollower"/>
internal abstract class LogFollower<TState, TEvent>(
    TrackedLog<TState, TEvent> source, TrackedLog<TState, TEvent> target, FollowScope scope) : ILogFollower
    where TState : class
{
    /// <summary>An idle log records its position after so many timelines, before the source forgets them.</summary>
    private const int MaxUnnotedTimelines = Lineages.MaxTimelines / 8;

    /// <summary>Each planned entry keeps a state in memory.</summary>
    private const int MaxPlannedEntries = 32;

    private EntryPipeline? _pipeline;
    private Published<TState>? _afterPlanned;
    private List<TEvent> _events = [];
    private PayloadPlan _payload = new();
    private long _headBytes;

    /// <summary>The id of the source's entry at <see cref="Position"/>, if known.</summary>
    private CommitId _takenId;

    /// <summary>The source's timelines from the last note up to <see cref="Position"/>.</summary>
    private Lineage _taken = Lineages.empty;

    /// <summary>Whether this follower has written a note, so that two followers never take turns at it.</summary>
    private bool _hasNoted;

    private bool _wantsBase;

    /// <summary>The end of the standby's log after which the source's entries could not be followed.</summary>
    private long _stuckAt = -1;

    TrackedLog ILogFollower.Source => source;

    TrackedLog ILogFollower.Target => target;

    ILogUpkeep? ILogFollower.Upkeep => Upkeep;

    public TrackedLog<TState, TEvent> Source => source;

    public TrackedLog<TState, TEvent> Target => target;

    public (long Entry, long TimeMs) Position { get; private set; } = (-1, 0);

    public bool IsStuck => _stuckAt == target.End.Entry;

    public long WaitingBytes => _events.Count > 0 ? _headBytes + _payload.Length : IsNoteDue ? 1 : 0;

    public EntryPipeline Pipeline => _pipeline ??= new(source.Log, scope.Options, NoteFailure);

    public long PlannedEnd => Planned.EntryNumber;

    /// <summary>The state that the standby has once the waiting events are written.</summary>
    public TState Preview => target.After(Planned, _events, Position.TimeMs).State;

    /// <summary>The state that precedes the waiting events.</summary>
    protected Published<TState> Planned => _afterPlanned ?? target.Latest;

    protected FollowScope Scope => scope;

    protected LogUpkeep<TState, TEvent>? Upkeep =>
        field ??= scope.Options.Upkeep is null ? null : new(target, OldestEntry, scope);

    /// <summary>Whether no event waits for the next entry.</summary>
    protected bool IsFlushed => _events.Count == 0;

    /// <summary>The note of an entry that only carries bytes for a base.</summary>
    protected StandbyNote CarrierNote => scope.Source.NoteForOther(StoreRole.Following) with
    {
        IsGap = true,
        Cut = scope.Cut,
        Copied = Lineages.ofPosition(target.Position),
    };

    /// <summary>Whether the last note is outdated: it is from 0.3.0, has a former URL, or lacks timelines.</summary>
    private bool IsNoteDue => target.Note is { Role: StoreRole.Following } note
        && (_taken.Timelines.Length > MaxUnnotedTimelines
            || (!_hasNoted
                && (note.Copied is null || note.OwnUrl != target.OwnUrl || note.OtherUrl != scope.Source.Url)));

    public StandbyNote NoteOf(StoreRole role) =>
        scope.Source.NoteForOther(role) with { Followed = Position, Copied = _taken };

    public void WantBase() => _wantsBase = true;

    public async Task AttachAsync(CancellationToken cancellationToken)
    {
        (_events, _payload, _headBytes, Position) = ([], new(), 0, (-1, 0));
        if (_wantsBase || IsStuck
            || target.Note is not { Followed.Entry: >= 0 } note || note.OtherId != scope.Source.Identity.StoreId)
        {
            return;
        }

        var taken = await source.Past.FindEntryAsync(note.Followed.Entry, cancellationToken);
        Position = note.Followed;
        _takenId = taken?.CommitId ?? default;
        _taken = Lineages.ofPosition(taken?.PositionAt(Position.Entry) ?? target.Position);
    }

    public virtual Task CopyObjectsAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public async Task WriteBaseAsync(CancellationToken cancellationToken)
    {
        var (known, before, codec) = (source.Latest, target.Latest, target.Past.Codec);
        var state = await CarryAsync(known, cancellationToken);
        var note = CarrierNote with
        {
            Followed = (known.EntryNumber, known.TimeMs),
            Copied = known.Lineage,

            // A catalog that has only missed renewed leases keeps its history.
            IsGap = before.EntryNumber == 0 || !codec.EncodeState(before.State).SequenceEqual(codec.EncodeState(state)),
        };
        await target.ReplaceAsync(state, note, known.TimeMs, cancellationToken);
        Position = note.Followed;
        _takenId = known.CommitId;
        _wantsBase = false;
        _taken = Lineages.ofPosition(target.Position);
        _hasNoted = true;
        Upkeep?.OnAppended(headBytes: 0, hasPayload: true);
        Upkeep?.WantSnapshot();
    }

    public Task TakeAsync(
        long lastEntry, long lastTimeMs, CancellationToken cancellationToken) => GuardAsync(async () =>
    {
        while (Position.Entry < lastEntry)
        {
            var count = (int)Math.Min(StoredLog.EntriesAtOnce, lastEntry - Position.Entry);
            var heads = await source.Log.ReadHeadsAsync(Position.Entry, count, cancellationToken);
            foreach (var head in heads.Count > 0 ? heads : throw new EntryMissingException(source.Log.Name, lastEntry))
            {
                var entry = source.Past.Codec.DecodeEntry(head);
                LogChain.Require(source.Log.Name, _takenId, head.Number, entry);
                if (entry.TimeMs > lastTimeMs)
                {
                    return;
                }

                if (entry.Restored is not null || entry.Note is { IsGap: true })
                {
                    throw new EntryMissingException(source.Log.Name, head.Number);
                }

                if (_events.Count > 0 && (_headBytes + head.Head.Length > scope.Options.HeadBytes
                    || _payload.Length + head.PayloadLength > scope.PayloadBytes
                    || NeedsOwnTime(entry.Events)))
                {
                    Flush(cancellationToken);
                    await Pipeline.WaitAsync(MaxPlannedEntries);
                }

                _events.AddRange(Translate(head, entry.Events, _payload));
                _headBytes += _events.Count > 0 ? head.Head.Length : 0;
                Position = (head.Number, entry.TimeMs);
                _takenId = entry.CommitId;
                _taken = entry.Extend(_taken, head.Number);
            }
        }
    });

    public void Flush(CancellationToken token) => Plan(cut: null, [scope.CutEntry], onWritten: null, token);

    public void FlushCut(StandbyCut cut, EntryProgress[] others, Action onWritten, CancellationToken token) =>
        Plan(cut, others, onWritten, token);

    public async Task SettleAsync()
    {
        await Pipeline.Last.Written.Settled();
        _pipeline = null;
        _afterPlanned = null;
    }

    /// <summary>Returns the standby's events for an entry of the source, and plans their payload.</summary>
    protected abstract IEnumerable<TEvent> Translate(EntryHead head, IReadOnlyList<TEvent> events, PayloadPlan payload);

    /// <summary>Whether events would have another effect if they shared the time of the waiting ones.</summary>
    protected virtual bool NeedsOwnTime(IReadOnlyList<TEvent> events) => false;

    /// <summary>Copies the bytes that a state has in entries. Returns the state that refers to the copies.</summary>
    protected abstract Task<TState> CarryAsync(Published<TState> known, CancellationToken cancellationToken);

    /// <summary>The oldest entry that a state refers to.</summary>
    protected abstract long OldestEntry(TState state);

    /// <summary>Copies the objects that events refer to, before their entry is written.</summary>
    protected virtual Task PrepareAsync(
        List<TEvent> events, TState before, Published<TState> after, bool isOverlapped, CancellationToken token) =>
        Task.CompletedTask;

    /// <summary>Makes an entry of the waiting events.</summary>
    private void Plan(StandbyCut? cut, EntryProgress[] others, Action? onWritten, CancellationToken token)
    {
        var (events, headBytes, before) = (_events, _headBytes, Planned);
        var note = NoteOf(StoreRole.Following);
        var after = target.After(before, events, Position.TimeMs);
        var isOverlapped = !Pipeline.Last.Written.IsCompleted;
        Pipeline.Add(new(_payload, headBytes, CopyAsync, AppendAsync), others, scope.PayloadShareBytes, token);
        _afterPlanned = after;
        _taken = Lineages.ofPosition(Lineages.tip(_taken));
        (_events, _payload, _headBytes) = ([], new(), 0);

        Task CopyAsync() => PrepareAsync(events, before.State, after, isOverlapped, token);

        async Task AppendAsync(ReadOnlyMemory<byte> payload)
        {
            var noted = after with { Note = note with { Cut = cut ?? scope.Cut } };
            await target.AppendAsync(noted, events, payload, token);
            Upkeep?.OnAppended((int)headBytes, !payload.IsEmpty);
            _hasNoted = true;
            onWritten?.Invoke();
        }
    }

    /// <summary>Notes that a base is needed if the source has trimmed, deleted or damaged what is due.</summary>
    private void NoteFailure(Exception failure)
    {
        if (failure is MissingException or RestoreException or StoreRefusedException { IsDamage: true })
        {
            _stuckAt = target.End.Entry;
        }
    }

    /// <summary>Notes a failure to take entries, unless an earlier entry fails too.</summary>
    private async Task GuardAsync(Func<Task> work)
    {
        try
        {
            await work();
        }
        catch (Exception failure)
        {
            await Pipeline.Last.Written;
            NoteFailure(failure);
            throw;
        }
    }
}
