using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Copies;
using Tansu.Log;

namespace Tansu.Engine.Standby;

/// <summary>Another broker or command has written first. The caller reads the logs again.</summary>
internal sealed class OvertakenException(string logName)
    : StoreUnavailableException($"another broker or command has written to log {logName} first");

/// <summary>The end of a log of either store, after which entries with notes are appended.</summary>
internal abstract class TrackedLog
{
    public abstract IEventLog Log { get; }

    /// <summary>The last entry that was read or written, with its time.</summary>
    public abstract (long Entry, long TimeMs) End { get; }

    /// <summary>The note in that entry; null if it has none.</summary>
    public abstract StandbyNote? Note { get; }

    /// <summary>The log's place in a <see cref="StandbyCut"/>.</summary>
    public required int Place { get; init; }

    public StoreRole Role => Note?.Role ?? StoreRole.Open;

    /// <summary>The URL that notes record for their own store; empty in all logs but the metadata log.</summary>
    public string OwnUrl { get; init; } = "";

    /// <summary>The timelines up to <see cref="End"/>.</summary>
    public abstract Lineage Lineage { get; }

    /// <summary>The entry that the state stems from: the last one copied, or else the log's own last one.</summary>
    public LogPosition Position => Note switch
    {
        { Copied: { Timelines.IsEmpty: false } copied } => Lineages.tip(copied),
        { Followed: ( >= 0 and var entry, var timeMs) } => new(Guid.Empty, entry, timeMs),
        { Role: StoreRole.Following } => default,
        _ => Lineages.tip(Lineage),
    };

    /// <summary>Reads the position of an entry; null if the log does not have it.</summary>
    public abstract Task<LogPosition?> FindAsync(long number, CancellationToken cancellationToken);

    /// <summary>Whether the store still has the entry at <see cref="End"/>, or has trimmed it.</summary>
    public abstract Task<bool> HasEndAsync(CancellationToken cancellationToken);

    /// <summary>Reads the log to its end.</summary>
    public abstract Task RefreshAsync(CancellationToken cancellationToken);

    /// <summary>Appends an entry with only a note after <see cref="End"/>; false if another one is there.</summary>
    public abstract Task<bool> TryNoteAsync(StandbyNote note, long timeMs, CancellationToken cancellationToken);
}

/// <summary>A <see cref="TrackedLog"/> with its state.</summary>
internal sealed class TrackedLog<TState, TEvent>(PastLog<TState, TEvent> past) : TrackedLog
    where TState : class
{
    private readonly Guid _writer = RandomGuid.Next();
    private long _commits;

    public PastLog<TState, TEvent> Past => past;

    /// <summary>The state at <see cref="End"/>.</summary>
    public Published<TState> Latest { get; private set; } = past.Initial;

    public override IEventLog Log => past.Log;

    public override (long Entry, long TimeMs) End => (Latest.EntryNumber, Latest.TimeMs);

    public override StandbyNote? Note => Latest.Note;

    public override Lineage Lineage => Latest.Lineage;

    public override async Task<LogPosition?> FindAsync(long number, CancellationToken cancellationToken) =>
        (await past.FindEntryAsync(number, cancellationToken))?.PositionAt(number);

    /// <summary>Throws if another follower has appended after the known end, so that the known state is old.</summary>
    public async Task RequireCurrentAsync(CancellationToken cancellationToken)
    {
        if (await FindAsync(End.Entry + 1, cancellationToken) is { } next && next.TimelineId != _writer)
        {
            throw new OvertakenException(Log.Name);
        }
    }

    public override async Task<bool> HasEndAsync(CancellationToken cancellationToken)
    {
        try
        {
            return End.Entry == 0
                || (await Log.ReadHeadsAsync(End.Entry - 1, 1, cancellationToken) is { Count: > 0 } heads
                    && !past.Codec.DecodeEntry(heads[0]).CommitId.Contradicts(Latest.CommitId));
        }
        catch (EntryMissingException)
        {
            return true;
        }
    }

    /// <summary>Takes over a state that a replica has read, which saves requests and memory.</summary>
    public void Learn(Published<TState> known) => Latest = known.EntryNumber >= Latest.EntryNumber ? known : Latest;

    public override async Task RefreshAsync(CancellationToken cancellationToken)
    {
        var known = Latest.EntryNumber > 0 ? Latest : null;
        try
        {
            Latest = await past.ReadAsync(long.MaxValue, known, 0, cancellationToken);
        }
        catch (EntryMissingException)
        {
            // The log was trimmed meanwhile, so a newer snapshot exists.
            Latest = await past.ReadAsync(long.MaxValue, null, 0, cancellationToken);
        }
    }

    public override Task<bool> TryNoteAsync(StandbyNote note, long timeMs, CancellationToken cancellationToken) =>
        TryAppendAsync(After([], timeMs) with { Note = note }, [], default, cancellationToken);

    /// <summary>The state after one more entry with these events.</summary>
    public Published<TState> After(List<TEvent> events, long timeMs) => After(Latest, events, timeMs);

    /// <summary>The same for an entry that follows a state which is not written yet.</summary>
    public Published<TState> After(Published<TState> before, List<TEvent> events, long timeMs)
    {
        var context = new EntryContext(before.EntryNumber + 1, Math.Max(timeMs, before.TimeMs));
        return new(past.Evolve(before.State, events, context), context.EntryNumber, context.TimeMs);
    }

    /// <summary>Appends the entry that leads to a state with a note. Without events it has the whole state.</summary>
    /// <exception cref="OvertakenException">The log has another entry there.</exception>
    public async Task AppendAsync(
        Published<TState> after, List<TEvent>? events, ReadOnlyMemory<byte> payload, CancellationToken token)
    {
        if (!await TryAppendAsync(after, events, payload, token))
        {
            throw new OvertakenException(Log.Name);
        }
    }

    /// <summary>Appends an entry that replaces the state.</summary>
    /// <exception cref="OvertakenException">The log has another entry there.</exception>
    public Task ReplaceAsync(TState state, StandbyNote note, long timeMs, CancellationToken cancellationToken) =>
        AppendAsync(After([], timeMs) with { State = state, Note = note }, null, default, cancellationToken);

    private async Task<bool> TryAppendAsync(
        Published<TState> after, List<TEvent>? events, ReadOnlyMemory<byte> payload, CancellationToken token)
    {
        var number = after.EntryNumber;
        Invariant.Require(number == Latest.EntryNumber + 1, "an entry follows the state that it was made from");
        var id = new CommitId(_writer, ++_commits);
        var note = after.Note! with { OwnUrl = after.Note.OwnUrl is "" || OwnUrl is "" ? OwnUrl : after.Note.OwnUrl };
        var lineage = StandbyNote.Extend(Lineage, new(_writer, number, after.TimeMs), note);
        var head = past.Codec.EncodeNoted(id, Latest.CommitId, after.TimeMs, note, events, after.State);
        try
        {
            var isAppended = await SingleAppend.TryAsync(Log, number, head, payload, token);
            Latest = isAppended ? after with { CommitId = id, Note = note, Lineage = lineage } : Latest;
            return isAppended;
        }
        catch (EntryMissingException)
        {
            return false;
        }
    }
}
