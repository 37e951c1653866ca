using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>Stores the new index pages of many partitions in shared objects, and then commits them.</summary>
/// <param name="scope">The pass.</param>
internal sealed class PageBatch(CompactionScope scope)
{
    /// <summary>Pages are stored as an object once they have this many bytes, since they wait in the heap.</summary>
    private const int ObjectBytes = 1024 * 1024;

    private readonly List<ChunksToReplace> _requests = [];
    private PageWriter? _writer;

    /// <summary>Makes the pages of the next request.</summary>
    public PageWriter Writer => _writer ??= new PageWriter(scope.Reader.LogName, scope.Names.Next());

    /// <summary>Adds a request of <see cref="Writer"/>.</summary>
    public async Task AddAsync(ChunksToReplace request)
    {
        _requests.Add(request);
        if (Writer.Length >= ObjectBytes)
        {
            await StoreAsync();
        }
    }

    /// <summary>Adds a last request, and stores all. Returns whether the shard has accepted all.</summary>
    public Task<bool> StoreAsync(ChunksToReplace request)
    {
        _requests.Add(request);
        return StoreAsync();
    }

    /// <summary>Stores the pages that wait, and commits them. Returns whether the shard has accepted all.</summary>
    public async Task<bool> StoreAsync()
    {
        var (writer, requests) = (_writer, _requests.ToList());
        _writer = null;
        _requests.Clear();
        if (writer is null || requests.Count == 0)
        {
            return true;
        }

        await scope.PutPagesAsync(writer);
        return !(await scope.ReplaceAsync(requests, writer)).Contains(false);
    }
}
