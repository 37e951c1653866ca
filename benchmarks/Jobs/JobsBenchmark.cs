namespace Tansu.Benchmarks;

/// <summary>Compares the CPU time of everyday jobs with that of the fastest peer, and prints a table.</summary>
internal static class JobsBenchmark
{
    private static readonly (string Name, bool NeedsKafka, Func<JobRun, Task> RunAsync)[] Jobs =
    [
        ("tables", false, SchemaJobs.TablesAsync),
        ("debezium", false, SchemaJobs.DebeziumAsync),
        ("validation", false, SchemaJobs.ValidationAsync),
        ("protobuf", false, SchemaJobs.ProtobufAsync),
        ("search", false, ToolJobs.SearchAsync),
        ("resend", false, ToolJobs.ResendAsync),
        ("topic-list", false, ToolJobs.TopicListAsync),
        ("backup", false, ToolJobs.BackupAsync),
        ("produce", true, RecordJobs.ProduceAsync),
        ("fetch", true, RecordJobs.FetchAsync),
        ("recompression", true, RecordJobs.RecompressionAsync),
        ("compaction", true, RecordJobs.CompactionAsync),
        ("transactions", true, CoordinatorJobs.TransactionsAsync),
        ("commits", true, CoordinatorJobs.CommitsAsync),
        ("rebalance", true, CoordinatorJobs.RebalanceAsync),
    ];

    public static Task<int> RunAsync(string[] arguments) => Scratch.InDirectoryAsync(async directory =>
    {
        var names = Array.ConvertAll(Jobs, static job => job.Name);
        if (arguments.Except(names).Any())
        {
            Console.Error.WriteLine($"usage: jobs [{string.Join('|', names)}]…");
            return 2;
        }

        var chosen = Array.FindAll(Jobs, job => arguments is [] || arguments.Contains(job.Name));
        if (chosen.Any(static job => job.NeedsKafka) && ApacheKafka.FindHome() is null)
        {
            return 2;
        }

        using var run = new JobRun(directory);
        Console.WriteLine("| Job | CPU time in | Tansu | Peer | Peer's CPU time | Ratio |\n|---|---|---|---|---|---|");
        var exitCode = 0;
        foreach (var job in chosen)
        {
            try
            {
                await job.RunAsync(run);
            }
            catch (Exception failure) when (failure is not OutOfMemoryException)
            {
                Console.Error.WriteLine($"{job.Name} has failed: {failure}");
                exitCode = 1;
            }

            run.StopTansu();
        }

        if (exitCode != 0)
        {
            Console.Error.WriteLine("If a peer is missing, run property-tests/servers/install.sh benchmark-peers.");
        }

        return exitCode;
    });
}
