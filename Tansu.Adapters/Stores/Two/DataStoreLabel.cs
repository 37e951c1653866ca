using System.Text;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Names a data store and its cluster. The label takes the place of the cluster object, so that no store can be both a
/// cluster's first store and a data store.
/// </summary>
/// <param name="Id">The id that the catalog has too.</param>
/// <param name="Owner">The cluster's id and time of creation. An operator may give two clusters the same id.</param>
internal sealed record DataStoreLabel(Guid Id, string Owner)
{
    private const string Heading = "Tansu data store";

    /// <summary>Reads a label; null if the bytes are none.</summary>
    public static DataStoreLabel? Decode(ReadOnlySpan<byte> stored) =>
        Encoding.UTF8.GetString(stored).Split('\n') is [Heading, var id, var owner, ..] && Guid.TryParse(id, out var parsed)
            ? new DataStoreLabel(parsed, owner)
            : null;

    public byte[] Encode() => Encoding.UTF8.GetBytes($"{Heading}\n{Id}\n{Owner}\n");
}
