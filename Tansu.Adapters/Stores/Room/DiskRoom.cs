using Tansu.Adapters.Threads;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Watches the room of a store in a directory or in memory, by the rules of <see cref="RoomPlan"/>. Keeps the reserve:
/// a file that gives way to the writes of a deletion. Safe to use from any thread.
/// </summary>
public sealed class DiskRoom
{
    /// <summary>Smaller objects are notes, such as those of holds, which a deletion may need.</summary>
    private const int SmallObjectBytes = 64 * 1024;

    /// <summary>The largest age of a measurement that has found ample room. Other programs write too.</summary>
    private static readonly TimeSpan MostAge = TimeSpan.FromMilliseconds(100);

    /// <summary>A start stays cheap: the reserve is made with the first records, or after this time.</summary>
    private static readonly TimeSpan StartDelay = TimeSpan.FromSeconds(10);

    private readonly Lock _gate = new();
    private readonly IVolume _volume;
    private readonly TimeProvider _clock;
    private readonly TroubleNotice _shortage;
    private readonly Action<string> _notice;
    private readonly long _startedAt;
    private long _measuredAt;
    private long _totalBytes;
    private long _freeBytes;
    private long _timesWithRoom;

    /// <summary>The length of the reserve; null if there is no such file yet.</summary>
    private long? _reserveBytes;
    private volatile RoomLevel _level;
    private volatile bool _isRefusing;

    private DiskRoom(IVolume volume, StoreOptions options, long totalBytes)
    {
        (_volume, _clock, _totalBytes) = (volume, options.TimeProvider, totalBytes);
        _notice = options.OnNotice ?? delegate { };
        _shortage = new TroubleNotice(_notice, _clock) { Counted = "shortages" };
        _reserveBytes = volume.FindReserve();
        _startedAt = _clock.GetTimestamp();
        WorkingBytes = RoomPlan.WorkingBytes(totalBytes);
        FileBytes = RoomPlan.FileBytes(totalBytes);
    }

    /// <inheritdoc cref="RoomPlan.WorkingBytes"/>
    public long WorkingBytes { get; }

    /// <summary>Whether producers have to wait, because the disk is full and the broker may still make room.</summary>
    public bool MustWait => _level >= RoomLevel.Full && !_isRefusing;

    /// <inheritdoc cref="RoomPlan.FileBytes"/>
    internal long FileBytes { get; }

    /// <summary>Whether room was short at the last measurement.</summary>
    public bool IsShort => _level >= RoomLevel.Short;

    /// <summary>The volume of a store in memory, which shares the heap with the state; otherwise null.</summary>
    internal MemoryVolume? InMemory => _volume as MemoryVolume;

    /// <summary>Counts the rounds of records that found the disk not full, and the ends of shortages.</summary>
    internal long TimesWithRoom => Interlocked.Read(ref _timesWithRoom);

    /// <summary>Set when an object is refused, as a large one is before the disk is full.</summary>
    internal bool HasRefusedObject { get; set; }

    /// <summary>The level at the last measurement.</summary>
    internal RoomLevel Level => _level;

    /// <inheritdoc cref="RoomPlan.PortionBytes"/>
    internal long PortionBytes => RoomPlan.PortionBytes(_totalBytes, _freeBytes);

    /// <summary>Whether a pass makes room now. Its objects may take the working room, and half the reserve.</summary>
    internal bool IsMakingRoom { get; set; }

    /// <summary>Whether the caller's object may take the working room. The uploads of producers never may.</summary>
    internal bool MayTakeWorkingRoom => IsMakingRoom && BackgroundTraffic.IsCurrent;

    /// <summary>Called when room has become short. Must not block or throw.</summary>
    internal Action? OnShort { get; set; }

    /// <summary>The ways to get space. Deletions work even on a full disk, thanks to the reserve.</summary>
    public string Remedy => $"Delete topics or records, or {_volume.Remedy}.";

    /// <summary>The reason for a refused write.</summary>
    internal StoreUnavailableException Refusal => new(
        $"{_volume.Name} is full (the remaining {FreeMiB} MiB are reserved for deletions). Delete topics or records, "
        + $"reduce retention, shorten the recovery window (`tansu cluster set-history 0`), or {_volume.Remedy}.")
    {
        IsFull = true,
    };

    private long FreeMiB => Math.Max(0, _freeBytes) >> 20;

    /// <summary>Waits until the broker has made room or has failed to, or the time is up. Never fails.</summary>
    public async Task WaitAsync(TimeSpan atMost, CancellationToken stopping)
    {
        var begun = _clock.GetTimestamp();
        while (MustWait && _clock.GetElapsedTime(begun) < atMost && !stopping.IsCancellationRequested)
        {
            await Task.Delay(MostAge / 5, _clock, stopping).Settled();
        }
    }

    /// <summary>Begins to watch a volume; null if its size is unknown.</summary>
    internal static DiskRoom? Of(IVolume volume, StoreOptions options) =>
        volume.Measure() is var (totalBytes, _) ? new DiskRoom(volume, options, totalBytes) : null;

    /// <summary>Measures the disk, and returns its level.</summary>
    internal RoomLevel Look() => Measure(recordBytes: 0);

    /// <summary>Measures the disk, and returns its sizes.</summary>
    internal (long TotalBytes, long FreeBytes, long WorkingBytes) MeasureSizes()
    {
        Look();
        lock (_gate)
        {
            return (_totalBytes, _freeBytes, RoomPlan.WorkingBytes(_totalBytes));
        }
    }

