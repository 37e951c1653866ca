using Tansu.Adapters.Threads;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Deletes trimmed entries in two steps. First the hint announces them. After the grace period, by the store's clock,
/// the next trim of any broker deletes them. Thread-safe.
/// </summary>
/// <remarks>
/// A trim deletes the entries of the last announcement before it makes the next one. An hour's entries can take
/// minutes, so one trim runs at a time, and continues alone after <see cref="StoreOptions.S3TrimWait"/>.
/// </remarks>
internal sealed class S3Trimmer(
    S3Client client, S3Keys keys, S3Hints hints, S3Continuity continuity, CancellationToken disposal)
{
    private const int KeysPerPage = 1000;

    /// <summary>The shortest grace period that is much longer than <see cref="S3Protection"/> lasts.</summary>
    private static readonly TimeSpan LeastSafeGrace = TimeSpan.FromMinutes(1);

    private readonly Lock _lock = new();
    private readonly S3FirstEntry _first = new(client, keys, hints);
    private Task _running = Task.CompletedTask;

    /// <summary>Trims, and returns whether no entry below the number is left.</summary>
    public async Task<bool> EraseAsync(long below, long tail, bool isUrgent, CancellationToken cancellationToken)
    {
        var options = client.Options;
        var grace = isUrgent && options.S3TrimGrace > LeastSafeGrace ? LeastSafeGrace : options.S3TrimGrace;
        var wait = isUrgent ? Timeout.InfiniteTimeSpan : options.S3TrimWait;
        await TrimAsync(below, tail, grace, wait, cancellationToken).ConfigureAwait(false);
        return await _first.FindAsync(below, cancellationToken).ConfigureAwait(false) is null;
    }

    /// <returns>The highest number that is known to exist or to have existed.</returns>
    public Task<long> TrimAsync(long below, long tail, CancellationToken cancellationToken) =>
        TrimAsync(below, tail, client.Options.S3TrimGrace, client.Options.S3TrimWait, cancellationToken);

    private async Task<long> TrimAsync(long below, long tail, TimeSpan grace, TimeSpan wait, CancellationToken token)
    {
        using var late = new CancellationTokenSource(wait, client.Options.TimeProvider);
        using var waiting = CancellationTokenSource.CreateLinkedTokenSource(late.Token, token);
        Task<long>? own = null;
        while (own is null && !waiting.IsCancellationRequested)
        {
            Task running;
            lock (_lock)
            {
                own = _running.IsCompleted ? RunAsync(below, tail, grace, token) : null;
                running = _running = own ?? _running;
            }

            await running.WaitAsync(waiting.Token).Settled();
        }

        token.ThrowIfCancellationRequested();
        if (own is { IsCompleted: false })
        {
            _ = ReportAsync(own);
            return tail;
        }

        return own is null ? tail : await own.ConfigureAwait(false);
    }

    /// <summary>Reports the failure of a trim for which nobody waits.</summary>
    private async Task ReportAsync(Task trim)
    {
        await trim.Settled();
        if (trim.Exception?.InnerException is { } failure && !disposal.IsCancellationRequested)
        {
            client.Notice($"Cannot delete old entries in {keys.Log}: {Failures.Describe(failure)}; will be retried.");
        }
    }

    private async Task<long> RunAsync(long below, long tail, TimeSpan grace, CancellationToken cancellationToken)
    {
        // The caller holds the lock.
        await Task.Yield();
        using var either = CancellationTokenSource.CreateLinkedTokenSource(disposal, cancellationToken);
        var token = either.Token;
        var version = await hints.ReadAsync(token).ConfigureAwait(false);
        tail = Math.Max(tail, Math.Max(version.Hint.Newest, version.Hint.TrimBelow - 1));
        if (below - 1 > tail)
        {
            tail = await FindTailAsync(tail, token).ConfigureAwait(false);
            below = Math.Min(below, tail + 1);
        }

        await DeleteAnnouncedAsync(version, grace, token).ConfigureAwait(false);
        var changed = await hints.ChangeAsync(Announce, continuity.VerifyAsync, token).ConfigureAwait(false);
        if (changed.Hint.TrimBelow > version.Hint.TrimBelow)
        {
            await DeleteAnnouncedAsync(changed, grace, token).ConfigureAwait(false);
        }

        return tail;

        S3Hint Announce(S3HintVersion found) =>
            below > found.Hint.TrimBelow && IsDue(found, grace) ? found.Hint with { TrimBelow = below } : found.Hint;
    }

    private bool IsDue(S3HintVersion version, TimeSpan grace) =>
        version.Hint.TrimBelow <= 1 || IsOld(version.AnnouncedAt, grace);

    // The store's clock is known only in whole seconds, so without a grace period every time counts as old.
    private bool IsOld(DateTimeOffset time, TimeSpan grace) =>
        grace <= TimeSpan.Zero || time + grace <= client.StoreTime;

    private async Task DeleteAnnouncedAsync(S3HintVersion version, TimeSpan grace, CancellationToken token)
    {
        var bound = version.Hint.TrimBelow;
        if (bound <= 1
            || !IsDue(version, grace)
            || await _first.FindAsync(bound, token).ConfigureAwait(false) is not { } first)
        {
            return;
        }

        // A young entry below the bound comes from a paused writer. A later trim deletes it.
        var pages = client.ListAsync(keys.Entries, keys.Entry(first - 1), KeysPerPage, token)
            .TakeWhile(found => S3Keys.NumberOf(found.Key) < bound)
            .Where(found => S3Keys.NumberOf(found.Key) > 0 && IsOld(found.LastModified, grace))
            .Select(static found => found.Key)
            .Chunk(KeysPerPage);
        var isFirstPage = true;
        await foreach (var page in pages.ConfigureAwait(false))
        {
            var snapshots = isFirstPage
                ? await FindForgottenSnapshotsAsync(version.Hint, first, token).ConfigureAwait(false)
                : [];
            isFirstPage = false;
            await continuity.VerifyAsync(token).ConfigureAwait(false);
            await client.DeleteAsync([.. snapshots, .. page], token).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Finds the snapshots that a failed save has left. No hint names them, and their next entry is trimmed.
    /// </summary>
    private async Task<string[]> FindForgottenSnapshotsAsync(S3Hint hint, long firstEntry, CancellationToken token)
    {
        // Deleted snapshots leave delete markers too, and earlier trims have handled those before the first entry.
        var after = _first.SkipsMarkers ? keys.Snapshot(Math.Max(0, firstEntry - 2)) : null;
        var listed = await hints.ListSnapshotsAsync(after, token).ConfigureAwait(false);
        return [.. listed.Where(number => number + 1 < hint.TrimBelow).Except(hint.Snapshots).Select(keys.Snapshot)];
    }

    /// <summary>Finds the last entry by listing the entries after a known one.</summary>
    private async Task<long> FindTailAsync(long known, CancellationToken cancellationToken)
    {
        var last = known;
        await foreach (var found in client.ListAsync(keys.Entries, keys.Entry(known), 1000, cancellationToken).ConfigureAwait(false))
        {
            last = Math.Max(last, S3Keys.NumberOf(found.Key));
        }

        return last;
    }
}
