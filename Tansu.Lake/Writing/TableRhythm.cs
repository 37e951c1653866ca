namespace Tansu.Lake.Writing;

/// <summary>A table's recent work. A writer keeps it while the table is closed, so that opening adds none.</summary>
/// <param name="headStart">The commits by which upkeep comes early once, so that many tables fall out of step.</param>
public sealed class TableRhythm(int headStart = 0)
{
    /// <summary>The commits after which upkeep is due before its time.</summary>
    private const int CommitsPerUpkeep = 16;

    /// <summary>The new files that count as a further commit.</summary>
    private const int FilesPerCommit = 256;

    private static readonly TimeSpan BusyInterval = TimeSpan.FromMinutes(5);
    private static readonly TimeSpan IdleInterval = TimeSpan.FromHours(1);

    private DateTimeOffset? _lastSweep;
    private int _commits;

    /// <summary>The partitions of the last commit of records, also while its files are written.</summary>
    public int LastPartitions { get; internal set; }

    internal UnfitRows Unfit { get; } = new();

    internal bool HasUpkeepLeft { get; set; }

    internal void NoteCommit(int files) => _commits += 1 + (files / FilesPerCommit);

    /// <summary>Says whether upkeep is due, and then notes that it begins.</summary>
    internal bool TryBeginUpkeep(DateTimeOffset now, DateTimeOffset? lastCommit, TimeSpan history, out bool sweeps)
    {
        sweeps = !(now - _lastSweep < (_lastSweep - lastCommit < history ? BusyInterval : IdleInterval));
        if (!sweeps && !HasUpkeepLeft && _commits < CommitsPerUpkeep)
        {
            return false;
        }

        _commits = _lastSweep is null ? headStart % CommitsPerUpkeep : 0;
        _lastSweep = sweeps ? now - (BusyInterval * _commits / CommitsPerUpkeep) : _lastSweep;
        return true;
    }
}
