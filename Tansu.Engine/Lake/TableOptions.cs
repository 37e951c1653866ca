using Tansu.Domain;
using Tansu.Lake;
using Tansu.Lake.Storage;

namespace Tansu.Engine.Lake;

/// <summary>The settings with which a broker writes tables.</summary>
internal sealed record TableOptions : CommonOptions
{
    /// <summary>The memory of one place. A small budget is halved between large work and small work.</summary>
    private const long UsualTurnBytes = 32 * 1024 * 1024;

    public TableOptions(CommonOptions common, LakeConnection lake, int nodeId, long memoryBytes)
        : base(common) => (Lake, NodeId, MemoryBytes) = (lake, nodeId, memoryBytes);

    public LakeConnection Lake { get; }

    /// <summary>The node of this broker.</summary>
    public int NodeId { get; }

    /// <summary>The memory for all tables.</summary>
    public long MemoryBytes { get; }

    /// <inheritdoc cref="ClusterOptions.AclPolicyOf"/>
    public Func<SecurityState, AclPolicy> AclPolicyOf { get; init; } = TableAccess.DefaultPolicy;

    /// <summary>The most turns at a time. Nearly all of them wait for the lake, and hold no rows.</summary>
    public int MostTurns => (int)Math.Clamp(LargeBytes / MemoryClaim.SmallBytes, 1, 64);

    /// <summary>The most turns at a time that hold many rows. Small turns share one more place.</summary>
    public int LargeTurns => (int)Math.Max(1, (MemoryBytes / UsualTurnBytes) - 1);

    public long TurnBytes => MemoryBytes / (LargeTurns + 1);

    /// <summary>The memory of all large turns.</summary>
    public long LargeBytes => MemoryBytes - TurnBytes;
}
