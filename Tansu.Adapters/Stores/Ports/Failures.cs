namespace Tansu.Adapters.Stores;

/// <summary>Describes failures of background work, which reports them and goes on.</summary>
public static class Failures
{
    /// <summary>Begins the part of a log line that is safe to show where the store's own text is redacted.</summary>
    public const string CauseStart = " [cause: ";

    /// <summary>Describes a failure in one line for the operator.</summary>
    public static string Describe(Exception failure) => failure switch
    {
        StoreUnavailableException or StoreRefusedException => failure.Message + CauseOf(failure),
        TimeoutException => failure.Message,
        _ => $"{failure.GetType().Name}: {failure.Message.ReplaceLineEndings(" ")}",
    };

    /// <summary>Formats the cause of a store error as a suffix for a log line; empty if it is unknown.</summary>
    public static string CauseOf(Exception? error) => (error is null ? null : StoreFailure.Of(error)) switch
    {
        null or { Cause: FailureCause.Other, Status: null } => "",
        { RequestId: { } id } failure => $"{CauseStart}{failure.Summary}, request id {id}]",
        var failure => $"{CauseStart}{failure.Summary}]",
    };
}
