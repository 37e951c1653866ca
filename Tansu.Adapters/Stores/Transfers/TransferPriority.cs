namespace Tansu.Adapters.Stores;

/// <summary>The order in which transfers enter a <see cref="TransferWindow"/>.</summary>
public enum TransferPriority
{
    /// <summary>A commit, which never waits.</summary>
    Commit,

    /// <summary>Records for which a client waits.</summary>
    Client,

    /// <summary>Maintenance, tables and the standby.</summary>
    Background,
}

/// <summary>Marks the store requests of an asynchronous flow as background work.</summary>
internal static class BackgroundTraffic
{
    /// <summary>A smaller read costs little to repeat.</summary>
    private const int LargeReadBytes = 256 * 1024;

    private static readonly AsyncLocal<bool> Ambient = new();
    private static readonly AsyncLocal<bool> Scanning = new();

    /// <summary>Applies until the calling async method returns, and to all tasks that it starts.</summary>
    public static bool IsCurrent
    {
        get => Ambient.Value;
        set => Ambient.Value = value;
    }

    /// <summary>Marks the flow's reads as a scan, in the same way. Its concurrent reads delay each other.</summary>
    public static void BeginScan() => Scanning.Value = true;

    /// <summary>Whether a late read should be awaited, since repeating it would only slow a scan further.</summary>
    public static bool IsWorthWaiting(long readBytes) => readBytes >= LargeReadBytes && Scanning.Value;
}
