using Tansu.Domain;
using Tansu.Engine.Schemas;
using Tansu.Engine.Work;
using Tansu.Lake.Writing;

namespace Tansu.Engine.Lake;

/// <summary>Translates a topic's oldest records as a new table would, and writes nothing.</summary>
internal static class TablePreview
{
    private const long MostBytes = 32 << 20;

    /// <summary>Reads the sample. Call it within <see cref="WorkBudget.RunAsync"/>, where it takes a turn.</summary>
    public static async Task<TableSample> ReadAsync(
        CatalogState catalog,
        ShardSet shards,
        SchemaRegistry registry,
        Topic topic,
        TableConfig config,
        Func<string, bool> mayReadSubject,
        TableAccess access,
        CancellationToken token)
    {
        var memoryBytes = (int)Math.Min(registry.Work.StepBytes, MostBytes);
        Workspace.Keep(memoryBytes, "The preview");
        long[] ends = [.. Enumerable.Range(0, topic.PartitionCount)
            .Select(index => PartitionModule.lastStableOffset(shards.PartitionOf(topic, index)))];
        var schemas = await ValueSchemas.ReadAsync(registry, topic, LakeRules.originsOf(catalog, topic.Id), config);
        schemas?.MayReadSubject = mayReadSubject;
        schemas?.Access = access;
        var sample = new TableSample(
            TableJob.SettingsOf(topic, config), schemas is null ? null : await schemas.DescribeAsync());
        var records = new CommittedRecords(
            index => (shards.PartitionOf(topic, index), shards.Of(topic, index).Reader), memoryBytes / 2);
        var merge = new RecordMerge(records, memoryBytes / 8, async (record, problem) =>
        {
            token.ThrowIfCancellationRequested();
            (record, problem) = schemas is null ? (record, problem) : await schemas.AttachAsync(record, problem);
            sample.Add(record, problem);
            return !sample.IsFull;
        });
        await merge.RunAsync(new long[ends.Length], ends, ends, token);
        return sample;
    }
}
