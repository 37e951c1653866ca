namespace Tansu.Adapters.Stores;

/// <summary>Describes failures of background work, which reports them and goes on.</summary>
internal static class Failures
{
    /// <summary>Describes a failure in one line for the operator.</summary>
    public static string Describe(Exception failure) => failure is StoreUnavailableException or StoreRefusedException or TimeoutException
        ? failure.Message
        : $"{failure.GetType().Name}: {failure.Message.ReplaceLineEndings(" ")}";
}
