using Tansu.Adapters.Stores;
using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Applies <see cref="SpacePlan"/> to one maintenance run. Every step asks before it copies records, and leaves the
/// rest for a later run.
/// </summary>
internal sealed class SpaceLimit(CompactorOptions options)
{
    /// <summary>Whether the run may use the headroom, because it deletes the originals itself.</summary>
    public bool IsLifted { get; set; }

    /// <summary>Whether a configured recovery window or a fork keeps the originals even when space is low.</summary>
    public bool IsRetained { get; set; }

    /// <summary>The number of copies that this run has postponed.</summary>
    public int Postponed { get; private set; }

    /// <summary>The disk that receives the segments; null if there is no limit.</summary>
    private DiskRoom? Disk => IsLifted || options.HasDataStore ? null : options.Disk;

    private TimeSpan KeptFor => TimeSpan.FromTicks(Math.Max(options.Grace.Ticks, options.History().Ticks));

    /// <summary>Sets <see cref="IsRetained"/> from the cluster's settings and pins.</summary>
    public async Task FindRetentionAsync(CancellationToken cancellationToken)
    {
        IsRetained = options.IsHistorySet();
        if (!IsRetained && Disk is not null)
        {
            IsRetained = (await options.ListHoldsAsync(false, cancellationToken)).Length > 0;
        }
    }

    /// <summary>Whether this many bytes may be copied now.</summary>
    public bool Fits(long bytes)
    {
        if (bytes == 0 || Disk is not { } disk)
        {
            return true;
        }

        var (totalBytes, freeBytes, headroomBytes) = disk.MeasureSizes();
        var copiedBytes = options.Copies.BytesAt(options.TimeProvider.GetUtcNow(), KeptFor);
        return bytes <= SpacePlan.copyBytes(IsRetained, totalBytes, freeBytes, headroomBytes, copiedBytes);
    }

    /// <summary>Like <see cref="Fits"/>, but counts a copy that does not fit as postponed.</summary>
    public bool Admits(long bytes)
    {
        if (Fits(bytes))
        {
            return true;
        }

        Postponed++;
        return false;
    }

    /// <inheritdoc cref="SpacePlan.portionBytes"/>
    public long MeasurePortion() => Disk?.MeasureSizes() is var (totalBytes, freeBytes, headroomBytes)
        ? SpacePlan.portionBytes(IsRetained, totalBytes, freeBytes, headroomBytes)
        : long.MaxValue;

    /// <summary>Counts a segment that is being written. For any thread.</summary>
    public void Count(long bytes)
    {
        if (Disk is not null)
        {
            options.Copies.Add(bytes, options.TimeProvider.GetUtcNow(), KeptFor);
        }
    }
}
