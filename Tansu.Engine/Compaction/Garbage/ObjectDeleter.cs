namespace Tansu.Engine.Compaction;

/// <summary>
/// Deletes the objects of one collection in portions. S3 takes a second for a thousand, and merging waits meanwhile.
/// </summary>
/// <param name="scope">The pass.</param>
/// <param name="limit">
/// The time after which the rest is left to the next run. With null, all are deleted, and urgent work runs meanwhile.
/// </param>
internal sealed class ObjectDeleter(CompactionScope scope, TimeSpan? limit)
{
    private const int FirstPortion = 64;
    private const int MaxPortion = 1000;

    /// <summary>Portions grow while they take less than this.</summary>
    private static readonly TimeSpan QuickPortion = TimeSpan.FromMilliseconds(250);

    private int _portion = FirstPortion;
    private TimeSpan _spent;
    private long _deleted;

    /// <summary>
    /// The bytes of records since the previous run. Deleting an object for each MiB of them outpaces any load, so that
    /// many are deleted whatever the time.
    /// </summary>
    public long NewBytes { get; init; }

    /// <summary>Whether the time ran out before all objects were deleted.</summary>
    public bool HasLeftSome { get; private set; }

    private bool IsTimeUp => _spent >= limit && _deleted >= NewBytes >> 20;

    /// <summary>Deletes objects from the start of a list, and returns their number.</summary>
    public async Task<int> DeleteAsync(List<string> names)
    {
        var clock = scope.Options.TimeProvider;
        var done = 0;
        while (done < names.Count && !IsTimeUp)
        {
            var portion = names.GetRange(done, Math.Min(_portion, names.Count - done));
            var begun = clock.GetTimestamp();
            var deleting = scope.Blobs.DeleteAsync(portion, scope.Token).AsTask();
            await (limit is null ? scope.GiveWayUntilAsync(deleting) : Task.CompletedTask);
            await deleting;
            var took = clock.GetElapsedTime(begun);
            _spent += took;
            _portion = took < QuickPortion ? Math.Clamp(portion.Count * 4, _portion, MaxPortion) : _portion;
            done += portion.Count;
            _deleted += portion.Count;
            scope.Count(new CompactionCounts { ObjectsDeleted = portion.Count });
        }

        HasLeftSome |= done < names.Count;
        return done;
    }
}
