using Tansu.Broker.Usage;
using Tansu.Client.Operations;

namespace Tansu.Web.Surveys;

/// <summary>Makes one report of the reports of several brokers.</summary>
internal static class SurveySums
{
    /// <summary>The most clients, users and topics that a report has of each.</summary>
    private const int MostBusy = 200;

    private const int MostConnections = 1000;
    private const int MaxWarnings = 200;

    /// <summary>Adds reports up, and leaves out the topics that the client may not see.</summary>
    public static SurveyReport Of(SurveyQuestion question, SurveyReport[] all, Func<string, bool> showsTopic) => new()
    {
        Brokers = InOrder(all.SelectMany(static one => one.Brokers)),
        Missing = InOrder(all.SelectMany(static one => one.Missing)),
        Problems =
        [
            .. all.SelectMany(static one => one.Problems).GroupBy(static one => one.Text).Select(
                static same => same.First() with
                {
                    Brokers = InOrder(same.SelectMany(static one => one.Brokers)),
                    SinceMs = same.Min(static one => one.SinceMs),
                }),
        ],
        StandbyLagMs = all.Max(static one => one.StandbyLagMs),
        Lost =
        [
            .. all.SelectMany(static one => one.Lost)
                .OrderBy(static one => one.SinceMs)
                .ExceptBy(all.SelectMany(static one => one.Brokers), static one => one.Broker),
        ],
        RoundTrips =
        [
            .. all.SelectMany(static one => one.RoundTrips)
                .OrderBy(static one => one.Broker.Length)
                .ThenBy(static one => one.Broker, StringComparer.Ordinal),
        ],
        Warnings =
        [
            .. all.SelectMany(static one => one.Warnings).OrderByDescending(static one => one.TimeMs).Take(MaxWarnings),
        ],
        SlowClients =
        [
            .. all.SelectMany(static one => one.SlowClients)
                .DistinctBy(static one => (one.ClientId, one.Software))
                .OrderBy(static one => one.ClientId, StringComparer.Ordinal),
        ],
        Usage = question is not SurveyQuestion.Top top ? [] : Busiest(
            all.SelectMany(static one => one.Usage)
                .GroupBy(static row => new { row.Kind, row.Name, row.User, row.Host }, static (_, rows) => Sum(rows))
                .Where(row => row.Kind != "topic" || row.Name == TallyTable.Others || showsTopic(row.Name)),
            top.Order,
            top.Count),
        FetchAgesMs = all.SelectMany(static one => one.FetchAgesMs)
            .GroupBy(static one => one.Key, static one => one.Value)
            .ToDictionary(static ages => ages.Key, static ages => ages.Min()),
        FetchesWatchedMs = all.Min(static one => one.FetchesWatchedMs),
        Connections = Latest(
            all.SelectMany(static one => one.Connections),
            question is SurveyQuestion.Connections list ? list.Count : MostConnections),
        ConnectionCount = all.Sum(static one => one.ConnectionCount),
        Costs =
        [
            .. all.SelectMany(static one => one.Costs).GroupBy(static one => one.Item).Select(
                static same => same.First() with { Quantity = same.Sum(static one => one.Quantity) }),
        ],
        Savings =
        [
            .. all.SelectMany(static one => one.Savings).GroupBy(static one => one.Setting).Select(
                static same => same.First() with { Quantity = same.Sum(static one => one.Quantity) }),
        ],
        MeasuredMs = all.Where(static one => one.Brokers.Length > 0).Min(static one => one.MeasuredMs),
        Support = [.. all.SelectMany(static one => one.Support)],
    };

    /// <summary>Keeps the rows of each kind that have the highest rate.</summary>
    public static UsageReport[] Busiest(IEnumerable<UsageReport> rows, string order, int count = MostBusy) =>
    [
        .. rows.OrderByDescending(row => RateOf(row, order))
            .ThenByDescending(static row => row.Requests)
            .GroupBy(static row => row.Kind)
            .SelectMany(ofKind => ofKind.Take(Math.Min(count, MostBusy))),
    ];

    /// <summary>Keeps the connections with the newest requests.</summary>
    public static ConnectionReport[] Latest(IEnumerable<ConnectionReport> connections, int count) =>
        [.. connections.OrderBy(static one => one.IdleMs).Take(Math.Min(count, MostConnections))];

    private static double RateOf(UsageReport row, string order) => order switch
    {
        "requests" => row.Requests,
        "bytes-in" => row.BytesIn,
        "bytes-out" => row.BytesOut,
        "records-in" => row.RecordsIn,
        "records-out" => row.RecordsOut,
        "errors" => row.Errors,
        "throttled" => row.ThrottleMs,
        _ => row.BytesIn + row.BytesOut,
    };

    private static string[] InOrder(IEnumerable<string> names) =>
        [.. names.OrderBy(static name => name.Length).ThenBy(static name => name, StringComparer.Ordinal)];

    private static UsageReport Sum(IEnumerable<UsageReport> rows)
    {
        double Total(Func<UsageReport, double> rate) => Math.Round(rows.Sum(rate), 2);
        return rows.First() with
        {
            Requests = Total(static row => row.Requests),
            BytesIn = Total(static row => row.BytesIn),
            BytesOut = Total(static row => row.BytesOut),
            RecordsIn = Total(static row => row.RecordsIn),
            RecordsOut = Total(static row => row.RecordsOut),
            Errors = Total(static row => row.Errors),
            ThrottleMs = rows.Max(static row => row.ThrottleMs),
        };
    }
}
