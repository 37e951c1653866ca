namespace Tansu.Adapters.Stores;

/// <summary>The outcomes of a store's reads or writes since the previous sample.</summary>
/// <param name="Succeeded">The number of successful requests.</param>
/// <param name="Failed">The number of failed requests.</param>
/// <param name="IsFailing">Whether the most recent outcome, however old, is a failure.</param>
/// <param name="IsWaiting">Whether a request was sent after the last success, and any is still in flight.</param>
internal readonly record struct OutcomeSample(long Succeeded, long Failed, bool IsFailing, bool IsWaiting);

/// <summary>Collects the outcomes of a store's reads, or of its writes. Thread-safe.</summary>
internal sealed class RequestOutcomes
{
    /// <summary>An append that has waited for this many samples blocks its log, even if other writes succeed.</summary>
    private const int StalledSamples = 3;

    private readonly Lock _lock = new();

    /// <summary>By log, the samples that its unfinished append has waited for, over all attempts.</summary>
    private readonly Dictionary<string, (int Samples, bool IsInFlight)> _appends = [];

    /// <summary>The timestamps at which the unfinished requests were sent, the oldest first.</summary>
    private readonly List<long> _inFlight = [];
    private OutcomeSample _sample;
    private long _newestSuccessSentAt = long.MinValue;

    /// <summary>The most recent failure; null if there has been none.</summary>
    public StoreFailure? LastFailure { get; private set; }

    /// <summary>Whether the most recent outcome is a failure.</summary>
    public bool IsFailing => _sample.IsFailing;

    /// <summary>Whether requests keep failing, so that a single success is no recovery.</summary>
    public bool HasIncident { get; set; }

    /// <summary>The timestamp of the oldest unfinished request; null if there is none.</summary>
    public long? OldestSentAt
    {
        get
        {
            lock (_lock)
            {
                return _inFlight.Count > 0 ? _inFlight[0] : null;
            }
        }
    }

    public void OnAppending(string log)
    {
        lock (_lock)
        {
            _appends[log] = (_appends.GetValueOrDefault(log).Samples, true);
        }
    }

    public void OnAppendEnded(string log, bool isDecided)
    {
        lock (_lock)
        {
            if (_appends.Remove(log, out var append) && !isDecided)
            {
                _appends[log] = (append.Samples, false);
            }
        }
    }

    public void OnSent(long sentAt)
    {
        lock (_lock)
        {
            _inFlight.Add(sentAt);
            _sample = _sample with { IsWaiting = true };
        }
    }

    public void OnSucceeded(long sentAt)
    {
        lock (_lock)
        {
            _inFlight.Remove(sentAt);
            _newestSuccessSentAt = Math.Max(_newestSuccessSentAt, sentAt);
            _sample = new(_sample.Succeeded + 1, _sample.Failed, IsFailing: false, IsWaiting: false);
        }
    }

    /// <summary>Records a failure. A null failure is a request that its caller has abandoned.</summary>
    public void OnFailed(long sentAt, StoreFailure? failure)
    {
        lock (_lock)
        {
            _inFlight.Remove(sentAt);
            _sample = _sample with { IsWaiting = _inFlight.Count > 0 && _sample.IsWaiting };

            // Requests that hung during an outage still time out after the store has recovered.
            if (failure is not null && (failure.Cause != FailureCause.Timeout || sentAt >= _newestSuccessSentAt))
            {
                LastFailure = failure;
                _sample = _sample with { Failed = _sample.Failed + 1, IsFailing = true };
            }
        }
    }

    /// <summary>Returns the outcomes since the previous call.</summary>
    public OutcomeSample TakeSample()
    {
        lock (_lock)
        {
            var sample = _sample;
            _sample = sample with { Succeeded = 0, Failed = 0 };
            foreach (var (log, append) in _appends.Where(static one => one.Value.IsInFlight).ToArray())
            {
                _appends[log] = (append.Samples + 1, true);
                if (append.Samples + 1 >= StalledSamples)
                {
                    sample = sample with { Succeeded = 0, IsWaiting = true };
                }
            }

            return sample;
        }
    }
}
