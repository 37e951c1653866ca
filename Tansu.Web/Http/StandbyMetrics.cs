using Tansu.Engine.Standby;

namespace Tansu.Web.Http;

/// <summary>Metrics of the standby. The broker that follows reports them.</summary>
internal static class StandbyMetrics
{
    /// <summary>Writes the metrics.</summary>
    public static void Write(PrometheusText text, StandbyKeeper? standby)
    {
        StandbyStatus[] own = standby is { IsFollowing: true } ? [standby.Status] : [];
        text.Gauge("tansu_standby_lag_seconds",
            "Replication lag: how long the standby has been missing acknowledged changes.");
        Array.ForEach(own, status => text.Sample(status.LagMs / 1000.0));
        text.Gauge("tansu_standby_status_age_seconds", "Time since the standby was last read and found intact.");
        if (own is [{ AgeMs: { } ageMs }])
        {
            text.Sample(ageMs / 1000.0);
        }

        text.Counter(
            "tansu_standby_copied_bytes_total", "Bytes of records and objects that were copied to the standby.");
        Array.ForEach(own, status => text.Sample(status.CopiedBytes));
    }
}
