using Tansu.Adapters.Stores;

namespace Tansu.Engine.Standby;

/// <summary>The state of the following, as the broker that does it has last told.</summary>
/// <param name="MomentMs">
/// The standby has all that was acknowledged before this time, in milliseconds since 1970; 0 if none is known.
/// </param>
/// <param name="LagMs">The time for which the standby has lacked something, in milliseconds.</param>
/// <param name="CopiedBytes">The bytes of records and objects that this broker has copied since its start.</param>
/// <param name="IsCopying">Whether whole states and their objects are being copied.</param>
/// <param name="Problem">The failure of the last round or audit, without secrets; empty for none.</param>
public sealed record StandbyStatus(long MomentMs, long LagMs, long CopiedBytes, bool IsCopying, string Problem)
{
    /// <summary>The <see cref="Problem"/> while the standby is not at fault.</summary>
    public const string PrimaryFails = "Replication is paused until the primary store recovers.";

    /// <summary>The time since the standby was last read and found intact, in milliseconds; null if unknown.</summary>
    public long? AgeMs { get; init; }

    /// <summary>The store failure behind the problem, if any. Only the replicating broker knows it.</summary>
    public StoreFailure? Failure { get; init; }

    /// <summary>Whether this broker's last audit could not read a store.</summary>
    public bool IsUnreadable { get; init; }

    /// <summary>
    /// Whether the stores have diverged, or await their first comparison. Rows of the open store's branch would stay in
    /// a table after a promotion of the standby.
    /// </summary>
    internal bool PausesTables { get; init; }

    /// <summary>The address of the standby, in a status from another broker.</summary>
    internal string? Address { get; init; }
}
