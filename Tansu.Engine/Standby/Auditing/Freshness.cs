namespace Tansu.Engine.Standby;

/// <summary>The maximum age of the observations behind a standby's status.</summary>
/// <param name="OfEnds">The age of the last read of the logs' ends.</param>
/// <param name="OfInventory">The age of the last listing of entries and objects.</param>
/// <param name="Wait">The longest wait for newer observations.</param>
public sealed record Freshness(TimeSpan OfEnds, TimeSpan OfInventory, TimeSpan Wait)
{
    /// <summary>For <c>tansu standby status</c>.</summary>
    public static Freshness Now { get; } = new(TimeSpan.Zero, TimeSpan.Zero, TimeSpan.FromSeconds(6));

    /// <summary>For <c>tansu cluster</c> and the console, which polls.</summary>
    public static Freshness Survey { get; } =
        new(TimeSpan.FromSeconds(2), TimeSpan.FromSeconds(30), TimeSpan.FromSeconds(1.5));

    /// <summary>For metrics, which are scraped even while the cluster is idle.</summary>
    public static Freshness Scrape { get; } =
        new(TimeSpan.FromSeconds(30), TimeSpan.FromMinutes(10), TimeSpan.FromSeconds(2));
}