    /// <summary>Returns the level by which to judge a round.</summary>
    /// <param name="recordBytes">The bytes of its records.</param>
    /// <param name="uploadedBytes">The bytes in data objects, which have taken their room already.</param>
    internal RoomLevel Admit(long recordBytes, long uploadedBytes)
    {
        var level = LevelFor(recordBytes, recordBytes - uploadedBytes);
        if (recordBytes > 0 && _level < RoomLevel.Full)
        {
            Interlocked.Increment(ref _timesWithRoom);
        }

        return level;
    }

    /// <summary>Refuses an object that would take the room which making room needs.</summary>
    /// <param name="bytes">The object's length.</param>
    /// <param name="mayTakeWorkingRoom"><see cref="MayTakeWorkingRoom"/>, as the object's writer saw it.</param>
    /// <exception cref="StoreUnavailableException">The object does not fit.</exception>
    internal void RequireForObject(long bytes, bool mayTakeWorkingRoom)
    {
        Look();
        if (!mayTakeWorkingRoom && bytes > SmallObjectBytes && !RoomPlan.Fits(_totalBytes, _freeBytes, bytes))
        {
            HasRefusedObject = true;
            throw Refusal;
        }
    }

    /// <summary>Waits until deleted files have given their space back, and measures the disk.</summary>
    internal async Task SettleAsync()
    {
        await _volume.SettleAsync().ConfigureAwait(false);
        Look();
    }

    /// <summary>Notes that the broker has made all the room that it can. Producers no longer wait then.</summary>
    internal void NoteMade()
    {
        lock (_gate)
        {
            if (_level >= RoomLevel.Full && !_isRefusing)
            {
                _isRefusing = true;
                _notice($"the store is full; produce requests are rejected until space is freed: {Refusal.Message}");
            }
        }
    }

    /// <summary>
    /// Gives up a piece of the reserve, and no more, since another program may take the rest. False if none is left.
    /// </summary>
    /// <param name="bytes">The size of the piece.</param>
    /// <param name="isForObject">Whether to keep half of the reserve, for entries and snapshots.</param>
    internal bool TryUseReserve(long bytes, bool isForObject)
    {
        lock (_gate)
        {
            _measuredAt = 0;
            var wanted = _volume.WantedReserve(_totalBytes);
            var least = isForObject ? wanted / 2 : 0;
            if (_reserveBytes is not { } length || length <= least || bytes > 2 * wanted
                || (isForObject && !IsMakingRoom))
            {
                return false;
            }

            Resize(Math.Max(least, length - bytes));
            return _reserveBytes < length;
        }
    }

    private RoomLevel LevelFor(long recordBytes, long unwrittenBytes)
    {
        lock (_gate)
        {
            _freeBytes -= recordBytes;

            // The first records always measure, since that makes the reserve.
            if (_level == RoomLevel.Ample
                && (recordBytes == 0 || _reserveBytes is not null)
                && RoomPlan.Level(_totalBytes, _freeBytes, isReserveUsed: false) == RoomLevel.Ample
                && _clock.GetElapsedTime(_measuredAt) < MostAge)
            {
                return RoomLevel.Ample;
            }
        }

        // Take the records that are under way while the broker makes room. Later ones wait.
        var level = Measure(recordBytes);
        return level == RoomLevel.Full && !_isRefusing && RoomPlan.Fits(_totalBytes, _freeBytes, unwrittenBytes)
            ? RoomLevel.Short
            : level;
    }

    private RoomLevel Measure(long recordBytes)
    {
        RoomLevel before, level;
        lock (_gate)
        {
            // Keep the last sizes while the file system does not answer.
            (_totalBytes, _freeBytes) = _volume.Measure() ?? (_totalBytes, _freeBytes);
            _measuredAt = _clock.GetTimestamp();
            var wanted = _volume.WantedReserve(_totalBytes);
            var missing = wanted - (_reserveBytes ?? 0);
            var isDue = _reserveBytes is not null || recordBytes > 0 || _clock.GetElapsedTime(_startedAt) > StartDelay;
            if (missing > 0 && isDue && _freeBytes >= missing + wanted)
            {
                Resize(wanted);
                _freeBytes -= missing;
            }

            before = _level;

            // A store in memory has no reserve, and exceeds its capacity instead.
            var isReserveUsed = _reserveBytes < wanted || _freeBytes < 0;
            _level = level = RoomPlan.Level(_totalBytes, _freeBytes, isReserveUsed);
            if (level == RoomLevel.Ample && before > level)
            {
                Interlocked.Increment(ref _timesWithRoom);
            }

            if (level < RoomLevel.Full && _isRefusing)
            {
                _isRefusing = false;
                _notice("the store has free space again");
            }
        }

        if (level > before && before == RoomLevel.Ample)
        {
            _shortage.Tell(
                $"low space on {_volume.Name}: {FreeMiB} of {_totalBytes >> 20} MiB are free. Recovery points are "
                + "being discarded and deleted topics cannot be recovered, unless the recovery window was set with "
                + $"`tansu cluster set-history`. Below {WorkingBytes >> 20} MiB, produce requests are rejected.");
            _volume.ReleaseSpare();
            OnShort?.Invoke();
        }

        return level;
    }

    /// <summary>Changes the length of the reserve, as far as the disk allows.</summary>
    private void Resize(long bytes) => _reserveBytes = _volume.ResizeReserve(bytes) ?? _reserveBytes;
}
