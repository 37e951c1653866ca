using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Engine.Restoring;
using Tansu.Host.Access;
using Tansu.Host.Requests;
using Tansu.Log;
using Item = Tansu.Codec.Messages.DescribeConfigsResponse.DescribeConfigsResourceResult;
using Result = Tansu.Codec.Messages.DescribeConfigsResponse.DescribeConfigsResult;

namespace Tansu.Host.History;

/// <summary>Answers a <see cref="HistoryQuery"/> with its progress, and at last with its reports.</summary>
internal static class HistoryAnswer
{
    /// <summary>A request waits this long for its job, so that quick jobs need one request.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromMilliseconds(250);

    /// <summary>Makes the progress or the reports, or the error to answer.</summary>
    public static async Task<Result> MakeAsync(
        ClusterAccess access,
        RequestContext context,
        DescribeConfigsRequest.DescribeConfigsResource resource,
        CancellationToken cancellationToken)
    {
        // A client that may delete a topic has to know whether that can be undone.
        if (resource.ConfigurationKeys is [var asked]
            && HistoryQuery.Parse(asked) is { Action: HistoryQuery.GetLength })
        {
            var length = new HistoryLengthReport((long)access.HistoryLength.TotalMilliseconds);
            return Answer(ErrorCode.None, null, new Item { Name = HistoryQuery.ReportName, Value = length.ToJson() });
        }

        // The past has all topics and groups. A client with this permission can give itself any other.
        var (broker, denied) = access.EnterCluster(context, Operation.Alter);
        if (broker is null)
        {
            return Answer(denied, "the history needs an ACL for Alter on the cluster");
        }

        if (!Guid.TryParse(resource.ResourceName, out var id)
            || resource.ConfigurationKeys is not [var key]
            || HistoryQuery.Parse(key) is not { } query)
        {
            return Answer(ErrorCode.InvalidRequest, "the name is no id, or the key is no query about the history");
        }

        var work = new HistoryWork(broker, access.SubmitterFor(context), query);
        var jobKey = $"{id} {key}";
        if (broker.HistoryJobs.GetOrStart(jobKey, query.Executes, work.RunAsync) is not { } job)
        {
            return Answer(ErrorCode.PolicyViolation, "too many requests read the history: try again later");
        }

        await ((Task)job.Reports).WaitAsync(Patience, access.TimeProvider, cancellationToken)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!job.Reports.IsCompleted)
        {
            return Answer(ErrorCode.None, null, new Item { Name = HistoryQuery.StepName, Value = job.Step });
        }

        // Remember only changes, so that a request whose response was lost does not make them again.
        if (!query.Executes)
        {
            broker.HistoryJobs.Forget(jobKey);
        }

        if (!job.Reports.IsCompletedSuccessfully)
        {
            return Answer(ErrorCode.PolicyViolation, Explain(broker, query, job.Reports.Exception?.InnerException));
        }

        var reports = await job.Reports;
        await access.Messages.HoldResponseAsync(
            context,
            reports.Select(static report => MessageBudget.ItemBytes + MessageBudget.BytesOf(report)),
            cancellationToken);
        return Answer(
            ErrorCode.None,
            null,
            Array.ConvertAll(reports, static report => new Item { Name = HistoryQuery.ReportName, Value = report }));

        Result Answer(ErrorCode error, string? message, params Item[] items) => new()
        {
            ErrorCode = error,
            ErrorMessage = message,
            ResourceType = resource.ResourceType,
            ResourceName = resource.ResourceName,
            Configs = items,
        };
    }

    private static string Explain(Broker broker, HistoryQuery query, Exception? failure)
    {
        if (failure is null or RestoreException or StateFullException or EntryTooLargeException)
        {
            return failure?.Message ?? "the broker stops";
        }

        // A store's own words may name its user or access key, so only the log gets them.
        broker.Log.Warning("Cannot work on the history: {Kind:l}: {Reason:l}", failure.GetType().Name, failure.Message);
        return query.Executes
            ? "the broker has failed: its log says why, and `tansu audit` shows whether the change was made"
            : "the broker cannot read the history: its log says why";
    }
}
