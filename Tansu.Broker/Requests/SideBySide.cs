namespace Tansu.Broker.Requests;

/// <summary>Submits a command for each item of a request, so that the commands share commits.</summary>
internal static class SideBySide
{
    /// <summary>The most commands that wait at a time. Each takes far more memory than its item.</summary>
    private const int MaxAtOnce = 1000;

    /// <summary>Starts the work for the items in their order, and returns the results in that order.</summary>
    public static async Task<TResult[]> RunAsync<TItem, TResult>(IEnumerable<TItem> items, Func<TItem, Task<TResult>> work)
    {
        var results = new List<TResult>();
        foreach (var some in items.Chunk(MaxAtOnce))
        {
            results.AddRange(await Task.WhenAll(some.Select(work)));
        }

        return [.. results];
    }
}
