using Tansu.Domain.Writers;

namespace Tansu.Log;

/// <summary>
/// Adapts the payload of entries to the speed of an object store. Larger payloads become data objects, which do not
/// hold up the log. All replicas of one broker share the object. Safe to use from any thread.
/// </summary>
internal sealed class EntrySize
{
    private volatile int _maxBytes = int.MaxValue;

    /// <summary>The payload that the store has lately taken in good time, in bytes.</summary>
    public int MaxBytes => _maxBytes;

    /// <summary>Notes an append or an upload that has succeeded.</summary>
    public void Note(long bytes, TimeSpan took) => _maxBytes = RecordShares.entryBytes(_maxBytes, bytes, took);
}
