namespace Tansu.Broker.Core;

/// <summary>Reads a clock in the unit of Kafka's timestamps.</summary>
internal static class UnixTime
{
    /// <summary>The time in milliseconds since 1970.</summary>
    public static long NowMs(this TimeProvider clock) => clock.GetUtcNow().ToUnixTimeMilliseconds();
}
