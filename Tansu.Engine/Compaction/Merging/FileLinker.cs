using Tansu.Adapters.Stores;
using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>Turns sealed log files with large chunks into data objects, without a rewrite (decision 0086).</summary>
internal sealed class FileLinker(ILogFiles files)
{
    /// <summary>For each data object of the state's chunks, whether it is a linked file.</summary>
    private volatile Dictionary<string, bool> _areLinked = [];

    /// <summary>Whether a data object is a linked file, as of <see cref="RecognizeAsync"/>. For any thread.</summary>
    public bool IsLinked(string name) => _areLinked.GetValueOrDefault(name);

    /// <summary>Finds the linked files among the state's data objects, since the log does not record that.</summary>
    public async Task RecognizeAsync(CompactionScope scope)
    {
        var found = new Dictionary<string, bool>();
        foreach (var (_, partition) in scope.State.Partitions)
        {
            foreach (var chunk in partition.Chunks)
            {
                if (chunk.Source is { IsDataObject: true, ObjectName: { } name } && !found.ContainsKey(name))
                {
                    found[name] = IsLinked(name) || await files.MeasurePayloadsAsync(name, scope.Token) is not null;
                }
            }
        }

        _areLinked = found;
    }

    /// <summary>Links the sealed files that need no merging.</summary>
    /// <returns>
    /// The entry from which this run must not merge, so that the next run can link the active file; null for none.
    /// </returns>
    public async Task<long?> LinkAsync(CompactionScope scope, Cleanups cleanup)
    {
        if (!files.CanLink || !scope.Options.LinksFiles)
        {
            return null;
        }

        var firsts = files.ListFirstNumbers();
        var candidates = LinkPlan.candidates(firsts, scope.LastingState());
        long? keptFrom = null;
        for (var file = 0; file < candidates.Length; file++)
        {
            var (first, ranges) = (firsts[file], candidates[file]);
            if (ranges.Length > 0 && LinkPlan.expireTogether(cleanup, ranges))
            {
                keptFrom = firsts[^1];
                await scope.Guard.TryAsync(() => LinkAsync(scope, first, ranges));
            }
        }

        await RecognizeAsync(scope);
        return keptFrom;
    }

    private async Task LinkAsync(CompactionScope scope, long first, ChunkRange[] ranges)
    {
        var (name, namedAtMs) = scope.Names.Next();
        if (await files.DescribeAsync(first, scope.Token) is { } layout
            && LinkPlan.replacements(name, first, layout.Positions, layout.PayloadBytes, ranges) is [_, ..] requests
            && await files.TryLinkAsync(first, name, scope.Token))
        {
            scope.Count(new CompactionCounts { ObjectsWritten = 1 });
            await scope.ReplaceAsync([.. requests], namedAtMs);
        }
    }
}
