using System.Runtime.InteropServices;
using Tansu.Adapters.Threads;

namespace Tansu.Log;

/// <summary>
/// The commands that wait for a replica's loop, in the order they were submitted. Any thread adds commands; the loop
/// takes them. A command passes those that wait for an upload, unless it depends on them.
/// </summary>
internal sealed class CommandQueue<TCommand, TReply>
{
    /// <summary>The queue is cleaned up only above this many abandoned commands.</summary>
    private const int FewAbandoned = 64;

    private readonly Lock _lock = new();
    private readonly List<PendingCommand<TCommand, TReply>> _waiting = [];
    private readonly HeldCommands<TCommand, TReply> _held;
    private readonly PayloadPacker<TCommand, TReply> _packer;
    private readonly ReplicaOptions _options;
    private readonly WakeSignal _wakeSignal;

    /// <summary>Commands that were abandoned since the last clean-up.</summary>
    private int _abandoned;

    /// <summary>The exception for commands that come too late; null while commands are accepted.</summary>
    private Exception? _refusal;

    /// <summary>An empty queue.</summary>
    /// <param name="options">The limits of an entry.</param>
    /// <param name="uploader">Uploads payloads ahead of the commits.</param>
    /// <param name="wakeSignal">Wakes the loop.</param>
    public CommandQueue(ReplicaOptions options, DataObjectUploader uploader, WakeSignal wakeSignal)
    {
        _options = options;
        _wakeSignal = wakeSignal;
        _held = new(options);
        _packer = new PayloadPacker<TCommand, TReply>(_waiting, options, uploader, wakeSignal.Wake);
    }

    /// <summary>The number of waiting commands, whether they can be committed yet or not.</summary>
    public int Count
    {
        get
        {
            lock (_lock)
            {
                return _waiting.Count;
            }
        }
    }

    /// <summary>Whether the queue is closed and empty.</summary>
    public bool IsDrained
    {
        get
        {
            lock (_lock)
            {
                return _refusal is not null && _waiting.Count == 0;
            }
        }
    }

    /// <inheritdoc cref="PayloadPacker{TCommand, TReply}.IsRacing"/>
    public bool IsRacing
    {
        get => _packer.IsRacing;
        set => _packer.IsRacing = value;
    }

    /// <summary>Adds a command and wakes the loop, which runs on the calling thread if the command is brief.</summary>
    public void Add(PendingCommand<TCommand, TReply> pending)
    {
        lock (_lock)
        {
            if (_refusal is not null)
            {
                pending.Fail(_refusal);
                return;
            }

            Invariant.Require(pending.Queue is null && !pending.IsForwarded, "the queue has own commands, each once");
            pending.Queue = this;
            _waiting.Add(pending);
            _packer.OnAdded(pending);
        }

        if (pending.IsBrief)
        {
            _wakeSignal.RunLoopHere();
        }
        else
        {
            _wakeSignal.Wake();
        }
    }

    /// <summary>
    /// Takes the commands for the next entry: the first ones that wait for no upload, as many as fit. The loop is woken
    /// when an upload is complete.
    /// </summary>
    public List<PendingCommand<TCommand, TReply>> Take()
    {
        var taken = new List<PendingCommand<TCommand, TReply>>();
        TakeInto(taken);
        return taken;
    }

    /// <summary>Like <see cref="Take"/>, for an entry that may have commands of other brokers already.</summary>
    public void TakeInto(List<PendingCommand<TCommand, TReply>> taken)
    {
        List<PendingCommand<TCommand, TReply>>? abandoned = null;
        lock (_lock)
        {
            TakeInto(taken, _packer.PackForEntry(), ref abandoned);
            _packer.CommittingSince = taken.Count > 0 ? _options.TimeProvider.GetTimestamp() : null;
        }

        // Outside of the lock, since code that awaits a command may run here.
        abandoned?.ForEach(static pending => pending.Drop());
    }

    /// <summary>
    /// Takes the commands that can go to the log's writer now. Their record batches go with them while few bytes are
    /// under way. Otherwise the batches are uploaded first, and the loop is woken after that.
    /// </summary>
    /// <param name="bytesAtWriter">The bytes of record batches whose commands are with the writer.</param>
    /// <param name="maxBytes">The limit of those bytes, above which batches are uploaded.</param>
    public List<PendingCommand<TCommand, TReply>> TakeForWriter(long bytesAtWriter, int maxBytes)
    {
        var taken = new List<PendingCommand<TCommand, TReply>>();
        List<PendingCommand<TCommand, TReply>>? abandoned = null;
        lock (_lock)
        {
            maxBytes = _packer.IsLogBusy ? _options.ForwardedBytes : maxBytes;
            var room = Math.Min(maxBytes, _options.InlinePayloadBytes) - bytesAtWriter;
            TakeInto(taken, _packer.PackForWriter(room), ref abandoned);
        }

        abandoned?.ForEach(static pending => pending.Drop());
        return taken;
    }

