namespace Tansu.Adapters.Stores;

/// <summary>
/// Deletes trimmed entries in two steps. First the hint announces them. After the grace period, by the store's clock,
/// the next trim of any broker deletes them.
/// </summary>
/// <remarks>A trim deletes the entries of the last announcement before it makes the next one.</remarks>
internal sealed class S3Trimmer(S3Client client, S3Keys keys, S3Hints hints, S3Continuity continuity, TimeSpan grace)
{
    /// <summary>The shortest grace period that is much longer than <see cref="S3Protection"/> lasts.</summary>
    private static readonly TimeSpan LeastSafeGrace = TimeSpan.FromMinutes(1);

    /// <summary>Trims, and returns whether no entry below the number is left.</summary>
    public async Task<bool> EraseAsync(long below, long tail, bool isUrgent, CancellationToken cancellationToken)
    {
        var trimmer = isUrgent && grace > LeastSafeGrace
            ? new S3Trimmer(client, keys, hints, continuity, LeastSafeGrace)
            : this;
        await trimmer.TrimAsync(below, tail, cancellationToken).ConfigureAwait(false);
        await foreach (var found in client.ListAsync(keys.Entries, null, 1, cancellationToken).ConfigureAwait(false))
        {
            if (S3Keys.NumberOf(found.Key) is > 0 and var first)
            {
                return first >= below;
            }
        }

        return true;
    }

    /// <returns>The highest number that is known to exist or to have existed.</returns>
    public async Task<long> TrimAsync(long below, long tail, CancellationToken cancellationToken)
    {
        var version = await hints.ReadAsync(cancellationToken).ConfigureAwait(false);
        tail = Math.Max(tail, Math.Max(version.Hint.Newest, version.Hint.TrimBelow - 1));
        if (below - 1 > tail)
        {
            tail = await FindTailAsync(tail, cancellationToken).ConfigureAwait(false);
            below = Math.Min(below, tail + 1);
        }

        await DeleteAnnouncedAsync(version, cancellationToken).ConfigureAwait(false);
        var changed = await hints.ChangeAsync(
            found => below > found.Hint.TrimBelow && IsDue(found) ? found.Hint with { TrimBelow = below } : found.Hint,
            continuity.VerifyAsync,
            cancellationToken).ConfigureAwait(false);
        if (changed.Hint.TrimBelow > version.Hint.TrimBelow)
        {
            await DeleteAnnouncedAsync(changed, cancellationToken).ConfigureAwait(false);
        }

        return tail;
    }

    private bool IsDue(S3HintVersion version) => version.Hint.TrimBelow <= 1 || IsOld(version.AnnouncedAt);

    // The store's clock is known only in whole seconds, so without a grace period every time counts as old.
    private bool IsOld(DateTimeOffset time) => grace <= TimeSpan.Zero || time + grace <= client.StoreTime;

    private async Task DeleteAnnouncedAsync(S3HintVersion version, CancellationToken cancellationToken)
    {
        if (version.Hint.TrimBelow <= 1 || !IsDue(version))
        {
            return;
        }

        var deletedKeys = new List<string>();
        await foreach (var found in client.ListAsync(keys.Entries, null, 1000, cancellationToken).ConfigureAwait(false))
        {
            if (S3Keys.NumberOf(found.Key) is not (> 0 and var number))
            {
                continue;
            }

            if (number >= version.Hint.TrimBelow)
            {
                break;
            }

            // A young entry below the bound comes from a paused writer. A later trim deletes it.
            if (IsOld(found.LastModified))
            {
                deletedKeys.Add(found.Key);
            }
        }

        if (deletedKeys.Count > 0)
        {
            await AddForgottenSnapshotsAsync(version.Hint, deletedKeys, cancellationToken).ConfigureAwait(false);
        }

        await continuity.VerifyAsync(cancellationToken).ConfigureAwait(false);
        await client.DeleteAsync(deletedKeys, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Adds the snapshots that a failed save has left. No hint names them, and their next entry is trimmed.
    /// </summary>
    private async Task AddForgottenSnapshotsAsync(S3Hint hint, List<string> deletedKeys, CancellationToken token)
    {
        var listed = await hints.ListSnapshotsAsync(token).ConfigureAwait(false);
        deletedKeys.AddRange(
            listed.Where(number => number + 1 < hint.TrimBelow).Except(hint.Snapshots).Select(keys.Snapshot));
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
