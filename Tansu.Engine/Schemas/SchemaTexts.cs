using System.Runtime.CompilerServices;
using Tansu.Adapters.Stores;
using Tansu.Domain.Schemas;

namespace Tansu.Engine.Schemas;

/// <summary>Finds the texts of schemas that a copy or a standby needs in its own log.</summary>
internal static class SchemaTexts
{
    /// <summary>The texts in one entry have about this many characters.</summary>
    private const int CharactersAtOnce = 256 * 1024;

    /// <summary>The oldest entry with a text of a registry.</summary>
    public static long OldestEntry(RegistryState state) =>
        state.Schemas.Values.Select(static one => one.Entry).DefaultIfEmpty(long.MaxValue).Min();

    /// <summary>The source's schemas that a target has too, with their entries there.</summary>
    public static IEnumerable<(Guid Schema, long Entry)> Shared(RegistryState target, RegistryState source) =>
        from item in target.Schemas
        where source.Schemas.TryGetValue(item.Key, out var one) && one.Hashes.Equals(item.Value.Hashes)
        select (item.Key, item.Value.Entry);

    /// <summary>Reads the texts of the schemas that are not among the known ones, in portions for one entry.</summary>
    public static async IAsyncEnumerable<List<RegistryEvent.SchemaStored>> ReadLackingAsync(
        RegistryState state,
        IEventLog source,
        Dictionary<Guid, long> known,
        [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var (portion, length) = (new List<RegistryEvent.SchemaStored>(), 0);
        var lacking = state.Schemas.Where(item => !known.ContainsKey(item.Key))
            .ToLookup(static item => item.Value.Entry, static item => item.Key);
        foreach (var ofEntry in lacking)
        {
            var stored = await SchemaLog.ReadEntryAsync(source, ofEntry.Key, cancellationToken);
            foreach (var one in stored.Where(one => ofEntry.Contains(one.schemaGuid)))
            {
                portion.Add(one);
                if ((length += one.content.Text.Length) >= CharactersAtOnce)
                {
                    yield return portion;
                    (portion, length) = ([], 0);
                }
            }
        }

        if (portion.Count > 0)
        {
            yield return portion;
        }
    }
}