    /// <summary>The bytes of record batches that commands need in an entry, and the number of their batches.</summary>
    public static (long Bytes, int Batches) SizeOf(List<PendingCommand<TCommand, TReply>> commands)
    {
        var (bytes, batches) = (0L, 0);
        foreach (var pending in commands)
        {
            bytes += pending.DataObject is null ? pending.Payload.Length : 0;
            batches += Math.Max(pending.Payload.Slices.Length, pending.Positions.Length) + pending.OwnBatches;
        }

        return (bytes, batches);
    }

    /// <summary>Walks through the queue. All commands of a data object are taken together, or stay together.</summary>
    private void TakeInto(
        List<PendingCommand<TCommand, TReply>> taken,
        Allowance allowance,
        ref List<PendingCommand<TCommand, TReply>>? abandoned)
    {
        var (inlineBytes, batches) = SizeOf(taken);
        var waiting = CollectionsMarshal.AsSpan(_waiting);
        var kept = 0;
        var next = 0;
        while (next < waiting.Length
            && taken.Count < _options.MaxCommandsPerEntry
            && batches < _options.MaxBatchesPerEntry)
        {
            var unit = waiting.Slice(next, PayloadPacker<TCommand, TReply>.UnitLength(waiting[next..]));
            if (allowance.LetsLargePass
                && unit[0] is { DataObject: null, IsGathered: false, IsAbandoned: false, Payload.Length: > 0 }
                && inlineBytes + unit[0].Payload.Length > allowance.ForLarge)
            {
                // The entry is full, and the next one follows at once.
                break;
            }

            next += unit.Length;
            if (!MayTake(unit, allowance, inlineBytes))
            {
                foreach (var pending in unit)
                {
                    _held.Add(pending);
                    waiting[kept++] = pending;
                }

                continue;
            }

            foreach (var pending in unit)
            {
                pending.Queue = null;
                _packer.OnRemoved(pending);
                if (pending.IsAbandoned)
                {
                    (abandoned ??= []).Add(pending);
                    continue;
                }

                taken.Add(pending);
                inlineBytes += pending.DataObject is null ? pending.Payload.Length : 0;
                batches += pending.Payload.Slices.Length + pending.OwnBatches;
            }
        }

        _waiting.RemoveRange(kept, next - kept);
        _held.Clear();
    }

    private bool MayTake(Span<PendingCommand<TCommand, TReply>> unit, Allowance allowance, long inlineBytes)
    {
        var first = unit[0];
        if (first.DataObject is null && first.IsAbandoned)
        {
            return true;
        }

        foreach (var pending in unit)
        {
            if (!pending.IsAbandoned && _held.Blocks(pending))
            {
                return false;
            }
        }

        if (first.DataObject is { } content)
        {
            return content.Upload.IsCompleted && allowance.TakesObjects;
        }

        var bytes = first.Payload.Length;
        var room = bytes <= Allowance.SmallBytes ? allowance.ForSmall
            : _held.IsEmpty || allowance.LetsLargePass ? allowance.ForLarge
            : 0;
        return !first.IsGathered && (bytes == 0 || inlineBytes + bytes <= room);
    }

    /// <summary>
    /// Releases the payload of an abandoned command. While the store is away the loop may take the command late or
    /// never, and the memory limit of requests no longer counts the payload.
    /// </summary>
    public void Release(PendingCommand<TCommand, TReply> pending)
    {
        List<PendingCommand<TCommand, TReply>>? removed = null;
        lock (_lock)
        {
            if (pending.Queue is null)
            {
                return;
            }

            _packer.ReleasePayload(pending);
            if (++_abandoned >= FewAbandoned && _abandoned * 2 >= _waiting.Count)
            {
                removed = RemoveAbandoned();
            }
        }

        removed?.ForEach(static pending => pending.Drop());
    }

    /// <summary>
    /// Removes abandoned commands before their turn: they would fill the memory while the store is away. Those in a
    /// data object stay.
    /// </summary>
    private List<PendingCommand<TCommand, TReply>> RemoveAbandoned()
    {
        var removed = new List<PendingCommand<TCommand, TReply>>();
        _waiting.RemoveAll(pending =>
        {
            if (pending.DataObject is not null || !pending.IsAbandoned)
            {
                return false;
            }

            // Without a queue, a later call of Release for this command does nothing.
            _packer.ReleasePayload(pending);
            pending.Queue = null;
            removed.Add(pending);
            return true;
        });

        _abandoned = 0;
        return removed;
    }

    /// <summary>Accepts no more commands. The loop still takes those that wait.</summary>
    /// <param name="refusal">The exception for later commands.</param>
    public void Close(Exception refusal)
    {
        lock (_lock)
        {
            _refusal ??= refusal;
        }
    }

    /// <summary>Fails the waiting commands and all later ones. To be called when the loop has ended.</summary>
    public void Fail(Exception reason)
    {
        PendingCommand<TCommand, TReply>[] waiting;
        lock (_lock)
        {
            _refusal = reason;
            waiting = [.. _waiting];
            _waiting.Clear();
        }

        Array.ForEach(waiting, pending => pending.Fail(reason));
    }
}
