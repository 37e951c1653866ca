using Tansu.Schemas.Connect;

namespace Tansu.Lake.Tables;

/// <summary>Hashes the identity of a row.</summary>
/// <param name="keys">The forms of the table's keys.</param>
/// <param name="isByFields">Whether keys are fields that identify a row in the whole topic, and not bytes.</param>
internal sealed class KeyHasher(KeyFields keys, bool isByFields)
{
    /// <summary>Whether bytes in Connect's envelope count by their fields too.</summary>
    public bool OpensEnvelopes { get; set; }

    /// <summary>Identifies the way of hashing. A stored index of another kind is rebuilt.</summary>
    public int Kind => (isByFields ? 1 : OpensEnvelopes ? -1 : 0) * (1 + keys.Forms.InstantFields);

    public (ulong High, uint Low) Of(long partition, ReadOnlySpan<byte> key)
    {
        var hash = isByFields ? SipHash.Of(keys.Forms.Comparable(key), -1)
            : OpensEnvelopes && keys.OfEnvelope(key) is { } fields ? SipHash.Of(keys.Forms.Comparable(fields), -1)
            : SipHash.Of(key, partition);
        return ((ulong)(hash >> 64), (uint)hash);
    }
}
