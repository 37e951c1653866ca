using Tansu.Broker.Advice;
using Tansu.Broker.Core;
using Tansu.Broker.Login;
using Tansu.Broker.Network;
using Tansu.Broker.Usage;
using Tansu.Client.Operations;
using Tansu.Log;
using Tansu.Web.WebConsole;

namespace Tansu.Web.Surveys;

/// <summary>Answers surveys for this broker alone. Safe for any thread.</summary>
internal sealed class LocalReports(
    ProblemSources sources,
    ClientAdvice advice,
    BrokerUsage usage,
    StateBudget state,
    KafkaListeners listeners,
    TrafficCosts traffic,
    SupportFacts support)
{
    /// <summary>Begins the ids of connections, so that an id never names a connection of another process.</summary>
    private readonly string _process = Guid.NewGuid().ToString("N")[..6];

    /// <summary>The users whose logins keep failing.</summary>
    public required FailedLogins FailedLogins { get; init; }

    /// <summary>Makes the report of this broker, under the given name.</summary>
    public async Task<SurveyReport> AnswerAsync(SurveyQuestion question, string name)
    {
        var problems = sources.Current.Select(
            problem => problem.Kind == KnownProblems.OfTables ? problem : problem with { Brokers = [name] });
        var report = question switch
        {
            SurveyQuestion.Problems => new()
            {
                Problems = [.. problems],
                SlowClients = [.. state.IsLastingLarge ? MemoryFillers() : [], .. FailingUsers(), .. advice.Current()],
            },
            SurveyQuestion.Top top => new()
            {
                Usage = SurveySums.Busiest(
                    usage.Rates().Where(row => Fits(top.Words, row.Name, row.User, row.Host)), top.Order),
                MeasuredMs = (long)usage.Window.TotalMilliseconds,
            },
            SurveyQuestion.Connections list => ListConnections(list, name),
            SurveyQuestion.Close close => Close(close.Id, name),
            SurveyQuestion.Warnings => new() { Warnings = RecentWarnings.OfProcess.Report(name) },
            SurveyQuestion.Fetches => new()
            {
                FetchAgesMs = usage.Fetches.AgesMs(),
                FetchesWatchedMs = usage.Fetches.WatchedMs,
            },
            SurveyQuestion.Cost => traffic.Report(),
            SurveyQuestion.Support => new() { Problems = [.. problems], Support = [await support.ReportAsync(name)] },
            _ => throw new ArgumentOutOfRangeException(nameof(question)),
        };
        return report with { Brokers = [name] };
    }

    /// <summary>Whether each word is in one of a row's texts.</summary>
    private static bool Fits(string[] words, params string?[] texts) => Array.TrueForAll(
        words, word => Array.Exists(texts, text => text?.Contains(word, StringComparison.OrdinalIgnoreCase) == true));

    private IEnumerable<SlowClientReport> MemoryFillers() =>
        from creations in usage.TopCreators
        group $"{creations.Count} {creations.Things}" by creations.Client into counts
        select new SlowClientReport(
            counts.Key.Id,
            counts.Key.Software,
            $"of {counts.Key.User} at {counts.Key.Address} may be filling the brokers' memory: "
            + $"it has created about {string.Join(", ", counts)}.",
            "Make it reuse its producers, group ids and topics, or raise --memory-limit on all brokers.");

    private IEnumerable<SlowClientReport> FailingUsers() =>
        from failures in FailedLogins.Top()
        select new SlowClientReport(
            failures.User is "" ? "(unknown)" : $"User:{BrokerUsage.Cut(failures.User)}",
            "failed logins",
            $"keeps failing to authenticate: {failures.Count} attempts, the last from {failures.Address}.",
            failures.User is ""
                ? "Check its username, token and SASL mechanism. The broker's log has the reason."
                : "Give the application the user's current password.");

    private SurveyReport ListConnections(SurveyQuestion.Connections list, string name)
    {
        ConnectionReport[] fitting =
        [
            .. listeners.Connections.Select(connection => ReportOf(connection, name))
                .Where(one => Fits(
                    list.Words, one.Id, one.Address, one.User, one.ClientId, one.Software, one.LastRequest)),
        ];
        return new() { Connections = SurveySums.Latest(fitting, list.Count), ConnectionCount = fitting.Length };
    }

    private SurveyReport Close(string id, string name)
    {
        if (listeners.Connections.FirstOrDefault(one => IdOf(one) == id) is not { } found)
        {
            return new();
        }

        found.Wire.Abort();
        return new() { Connections = [ReportOf(found, name)] };
    }

    private string IdOf(Connection connection) => $"{_process}-{connection.Id}";

    private ConnectionReport ReportOf(Connection connection, string name)
    {
        var (info, age) = (connection.Info, connection.Wire.Age);
        return new(
            IdOf(connection),
            name,
            info.RemoteAddress,
            info.Listener,
            BrokerUsage.Cut(info.Principal).ToString(),
            info.Sender?.ClientId,
            info.NamesSoftware ? info.Software : null,
            (long)age.TotalMilliseconds,
            info.LastApi,
            (long)(info.LastRequestAt == 0 ? age : info.TimeProvider.GetElapsedTime(info.LastRequestAt))
                .TotalMilliseconds);
    }
}
