using Tansu.Client;
using Tansu.Client.Operations;
using Tansu.CommandLine;
using Tansu.Tool.Admin;
using Tansu.Tool.Terminal;
using Tansu.Web.Http;

namespace Tansu.Web.WebConsole;

/// <summary>
/// Asks about the cluster's history, and undoes mistakes. The broker may work for minutes, and no request may hold a
/// turn that long. So an answer may have only the step and the id of the job, with which the page asks again.
/// </summary>
internal sealed class HistoryCalls(
    HttpRequest request, JsonAnswer answer, LocalConnection connection, ConsoleAudit audit)
{
    private bool Executes => request.Method == "POST";

    /// <summary>Describes the history and the forks.</summary>
    public Task DescribeAsync(CancellationToken cancellationToken) =>
        RunAsync(new DescribeHistory(), answer.Json.WriteFields, cancellationToken);

    /// <summary>Lists the deleted topics that can come back.</summary>
    public Task ListDeletedAsync(CancellationToken cancellationToken) => RunAsync(
        new ListDeletedTopics { SizesOf = request.Parameter("sizes") == "true" ? "" : null },
        topics => answer.Json.WriteReport("topics", topics),
        cancellationToken);

    /// <summary>Plans or sets the length of the history.</summary>
    public Task SetLengthAsync(CancellationToken cancellationToken)
    {
        long? lengthMs = request.Required("length") switch
        {
            "default" => null,
            "0" => 0,
            var text => Units.tryTime(text)?.Value
                ?? throw new FormatException(
                    "the recovery window must be a duration with a unit, such as 12h or 7d; 0; or default"),
        };
        return RunAsync(new SetHistoryLength(lengthMs, Executes), WriteChange, cancellationToken);
    }

    /// <summary>Plans or makes a topic from a deleted one, or from a topic as it was just before a time.</summary>
    public Task RestoreAsync(KafkaClient client, CancellationToken cancellationToken)
    {
        var topic = request.Required("topic");
        var name = request.Parameter("as") ?? topic;
        long? momentMs = request.Parameter("at") is null ? null : TimeOf("at").MomentMs(client.Options.TimeProvider);
        ClusterOperation<RestoredTopicReport> restore = (request.Parameter("id"), momentMs) switch
        {
            ({ } id, _) => new UndeleteById(topic, name, id, Executes),
            (_, { } atMs) when request.Parameter("withoutOffsets") == "true" =>
                new RestoreRecords(topic, name, atMs, Executes),
            _ => new RestoreTopic(topic, name, momentMs, Executes),
        };
        return RunAsync(restore, WriteChange, cancellationToken);
    }

    /// <summary>Plans or commits the offsets that a group had committed just before a time.</summary>
    public Task ResetAsync(
        KafkaClient client, OperationClient? rejoining, CancellationToken token) => AskAsync(async operations =>
    {
        // A topic that is left out is no error, so these lines get an output of their own.
        await using var notices = new JsonAnswer.FirstLines();
        var output = new CommandOutput(TextWriter.Null, notices, json: true);
        var past = new PastOffsets(client, output) { Operations = operations };
        var reset = new OffsetReset(client, answer.AsOutput(), Executes)
        {
            Past = past,
            Rejoining = rejoining,
            Previewed = PreviewedOffsets.OfReset(request),
            OnCommitted = audit.RecordResetAsync,
        };
        await reset.RunAsync(
            [request.Required("group")],
            ClusterCalls.ScopeOf(request),
            ResetTarget.NewCommittedAt(TimeOf("value")),
            token);
        answer.Json.WriteStrings("notices", notices.Lines);
    });

    private PastTime TimeOf(string parameter) => PastTime.NewJustBefore(request.Number(parameter, 0, long.MaxValue));

    private void WriteChange(object report) => answer.Json.WriteChange(Executes, report);

    private Task RunAsync<TReport>(ClusterOperation<TReport> operation, Action<object> write, CancellationToken token)
        where TReport : class => AskAsync(async operations => write(await operations.RunAsync(operation, token)));

    private async Task AskAsync(Func<OperationClient, Task> ask)
    {
        var job = request.Parameter("job") is not { } text ? Guid.NewGuid()
            : Guid.TryParse(text, out var id) ? id
            : throw new FormatException("job must be a UUID");
        try
        {
            await ask(new OperationClient(connection.AskAsync)
            {
                JobId = job,
                OnStep = static step => throw new UnfinishedException(step),
            });
        }
        catch (UnfinishedException unfinished)
        {
            answer.Json.WriteString("step", unfinished.Message);
            answer.Json.WriteString("job", job);
        }
    }

    /// <summary>Ends the client's waiting for a job. The message is the job's present step.</summary>
    private sealed class UnfinishedException(string step) : Exception(step);
}
