namespace Tansu.Web.Charts;

/// <summary>Adds up the <see cref="History"/> of brokers that have different clocks and start times.</summary>
internal static class HistorySum
{
    /// <summary>Returns samples at regular times. The last sample of each broker counts as taken now.</summary>
    public static double[][] Of(long nowMs, IReadOnlyList<long[][]> brokers)
    {
        var spanMs = brokers.Max(static samples => samples[^1][0] - samples[0][0]);
        var steps = (int)Math.Clamp((spanMs / History.IntervalMs) + 1, 1, History.MaxSamples);
        var sums = new double[steps + 1][];
        for (var step = 0; step <= steps; step++)
        {
            sums[step] = new double[History.Columns.Length];
            sums[step][0] = nowMs - ((steps - step) * History.IntervalMs);
        }

        foreach (var samples in brokers)
        {
            Add(samples, clockOffsetMs: samples[^1][0] - nowMs, sums);
        }

        return sums;
    }

    /// <summary>Interpolates between samples. Before its first one, a broker's counters are constant.</summary>
    private static void Add(long[][] samples, long clockOffsetMs, double[][] sums)
    {
        var index = samples.Length - 1;
        for (var step = sums.Length - 1; step >= 0; step--)
        {
            var timeMs = sums[step][0] + clockOffsetMs;
            while (index > 0 && samples[index][0] > timeMs)
            {
                index--;
            }

            var before = samples[index];
            var after = samples[Math.Min(index + 1, samples.Length - 1)];
            var part = Math.Clamp((timeMs - before[0]) / Math.Max(1, after[0] - before[0]), 0, 1);
            for (var column = 1; column < before.Length; column++)
            {
                sums[step][column] += before[column] + (part * (after[column] - before[column]));
            }
        }
    }
}
