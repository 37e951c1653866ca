using System.Runtime.CompilerServices;

namespace Tansu.Adapters.Threads;

/// <summary>Waits for tasks without their exceptions.</summary>
public static class Settling
{
    /// <summary>
    /// Waits until the task has ended, and does not throw if it has failed. The caller continues in its context, so
    /// that code in the simulation stays there.
    /// </summary>
    public static ConfiguredTaskAwaitable Settled(this Task task)
    {
        return task.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
    }
}
