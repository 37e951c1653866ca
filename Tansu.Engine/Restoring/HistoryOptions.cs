using Tansu.Log;

namespace Tansu.Engine.Restoring;

/// <summary>The settings with which a broker reads its history and restores topics.</summary>
internal sealed record HistoryOptions : CommonOptions
{
    public HistoryOptions(CommonOptions common, HistoryLimits limits, StateBudget stateBudget)
        : base(common) => (Limits, StateBudget) = (limits, stateBudget);

    public HistoryLimits Limits { get; }

    /// <summary>The memory of the present states, beside which a past one has to fit.</summary>
    public StateBudget StateBudget { get; }
}
