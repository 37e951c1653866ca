using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;

namespace Tansu.Log;

/// <summary>
/// The commands that have left the queue, but wait for a read of stored state or for the next entry. The loop commits
/// other commands meanwhile. Only the loop uses this class.
/// </summary>
internal sealed class ParkedCommands<TState, TCommand, TEvent, TReply>(ReplicaOptions options, WakeSignal signal)
    where TState : class
{
    private List<PendingCommand<TCommand, TReply>> _parked = [];
    private volatile bool _isDue;

    /// <summary>Reads the parts of the state that are in the store; null if the log has none.</summary>
    public IStateLoader<TState, TCommand, TEvent>? Loader { get; set; }

    public bool IsEmpty => _parked.Count == 0;

    /// <summary>Whether some commands can probably be decided now.</summary>
    public bool IsDue => _isDue && !IsEmpty;

    /// <summary>Takes all commands. They begin the next round, so that no later command overtakes them.</summary>
    public List<PendingCommand<TCommand, TReply>> Take()
    {
        _isDue = false;
        (var taken, _parked) = (_parked, []);
        return taken;
    }

    /// <summary>Lets the commands follow a round that went to the writer, before that round can come back.</summary>
    public void FollowRound() => _isDue = !IsEmpty;

    /// <summary>Leaves some of a round's commands to the next entry.</summary>
    public void Postpone(Round<TState, TCommand, TEvent, TReply> round, List<PendingCommand<TCommand, TReply>> commands)
    {
        _isDue = true;
        MoveFrom(round, commands);
    }

    /// <summary>
    /// Parks the commands of a round whose stored state is being read, those in the same data object, and those that
    /// must not overtake them. Refuses commands whose state is unreadable.
    /// </summary>
    /// <returns>False if the log's end must be read first: an old state may refer to deleted objects.</returns>
    public bool TryPark(Round<TState, TCommand, TEvent, TReply> round, TState state)
    {
        HashSet<PendingCommand<TCommand, TReply>>? reading = null;
        foreach (var pending in round.Commands)
        {
            var events = LoadOf(pending, state)?.Events;
            if (events is { IsCompleted: false })
            {
                (reading ??= []).Add(pending);
            }
            else if (events?.Exception?.InnerException is StoreUnavailableException unreadable)
            {
                if (unreadable.InnerException is MissingException && !round.HasReadEnd)
                {
                    return false;
                }

                pending.Refuse(unreadable);
            }
        }

        if (reading is not null)
        {
            MoveFrom(round, Blocked(round.Commands, reading));
        }

        // The queue has measured its own commands, but not those that were parked.
        while (round.HasParked
            && CommandQueue<TCommand, TReply>.SizeOf(round.Commands) is var (bytes, batches)
            && (bytes > options.InlinePayloadBytes || batches > options.MaxBatchesPerEntry)
            && round.SecondHalf() is { } rest)
        {
            Postpone(round, rest);
        }

        return true;
    }

    /// <summary>Returns the commands to park. Repeats, since a data object parks earlier commands too.</summary>
    private static List<PendingCommand<TCommand, TReply>> Blocked(
        List<PendingCommand<TCommand, TReply>> commands, HashSet<PendingCommand<TCommand, TReply>> reading)
    {
        var (parking, objects) = (new List<PendingCommand<TCommand, TReply>>(), new HashSet<DataObject>());
        for (var known = -1; known < objects.Count;)
        {
            known = objects.Count;
            parking.Clear();
            HashSet<object> blocked = [];
            foreach (var pending in commands)
            {
                var content = pending.HasRecords ? pending.DataObject : null;
                var keys = ((StateLoad<TEvent>?)pending.Load)?.Keys ?? [];
                keys = pending.Chain is null ? keys : [pending.Sender, .. keys];
                if (reading.Contains(pending) || objects.Contains(content!) || blocked.Overlaps(keys))
                {
                    blocked.UnionWith(keys);
                    parking.Add(pending);
                    _ = content is not null && objects.Add(content);
                }
            }
        }

        return parking;
    }

    private StateLoad<TEvent>? LoadOf(PendingCommand<TCommand, TReply> pending, TState state)
    {
        var earlier = (StateLoad<TEvent>?)pending.Load;
        var load = pending.IsAbandoned ? null : Loader?.Load(state, pending.Command, earlier);
        if (load is { Events.IsCompleted: false } && !ReferenceEquals(load, earlier))
        {
            _ = WakeAfterAsync(load.Events);
        }

        pending.Load = load;
        return load;
    }

    private void MoveFrom(
        Round<TState, TCommand, TEvent, TReply> round, List<PendingCommand<TCommand, TReply>> commands)
    {
        round.Remove(commands);
        _parked.InsertRange(0, commands);
    }

    private async Task WakeAfterAsync(Task load)
    {
        await load.Settled();
        _isDue = true;
        signal.Wake();
    }
}
