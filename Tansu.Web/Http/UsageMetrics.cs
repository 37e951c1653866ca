using Tansu.Broker.Usage;

namespace Tansu.Web.Http;

/// <summary>Metrics by topic and by user. Their tables bound the number of series.</summary>
internal static class UsageMetrics
{
    /// <summary>Writes the counters that are above 0.</summary>
    public static void Write(PrometheusText text, BrokerUsage usage)
    {
        Counter(Counted.Requests, "tansu_topic_requests_total", "tansu_user_requests_total", "Requests");
        Counter(Counted.BytesIn, "tansu_topic_in_bytes_total", "tansu_user_in_bytes_total", "Bytes from clients");
        Counter(Counted.BytesOut, "tansu_topic_out_bytes_total", "tansu_user_out_bytes_total", "Bytes to clients");
        Counter(Counted.RecordsIn, "tansu_topic_in_records_total", "tansu_user_in_records_total", "Records produced");
        Counter(Counted.RecordsOut, "tansu_topic_out_records_total", "tansu_user_out_records_total", "Records fetched");
        Counter(Counted.Errors, "tansu_topic_errors_total", "tansu_user_errors_total", "Error codes in responses");
        Counter(Counted.Throttled, "tansu_topic_throttled_total", "tansu_user_throttled_total", "Throttled requests");

        void Counter(Counted counted, string ofTopics, string ofUsers, string help)
        {
            Samples(text.Counter(ofTopics, $"{help}, by topic."), usage.Topics, "topic", counted);
            Samples(text.Counter(ofUsers, $"{help}, by user."), usage.Users, "user", counted);
        }
    }

    /// <summary>Writes the clients that create the most, but only while the state's memory is filling.</summary>
    public static void WriteCreators(PrometheusText text, BrokerUsage usage, bool isFilling)
    {
        text.Gauge("tansu_state_created",
            "Producers, groups or partitions created by the client that creates the most.");
        foreach (var (things, client, count) in isFilling ? usage.TopCreators : [])
        {
            text.Sample(count, ("kind", things), ("client", client.Id), ("user", client.User));
        }
    }

    private static void Samples(PrometheusText metric, TallyTable table, string label, Counted counted)
    {
        foreach (var tally in table.All.Where(one => one[counted] > 0))
        {
            metric.Sample(tally[counted], (label, tally.Name));
        }
    }
}
