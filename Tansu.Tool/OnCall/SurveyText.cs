using System.Text.Json;
using Tansu.Client.Operations;
using Tansu.Codec.Text;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.OnCall;

/// <summary>Says which brokers a survey covers, and lists its problems.</summary>
internal static class SurveyText
{
    public static string Brokers(SurveyReport report) =>
        report.Brokers.Length == 1 ? "1 broker" : $"{report.Brokers.Length} brokers";

    public static string LeftOut(SurveyReport report) =>
        $"not included: broker {ValueText.Listed(report.Missing)} (no inter-broker connection, no response, or an "
        + "older version)";

    public static void WriteBrokers(this Utf8JsonWriter json, SurveyReport report)
    {
        json.WriteStrings("brokers", report.Brokers);
        json.WriteStrings("missingBrokers", report.Missing);
    }

    /// <summary>Writes how current the standby and the backup are, as far as the brokers know.</summary>
    public static void WriteCopies(CommandOutput output, SurveyReport report, TimeProvider clock)
    {
        if (report.StandbyLagMs is { } lagMs)
        {
            output.Line($"standby lag {ValueText.Age(lagMs)}");
        }

        if (report.LastBackupMs is { } backupMs)
        {
            var age = ValueText.Age(clock.GetUtcNow().ToUnixTimeMilliseconds() - backupMs);
            output.Line(
                backupMs == 0 ? "no backup recorded" : $"last backup {age} ago, as of {HistoryText.Moment(backupMs)}");
        }
    }

    /// <summary>Writes each broker's round trip to the store.</summary>
    public static void WriteRoundTrips(CommandOutput output, SurveyReport report)
    {
        var times = report.RoundTrips.Select(static one => FormattableString.Invariant(
            $"{one.Ms:0.#} ms from broker {one.Broker}{(one.Distant ? " (distant)" : "")}"));
        if (report.RoundTrips.Length > 0)
        {
            output.Line($"round trip to the store: {string.Join(", ", times)}");
        }
    }

    /// <summary>Writes each problem with its cure.</summary>
    public static void WriteProblems(CommandOutput output, SurveyReport report)
    {
        var count = report.Problems.Length switch { 0 => "no problems", 1 => "1 problem", var n => $"{n} problems" };
        output.Line($"{count} on {Brokers(report)}{(report.Missing.Length > 0 ? $"; {LeftOut(report)}" : "")}");
        foreach (var problem in report.Problems)
        {
            var place = problem.Brokers.Length > 0 ? $" on broker {ValueText.Listed(problem.Brokers)}" : "";
            var since = problem.SinceMs is { } sinceMs ? $" since {HistoryText.Moment(sinceMs)}" : "";
            var request = problem.RequestId is null ? "" : $" Request id: {problem.RequestId}";
            output.Line($"  {problem.Kind}{place}{since}: {problem.Text}{request}");
            output.Line($"    {problem.Cure}");
        }

        foreach (var lost in report.Lost)
        {
            output.Line($"broker {lost.Broker}: {lost.State}, last seen {HistoryText.Moment(lost.SinceMs)}");
        }

        foreach (var client in report.SlowClients)
        {
            output.Line(ControlCharacters.EscapeLine($"client {client.ClientId} ({client.Software}) {client.Text}"));
            output.Line($"    {client.Cure}");
        }
    }
}
