namespace Tansu.Engine.Compaction;

/// <summary>
/// Remembers the brokers that were slow at a job. Merging would double the uploads on a slow link, and crowd out that
/// broker's producers. For one thread.
/// </summary>
internal sealed class SlowHelpers(TimeProvider clock)
{
    /// <summary>A job takes at most this long, and the time for its bytes.</summary>
    private const double UsualSeconds = 1;
    private const double UsualBytesPerSecond = 8e6;

    /// <summary>Each further try delays the producers of a broker that is still slow.</summary>
    private static readonly TimeSpan Remembered = TimeSpan.FromMinutes(10);

    private readonly Dictionary<Guid, long> _foundAt = [];

    /// <summary>Notes the end of a job. If this broker is slow too, as on a slow store, it needs all help.</summary>
    public void Judge(RunningJob ended)
    {
        if (clock.GetElapsedTime(ended.Begun).TotalSeconds <= UsualSeconds + (ended.Job.Bytes / UsualBytesPerSecond))
        {
            return;
        }

        foreach (var (id, foundAt) in _foundAt)
        {
            if (ended.Helper is null || clock.GetElapsedTime(foundAt) >= Remembered)
            {
                _foundAt.Remove(id);
            }
        }

        if (ended.Helper is { } helper)
        {
            _foundAt[helper.Id] = clock.GetTimestamp();
        }
    }

    /// <summary>Whether a helper has lately been slow.</summary>
    public bool Contains(IMergeHelper helper) =>
        _foundAt.TryGetValue(helper.Id, out var foundAt) && clock.GetElapsedTime(foundAt) < Remembered;
}
