using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Standby;

/// <summary>The reason why a broker leaves its store and opens the cluster again.</summary>
/// <param name="Role">The store's new role.</param>
/// <param name="OtherUrl">The other store, without secrets.</param>
public sealed record StoreMove(StoreRole Role, string OtherUrl)
{
    /// <summary>The standby that was emptied or restored while this broker read it; otherwise null.</summary>
    public StorePlace? Replaced { get; init; }

    /// <summary>Describes the change, as words that follow the name of the store.</summary>
    public string Change => Replaced is null
        ? ClusterMovedException.Describe(Role, OtherUrl)
        : "was emptied or replaced; clients wait until it is a complete standby again";

    /// <summary>Waits until a cluster ends. Returns the move that a job has decided, or a replica has read.</summary>
    internal static async Task<StoreMove?> AwaitAsync(Task cluster, Task<StoreMove>? decided)
    {
        try
        {
            await cluster;
            return decided is { IsCompleted: true } ? await decided : null;
        }
        catch (ClusterMovedException read)
        {
            return new StoreMove(read.Role, read.OtherUrl);
        }
    }
}
