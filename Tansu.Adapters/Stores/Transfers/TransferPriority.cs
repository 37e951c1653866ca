namespace Tansu.Adapters.Stores;

/// <summary>The order in which transfers enter a <see cref="TransferWindow"/>.</summary>
public enum TransferPriority
{
    /// <summary>A commit, which never waits.</summary>
    Commit,

    /// <summary>A few records, which pass a backfill unless there are many such transfers.</summary>
    Small,

    /// <summary>Records for which a client waits.</summary>
    Client,

    /// <summary>Maintenance, tables and the standby.</summary>
    Background,
}

/// <summary>Marks the store requests of an asynchronous flow as background work.</summary>
internal static class BackgroundTraffic
{
    private static readonly AsyncLocal<bool> Ambient = new();

    /// <summary>Applies until the calling async method returns, and to all tasks that it starts.</summary>
    public static bool IsCurrent
    {
        get => Ambient.Value;
        set => Ambient.Value = value;
    }
}
