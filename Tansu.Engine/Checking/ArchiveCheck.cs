using Tansu.Domain;
using Tansu.Engine.Reading;

namespace Tansu.Engine.Checking;

/// <summary>Checks the runs of a shard's archive, and its pages of aborted transactions.</summary>
internal static class ArchiveCheck
{
    public static async Task RunAsync(
        RecordsReader reader, ShardState state, Action<Finding> note, CancellationToken token)
    {
        foreach (var run in state.Archive)
        {
            if (await FindProblemAsync(() => reader.Index.VerifyAsync(run, token)) is { } finding)
            {
                note(finding with { Run = run, Repair = $"Discard {run.Index.ObjectName}. {LossOf(run.Kind)}" });
            }
        }

        foreach (var (key, partition) in state.Partitions)
        {
            foreach (var page in partition.AbortedPages)
            {
                if (await FindProblemAsync(() => reader.Index.ReadAbortedAsync(page, token)) is { } finding)
                {
                    // Discarding the page would show aborted records to consumers.
                    var remedy =
                        ". It lists aborted transactions. Restore it from a backup, or delete the records before "
                        + $"offset {page.LastOffset + 1} in partition {key.Partition} of the topic with id "
                        + $"{key.TopicId.Value}.";
                    note(finding with { AbortedPage = page, Problem = finding.Problem.TrimEnd('.') + remedy });
                }
            }
        }

        async Task<Finding?> FindProblemAsync(Func<Task> read)
        {
            try
            {
                await read();
                return null;
            }
            catch (Exception failure) when (Salvage.IsLoss(failure))
            {
                return new Finding(reader.LogName, failure.Message);
            }
        }
    }

    private static string LossOf(ArchiveKind kind) => kind switch
    {
        ArchiveKind.Producers => "Its idle producers, and those archived before them, expire early.",
        ArchiveKind.Transactions => "Its idle transactional ids, and those archived before them, expire early.",
        _ => "Its idle groups lose their committed offsets, or revert to earlier ones.",
    };
}
