using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Client.Operations;

namespace Tansu.Broker.Operations;

/// <summary>Keeps the first names after a position, of names that come in any order. Used by one thread.</summary>
/// <typeparam name="T">The small value that is kept with a name.</typeparam>
/// <param name="after">The last name of the previous page; null for the first page.</param>
/// <param name="count">The most names.</param>
/// <param name="access">The memory for responses.</param>
internal sealed class NamePage<T>(string? after, int count, BrokerAccess access)
{
    /// <summary>The memory of a row without its name.</summary>
    private const int RowBytes = 256;

    /// <summary>The share of the largest response that a page's rows may take.</summary>
    private const int LimitShare = 10;

    /// <summary>A row is also in the report's JSON, in its pieces, and in the reply.</summary>
    private const int Copies = 4;

    private readonly SortedSet<(string Name, T Value)> _rows = new(
        Comparer<(string Name, T Value)>.Create(static (one, other) => string.CompareOrdinal(one.Name, other.Name)));

    private string? _firstLeftOut;
    private long _bytes;

    /// <summary>The values, in the order of their names.</summary>
    public IEnumerable<T> Values => _rows.Select(static row => row.Value);

    /// <summary>Whether a name could be on the page, so that its value is worth finding.</summary>
    public bool Wants(string name) => string.CompareOrdinal(name, after) > 0
        && (_firstLeftOut is null || string.CompareOrdinal(name, _firstLeftOut) < 0);

    /// <summary>Adds a wanted name unless it is there, and drops the last names if the page is too large.</summary>
    public void Add(string name, T value)
    {
        _bytes += _rows.Add((name, value)) ? BytesOf(name) : 0;
        while (_rows.Count > 1 && (_rows.Count > count || _bytes > access.Messages.LimitBytes / LimitShare))
        {
            var last = _rows.Max;
            _rows.Remove(last);
            _bytes -= BytesOf(last.Name);
            _firstLeftOut = last.Name;
        }
    }

    /// <summary>Waits for the memory of the response, and then makes it.</summary>
    public async Task<ListPage<TRow>> FinishAsync<TRow>(RequestContext context, Func<T, TRow> rowOf)
    {
        await access.Messages.HoldResponseAsync(context, [Copies * _bytes]);
        return new([.. Values.Select(rowOf)], _firstLeftOut is null ? null : _rows.Max.Name);
    }

    private static long BytesOf(string name) => RowBytes + (2 * MessageBudget.BytesOf(name));
}
