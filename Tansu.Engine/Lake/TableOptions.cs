using Tansu.Adapters.Lake;

namespace Tansu.Engine.Lake;

/// <summary>The settings with which a broker writes tables.</summary>
internal sealed record TableOptions : CommonOptions
{
    /// <summary>The memory of one turn. A smaller budget has one smaller turn at a time.</summary>
    private const long UsualTurnBytes = 32 * 1024 * 1024;

    public TableOptions(CommonOptions common, LakeConnection lake, int nodeId, long memoryBytes)
        : base(common) => (Lake, NodeId, MemoryBytes) = (lake, nodeId, memoryBytes);

    public LakeConnection Lake { get; }

    /// <summary>The node of this broker.</summary>
    public int NodeId { get; }

    /// <summary>The memory for all tables.</summary>
    public long MemoryBytes { get; }

    /// <summary>The most turns at a time.</summary>
    public int MostTurns => (int)Math.Max(1, MemoryBytes / UsualTurnBytes);

    public long TurnBytes => MemoryBytes / MostTurns;
}
