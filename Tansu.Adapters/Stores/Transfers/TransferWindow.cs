using Tansu.Domain.Writers;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Limits the bytes in flight to a few seconds of the measured throughput (decision 0072). Transfers of one priority
/// start in order, and one of each may always run. Thread-safe.
/// </summary>
public sealed class TransferWindow(TimeProvider clock)
{
    /// <summary>Background work gets this multiple of the window alone, and this fraction beside clients.</summary>
    private const int BackgroundFactor = 4;

    /// <summary>Small transfers in flight may have this many bytes before they wait like the others.</summary>
    private const int SmallLaneBytes = 64 * 1024;

    private readonly Lock _lock = new();
    private readonly Lane _clients = new();
    private readonly Lane _background = new();
    private readonly Lane _small = new();
    private volatile Speed _speed = SpeedModule.unknown;
    private double _clientSeenAt = double.NegativeInfinity;
    private int _running;

    /// <summary>The estimate from the transfers so far.</summary>
    public Speed Speed => _speed;

    /// <summary>Returns the seconds in which the link should deliver the bytes in flight.</summary>
    public Func<double> Horizon { get; init; } = static () => 4;

    /// <summary>Returns the seconds of a transfer on an empty link; null for the round trip of writes.</summary>
    public Func<double>? Latency { get; init; }

    /// <summary>Returns the minimum window until a transfer has been slow.</summary>
    public Func<double> InitialBytes { get; init; } = static () => 0;

    /// <summary>Returns an upper bound for the window, given the recently delivered bytes; null for no bound.</summary>
    public Func<double, double>? MaxBytes { get; init; }

    /// <summary>Whether one commit ends seconds' worth of transfers at once.</summary>
    public bool EndsInBursts { get; init; }

    private double Now => SecondsOf(clock);

    /// <summary>Returns the time on the scale of a <see cref="Domain.Writers.Speed"/>.</summary>
    public static double SecondsOf(TimeProvider clock) => (double)clock.GetTimestamp() / clock.TimestampFrequency;

    /// <summary>Requests room for a transfer. The caller disposes the slot, even if it was never admitted.</summary>
    public Slot Enter(long bytes, TransferPriority priority)
    {
        lock (_lock)
        {
            var isOverflow = priority == TransferPriority.Small && _small.Bytes >= SmallLaneBytes;
            var slot = new Slot(this, bytes, isOverflow ? TransferPriority.Client : priority);
            var lane = LaneOf(slot);
            if (slot.Priority <= TransferPriority.Small || (lane.Waiting.Count == 0 && Fits(slot)))
            {
                Start(slot);
            }
            else
            {
                slot.Turn = new(TaskCreationOptions.RunContinuationsAsynchronously);
                slot.Place = lane.Waiting.AddLast(slot);
            }

            return slot;
        }
    }

    /// <summary>Makes background work leave room for clients during the next seconds.</summary>
    internal void NoteClient()
    {
        lock (_lock)
        {
            _clientSeenAt = Now;
        }
    }

    /// <summary>Notes a write of any size that has succeeded.</summary>
    internal void NoteWrite(long bytes, TimeSpan took, bool isForClients)
    {
        lock (_lock)
        {
            _speed = SpeedModule.afterWrite(Now, bytes, took.TotalSeconds, isForClients, _speed);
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

    private Lane LaneOf(Slot slot) => slot.Priority switch
    {
        TransferPriority.Small => _small,
        TransferPriority.Background => _background,
        _ => _clients,
    };

    private bool Fits(Slot slot)
    {
        var lane = LaneOf(slot);
        var limit = _speed.BytesPerSecond * Horizon();
        limit = Math.Min(limit, MaxBytes?.Invoke(_speed.RecentBytes) ?? limit);
        if (lane == _background)
        {
            var yields = _clients.Bytes > 0 || Now - _clientSeenAt < Horizon();
            limit = yields ? limit / BackgroundFactor : limit * BackgroundFactor;
        }

        // The last transfer may exceed the window, so that a higher throughput is discovered.
        return lane.Bytes < limit || (!_speed.HasMetLimit && lane.Bytes < InitialBytes());
    }

    private void Start(Slot slot)
    {
        if (_running++ == 0)
        {
            _speed = SpeedModule.busy(Now, _speed);
        }

        LaneOf(slot).Bytes += slot.Bytes;
        slot.StartedAt = Now;
        slot.SpeedAtStart = _speed;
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
                var latency = Latency?.Invoke() ?? SpeedModule.allowedRoundTrip(_speed);
                var took = Now - startedAt;
                _speed = EndsInBursts
                    ? SpeedModule.afterRequest(Now, bytes, took, latency, slot.Backlog, slot.SpeedAtStart, _speed)
                    : SpeedModule.afterTransfer(Now, bytes, took, latency, slot.Backlog, slot.SpeedAtStart, _speed);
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
            return TimeSpan.FromSeconds(slot.Backlog / _speed.BytesPerSecond);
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

        internal double? StartedAt { get; set; }

        internal Speed SpeedAtStart { get; set; } = SpeedModule.unknown;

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
