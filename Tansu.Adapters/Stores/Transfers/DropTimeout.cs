namespace Tansu.Adapters.Stores;

/// <summary>
/// Chooses the silence after which a pooled connection counts as dropped. A slow server is just as silent, so a retry
/// gets the full request timeout, and its duration raises the limit for other requests. Thread-safe.
/// </summary>
internal sealed class DropTimeout(TimeProvider clock)
{
    private const int MaxRetries = 1024;

    private static readonly TimeSpan Minimum = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan Memory = TimeSpan.FromSeconds(30);

    private readonly Lock _lock = new();
    private readonly HashSet<string> _retries = [];
    private TimeSpan _raised;
    private long _raisedAt;

    private TimeSpan Current => _raised > Minimum && clock.GetElapsedTime(_raisedAt) < Memory ? _raised : Minimum;

    public TimeSpan For(string key)
    {
        lock (_lock)
        {
            return _retries.Remove(key) ? TimeSpan.MaxValue : Current;
        }
    }

    public void OnDropped(string key)
    {
        lock (_lock)
        {
            if (_retries.Count == MaxRetries)
            {
                _retries.Clear();
            }

            _retries.Add(key);
        }
    }

    public void OnResponse(TimeSpan serverTime)
    {
        lock (_lock)
        {
            // A slightly quicker response renews the limit too.
            if (serverTime * 2 > Current)
            {
                _raised = serverTime * 1.5;
                _raisedAt = clock.GetTimestamp();
            }
        }
    }
}
