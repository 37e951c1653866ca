using Tansu.Broker.Access;
using Tansu.Broker.Core;
using Tansu.Broker.Requests;
using Tansu.Client.Operations;
using Tansu.Codec;

namespace Tansu.Broker.Operations;

/// <summary>Checks a client's survey, and has the broker gather the answers.</summary>
internal static class SurveyWork
{
    /// <summary>The limits of closing connections.</summary>
    public static readonly JobKind Closing =
        new(16, TimeSpan.FromMilliseconds(500), "too many connections are being closed: try again");

    private const int MostWords = 16;

    /// <summary>The ACL on the cluster that a question needs, and its name in a refusal.</summary>
    public static (Operation Needed, string Subject) NeedOf(Survey survey) => survey.Question switch
    {
        _ when survey.Words.Length > MostWords || Array.Exists(survey.Words, static word => word is null) =>
            throw OperationRefusal.Of($"at most {MostWords} words may be given"),
        Survey.Problems => (Operation.Describe, "the list of problems"),
        Survey.Cost => (Operation.Describe, "the bill"),

        // Clients have users and addresses, as the audit trail does.
        Survey.Top or Survey.Connections => (Operation.DescribeConfigs, "a list of clients"),
        Survey.Support => (Operation.Alter, "a support bundle"),
        _ => throw OperationRefusal.Of(ErrorCode.InvalidRequest, "the question is not known"),
    };

    /// <inheritdoc cref="Survey"/>
    public static async Task<SurveyReport> RunAsync(
        BrokerCore broker, TopicAccess topics, RequestContext context, Survey survey)
    {
        // An idle broker knows neither whether its store is there, nor which tables have begun to fail.
        var isAway = survey.Question == Survey.Problems && !await broker.CatchUpCatalogAsync();
        var report = await broker.SurveyAsync(survey, name => topics.MayDescribe(context, name), context.ClientGone);
        if (isAway && !Array.Exists(report.Problems, static one => one.Kind == ProblemSources.StoreAway.Kind))
        {
            report.Problems = [ProblemSources.StoreAway, .. report.Problems];
        }

        await broker.Messages.HoldResponseAsync(context, [MessageBudget.ItemOf(OperationJson.Write(report))]);
        return report;
    }

    /// <inheritdoc cref="CloseConnection"/>
    public static async Task<object> CloseAsync(
        BrokerCore broker, ClusterAccess access, RequestContext context, CloseConnection close)
    {
        // The caller holds the lock of the jobs.
        await Task.Yield();
        var report = await broker.SurveyAsync(new(Survey.Close, [close.Id], 1), static _ => false, default);
        if (report.Connections is not [var closed])
        {
            throw OperationRefusal.Of(report.Missing.Length > 0
                ? $"the connection was not found, but broker {string.Join(", ", report.Missing)} has not answered"
                : "no broker has this connection: `tansu connections` lists the ids");
        }

        await access.AuditAsync(context, "connection close", [(closed.Address, $"{closed.User}, {closed.ClientId}")]);
        return closed;
    }
}
