using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Engine.Reading;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Skips the steps of a pass that need an unreadable object or entry, so that the rest of the pass goes on. Reports the
/// first such failure. Each method runs a step, and returns false if the step was skipped.
/// </summary>
/// <param name="scope">The pass.</param>
internal sealed class StepGuard(CompactionScope scope)
{
    /// <summary>After this many failures the next is thrown, since a failing store may take long for each.</summary>
    private const int MostUnreadable = 16;

    /// <summary>The number of reads that have failed in this pass.</summary>
    public int FailedReads { get; set; }

    /// <summary>Runs one of many like steps. Too many failures end them all.</summary>
    public Task<bool> TryAsync(Func<Task> step) => TryAsync(step, MostUnreadable);

    /// <summary>Runs a step whose failure must not keep later steps from running.</summary>
    public Task<bool> TryWithoutLimitAsync(Func<Task> step) => TryAsync(step, int.MaxValue);

    /// <summary>
    /// Runs a step that reads pages or the ledger. Many partitions share an object of pages, so only a store that does
    /// not answer ends the work, and no number of lost pages.
    /// </summary>
    public async Task<bool> TryReadAsync(Task step)
    {
        await step.Settled();
        var isAway = step.Exception?.InnerException is StoreUnavailableException;
        return await TryAsync(() => step, isAway ? MostUnreadable : int.MaxValue);
    }

    /// <inheritdoc cref="TryReadAsync(Task)"/>
    public Task<bool> TryReadAsync(Func<Task> step) => TryReadAsync(step());

    /// <summary>Runs a step for one partition; false also if it says so, or finds damaged records.</summary>
    public async Task<bool> TryIntactAsync(TopicPartition key, Func<Task<bool>> step)
    {
        var isDone = false;
        try
        {
            await TryAsync(async () => isDone = await step());
        }
        catch (RecordFormatException damaged)
        {
            scope.Writer.Forget();
            scope.TellDamaged(key, damaged);
        }

        return isDone;
    }

    private async Task<bool> TryAsync(Func<Task> step, int mostFailures)
    {
        try
        {
            await step();
            return true;
        }
        catch (Exception failure) when (FailedReads < mostFailures && failure is StoreException)
        {
            scope.Writer.Forget();
            if (!await IsUnreadableAsync(failure))
            {
                throw;
            }

            if (FailedReads++ == 0)
            {
                scope.Options.OnNotice?.Invoke(
                    $"log {scope.Log.Name}: {failure.Message.TrimEnd('.')}; the affected data is not compacted");
            }

            return false;
        }
    }

    /// <summary>
    /// Whether the newest state still needs what could not be read. If not, another broker has compacted the same
    /// chunks, and their objects are deleted. True also if the ledger cannot say.
    /// </summary>
    /// <exception cref="TimeoutException">The store does not answer.</exception>
    private async Task<bool> IsUnreadableAsync(Exception failure)
    {
        await scope.Replica.CatchUpAsync(scope.Options.StoreTimeout);
        try
        {
            return failure switch
            {
                BlobMissingException blob =>
                    await new LedgerLookup(scope.Reader, scope.State).IsNeededAsync(blob.Name, CancellationToken.None),
                EntryMissingException entry => entry.Number >= Shard.oldestEntry(scope.State),
                _ => !scope.Replica.Completion.IsCompleted,
            };
        }
        catch (StoreException)
        {
            return true;
        }
    }
}
