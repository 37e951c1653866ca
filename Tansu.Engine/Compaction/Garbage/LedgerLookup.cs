using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Engine.Reading;
using Tansu.Log;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Says what one state and its ledger know of objects. Keeps one part in memory, so ask in the order of names. Each
/// member fails as <see cref="IndexReader.ReadRowsAsync"/> does, and never guesses.
/// </summary>
/// <param name="reader">Reads the parts.</param>
/// <param name="state">The state.</param>
internal sealed class LedgerLookup(RecordsReader reader, ShardState state)
{
    private static readonly Comparer<LedgerRow> ByKey =
        Comparer<LedgerRow>.Create(static (left, right) => left.Key.CompareTo(right.Key));

    private (int Index, LedgerRow[] Rows) _read = (-1, []);

    /// <summary>Whether a chunk, a page or the ledger refers to an object.</summary>
    public async ValueTask<bool> IsNeededAsync(string name, CancellationToken cancellationToken) =>
        state.Objects.GetValueOrDefault(name) is var count
        && (count > 0 || count + (await CountAsync(name, cancellationToken) ?? 0) != 0);

    /// <summary>Whether Tansu wrote an object that neither the state nor the ledger has, not even as garbage.</summary>
    public async ValueTask<bool> IsStrayAsync(string name, CancellationToken cancellationToken) =>
        !state.Objects.ContainsKey(name)
        && !state.Garbage.ContainsKey(name)
        && !DataObjectName.IsForeign(name)
        && await CountAsync(name, cancellationToken) is null;

    /// <summary>The count in an object's row; null if it has none.</summary>
    private async ValueTask<int?> CountAsync(string name, CancellationToken cancellationToken)
    {
        if (state.Ledger.Parts.Length == 0 || !ObjectKey.TryParse(reader.LogName, name, out var key))
        {
            return null;
        }

        var index = LedgerModule.indexOf(key.TimeMs, state.Ledger);
        if (index != _read.Index)
        {
            _read = (index, await reader.Index.ReadRowsAsync(state.Ledger.Parts[index], cancellationToken));
        }

        var found = Array.BinarySearch(_read.Rows, new LedgerRow(key, 0, 0), ByKey);
        return found < 0 ? null : _read.Rows[found].Count;
    }
}
