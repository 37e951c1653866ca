using Tansu.Adapters.Log;
using Tansu.Domain;

namespace Tansu.Adapters.Compaction;

/// <summary>
/// Deletes old objects that nothing refers to. Their records were written anew or deleted, or their commit was refused
/// or never happened. First an event forbids new references to objects of that age. Only then is it certain which
/// objects nobody needs (decision 0004).
/// </summary>
internal sealed class GarbageCollector(string logName, CompactionScope scope, CompactorOptions options)
{
    /// <summary>
    /// Lengths of objects that are older than the grace period and still needed; empty if the store was not listed.
    /// </summary>
    public Dictionary<string, long> NeededBytes { get; } = new(StringComparer.Ordinal);

    /// <summary>Deletes garbage that is older than the grace period.</summary>
    /// <param name="listsStrays">Whether to list the store, for objects that no entry ever named.</param>
    /// <param name="cancellationToken">Stops between two steps.</param>
    public async Task CollectAsync(bool listsStrays, CancellationToken cancellationToken)
    {
        var beforeMs = options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds() - (long)options.Grace.TotalMilliseconds;
        var doomed = new List<string>();
        foreach (var (name, sinceMs) in scope.State.Garbage)
        {
            if (sinceMs < beforeMs && IsOld(name, beforeMs))
            {
                doomed.Add(name);
            }
        }

        var strays = listsStrays ? await ListStraysAsync(beforeMs, cancellationToken) : [];
        if (doomed.Count + strays.Count == 0)
        {
            return;
        }

        await (options.ProveLogAsync?.Invoke(cancellationToken) ?? Task.CompletedTask);
        await scope.SubmitAsync(ShardCommand.NewCollectObjects(beforeMs));
        doomed.RemoveAll(name => !scope.State.Garbage.ContainsKey(name));
        strays.RemoveAll(name => !IsStray(name));
        doomed.Sort(StringComparer.Ordinal);
        await scope.Blobs.DeleteAsync([.. doomed, .. strays], cancellationToken);
        scope.Count(new CompactionCounts { ObjectsDeleted = doomed.Count + strays.Count });
        if (doomed.Count > 0)
        {
            await scope.SubmitAsync(ShardCommand.NewForgetGarbage([.. doomed]));
        }
    }

    private async ValueTask<List<string>> ListStraysAsync(long beforeMs, CancellationToken cancellationToken)
    {
        var strays = new List<string>();
        await foreach (var found in scope.Blobs.ListAsync(DataObjectName.Prefix(logName), cancellationToken))
        {
            // The listing is ordered by time.
            if (!IsOld(found.Name, beforeMs))
            {
                break;
            }

            if (IsStray(found.Name))
            {
                strays.Add(found.Name);
            }
            else
            {
                NeededBytes[found.Name] = found.Length;
            }
        }

        return strays;
    }

    private bool IsOld(string name, long beforeMs) => DataObjectName.TryGetTime(logName, name, out var namedAtMs) && namedAtMs < beforeMs;

    /// <summary>Whether the state does not know an object.</summary>
    private bool IsStray(string name) => !scope.State.Objects.ContainsKey(name) && !scope.State.Garbage.ContainsKey(name);
}
