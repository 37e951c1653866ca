using System.Globalization;
using Tansu.Client;
using Tansu.Client.Operations;
using Tansu.CommandLine;
using Tansu.Tool.Terminal;
using static Tansu.Tool.Terminal.ValueText;

namespace Tansu.Tool.OnCall;

/// <summary>Runs `tansu top`, `tansu connections`, `tansu cost` and `tansu support-bundle`.</summary>
internal sealed class SurveyCommands(OperationClient operations, CommandOutput output)
{
    private static readonly string[] RateHeadings =
        ["REQUESTS", "IN", "OUT", "RECORDS IN", "RECORDS OUT", "ERRORS", "THROTTLED"];

    /// <summary>Runs a task.</summary>
    /// <exception cref="KafkaClientException">The broker refuses, or is not Tansu.</exception>
    public async Task RunAsync(SurveyTask task, CancellationToken cancellationToken)
    {
        switch (task)
        {
            case SurveyTask.ShowTop top:
                WriteTop(await AskAsync(new SurveyQuestion.Top(top.words, top.count, top.order), cancellationToken));
                break;
            case SurveyTask.ListConnections list:
                WriteConnections(
                    await AskAsync(new SurveyQuestion.Connections(list.words, list.count), cancellationToken));
                break;
            case SurveyTask.EndConnection end:
                var closed = await operations.RunAsync(new CloseConnection(end.id), cancellationToken);
                output.Line($"Closed the connection of {closed.User} from {closed.Address}. The client may reconnect: "
                    + "throttle it with `tansu quota set`, or block it with `tansu acl create --deny`.");
                output.Document(json => json.WriteReport("closed", closed));
                break;
            case SurveyTask.ShowCost cost:
                new Bill(await AskAsync(new SurveyQuestion.Cost(), cancellationToken), cost.prices)
                    .Write(output, cost.force);
                break;
            case SurveyTask.WriteSupportBundle bundle:
                SupportBundle.Write(
                    await AskAsync(new SurveyQuestion.Support(), cancellationToken), bundle.file, output);
                break;
        }
    }

    private static string Rate(double rate) => rate.ToString(rate < 10 ? "0.##" : "0", CultureInfo.InvariantCulture);

    private static string?[] RatesOf(UsageReport row) =>
    [
        Rate(row.Requests),
        SizeOf((long)row.BytesIn),
        SizeOf((long)row.BytesOut),
        Rate(row.RecordsIn),
        Rate(row.RecordsOut),
        Rate(row.Errors),
        row.ThrottleMs > 0 ? Age(row.ThrottleMs) : null,
    ];

    private async Task<SurveyReport> AskAsync(SurveyQuestion question, CancellationToken cancellationToken)
    {
        var report = await operations.RunAsync(question.ToWire(), cancellationToken);
        if (report.Missing.Length > 0)
        {
            output.Notice(SurveyText.LeftOut(report));
        }

        return report;
    }

    private void WriteTop(SurveyReport report)
    {
        var rows = report.Usage.ToLookup(static row => row.Kind);
        output.Line($"rates per second on {SurveyText.Brokers(report)}, over the last {Age(report.MeasuredMs)}");
        WriteTable("client", ["CLIENT", "USER", "HOST"]);
        WriteTable("user", ["USER"]);
        WriteTable("topic", ["TOPIC"]);
        output.Document(json =>
        {
            json.WriteBrokers(report);
            json.WriteNumber("measuredMs", report.MeasuredMs);
            json.WriteReport("clients", rows["client"].ToArray());
            json.WriteReport("users", rows["user"].ToArray());
            json.WriteReport("topics", rows["topic"].ToArray());
        });

        void WriteTable(string kind, string[] headings)
        {
            var table = new TextTable([.. headings, .. RateHeadings]);
            foreach (var row in rows[kind])
            {
                table.Add([.. new[] { row.Name, row.User, row.Host }[..headings.Length], .. RatesOf(row)]);
            }

            if (!table.IsEmpty)
            {
                output.Line();
                output.Table(table);
            }
        }
    }

    private void WriteConnections(SurveyReport report)
    {
        var table = new TextTable("ID", "BROKER", "ADDRESS", "USER", "CLIENT", "SOFTWARE", "AGE", "LAST REQUEST");
        foreach (var one in report.Connections)
        {
            var last = one.LastRequest is null ? null : $"{one.LastRequest}, {Age(one.IdleMs)} ago";
            table.Add(one.Id, one.Broker, one.Address, one.User, one.ClientId, one.Software, Age(one.AgeMs), last);
        }

        output.Table(table);
        output.Line(
            $"{report.Connections.Length} of {report.ConnectionCount} connections on {SurveyText.Brokers(report)}");
        output.Document(json =>
        {
            json.WriteBrokers(report);
            json.WriteNumber("count", report.ConnectionCount);
            json.WriteReport("connections", report.Connections);
        });
    }
}
