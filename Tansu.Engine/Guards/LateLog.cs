using Tansu.Adapters.Stores;
using Tansu.Log;

namespace Tansu.Engine.Guards;

/// <summary>Guards a log that a broker first reads after its start.</summary>
internal static class LateLog
{
    /// <summary>
    /// Fails if the catalog has got a note since the start. A switch or a promotion opens the other logs before the
    /// catalog, and a broker that has slept until then must not write to one.
    /// </summary>
    /// <param name="last">The note in the log's last entry; null for none.</param>
    /// <param name="options">The options of the cluster's replicas.</param>
    public static async Task RequireSameStoreAsync(StandbyNote? last, ReplicaOptions options)
    {
        try
        {
            await (last is null ? Task.CompletedTask : options.CatchUpSettingsAsync());
        }
        catch (TimeoutException late)
        {
            throw new StoreUnavailableException("timed out reading the metadata log", late);
        }
    }
}
