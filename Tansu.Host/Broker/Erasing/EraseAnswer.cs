using System.Globalization;
using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Host.Access;
using Tansu.Host.History;
using Tansu.Host.Requests;
using Item = Tansu.Codec.Messages.DescribeConfigsResponse.DescribeConfigsResourceResult;
using Remain = Tansu.Domain.Remain;
using Result = Tansu.Codec.Messages.DescribeConfigsResponse.DescribeConfigsResult;

namespace Tansu.Host.Erasing;

/// <summary>
/// Starts an erasure for `tansu erase`, and reports its progress as the configurations of a DescribeConfigs resource.
/// The resource's name is an id that the client chooses. See docs/decisions/0015-erasure-stores-nothing.md.
/// </summary>
internal static class EraseAnswer
{
    /// <summary>The type of the resource. Kafka's own types are powers of two.</summary>
    public const sbyte ResourceType = 85;

    /// <summary>The configuration with the present step. An erasure that is done has none.</summary>
    public const string StepName = "step";

    /// <summary>The configuration with the number of rewritten bytes.</summary>
    public const string WrittenName = "written.bytes";

    /// <summary>The configuration with the number of deleted objects.</summary>
    public const string DeletedName = "deleted.objects";

    /// <summary>The configurations with the forks and restores that the erasure has ended, each in JSON.</summary>
    public const string EndedName = "ended.hold";

    /// <summary>The configurations with the unfinished restores of topics that an erasure gives up, in words.</summary>
    public const string RestoreName = "ended.restore";

    /// <summary>The configurations with the places that may still have deleted records, each in JSON.</summary>
    public const string RemainName = "remain";

    /// <summary>The resource that only lists restores and places. An older broker refuses its name as no id.</summary>
    public const string PlanName = "plan";

    /// <summary>The most restores, and the most places of one kind, that a response names.</summary>
    private const int MostNamed = 100;

    /// <summary>Makes the report, or the error to answer.</summary>
    public static async Task<Result> MakeAsync(ClusterAccess access, RequestContext context, string name)
    {
        var (broker, denied) = access.EnterCluster(context, Operation.Alter);
        if (broker is null)
        {
            return Answer(denied, "an erasure needs an ACL for Alter on the cluster");
        }

        if (name == PlanName)
        {
            var finding = broker.Cluster.Erasures.FindRemainsAsync();
            await ((Task)finding).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (!finding.IsCompletedSuccessfully)
            {
                return Answer(ErrorCode.PolicyViolation, "the broker cannot read the store");
            }

            var (plan, pending) = (Answer(ErrorCode.None, null), broker.Cluster.Catalog.History.PendingRestores.Values);
            plan.Configs = [.. ItemsOf(pending.Select(static one => one.RestoreSource), await finding)];
            return plan;
        }

        if (!Guid.TryParse(name, out var id))
        {
            return Answer(ErrorCode.InvalidRequest, "the name is no id of an erasure");
        }

        if (broker.Cluster.Erasures.GetOrStart(id, out var isNew) is not { } erasure)
        {
            return Answer(ErrorCode.PolicyViolation, "too many erasures are under way: try again when they have ended");
        }

        if (isNew)
        {
            await access.AuditAsync(context, "erase", [("deleted records", "")]);
        }

        var isDone = erasure.Completion.IsCompleted;
        if (isDone && !await erasure.Completion)
        {
            // A store's own words may name its user or access key, so only the log gets them.
            return Answer(ErrorCode.PolicyViolation, "some deleted records are not erased: the broker's log says why");
        }

        var result = Answer(ErrorCode.None, null);
        result.Configs =
        [
            new() { Name = StepName, Value = isDone ? null : erasure.Step },
            new() { Name = WrittenName, Value = erasure.Counts.WrittenBytes.ToString(CultureInfo.InvariantCulture) },
            new() { Name = DeletedName, Value = erasure.Counts.ObjectsDeleted.ToString(CultureInfo.InvariantCulture) },
            .. erasure.EndedHolds.Select(static hold =>
                new Item { Name = EndedName, Value = HistoryWork.ReportOf(hold).ToJson() }),
            .. ItemsOf(erasure.EndedRestores, erasure.Remains),
        ];
        return result;

        Result Answer(ErrorCode error, string? message) =>
            new() { ErrorCode = error, ErrorMessage = message, ResourceType = ResourceType, ResourceName = name };
    }

    private static IEnumerable<Item> ItemsOf(IEnumerable<string> restores, IEnumerable<Remain> remains) => remains
        .GroupBy(static one => one.RemainKind)
        .SelectMany(static all => all.Take(MostNamed + 1).Select((one, index) => new RemainReport(
            all.Key, index < MostNamed ? one.RemainPlace : $"and {all.Count() - MostNamed} more", one.RemainAdvice)))
        .Select(static report => new Item { Name = RemainName, Value = report.ToJson() })
        .Concat(restores.Take(MostNamed).Select(static one => new Item { Name = RestoreName, Value = one }));
}
