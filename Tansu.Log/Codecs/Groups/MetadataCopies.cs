using Tansu.Domain;

namespace Tansu.Log;

/// <summary>
/// Copies the metadata of one group's members out of a snapshot. They then share the same arrays as after their joins
/// (<c>MemberTally.sharingMetadata</c>).
/// </summary>
internal sealed class MetadataCopies
{
    private Dictionary<Key, byte[]>? _copies;

    /// <summary>Copies the metadata of a member's protocol at this place, unless an equal copy exists.</summary>
    public byte[] Copy(int place, ReadOnlyMemory<byte> metadata)
    {
        if (metadata.Length < GroupMemberModule.SharedMetadataBytes)
        {
            return metadata.ToArray();
        }

        var key = new Key(place, metadata);
        _copies ??= [];
        if (!_copies.TryGetValue(key, out var copy))
        {
            copy = metadata.ToArray();
            _copies.Add(key, copy);
        }

        return copy;
    }

    private readonly record struct Key(int Place, ReadOnlyMemory<byte> Metadata)
    {
        public bool Equals(Key other) => Place == other.Place && Metadata.Span.SequenceEqual(other.Metadata.Span);

        public override int GetHashCode()
        {
            var hash = default(HashCode);
            hash.Add(Place);
            hash.AddBytes(Metadata.Span);
            return hash.ToHashCode();
        }
    }
}
