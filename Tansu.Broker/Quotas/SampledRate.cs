namespace Tansu.Broker.Quotas;

/// <summary>
/// Measures how much is used per second, as Kafka does: in samples of some seconds, of which the newest count. Used by
/// one thread at a time.
/// </summary>
/// <param name="samples">The number of samples (<c>quota.window.num</c>).</param>
/// <param name="sampleMs">The length of a sample, in milliseconds (<c>quota.window.size.seconds</c>).</param>
internal sealed class SampledRate(int samples, long sampleMs)
{
    // Keep one more sample than the window has: the oldest one may lie in the window in part.
    private readonly Sample[] _samples = new Sample[samples + 1];
    private int _count;
    private int _current;

    /// <summary>Adds an amount that was used now. A negative one takes an earlier amount back.</summary>
    public void Record(double amount, long nowMs)
    {
        if (_count == 0)
        {
            _samples[0] = new Sample(nowMs);
            _count = 1;
        }
        else if (nowMs - _samples[_current].BegunAtMs >= sampleMs)
        {
            _current = (_current + 1) % _samples.Length;
            _count = Math.Max(_count, _current + 1);
            _samples[_current] = new Sample(nowMs);
        }

        _samples[_current].Amount += amount;
        _samples[_current].UsedAtMs = nowMs;
    }

    /// <summary>
    /// The time after which the rate is down to the limit if nothing is used meanwhile, in milliseconds; 0 if the rate
    /// is within the limit.
    /// </summary>
    public long ExcessMs(double limit, long nowMs)
    {
        double sum = 0;
        var begunAtMs = nowMs;
        for (var index = 0; index < _count; index++)
        {
            ref var sample = ref _samples[index];
            if (nowMs - sample.UsedAtMs >= samples * sampleMs)
            {
                sample = new Sample(nowMs);
            }

            sum += sample.Amount;
            begunAtMs = Math.Min(begunAtMs, sample.BegunAtMs);
        }

        // A rate over the first moments would be far too high, so all samples but the newest count as complete.
        var measuredMs = nowMs - begunAtMs;
        measuredMs += Math.Max(0, samples - 1 - (measuredMs / sampleMs)) * sampleMs;
        measuredMs = Math.Max(1, measuredMs);
        var rate = sum * 1000 / measuredMs;
        return rate <= limit ? 0 : (long)Math.Min(int.MaxValue, Math.Round((rate - limit) / limit * measuredMs));
    }

    private struct Sample(long nowMs)
    {
        public double Amount;
        public long BegunAtMs = nowMs;
        public long UsedAtMs = nowMs;
    }
}
