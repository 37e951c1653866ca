using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Work;
using Tansu.Lake;
using Tansu.Lake.Writing;

namespace Tansu.Engine.Lake;

/// <summary>
/// Clears the <see cref="StagedFiles"/> of tables that have lost their topic, one table at a time. The catalog forgets
/// a table with its topic, so the folder of each deleted topic gets one look.
/// </summary>
internal sealed class FormerTables(TableOptions options, OwnThreads threads, MemoryClaim memory)
{
    /// <summary>The attempts for one table. The pause after each doubles, so they take eight minutes.</summary>
    private const int MostAttempts = 8;

    /// <summary>The age of a deletion from which a broker that starts no longer looks.</summary>
    private static readonly TimeSpan MostAge = TimeSpan.FromDays(7);

    private readonly List<string> _names = [];
    private HashSet<TopicId> _seen = [];
    private (object? Deleted, int[] Nodes) _known = (null, []);

    /// <summary>The work under way, which never fails.</summary>
    public Task Work { get; private set; } = Task.CompletedTask;

    /// <summary>Notes a table whose last turn at this broker was not done.</summary>
    public void Add(string name) => _names.Add(name);

    /// <summary>Notes the deleted topics that fall to this node, and begins the work that waits.</summary>
    public void Look(CatalogState catalog, int[] liveIds, CancellationToken stopping)
    {
        var deleted = catalog.History.DeletedTopics;
        var nodes = Array.FindAll(liveIds, id => catalog.Lake.NodeLakes.TryFind(id)?.Value == options.Lake.Files.Url);
        if (nodes.Length > 0 && !(ReferenceEquals(deleted, _known.Deleted) && nodes.SequenceEqual(_known.Nodes)))
        {
            var sinceMs = (options.TimeProvider.GetUtcNow() - MostAge).ToUnixTimeMilliseconds();
            var own = deleted.Where(one => one.DeletedAtMs > sinceMs)
                .Where(one => Placement.leaderOfLog(one.DeletedName, nodes) == options.NodeId).ToList();
            own.FindAll(one => !_seen.Contains(one.DeletedId)).ForEach(one => Add(one.DeletedName));
            (_seen, _known) = ([.. own.Select(static one => one.DeletedId)], (deleted, nodes));
        }

        if (Work.IsCompleted && _names.Count > 0)
        {
            Work = ClearAsync([.. _names.Distinct()], stopping);
            _names.Clear();
        }
    }

    private async Task ClearAsync(string[] names, CancellationToken stopping)
    {
        await Task.Yield();
        foreach (var name in names)
        {
            var settings = new TableSettings(name, default, TableFormat.Parquet) { MemoryBytes = options.TurnBytes };
            for (var attempt = 1; attempt <= MostAttempts && !stopping.IsCancellationRequested; attempt++)
            {
                var clearing = threads.RunAsync(
                    () => StagedFiles.ClearAsync(options.Lake.Files, settings, memory, options.TimeProvider, stopping));
                await clearing.Settled();
                memory.Release();
                if (clearing.IsCompletedSuccessfully && await clearing)
                {
                    break;
                }

                if (attempt == MostAttempts && clearing.Exception?.InnerException is { } failure)
                {
                    options.OnNotice?.Invoke(
                        $"cannot delete the staged files of table {name}: {Failures.Describe(failure)}");
                }

                await Task.Delay(TimeSpan.FromSeconds(1 << attempt), options.TimeProvider, stopping).Settled();
            }
        }
    }
}
