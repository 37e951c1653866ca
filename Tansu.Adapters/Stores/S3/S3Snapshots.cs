using System.Buffers;

namespace Tansu.Adapters.Stores;

/// <summary>The snapshots of one log. The hint names the newest three.</summary>
internal sealed class S3Snapshots(S3Client client, S3Keys keys, S3Hints hints, S3Continuity continuity, string logName)
{
    public async Task SaveAsync(long number, ReadOnlySequence<byte> content, CancellationToken cancellationToken)
    {
        var bytes = S3Frame.Make(S3Kind.Snapshot, number, content, ReadOnlySequence<byte>.Empty);
        hints.UnverifiedSnapshot = number;
        await WriteAsync(keys.Snapshot(number), bytes, cancellationToken).ConfigureAwait(false);

        // The response may have revealed that the machine's clocks were frozen.
        await continuity.VerifyAsync(cancellationToken).ConfigureAwait(false);
        hints.UnverifiedSnapshot = 0;
        HashSet<long> dropped = [];
        var version = await hints.ChangeAsync(
            found =>
            {
                var next = found.Hint.WithSnapshot(number);

                // Collect the dropped snapshots of all tries: a try without an answer may have changed the hint.
                dropped.UnionWith(found.Hint.Snapshots.Append(number).Except(next.Snapshots));
                return next;
            },
            continuity.VerifyAsync,
            cancellationToken).ConfigureAwait(false);
        dropped.ExceptWith(version.Hint.Snapshots);
        await client.DeleteAsync([.. dropped.Select(keys.Snapshot)], cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Loads the newest undamaged snapshot below a number, from those that the hint names, or else from all.
    /// </summary>
    public async Task<Snapshot?> LoadAsync(S3Hint hint, long belowNumber, CancellationToken cancellationToken)
    {
        var tried = new HashSet<long>();
        foreach (var number in hint.Snapshots.Where(number => number < belowNumber))
        {
            tried.Add(number);
            if (await ReadAsync(number, cancellationToken).ConfigureAwait(false) is { } found)
            {
                return found;
            }
        }

        if (tried.Count == 0)
        {
            return null;
        }

        // All snapshots that the hint names are damaged or gone. The store may have others.
        foreach (var number in await hints.ListSnapshotsAsync(cancellationToken).ConfigureAwait(false))
        {
            if (number < belowNumber && tried.Add(number) && await ReadAsync(number, cancellationToken).ConfigureAwait(false) is { } found)
            {
                return found;
            }
        }

        return null;
    }

    /// <summary>
    /// Writes conditionally. After a restore of the bucket, the key may belong to a snapshot of the new history, which
    /// a broker that was frozen meanwhile must not replace.
    /// </summary>
    private async Task WriteAsync(string key, byte[] bytes, CancellationToken cancellationToken)
    {
        var put = await client.CreateAsync(key, bytes, cancellationToken).ConfigureAwait(false);
        if (put.IsTaken || put.Fault == S3Fault.AskAgain)
        {
            var existing = await client.GetAsync(key, 1, cancellationToken).ConfigureAwait(false);
            await continuity.VerifyNowAsync(cancellationToken).ConfigureAwait(false);
            put = await client.ReplaceAsync(key, existing?.ETag, bytes, cancellationToken).ConfigureAwait(false);
        }

        cancellationToken.ThrowIfCancellationRequested();
        if (!put.IsDone)
        {
            throw S3Errors.Unavailable($"Writing {key}", client.Settings, put.Error!);
        }
    }

    private async Task<Snapshot?> ReadAsync(long number, CancellationToken cancellationToken)
    {
        var found = await client.GetAsync(keys.Snapshot(number), long.MaxValue, cancellationToken).ConfigureAwait(false);
        if (found is not null && S3Frame.Open(found.Bytes, S3Kind.Snapshot, number) is { } content)
        {
            return new Snapshot(number, content);
        }

        var finding = found is null ? "missing" : "corrupt or has a newer format";
        client.Options.OnDamage?.Invoke(
            $"Log {logName}: the snapshot {keys.Snapshot(number)} is {finding}; falling back to an older snapshot or a "
            + "full log replay.");
        return null;
    }
}
