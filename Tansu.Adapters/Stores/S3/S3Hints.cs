using System.Diagnostics;

namespace Tansu.Adapters.Stores;

/// <summary>A version of the hint in the store.</summary>
/// <param name="Hint">The content.</param>
/// <param name="ETag">Names this version in a conditional write; null if there is no hint.</param>
/// <param name="ModifiedAt">The time of the write by the store's clock, or a little later.</param>
internal sealed record S3HintVersion(S3Hint Hint, string? ETag, DateTimeOffset ModifiedAt)
{
    /// <summary>The time at which <see cref="S3Hint.TrimBelow"/> was announced.</summary>
    public DateTimeOffset AnnouncedAt => Hint.AnnouncedMs == 0 ? ModifiedAt : DateTimeOffset.FromUnixTimeMilliseconds(Hint.AnnouncedMs);
}

/// <summary>Reads and replaces the hint of one log, and rebuilds it if it is lost.</summary>
internal sealed class S3Hints(S3Client client, S3Keys keys, string logName, S3Protection protection)
{
    private const int MaxAttempts = 10;
    private const int MaxBytes = 4096;

    private volatile S3HintVersion? _known;

    /// <summary>Timestamp of this broker's last write of the hint; 0 before the first.</summary>
    private long _lastWriteAt;

    /// <summary>The version that was read or written last; null before the first.</summary>
    public S3HintVersion? Known => _known;

    /// <summary>A snapshot of this broker that may belong to a lost history; 0 if there is none.</summary>
    public long UnverifiedSnapshot { get; set; }

    /// <summary>
    /// Reads the hint. Afterwards <see cref="S3Protection"/> covers all numbers that are not trimmed.
    /// </summary>
    public async Task<S3HintVersion> ReadAsync(CancellationToken cancellationToken)
    {
        var asked = protection.Now;

        // Read this before the request. Otherwise a hint that another task creates meanwhile would look like a lost
        // one.
        var before = _known;
        var found = await GetAsync(cancellationToken).ConfigureAwait(false);
        S3HintVersion version;
        if (found is null)
        {
            version = before is null or { ETag: null }
                ? new S3HintVersion(S3Hint.None, null, DateTimeOffset.MinValue)
                : await RebuildAsync(null, "is missing", cancellationToken).ConfigureAwait(false);
        }
        else
        {
            if (S3Frame.NewerVersion(found.Bytes, S3Kind.Hint) is { } newer)
            {
                throw new StoreRefusedException($"{keys.Hint} has format {newer}: a newer Tansu wrote it; start that version.");
            }

            version = S3Hint.Decode(found.Bytes) is { } hint
                ? new S3HintVersion(hint, found.ETag, found.LastModified)
                : await RebuildAsync(found.ETag, "is corrupt", cancellationToken).ConfigureAwait(false);
        }

        _known = version;
        protection.LearnBound(version.Hint.TrimBelow, asked);
        return version;
    }

    /// <summary>
    /// Replaces the hint by the result of <paramref name="change"/>, and tries again when others replace it at the same
    /// time.
    /// </summary>
    /// <param name="change">
    /// Makes the new hint from a version. Called again for each version that others have written meanwhile. Returns an
    /// equal hint if there is nothing to change.
    /// </param>
    /// <param name="verify">Runs before each write, and throws if the change belongs to a lost history.</param>
    /// <param name="cancellationToken">Abandons the change, which may then be made or not.</param>
    public async Task<S3HintVersion> ChangeAsync(
        Func<S3HintVersion, S3Hint> change, Func<CancellationToken, Task> verify, CancellationToken cancellationToken)
    {
        var version = _known ?? await ReadAsync(cancellationToken).ConfigureAwait(false);
        for (var attempt = 0; attempt < MaxAttempts; attempt++)
        {
            var next = Dated(version, change(version));
            if (next == Dated(version, version.Hint))
            {
                return version;
            }

            await AwaitTurnAsync(cancellationToken).ConfigureAwait(false);
            await verify(cancellationToken).ConfigureAwait(false);
            var asked = protection.Now;
            var put = await client.ReplaceAsync(keys.Hint, version.ETag, next.Encode(), cancellationToken).ConfigureAwait(false);
            if (put.IsDone)
            {
                if (client.UndatedResponses != asked.UndatedResponses)
                {
                    // Only the object's last-modified time shows when the grace period began.
                    return await ReadAsync(cancellationToken).ConfigureAwait(false);
                }

                protection.LearnBound(next.TrimBelow, asked);
                return _known = new S3HintVersion(next, put.ETag, client.Clock.StoreTime ?? client.StoreTime);
            }

            cancellationToken.ThrowIfCancellationRequested();
            if (put.Fault is S3Fault.Denied or S3Fault.NotSent or S3Fault.NotImplemented)
            {
                throw S3Errors.Unavailable($"Writing {keys.Hint}", client.Settings, put.Error!);
            }

            if (put.Fault == S3Fault.TooMany)
            {
                // Cloudflare R2 and Google Cloud Storage allow one write of an object a second.
                await Task.Delay(S3KeyWrites.Pause, client.Options.TimeProvider, cancellationToken)
                    .ConfigureAwait(false);
            }

            await client.JitterAsync(attempt, cancellationToken).ConfigureAwait(false);
            version = await ReadAsync(cancellationToken).ConfigureAwait(false);
        }

        throw new StoreUnavailableException($"Writing {keys.Hint} failed: too many concurrent writers.");
    }

