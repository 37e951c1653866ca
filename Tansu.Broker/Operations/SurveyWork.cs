using Tansu.Broker.Access;
using Tansu.Broker.Core;
using Tansu.Broker.Requests;
using Tansu.Client.Operations;
using Tansu.Codec;

namespace Tansu.Broker.Operations;

/// <summary>Checks a client's survey, and has the broker gather the answers.</summary>
internal sealed class SurveyWork(ISurveyor? surveyor, TopicAccess topics, RequestContext context)
{
    /// <summary>The limits of closing connections.</summary>
    public static readonly JobKind Closing =
        new(16, TimeSpan.FromMilliseconds(500), "too many connections are being closed: try again");

    private const int MostWords = 16;
    private const string Unknown = "unknown diagnostic query";

    private ISurveyor Brokers => surveyor ?? throw OperationRefusal.Of(
        ErrorCode.UnsupportedVersion, "an in-process test broker does not support diagnostic queries");

    /// <summary>Validates a client's survey, and returns its question.</summary>
    public static SurveyQuestion QuestionOf(Survey survey) =>
        survey.Words.Length > MostWords || Array.Exists(survey.Words, static word => word is null)
            ? throw OperationRefusal.Of($"at most {MostWords} words may be given")
            : SurveyQuestion.FromWire(survey) ?? throw OperationRefusal.Of(ErrorCode.InvalidRequest, Unknown);

    /// <summary>The ACL on the cluster that a question needs, and its name in a refusal.</summary>
    public static (Operation Needed, string Subject) NeedOf(SurveyQuestion question) => question switch
    {
        SurveyQuestion.Problems => (Operation.Describe, "listing problems"),
        SurveyQuestion.Cost => (Operation.Describe, "a cost estimate"),

        // Clients have users and addresses, as the audit trail does.
        SurveyQuestion.Top or SurveyQuestion.Connections => (Operation.DescribeConfigs, "listing clients"),
        SurveyQuestion.Support => (Operation.Alter, "a support bundle"),
        _ => throw OperationRefusal.Of(ErrorCode.InvalidRequest, Unknown),
    };

    /// <summary>Asks all brokers, within the memory for responses.</summary>
    public async Task<SurveyReport> RunAsync(SurveyQuestion question)
    {
        var report = question is SurveyQuestion.Problems
            ? await Brokers.DiagnoseAsync()
            : await Brokers.AskAsync(question, name => topics.MayDescribe(context, name), context.ClientGone);
        if (report.SlowClients.Length > 0 && !topics.MayListClients(context))
        {
            report.SlowClients = [];
        }

        await topics.Messages.HoldResponseAsync(context, [MessageBudget.ItemOf(OperationJson.Write(report))]);
        return report;
    }

    /// <inheritdoc cref="CloseConnection"/>
    public async Task<object> CloseAsync(CloseConnection close)
    {
        // The caller holds the lock of the jobs.
        await Task.Yield();
        var report = await Brokers.AskAsync(new SurveyQuestion.Close(close.Id), static _ => false, default);
        if (report.Connections is not [var closed])
        {
            throw OperationRefusal.Of(report.Missing.Length > 0
                ? $"the connection was not found, but broker {string.Join(", ", report.Missing)} did not respond"
                : "no broker has this connection: `tansu connections` lists the ids");
        }

        await topics.AuditAsync(context, "connection close", [(closed.Address, $"{closed.User}, {closed.ClientId}")]);
        return closed;
    }
}
