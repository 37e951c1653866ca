using System.Runtime.CompilerServices;
using Tansu.Adapters.Stores;
using Tansu.Codec;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>Computes past states of a log from a checkpoint and the entries after it. Writes nothing.</summary>
/// <param name="log">The log.</param>
/// <param name="checkpoints">The log's checkpoints.</param>
/// <param name="initial">The state before the first entry.</param>
/// <param name="evolve">Applies the events of an entry.</param>
/// <param name="logCodec">Reads events and states.</param>
internal sealed class PastLog<TState, TEvent>(
    IEventLog log,
    Checkpoints checkpoints,
    TState initial,
    Func<TState, IReadOnlyList<TEvent>, EntryContext, TState> evolve,
    ILogCodec<TState, TEvent> logCodec)
    where TState : class
{
    private readonly EntryCodec<TState, TEvent> _codec = new(logCodec, log.Name);

    public IEventLog Log => log;

    public EntryCodec<TState, TEvent> Codec => _codec;

    /// <summary>The state before the first entry.</summary>
    public Published<TState> Initial => new(initial, 0, 0);

    /// <summary>Applies the events of an entry.</summary>
    public TState Evolve(TState state, IReadOnlyList<TEvent> events, EntryContext context) =>
        evolve(state, events, context);

    /// <summary>Reads the state after an entry, from a known state if that is old enough.</summary>
    /// <exception cref="EntryMissingException">The log does not have the state.</exception>
    public async Task<Published<TState>> ReadUpToAsync(
        long last, Published<TState>? known, CancellationToken cancellationToken)
    {
        var state = known is { EntryNumber: > 0 } && known.EntryNumber <= last ? known
            : await FindBaseAsync(long.MaxValue, static _ => true, cancellationToken, below: last + 1);
        await foreach (var (number, entry) in EntriesAsync(state.EntryNumber, cancellationToken))
        {
            if (number > last)
            {
                break;
            }

            state = Apply(state, number, entry);
        }

        return state.EntryNumber == last ? state : throw new EntryMissingException(log.Name, last);
    }

    /// <summary>Reads the state after the last entry of a time or earlier.</summary>
    /// <param name="timeMs">
    /// The time, in milliseconds since 1970; <see cref="long.MaxValue"/> for the log's end.
    /// </param>
    /// <param name="known">A state that saves reading if it is old enough.</param>
    /// <param name="leastEntry">The state includes this entry, whatever its time is.</param>
    /// <param name="cancellationToken">Abandons the reading.</param>
    /// <exception cref="EntryMissingException">The history no longer has the state.</exception>
    public async Task<Published<TState>> ReadAsync(
        long timeMs, Published<TState>? known, long leastEntry, CancellationToken cancellationToken)
    {
        var state = known?.TimeMs <= timeMs ? known : await FindBaseAsync(timeMs, static _ => true, cancellationToken);
        await foreach (var (number, entry) in EntriesAsync(state.EntryNumber, cancellationToken))
        {
            if (entry.TimeMs > timeMs && number > leastEntry)
            {
                return entry.Note is { IsGap: true } ? throw new EntryMissingException(log.Name, number) : state;
            }

            state = Apply(state, number, entry);
        }

        return state;
    }

    /// <summary>
    /// Reads the state that a copy has for a moment, with the repairs since. Also tells whether a later restore has
    /// replaced that state.
    /// </summary>
    /// <exception cref="EntryMissingException">The log no longer has the state.</exception>
    public async Task<(Published<TState> State, bool IsReplaced)> ReadCopiedAsync(
        long momentMs, CancellationToken cancellationToken)
    {
        var state = await FindBaseAsync(momentMs, static _ => true, cancellationToken);
        await foreach (var (number, entry) in EntriesAsync(state.EntryNumber, cancellationToken))
        {
            if (entry.TimeMs > momentMs && entry.Restored is not null)
            {
                return (state, true);
            }

            state = Apply(state, number, entry);
        }

        return (state, false);
    }

    /// <summary>Reads one entry; null if the log does not have it, or no longer.</summary>
    public async Task<Entry<TEvent>?> FindEntryAsync(long number, CancellationToken cancellationToken)
    {
        try
        {
            return number > 0 && await log.ReadHeadsAsync(number - 1, 1, cancellationToken) is { Count: > 0 } heads
                ? _codec.DecodeEntry(heads[0])
                : null;
        }
        catch (EntryMissingException)
        {
            return null;
        }
    }

    /// <summary>Reads the state just before an event, or the newest one if the event never comes.</summary>
    /// <param name="timeMs">The time of the event by some broker's clock, in milliseconds since 1970.</param>
    /// <param name="isBefore">Whether the event has not happened in a state.</param>
    /// <param name="isEvent">Tells the event.</param>
    /// <param name="cancellationToken">Abandons the reading.</param>
    /// <exception cref="EntryMissingException">The history no longer has the state.</exception>
    public async Task<Published<TState>> ReadBeforeAsync(
        long timeMs, Func<TState, bool> isBefore, Func<TEvent, bool> isEvent, CancellationToken cancellationToken)
    {
        var state = await FindBaseAsync(timeMs, isBefore, cancellationToken);
        await foreach (var (number, entry) in EntriesAsync(state.EntryNumber, cancellationToken))
        {
            TEvent[] earlier = [.. entry.Events.TakeWhile(happened => !isEvent(happened))];
            state = Apply(state, number, entry with { Events = earlier });
            if (entry.Note is { IsGap: true } && !isBefore(state.State))
            {
                throw new EntryMissingException(log.Name, number);
            }

            if (earlier.Length < entry.Events.Count)
            {
                break;
            }
        }

        return state;
    }

    /// <summary>Finds the last entry up to a time that has a needed event; 0 for none after the given entry.</summary>
    public async Task<long> FindNeededAsync(
        long after, long untilMs, Func<TEvent, bool> isNeeded, CancellationToken cancellationToken)
    {
        var last = 0L;
        await foreach (var (number, entry) in EntriesAsync(after, cancellationToken))
        {
            if (entry.TimeMs > untilMs)
            {
                break;
            }

            foreach (var happened in entry.Events)
            {
                last = isNeeded(happened) ? number : last;
            }
        }

        return last;
    }

    /// <summary>Finds the oldest entry that the history keeps, and the oldest moment that it reaches.</summary>
    /// <param name="latest">The newest state.</param>
    /// <param name="cancellationToken">Abandons the reading.</param>
    public async Task<(long Entry, long TimeMs)> FindOldestAsync(
        Published<TState> latest, CancellationToken cancellationToken)
    {
        try
        {
            var heads = await log.ReadHeadsAsync(0, 1, cancellationToken);
            var first = heads.Count > 0 ? _codec.DecodeEntry(heads[0]) : null;
            return (1, first is { Note.IsGap: true } ? first.TimeMs : 0);
        }
        catch (EntryMissingException)
        {
            return await ListAsync(cancellationToken) is [var first, ..]
                ? (first.FirstNeeded, first.TimeMs)
                : (latest.EntryNumber + 1, latest.TimeMs);
        }
    }

    public Task<Checkpoint[]> ListAsync(CancellationToken token) => checkpoints.ListAsync(token);

    private Published<TState> Apply(Published<TState> before, long number, Entry<TEvent> entry)
    {
        LogChain.Require(log.Name, before.CommitId, number, entry);
        var state = _codec.RestoredBy(entry, number)
            ?? evolve(before.State, entry.Events, new EntryContext(number, entry.TimeMs));
        var lineage = entry.Extend(before.Lineage, number);
        return new(state, number, entry.TimeMs) { CommitId = entry.CommitId, Note = entry.Note, Lineage = lineage };
    }

    private async IAsyncEnumerable<(long Number, Entry<TEvent> Entry)> EntriesAsync(
        long after, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        for (var isEnd = false; !isEnd;)
        {
            var heads = await log.ReadHeadsAsync(after, StoredLog.EntriesAtOnce, cancellationToken);
            isEnd = heads.IsEnd;
            foreach (var head in heads)
            {
                yield return (after = head.Number, _codec.DecodeEntry(head));
            }
        }
    }

    /// <summary>Finds a saved state of a time or earlier: a checkpoint, a snapshot, or the initial state.</summary>
    private async Task<Published<TState>> FindBaseAsync(
        long timeMs, Func<TState, bool> isUsable, CancellationToken cancellationToken, long below = long.MaxValue)
    {
        var saved = timeMs == long.MaxValue ? [] : await ListAsync(cancellationToken);
        foreach (var checkpoint in saved.Where(one => one.TimeMs <= timeMs).Reverse())
        {
            if (await checkpoints.LoadAsync(checkpoint, cancellationToken) is { } content
                && Decode(content) is { } state)
            {
                return state;
            }
        }

        // With the highest limit a store expects a start, and reads the following entries in advance.
        below = Math.Min(below, long.MaxValue - 1);
        while (await log.LoadSnapshotAsync(below, cancellationToken) is { } snapshot)
        {
            if (Decode(snapshot.Content) is { } state)
            {
                return state;
            }

            below = snapshot.Number;
        }

        return Initial;

        Published<TState>? Decode(ReadOnlyMemory<byte> content)
        {
            try
            {
                return _codec.DecodeSnapshot(content) is var state && state.TimeMs <= timeMs && isUsable(state.State)
                    ? state
                    : null;
            }
            catch (KafkaFormatException)
            {
                return null;
            }
        }
    }
}