    /// <summary>Waits until the hint may be written again, if the provider limits writes.</summary>
    /// <remarks>
    /// Only the hint needs this. No other object is written twice, but a trim right after a snapshot writes the hint
    /// again at once.
    /// </remarks>
    private async Task AwaitTurnAsync(CancellationToken cancellationToken)
    {
        var last = Interlocked.Exchange(ref _lastWriteAt, Stopwatch.GetTimestamp());
        var left = S3KeyWrites.Pause - Stopwatch.GetElapsedTime(last);
        if (last != 0 && left > TimeSpan.Zero && client.Settings.LimitsWritesOfAnObject)
        {
            await Task.Delay(left, cancellationToken).ConfigureAwait(false);
            Volatile.Write(ref _lastWriteAt, Stopwatch.GetTimestamp());
        }
    }

    /// <summary>
    /// Rebuilds the hint of a log that has neither a hint nor entry 1, if it has snapshots. Otherwise the entry is
    /// lost, and must not count as trimmed when an operator puts it back.
    /// </summary>
    public async Task RebuildIfLostAsync(CancellationToken cancellationToken)
    {
        if ((await ListSnapshotsAsync(cancellationToken).ConfigureAwait(false)).Count > 0)
        {
            _known = await RebuildAsync(null, "is missing", cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Lists the numbers of all snapshots, newest first.</summary>
    public Task<List<long>> ListSnapshotsAsync(CancellationToken cancellationToken) =>
        ListSnapshotsAsync(startAfter: null, cancellationToken);

    /// <summary>Lists the numbers of the snapshots after a key, newest first.</summary>
    public async Task<List<long>> ListSnapshotsAsync(string? startAfter, CancellationToken token)
    {
        var numbers = new List<long>();
        await foreach (var found in client.ListAsync(keys.Snapshots, startAfter, 1000, token).ConfigureAwait(false))
        {
            if (S3Keys.NumberOf(found.Key) is > 0 and var number)
            {
                numbers.Add(number);
            }
        }

        numbers.Reverse();
        return numbers;
    }

    /// <summary>
    /// Dates the announcement in a new hint. The object's own time dates a new announcement; an old one keeps its time.
    /// </summary>
    private static S3Hint Dated(S3HintVersion version, S3Hint next)
    {
        if (next.TrimBelow != version.Hint.TrimBelow)
        {
            return next with { AnnouncedMs = 0 };
        }

        return version.ETag is null ? next : next with { AnnouncedMs = version.AnnouncedAt.ToUnixTimeMilliseconds() };
    }

    private Task<S3Content?> GetAsync(CancellationToken cancellationToken) =>
        client.GetAsync(keys.Hint, MaxBytes, cancellationToken);

    private async Task<S3HintVersion> RebuildAsync(string? eTag, string finding, CancellationToken cancellationToken)
    {
        var hint = S3Hint.None;
        foreach (var number in await ListSnapshotsAsync(cancellationToken).ConfigureAwait(false))
        {
            if (number != UnverifiedSnapshot || number <= _known?.Hint.Newest)
            {
                hint = hint.WithSnapshot(number);
            }
        }

        var first = await FirstEntryAsync(startAfter: null, cancellationToken).ConfigureAwait(false);

        // If the known snapshots are gone too, the store has rolled back, and the bound belongs to a lost history.
        var known = _known?.Hint ?? S3Hint.None;
        var isRolledBack = known.Newest > hint.Newest;

        // An entry after the newest snapshot was never trimmed. If it is missing, it is lost.
        var isBeyond = first == 0 || ((hint.Newest > 0 || isRolledBack) && first > hint.Newest);

        // A late write may have re-created an entry below the known bound, so the listing must not lower that bound.
        var knownBound = isRolledBack ? 1 : known.TrimBelow;
        hint = hint with { TrimBelow = Math.Max(isBeyond ? hint.Newest + 1 : first, knownBound) };
        if (client.Options.IsReadOnly)
        {
            client.Options.OnDamage?.Invoke($"Log {logName}: {keys.Hint} {finding}; a broker will rebuild it.");
            return new S3HintVersion(hint, eTag ?? "", client.StoreTime);
        }

        client.Notice($"Log {logName}: {keys.Hint} {finding}; it has been rebuilt from the store's contents.");
        var put = await client.ReplaceAsync(keys.Hint, eTag, hint.Encode(), cancellationToken).ConfigureAwait(false);
        cancellationToken.ThrowIfCancellationRequested();
        if (put.IsDone)
        {
            return new S3HintVersion(hint, put.ETag, client.StoreTime);
        }

        // A faster broker may have written the hint. That must not fail the caller, since a withdrawal never retries.
        var found = await GetAsync(cancellationToken).ConfigureAwait(false);
        return found is not null && S3Hint.Decode(found.Bytes) is { } other
            ? new S3HintVersion(other, found.ETag, found.LastModified)
            : throw S3Errors.Unavailable($"Writing {keys.Hint}", client.Settings, put.Error!);
    }

    /// <summary>Returns the number of the first existing entry, optionally after a key; 0 if there is none.</summary>
    public async Task<long> FirstEntryAsync(string? startAfter, CancellationToken token)
    {
        await foreach (var found in client.ListAsync(keys.Entries, startAfter, 1, token).ConfigureAwait(false))
        {
            if (S3Keys.NumberOf(found.Key) is > 0 and var number)
            {
                return number;
            }
        }

        return 0;
    }
}
