namespace Tansu.Broker.Quotas;

/// <summary>
/// Allows bursts of changes that are rare on average (KIP-599). Each second brings new tokens, up to a limit, and a
/// change takes some. Used by one thread at a time.
/// </summary>
/// <param name="burstSeconds">The seconds for which unused tokens are kept.</param>
internal sealed class TokenBucket(int burstSeconds)
{
    private double _tokens = double.MaxValue;
    private long _filledAtMs;

    /// <summary>Takes tokens. A bucket with few of them owes the rest.</summary>
    public void Take(double tokens, double limit, long nowMs)
    {
        Fill(limit, nowMs);
        _tokens -= tokens;
    }

    /// <summary>The time until the bucket owes no more tokens, in milliseconds; 0 if it owes none.</summary>
    public long ExcessMs(double limit, long nowMs)
    {
        Fill(limit, nowMs);
        return _tokens >= 0 ? 0 : (long)Math.Min(int.MaxValue, Math.Round(-_tokens / limit * 1000));
    }

    /// <summary>The tokens in the bucket; negative while it owes some.</summary>
    public double Count(double limit, long nowMs)
    {
        Fill(limit, nowMs);
        return _tokens;
    }

    private void Fill(double limit, long nowMs)
    {
        _tokens = Math.Min(burstSeconds * limit, _tokens + (limit * (nowMs - _filledAtMs) / 1000));
        _filledAtMs = nowMs;
    }
}
