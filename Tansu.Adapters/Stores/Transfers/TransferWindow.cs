namespace Tansu.Adapters.Stores;

/// <summary>
/// Limits the bytes in flight to a few seconds of the measured throughput (decision 0072). Transfers of one priority
/// start in order, and one of each may always run. Thread-safe.
/// </summary>
/// <param name="horizon">The time in which the link should deliver the bytes in flight.</param>
/// <param name="initialBytes">The minimum window until a transfer has been slow.</param>
/// <param name="clock">The clock.</param>
public sealed class TransferWindow(TimeSpan horizon, long initialBytes, TimeProvider clock)
{
    /// <summary>Background work gets this multiple of the window alone, and this fraction beside clients.</summary>
    private const int BackgroundFactor = 4;

    /// <summary>With fewer bytes in flight, a delay comes from the server and not from the link.</summary>
    private const int LoadedBytes = 128 * 1024;

    private readonly Lock _lock = new();
    private readonly Throughput _throughput = new(clock);
    private readonly Lane _clients = new();
    private readonly Lane _background = new();
    private long? _clientSeenAt;
    private int _running;

    /// <summary>Returns an upper bound for the window, given the recently delivered bytes; null for no bound.</summary>
    public Func<double, double>? MaxBytes { get; init; }

    /// <summary>Returns a lower bound for the window, which goes before the upper one; null for no bound.</summary>
    public Func<double>? MinBytes { get; init; }

    /// <summary>Requests room for a transfer. The caller disposes the slot, even if it was never admitted.</summary>
    public Slot Enter(long bytes, TransferPriority priority)
    {
        var slot = new Slot(this, bytes, priority);
        lock (_lock)
        {
            var lane = LaneOf(slot);
            if (priority == TransferPriority.Commit || (lane.Waiting.Count == 0 && Fits(slot)))
            {
                Start(slot);
            }
            else
            {
                slot.Turn = new(TaskCreationOptions.RunContinuationsAsynchronously);
                slot.Place = lane.Waiting.AddLast(slot);
            }
        }

        return slot;
    }

    /// <summary>Makes background work leave room for clients during the next seconds.</summary>
    internal void NoteClient()
    {
        lock (_lock)
        {
            _clientSeenAt = clock.GetTimestamp();
        }
    }

    /// <summary>Fails the waiting transfers, which would otherwise time out one after another.</summary>
    internal void FailWaiting()
    {
        lock (_lock)
        {
            foreach (var slot in _clients.Waiting.Concat(_background.Waiting).ToList())
            {
                LaneOf(slot).Waiting.Remove(slot.Place!);
                slot.Turn!.SetCanceled();
            }
        }
    }

    private Lane LaneOf(Slot slot) => slot.Priority == TransferPriority.Background ? _background : _clients;

    private bool Fits(Slot slot)
    {
        var lane = LaneOf(slot);
        var limit = _throughput.BytesPerSecond * horizon.TotalSeconds;
        limit = Math.Min(limit, MaxBytes?.Invoke(_throughput.RecentBytes) ?? limit);
        limit = Math.Max(limit, MinBytes?.Invoke() ?? 0);
        if (lane == _background)
        {
            var yields = _clients.Bytes > 0 || (_clientSeenAt is { } seen && clock.GetElapsedTime(seen) < horizon);
            limit = yields ? limit / BackgroundFactor : limit * BackgroundFactor;
        }

        // The last transfer may exceed the window, so that a higher throughput is discovered.
        return lane.Bytes < limit || (!_throughput.HasMetLimit && lane.Bytes < initialBytes);
    }

    private void Start(Slot slot)
    {
        if (_running++ == 0)
        {
            _throughput.OnBusy();
        }

        LaneOf(slot).Bytes += slot.Bytes;
        slot.StartedAt = clock.GetTimestamp();
        slot.Backlog = _clients.Bytes + _background.Bytes;
        slot.Turn?.SetResult();
    }

    private void Leave(Slot slot, long? deliveredBytes)
    {
        lock (_lock)
        {
            slot.Place?.List?.Remove(slot.Place);
            if (slot.StartedAt is not { } startedAt)
            {
                return;
            }

            if (deliveredBytes is { } bytes)
            {
                _throughput.Add(bytes, clock.GetElapsedTime(startedAt).TotalSeconds, slot.Backlog >= LoadedBytes);
            }

            slot.StartedAt = null;
            LaneOf(slot).Bytes -= slot.Bytes;
            _running--;
            Admit(_clients);
            Admit(_background);
        }
    }

    private void Admit(Lane lane)
    {
        while (lane.Waiting.First?.Value is { } next && Fits(next))
        {
            lane.Waiting.RemoveFirst();
            Start(next);
        }
    }

    private TimeSpan EstimateDuration(Slot slot)
    {
        lock (_lock)
        {
            // A link serves its transfers in order, or in equal shares. Assume the worse of the two.
            slot.Backlog = Math.Max(slot.Backlog, slot.Bytes * _running);
            return TimeSpan.FromSeconds(slot.Backlog / _throughput.BytesPerSecond);
        }
    }

    /// <summary>A transfer's place in the window, or in its queue.</summary>
    public sealed class Slot(TransferWindow window, long bytes, TransferPriority priority) : IDisposable
    {
        /// <summary>Completes when the transfer may start.</summary>
        public Task Admitted => Turn?.Task ?? Task.CompletedTask;

        internal long Bytes => bytes;

        internal TransferPriority Priority => priority;

        internal TaskCompletionSource? Turn { get; set; }

        internal LinkedListNode<Slot>? Place { get; set; }

        internal long? StartedAt { get; set; }

        /// <summary>The bytes that the link may carry before this transfer is complete.</summary>
        internal long Backlog { get; set; }

        /// <summary>Frees the room, and counts the bytes as delivered.</summary>
        public void Complete() => window.Leave(this, bytes);

        /// <summary>Frees the room, and counts the time as wasted, which shrinks the window.</summary>
        public void TimeOut() => window.Leave(this, 0);

        /// <summary>Frees the room without a measurement.</summary>
        public void Dispose() => window.Leave(this, null);

        /// <summary>Estimates the time from the admission to the delivery of the last byte.</summary>
        internal TimeSpan EstimateDuration() => window.EstimateDuration(this);
    }

    private sealed class Lane
    {
        public LinkedList<Slot> Waiting { get; } = new();

        public long Bytes { get; set; }
    }
}
