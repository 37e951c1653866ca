using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Restoring;

/// <summary>The settings that give the history its length.</summary>
/// <param name="Usual">The length unless one is set.</param>
/// <param name="Most">The longest time for which the history or a fork keeps deleted records.</param>
/// <param name="StoreForgets">Whether the store keeps no records, and so no history.</param>
/// <param name="Disk">The room on the disk of a directory; null for other stores.</param>
internal sealed record HistoryLimits(TimeSpan Usual, TimeSpan Most, bool StoreForgets, DiskRoom? Disk)
{
    /// <summary>The time for which a cluster keeps its past.</summary>
    public TimeSpan LengthOf(CatalogState catalog) => TimeSpan.FromTicks(Math.Min(WantedOf(catalog).Ticks, Most.Ticks));

    /// <summary>The time that was set, or the default.</summary>
    public TimeSpan WantedOf(CatalogState catalog) =>
        StoreForgets ? TimeSpan.Zero
        : catalog.History.KeptMs.TryGet(out var keptMs) ? TimeSpan.FromMilliseconds(keptMs)
        : Disk is { Level: > RoomLevel.Ample } ? TimeSpan.Zero
        : Usual;
}
