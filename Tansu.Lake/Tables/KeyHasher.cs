using Tansu.Schemas.Connect;

namespace Tansu.Lake.Tables;

/// <summary>Hashes the identity of a row.</summary>
/// <param name="forms">The forms of keys that identify a row in the whole topic; null for partition and bytes.</param>
internal sealed class KeyHasher(KeyForms? forms)
{
    /// <summary>Identifies the way of hashing. A stored index of another kind is rebuilt.</summary>
    public int Kind => forms is null ? 0 : 1 + forms.InstantFields;

    public (ulong High, uint Low) Of(long partition, ReadOnlySpan<byte> key)
    {
        var hash = forms is null ? SipHash.Of(key, partition) : SipHash.Of(forms.Comparable(key), -1);
        return ((ulong)(hash >> 64), (uint)hash);
    }
}
