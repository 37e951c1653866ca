using Tansu.Adapters.Memory;
using Tansu.Engine.Work;

namespace Tansu.Broker.Memory;

/// <summary>
/// The memory of all HTTP ports. A request takes it in the order of these budgets, so no two wait for each other.
/// </summary>
/// <param name="Work">The budget for making answers. The others are shares of it.</param>
internal sealed record HttpMemory(WorkBudget Work)
{
    /// <summary>Bodies, from their first 64 KiB on until the answer is made.</summary>
    public ByteBudget Bodies { get; } = new(Work.Bytes / 4);

    /// <summary>Answers above 64 KiB, until they have been sent.</summary>
    public ByteBudget Answers { get; } = new(Work.Bytes / 2);
}
