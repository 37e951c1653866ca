using Tansu.Broker.Core;
using Tansu.Client.Operations;
using Tansu.Tool.Terminal;
using Tansu.Web.Http;

namespace Tansu.Web.WebConsole;

/// <summary>Finds the names in a request's body that may have been used since the time in <c>seen</c>.</summary>
/// <param name="request">The request for a deletion.</param>
/// <param name="connection">The visitor's connection.</param>
/// <param name="maxBytes">The console's limit.</param>
internal sealed class LaterUses(HttpRequest request, LocalConnection connection, int maxBytes)
{
    private const int RowBytes = 100;

    /// <summary>Describes the used topics; null if there are none.</summary>
    public Task<string?> OfTopicsAsync(CancellationToken token) =>
        FindAsync(new ReadTopicPage(WithUse: true), static row => (row.Name, row.Use), token);

    /// <summary>Describes the used groups; null if there are none.</summary>
    /// <remarks>A fetch names no group, so it does not count once the user has accepted that doubt.</remarks>
    public Task<string?> OfGroupsAsync(CancellationToken token) => FindAsync(
        new ReadGroupPage(WithLag: false, Topic: null) { WithFetches = request.Parameter("undetermined") != "true" },
        static row => (row.Group, row.Use),
        token);

    private async Task<string?> FindAsync<TRow>(
        ReadPage<TRow> read, Func<TRow, (string Name, UseReport? Use)> useOf, CancellationToken token)
    {
        var seenMs = request.Number("seen", 0, long.MaxValue);
        var names = new SortedSet<string>(ClusterCalls.NamesOf(request), StringComparer.Ordinal);
        var used = new List<string>();

        // A name sorts after its own beginning.
        read.After = names.Min is { Length: > 1 } first && char.IsAscii(first[^1]) ? first[..^1] : null;
        read.Count = maxBytes / RowBytes;
        await foreach (var page in read.AllAsync(new(connection.AskAsync), token))
        {
            var elapsedMs = connection.User.TimeProvider.NowMs() - seenMs;
            used.AddRange(
                from row in page.Rows.Select(useOf)
                where names.Contains(row.Name)
                where row.Use is not { IsActive: false } use || use.ByMs > seenMs || use.MayBeFetchedWithin(elapsedMs)
                select row.Name);
            if (string.CompareOrdinal(page.Next, names.Max) >= 0)
            {
                break;
            }
        }

        return used.Count == 0 ? null : $"{ValueText.Listed([.. used])} may have been used since the preview";
    }
}
