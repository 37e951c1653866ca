using Tansu.Adapters.Links;

namespace Tansu.Log;

/// <summary>
/// Remembers the last broker that has appended to a log without a link to this one. Such a broker needs pauses in which
/// it can append. Safe to use from any thread.
/// </summary>
/// <param name="peers">The links; null for a broker without links.</param>
/// <param name="entries">The number of entries for which such a broker counts.</param>
internal sealed class Company(Peers? peers, int entries)
{
    /// <summary>After losing a link with commands on it, the writer takes turns for this many entries.</summary>
    private const int EntriesAfterLostLink = 64;

    /// <summary>The broker without a link; null if it is linked or gone now.</summary>
    private volatile Stranger? _stranger;

    /// <summary>Whether a broker that is not linked has appended one of the last entries up to this one.</summary>
    public bool IsThere(long newestEntry)
    {
        if (_stranger is { } stranger && peers?.IsLinkedOrGone(stranger.Id) == true)
        {
            _stranger = null;
        }

        return _stranger is { } last && newestEntry - last.EntryNumber < entries;
    }

    /// <summary>Notes another broker's entry. False if that broker is linked, or the entry is a snapshot.</summary>
    public bool TryNote(long entryNumber, Guid? writerId)
    {
        if (writerId is not { } id || peers?.Find(id) is not null)
        {
            return false;
        }

        _stranger = new Stranger(id, entryNumber);
        return true;
    }

    /// <summary>Notes a broker whose link has closed during a session. It may now want to append a fence.</summary>
    public void NoteLostLink(Guid id, long newestEntry)
    {
        if (!IsThere(newestEntry))
        {
            _stranger = new Stranger(id, newestEntry - entries + EntriesAfterLostLink);
        }
    }

    private sealed record Stranger(Guid Id, long EntryNumber);
}
