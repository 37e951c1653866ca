using Tansu.Adapters.Stores;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>A log is not open, or has changed its role. The broker has to find the store with the cluster.</summary>
/// <param name="role">The log's role.</param>
/// <param name="otherUrl">The other store, without secrets.</param>
public sealed class ClusterMovedException(StoreRole role, string otherUrl)
    : StoreRefusedException($"this store {Describe(role, otherUrl)}. " + (role == StoreRole.Promoting
        ? "Run `tansu promote` again."
        : "Specify that store with --standby-store, and the broker will use whichever is the primary."))
{
    /// <summary>The log's role.</summary>
    public StoreRole Role => role;

    /// <summary>The other store, without secrets.</summary>
    public string OtherUrl => otherUrl;

    /// <summary>Describes a role, as words that follow the name of a store.</summary>
    public static string Describe(StoreRole role, string otherUrl) => role switch
    {
        StoreRole.Following => $"is a standby of {otherUrl}",
        StoreRole.Closed => $"was closed by a switchover to {otherUrl}",
        StoreRole.Fenced => $"was fenced by a failover to {otherUrl}",
        StoreRole.Promoting => "has an unfinished failover",
        _ => "is the primary",
    };
}

/// <summary>A command was sent to a broker that only reads a standby. The command has not taken effect.</summary>
public sealed class ReadOnlyStoreException() : StoreUnavailableException(Reason)
{
    /// <summary>The explanation for clients.</summary>
    public const string Reason =
        "This store is a read-only standby. Connect to a broker on the primary store, or run `tansu promote`.";
}
