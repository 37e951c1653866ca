using Tansu.Adapters.Stores;
using Tansu.Broker.Core;

namespace Tansu.Web.Http;

/// <summary>Writes the metrics of problems and store failures.</summary>
internal static class ProblemMetrics
{
    public static void Write(PrometheusText text, ProblemSources problems)
    {
        var current = problems.Current.ToLookup(static problem => problem.Kind);
        text.Gauge("tansu_problems", "Problems detected by this broker, by kind; `tansu cluster` shows remedies.");
        foreach (var kind in problems.Kinds)
        {
            text.Sample(current[kind].Count(), ("kind", kind));
        }

        text.Gauge("tansu_problem_start_time_seconds", "Start time of each current problem, by kind and cause.");
        foreach (var same in current.SelectMany(static ofKind => ofKind.GroupBy(static one => one.Cause ?? "")))
        {
            var sinceMs = same.Min(static one => one.SinceMs) ?? 0;
            text.Sample(sinceMs / 1000, ("kind", same.First().Kind), ("cause", same.Key));
        }
    }

    public static void WriteRetries(PrometheusText text, RetryCounts retries)
    {
        text.Counter("tansu_store_retries_total", "Requests to any store that were repeated at once, by cause.");
        foreach (var (cause, name) in StoreFailure.CauseNames.Index())
        {
            text.Sample(retries.Of((FailureCause)cause), ("cause", name));
        }
    }

    public static void WriteFailures(PrometheusText text, StoreMeasures? logStore, StoreMeasures? dataStore)
    {
        text.Counter("tansu_store_failures_total", "Failed requests to the log store and the data store, by cause.");
        WriteStore("log", logStore);
        WriteStore("data", dataStore);

        void WriteStore(string store, StoreMeasures? measures)
        {
            for (var cause = 0; measures is not null && cause < StoreFailure.CauseNames.Count; cause++)
            {
                var count = measures.FailuresOf((FailureCause)cause);
                text.Sample(count, ("store", store), ("cause", StoreFailure.CauseNames[cause]));
            }
        }
    }
}
