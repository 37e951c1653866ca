using System.Buffers;

namespace Tansu.Adapters.Stores;

/// <summary>
/// The newest entry of a log that this process has seen. While the store has that entry, it has not lost or replaced
/// any earlier one. Safe to use from any thread.
/// </summary>
internal sealed class LastSeenEntry
{
    private readonly Lock _gate = new();
    private (long Number, byte[] Identity) _entry = (0, []);

    /// <summary>The entry's number, and the beginning of its head, which is empty if unknown.</summary>
    public (long Number, byte[] Identity) Value
    {
        get
        {
            lock (_gate)
            {
                return _entry;
            }
        }
    }

    /// <summary>Notes an entry, unless a newer one is known.</summary>
    public void Note(long number, ReadOnlySequence<byte> head)
    {
        lock (_gate)
        {
            if (number > _entry.Number)
            {
                _entry = (number, head.Slice(0, Math.Min(head.Length, EntryHead.IdentityBytes)).ToArray());
            }
        }
    }
}
