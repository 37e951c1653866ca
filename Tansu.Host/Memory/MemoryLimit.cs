using Tansu.Broker.Memory;

namespace Tansu.Host.Memory;

/// <summary>Divides the memory of the process between the heap and everything else.</summary>
internal static class MemoryLimit
{
    /// <summary>
    /// The memory outside of the heap: code, structures of the runtime, stacks of threads, buffers of libraries, and
    /// records that are being compacted. 128 MiB.
    /// </summary>
    private const long MostOutsideHeapBytes = 128L * 1024 * 1024;

    /// <summary>
    /// The collector may take this much more than the budgets share out, for garbage and for snapshots being written.
    /// 32 MiB.
    /// </summary>
    private const long MostReserveBytes = 32L * 1024 * 1024;

    /// <summary>The share of a container's memory that .NET gives to the heap.</summary>
    private const double RuntimesShare = 0.75;

    /// <summary>
    /// Limits the heap from now on. The garbage collector works harder near the limit, where the process would
    /// otherwise grow until it is killed.
    /// </summary>
    /// <param name="limitBytes">
    /// The memory of the process (<c>--memory-limit</c>); 0 for the container's or the machine's memory.
    /// </param>
    /// <param name="compactionBytes">The memory of compaction (<c>--compaction-memory</c>); -1 for the default.</param>
    /// <param name="hasStore">Whether the heap holds the store (<c>memory://</c>).</param>
    /// <returns>The bytes of the heap that budgets may share out.</returns>
    public static long Apply(long limitBytes, long compactionBytes, bool hasStore)
    {
        var available = GC.GetGCMemoryInfo().TotalAvailableMemoryBytes;
        var processBytes = limitBytes > 0 ? limitBytes : Found(available);
        var heapBytes = Math.Min(HeapBytes(processBytes, compactionBytes), available);
        hasStore &= compactionBytes <= MemoryPlan.UsualCompactionBytes;

        // The documentation of .NET names this way to change the limit. It also works in a native program.
        AppContext.SetData("GCHeapHardLimit", (ulong)HardLimitBytes(processBytes, heapBytes, available, hasStore));
        GC.RefreshMemoryLimit();
        return heapBytes;
    }

    /// <summary>
    /// The memory of the heap: everything but <see cref="MostOutsideHeapBytes"/>, less if compaction may use more than
    /// its default, but at least half.
    /// </summary>
    internal static long HeapBytes(long limitBytes, long compactionBytes) =>
        limitBytes - Math.Min(
            limitBytes / 2, MostOutsideHeapBytes + Math.Max(0, compactionBytes - MemoryPlan.UsualCompactionBytes));

    /// <summary>The size at which the heap runs out of memory, with the collector's reserve.</summary>
    internal static long HardLimitBytes(long processBytes, long heapBytes, long availableBytes, bool hasStore)
    {
        // A store in memory fills its budget and adds snapshots, but needs little outside of the heap.
        var leastBytes = hasStore ? (long)(processBytes * RuntimesShare) : 0;
        var limitBytes = Math.Max(leastBytes, heapBytes + Math.Min(MostReserveBytes, processBytes / 8));
        return Math.Min(limitBytes, availableBytes);
    }

    /// <summary>The lower of the flag and the available memory. Call it before <see cref="Apply"/>.</summary>
    public static long OfProcess(long? flagBytes) =>
        Math.Min(flagBytes ?? long.MaxValue, Found(GC.GetGCMemoryInfo().TotalAvailableMemoryBytes));

    private static long Found(long availableBytes)
    {
        var isContainer = GC.GetConfigurationVariables().TryGetValue("GCHeapHardLimit", out var limit) && limit is > 0L;
        return isContainer ? (long)(availableBytes / RuntimesShare) : availableBytes;
    }
}
