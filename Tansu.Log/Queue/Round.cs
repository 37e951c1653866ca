using System.Buffers;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Codec;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>The commands of one commit, with the events and replies of their last decision.</summary>
internal sealed class Round<TState, TCommand, TEvent, TReply>(
    IDecider<TState, TCommand, TEvent, TReply> decider,
    List<PendingCommand<TCommand, TReply>> commands)
    where TState : class
{
    private readonly List<TEvent> _events = [];
    private readonly List<PendingCommand<TCommand, TReply>> _asked = new(commands.Count);
    private PayloadLayout _layout = PayloadLayout.Empty;
    private (bool IsReserveUsed, StoreUnavailableException Refusal)? _fullDisk;

    public List<PendingCommand<TCommand, TReply>> Commands => commands;

    /// <summary>The commands of the last decision, without abandoned ones.</summary>
    public List<PendingCommand<TCommand, TReply>> Decided => _asked;

    /// <summary>
    /// Whether the round makes an entry although it has no commands, so that the writer's sessions end.
    /// </summary>
    public bool IsFence { get; init; }

    /// <summary>Whether the round began with commands that were parked.</summary>
    public bool HasParked { get; init; }

    /// <summary>Whether the log's end was read after the commands had arrived.</summary>
    public bool HasReadEnd { get; set; }

    /// <summary>The time of the last decision, in milliseconds since 1970.</summary>
    public long TimeMs { get; private set; }

    /// <summary>Whether other brokers have submitted some of the commands.</summary>
    public bool HasForwarded => commands.Exists(static pending => pending.IsForwarded);

    /// <summary>The events of the last decision, in order.</summary>
    public List<TEvent> Events => _events;

    /// <summary>The data objects that hold the commands' payloads.</summary>
    public List<DataObject> DataObjects { get; private set; } = Distinct(commands);

    /// <summary>The state after the events.</summary>
    public TState State { get; private set; } = decider.Initial;

    /// <summary>The memory that the events add to the state.</summary>
    public StateSize Growth { get; private set; }

    /// <summary>Removes commands, and their data objects. All batches of a data object must be in one entry.</summary>
    public void Remove(List<PendingCommand<TCommand, TReply>> leaving)
    {
        commands.RemoveAll(leaving.ToHashSet().Contains);
        var moved = Distinct(leaving.FindAll(static one => one.HasRecords));
        foreach (var pending in commands.Where(one => moved.Contains(one.DataObject!))
            .Concat(leaving.Where(one => one.DataObject is { } content && !moved.Contains(content))))
        {
            Invariant.Require(!pending.HasRecords, "a data object belongs to one entry");
            pending.DataObject = null;
        }

        DataObjects = Distinct(commands);
    }

    /// <summary>
    /// Decides the commands in order, each on the state that the commands before it leave. Refuses those for which the
    /// budget has no room.
    /// </summary>
    public void Decide(
        TState state, long entryNumber, long nowMs, StateBudget budget, IStateLoader<TState, TCommand, TEvent>? loader)
    {
        TimeMs = nowMs;
        var outcome = Outcome.SomeRefused;
        while (outcome != Outcome.Decided)
        {
            if (outcome == Outcome.SomeRefused)
            {
                ChooseCommands();
            }

            _layout = PayloadLayout.Of(_asked);
            outcome = TryDecide(state, new EntryContext(entryNumber, nowMs), budget, InOrderOfDecision(loader));
        }
    }

    private void ChooseCommands()
    {
        _asked.Clear();
        foreach (var pending in commands)
        {
            pending.AbandonIfStale(hasOtherWriter: false);

            // Leave abandoned commands out: their submitters know of no outcome, and their upload may have been cut
            // short. Read once, since it may change at any time.
            if (pending.IsAbandoned)
            {
                pending.Drop();
                continue;
            }

            Invariant.Require(pending.Queue is null, "the loop reads only payloads that have left the queue");
            pending.IsVoid = false;
            _asked.Add(pending);
        }
    }

    /// <summary>Decides with the current layout of the payload.</summary>
    private Outcome TryDecide(
        TState state, EntryContext here, StateBudget budget, List<PendingCommand<TCommand, TReply>> ordered)
    {
        _events.Clear();
        (State, Growth) = (state, StateSize.Zero);
        var (isTight, isAnyRefused) = (true, false);
        foreach (var pending in ordered)
        {
            var isPlaced = pending.IsPlaced;
            var loaded = ((StateLoad<TEvent>?)pending.Load)?.Events.GetAwaiter().GetResult() ?? [];
            var whole = loaded.Length == 0 ? State : decider.Evolve(State, loaded, here).Item1;
            var decision = decider.Decide(
                whole, pending.Command, new DecideContext(here.TimeMs, pending.DataObject?.Name, pending.Positions));
            if (loaded.Length > 0 && decision.Events.Length > 0)
            {
                decision = new([.. loaded, .. decision.Events], decision.Reply);
            }

            var (after, growth) = decider.Evolve(State, decision.Events, here);
            var refusal = budget.IsAmpleFor(Growth + growth) ? null : budget.Judge(
                decider.PrecedenceOf(whole, pending.Command),
                growth.LastingBytes > 0 ? decider.PartsOf(whole, pending.Command) : [],
                growth,
                Growth);
            if (refusal is not null)
            {
                pending.Refuse(refusal);
                isAnyRefused = true;
                continue;
            }

            if (_fullDisk is var (isReserveUsed, noRoom)
                && decision.Events.Length > 0
                && !FullDisk.admits(isReserveUsed, decider.PrecedenceOf(State, pending.Command), pending.HasRecords))
            {
                pending.Refuse(noRoom);
                isAnyRefused = true;
                continue;
            }

            pending.ParkedReply = decision.Reply;
            pending.IsVoid = decision.Events.Length == 0;
            isTight &= !(isPlaced && pending.IsVoid);
            (State, Growth) = (after, Growth + growth);
            _events.AddRange(decision.Events);
        }

        return isAnyRefused ? Outcome.SomeRefused : isTight ? Outcome.Decided : Outcome.LayoutHasGaps;
    }

    /// <summary>Puts evictions last, since the loader has not read the parts that were in the state.</summary>
    private List<PendingCommand<TCommand, TReply>> InOrderOfDecision(IStateLoader<TState, TCommand, TEvent>? loader)
    {
        foreach (var pending in _asked)
        {
            if (loader?.Evicts(pending.Command) == true)
            {
                return [.. _asked.OrderBy(one => loader.Evicts(one.Command))];
            }
        }

        return _asked;
    }

    public ReadOnlySequence<byte> PayloadSequence()
    {
        var payload = Sequences.Of(_layout.Slices);
        Invariant.Require(payload.Length == _layout.Length, "a payload is as long as its layout");
        return payload;
    }

    /// <summary>Moves this broker's payloads out of the entry. Returns the data objects to upload.</summary>
    public List<DataObject> PackPayloads()
    {
        List<DataObject> packed = [];
        for (var first = 0; first < commands.Count; first++)
        {
            // The commands of a data object stand side by side.
            List<PendingCommand<TCommand, TReply>> run =
                [.. commands.Skip(first).TakeWhile(static one => one is { IsForwarded: false, DataObject: null })];
            run.ForEach(static pending => pending.IsVoid = false);
            if (run.Exists(static pending => pending.IsPlaced))
            {
                packed.Add(PayloadLayout.Pack(run));
            }

            first += run.Count;
        }

        DataObjects.AddRange(packed);
        return packed;
    }

    /// <summary>Measures the time since this broker's own commands were submitted.</summary>
    public void MeasureWaits(CommitMeasures measures, TimeProvider clock)
    {
        var now = clock.GetTimestamp();
        foreach (var pending in commands)
        {
            if (!pending.IsForwarded)
            {
                measures.Wait.Record(clock.GetElapsedTime(pending.SubmittedAt, now));
            }
        }
    }

    /// <summary>The record batches of the entry and of its data objects.</summary>
    public List<WrittenPayload> Written()
    {
        var written = new List<WrittenPayload>(DataObjects.Count + 1);
        if (_layout.Length > 0)
        {
            written.Add(new WrittenPayload(null, _layout.Slices, _layout.Length));
        }

        foreach (var content in DataObjects)
        {
            if (content.Slices.Length > 0)
            {
                written.Add(new WrittenPayload(content.Name, content.Slices, content.Length));
            }
        }

        return written;
    }

    /// <summary>Releases the parked replies, since the entry is in the store.</summary>
    /// <remarks>
    /// The code that awaits the reply to a brief command runs on this thread, before the next commit, if there is one
    /// command or the thread is lent. Otherwise one task beside the loop runs it for all brief commands. The last
    /// command comes first: a connection sends replies in the order of its requests, and so finds all of them ready
    /// when the first one is.
    /// </remarks>
    /// <param name="isHere">Whether the loop runs on a lent thread.</param>
    public void Release(bool isHere)
    {
        // The simulation has a scheduler of its own, and everything must stay there.
        if (isHere || commands.Count == 1 || SynchronizationContext.Current is not null)
        {
            Release(commands);
            return;
        }

        var brief = commands.FindAll(static pending => pending.IsBrief);
        if (brief.Count > 0)
        {
            Task.Factory.StartNew(
                static released => Release((List<PendingCommand<TCommand, TReply>>)released!),
                brief,
                CancellationToken.None,
                TaskCreationOptions.None,
                TaskScheduler.Current);
        }

        Release(commands.FindAll(static pending => !pending.IsBrief));
    }

    private static void Release(List<PendingCommand<TCommand, TReply>> commands)
    {
        for (var index = commands.Count - 1; index >= 0; index--)
        {
            commands[index].Succeed(commands[index].ParkedReply!);
        }
    }

    /// <summary>
    /// Returns the later half of the commands. Commands of one data object stay together. If all are in one data
    /// object, the commands without payload are that half. Null if a half would be empty.
    /// </summary>
    public List<PendingCommand<TCommand, TReply>>? SecondHalf()
    {
        var cut = CutOf(commands);
        var rest = cut > 0 ? commands[cut..] : commands.FindAll(static pending => !pending.HasRecords);
        return rest.Count > 0 && rest.Count < commands.Count ? rest : null;
    }

    /// <summary>
    /// The index at which to split the commands, as near to the middle as possible; 0 if there is none.
    /// </summary>
    private static int CutOf(List<PendingCommand<TCommand, TReply>> commands) => Enumerable.Range(1, commands.Count - 1)
        .Where(at => commands[at].DataObject is not { } content || content != commands[at - 1].DataObject)
        .DefaultIfEmpty(0)
        .MinBy(at => Math.Abs(at - (commands.Count / 2)));

    /// <summary>Refuses all commands, since the store is full: none of them took effect or ever will.</summary>
    public void Refuse(StoreUnavailableException refusal) => commands.ForEach(pending => pending.Refuse(refusal));

    /// <summary>
    /// Refuses the commands whose data object did not fit into the store. On a full disk the next decision refuses
    /// those that must not write to it.
    /// </summary>
    public void RefuseWithoutRoom(DiskRoom? disk)
    {
        var level = disk is null ? RoomLevel.Ample : Admit(disk);
        _fullDisk = level >= RoomLevel.Full ? (level == RoomLevel.Exhausted, disk!.Refusal) : null;
        foreach (var pending in commands)
        {
            if (pending.DataObject?.Refusal is { } refusal)
            {
                pending.Refuse(refusal);
            }
        }
    }

    public void Fail(Exception reason)
    {
        foreach (var pending in commands)
        {
            pending.GiveUp(reason);
        }
    }

    private RoomLevel Admit(DiskRoom disk)
    {
        long recordBytes = 0, uploadedBytes = 0;
        foreach (var pending in commands)
        {
            recordBytes += pending.Payload.Length;
            uploadedBytes += pending.DataObject is null ? 0 : pending.Payload.Length;
        }

        return disk.Admit(recordBytes, uploadedBytes);
    }

    private static List<DataObject> Distinct(List<PendingCommand<TCommand, TReply>> commands)
    {
        var distinct = new List<DataObject>();
        foreach (var pending in commands)
        {
            // Commands of one data object stand side by side.
            if (pending.DataObject is { } content && (distinct.Count == 0 || distinct[^1] != content))
            {
                distinct.Add(content);
            }
        }

        return distinct;
    }

    private enum Outcome
    {
        /// <summary>The events and the layout of the payload can be stored.</summary>
        Decided,

        /// <summary>
        /// Commands without events had payload space: lay the payload out again without them, and decide again. The
        /// decisions come out the same.
        /// </summary>
        LayoutHasGaps,

        /// <summary>A refusal may have broken a chain: decide again without its commands.</summary>
        SomeRefused,
    }
}
