using Tansu.Adapters.Stores;
using Tansu.Client.Operations;

namespace Tansu.Broker.Core;

/// <summary>Turns store failures into problems, each with the remedy for its cause.</summary>
internal static class StoreProblems
{
    /// <summary>Describes failing requests, such as "Writes to the store".</summary>
    public static ProblemReport Of(string kind, string requests, StoreFailure failure, DateTimeOffset since) =>
        new ProblemReport(kind, $"{requests} are failing: {failure.Summary}.", RemedyOf(failure.Cause))
        {
            SinceMs = since.ToUnixTimeMilliseconds(),
        }.CausedBy(failure);

    /// <summary>Adds a failure's fields to a problem.</summary>
    public static ProblemReport CausedBy(this ProblemReport problem, StoreFailure? failure) => problem with
    {
        Cause = failure?.CauseName,
        Status = failure?.Status,
        ErrorCode = failure?.Code,
        RequestId = failure?.RequestId,
    };

    /// <summary>Describes a full store. Only a directory and memory keep a reserve for deletions.</summary>
    public static ProblemReport OfFull(StoreFailure failure, DiskRoom? disk)
    {
        const string Why = "Deleting records needs free space too.";
        var remedy = failure switch
        {
            { Status: not null } => $"Raise the bucket's quota, or add capacity to the storage server. {Why}",
            { Code: not null } => $"Enlarge the database's disk or plan. {Why}",
            _ => disk?.Remedy ?? RemedyOf(FailureCause.Full),
        };
        return new ProblemReport("space", "The store is full and is rejecting records.", remedy).CausedBy(failure);
    }

    private static string RemedyOf(FailureCause cause) => cause switch
    {
        FailureCause.Throttled =>
            "Raise --commit-interval to send fewer requests, or raise the store's request or connection limit.",
        FailureCause.Denied =>
            "Check the broker's credentials and permissions, and that the store exists and is writable.",
        FailureCause.Timeout => "Check the store's load and status, and whether a firewall is dropping packets.",
        FailureCause.Dns => "Check the store's host name and the broker's DNS resolver.",
        FailureCause.Tls => "Check the store's certificate, the broker's trusted CAs and its clock.",
        FailureCause.Unreachable => "Check that the store is running and reachable from the broker.",
        FailureCause.Full => "Add disk space, or raise the store's quota.",
        FailureCause.ServerError => "Check the provider's status page, or the log of the storage server or kernel.",
        _ => "See the broker log for the store's error message.",
    };
}
